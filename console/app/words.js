// Numbers, sizes and times in words. Pure.

// Made once: toLocaleString() makes a new one for each of thousands of cells.
const numbers = new Intl.NumberFormat('en');
export const count = (/** @type {number | null | undefined} */ value) => (value === null || value === undefined ? '' : numbers.format(value));

/** "1 record", "2 records". @param {number} value @param {string} one */
export const counted = (value, one, many = `${one}s`) => `${count(value)} ${value === 1 ? one : many}`;

/** @param {number | null | undefined} bytes */
export function size(bytes) {
  if (bytes === null || bytes === undefined) return '';
  if (bytes < 1024) return `${bytes} B`;
  const units = ['KiB', 'MiB', 'GiB', 'TiB'];
  let value = bytes;
  let unit = -1;
  while (value >= 1024 && unit < units.length - 1) { value /= 1024; unit += 1; }
  return `${value < 10 ? Math.round(value * 10) / 10 : Math.round(value)} ${units[unit]}`;
}

/** The same words as `oncelog txn` prints. @param {number | null | undefined} ms */
export function lasting(ms) {
  if (ms === null || ms === undefined) return '';
  const whole = Math.max(0, Math.floor(ms));
  if (whole < 1000) return `${whole} ms`;
  if (whole < 60_000) return `${Math.floor(whole / 100) / 10} s`;
  /** @param {number} large @param {string} unit @param {number} small @param {string} part */
  const both = (large, unit, small, part) => (small ? `${large} ${unit} ${small} ${part}` : `${large} ${unit}`);
  if (whole < 3_600_000) return both(Math.floor(whole / 60_000), 'min', Math.floor((whole % 60_000) / 1000), 's');
  if (whole < 172_800_000) return both(Math.floor(whole / 3_600_000), 'h', Math.floor((whole % 3_600_000) / 60_000), 'min');
  return `${Math.floor(whole / 86_400_000)} days`;
}

/** @param {import('./types.js').Topic} topic @param {string} name */
export const settingOf = (topic, name) => topic.settings.find((each) => each.name === name)?.value;

/** The age at which a topic deletes records, in milliseconds; -1 means never. @param {import('./types.js').Topic} topic */
export const kept = (topic) => (settingOf(topic, 'cleanup.policy')?.includes('delete') ? Number(settingOf(topic, 'retention.ms')) : -1);

/** What becomes of a topic's old records: "kept for 7 days", "compacted", "kept up to 1 GiB per partition". @param {import('./types.js').Topic} topic */
export function keeping(topic) {
  const policy = settingOf(topic, 'cleanup.policy') ?? '';
  const bytes = policy.includes('delete') ? Number(settingOf(topic, 'retention.bytes')) : -1;
  const limits = [kept(topic) >= 0 && `for ${period(kept(topic))}`, bytes >= 0 && `up to ${size(bytes)} per partition`].filter(Boolean).join(' and ');
  return [policy.includes('compact') && 'compacted', limits && `kept ${limits}`].filter(Boolean).join(', ') || 'kept forever';
}

/** Formats a period, such as "7 days" or "1 hour". @param {number} ms */
export function period(ms) {
  if (ms < 0) return 'forever';
  /** @type {[number, string][]} */
  const units = [[86_400_000, 'day'], [3_600_000, 'hour'], [60_000, 'minute'], [1000, 'second']];
  const fit = units.find(([unit]) => ms >= unit && ms % unit === 0);
  return fit ? counted(ms / fit[0], fit[1]) : `${count(ms)} ms`;
}

/** @param {number} ms */
export function ago(ms) {
  if (ms < -5000) return `in ${lasting(-ms)}`;
  if (ms < 1000) return 'just now';
  if (ms < 60_000) return `${Math.floor(ms / 1000)} s ago`;
  if (ms < 3_600_000) return `${Math.floor(ms / 60_000)} min ago`;
  if (ms < 172_800_000) return `${Math.floor(ms / 3_600_000)} h ago`;
  return `${Math.floor(ms / 86_400_000)} days ago`;
}

const two = (/** @type {number} */ value) => String(value).padStart(2, '0');

/** A producer may set any number as a record's time; -1 is Kafka's for none. */
export const dated = (/** @type {number} */ unix_ms) => unix_ms !== -1 && !Number.isNaN(new Date(unix_ms).getTime());

/** Time of day to the millisecond; with the date if it is another day than `now`. @param {number} unix_ms @param {number} now */
export function clock(unix_ms, now) {
  const at = new Date(unix_ms);
  if (!dated(unix_ms)) return 'no time';
  const day = `${at.getFullYear()}-${two(at.getMonth() + 1)}-${two(at.getDate())}`;
  const time = `${two(at.getHours())}:${two(at.getMinutes())}:${two(at.getSeconds())}.${String(at.getMilliseconds()).padStart(3, '0')}`;
  return new Date(now).toDateString() === at.toDateString() ? time : `${day} ${time.slice(0, 8)}`;
}

/** Names the browser's time zone at a moment: "UTC", "UTC+1" or "UTC−3:30". @param {number} unix_ms */
export function zone(unix_ms) {
  const east = -new Date(unix_ms).getTimezoneOffset();
  const minutes = Math.abs(east) % 60;
  return east ? `UTC${east > 0 ? '+' : '−'}${Math.floor(Math.abs(east) / 60)}${minutes ? `:${two(minutes)}` : ''}` : 'UTC';
}

export const iso = (/** @type {number} */ unix_ms) => (dated(unix_ms) ? new Date(unix_ms).toISOString() : String(unix_ms));

/** Formats a time for a datetime-local input. @param {number} unix_ms */
export const localTime = (unix_ms) => (dated(unix_ms) ? iso(unix_ms - new Date(unix_ms).getTimezoneOffset() * 60_000).slice(0, 19) : '');

/** The broker's errors are written to follow "error: ". A name at the beginning stays as it is spelt. @param {string} text */
export const sentence = (text) => text.replace(/^(?=(?:an?|the|there|this|that|it|its|no|not|nothing|only|four|offset|partition|topic|group|records) )./, (first) => first.toUpperCase()).replace(/[^.?]$/, '$&.');

export const countOrUnknown = (/** @type {number | null} */ value) => (value === null ? 'unknown' : count(value));

/** Counts are never guessed: until records have been counted, their offsets are a bound. @param {import('./types.js').Topic} topic */
export const recordsOf = ({ records, offsets }) => (records !== null ? counted(records, 'record') : offsets === null ? 'an unknown number of records' : `up to ${counted(offsets, 'record')}`);

/** Records that a group could read now; counted near the end, else as many as there are offsets. @param {import('./types.js').Lag} each */
export const left = (each) => each.left_records ?? each.lag_stable;

export const place = (/** @type {import('./types.js').Place} */ { topic, partition }) => `${topic}-${partition}`;

/** "17", or "17 to 20". Offsets have no separators, so that they can be given to a command. @param {{ first_offset: number, last_offset: number }} range */
export const span = ({ first_offset: first, last_offset: last }) => (first === last ? `${first}` : `${first} to ${last}`);

/**
 * The age at which a transaction times out. A restart of the broker gives it its timeout anew.
 * @param {{ age_ms?: number | null, timeout_ms?: number | null, time_left_ms?: number | null }} txn
 */
export function timeLimit({ age_ms: age, timeout_ms: timeout, time_left_ms: rest }) {
  const expected = rest ? (age ?? 0) + rest : 0;
  return expected > (timeout ?? 0) + 1000 ? expected : timeout ?? 0;
}

/** Every healthy transaction holds readers back for a moment, which is not worth a word. */
export const isLong = (/** @type {number | undefined} */ held_ms) => (held_ms ?? 0) >= 1000;

/** Whether it is no longer known that a group keeps up. Most commit every five seconds, but some rightly take longer. @param {import('./types.js').Lag} lag */
export const isLate = (lag) => (lag.lag_age_ms ?? 0) >= 10_000;

/** @type {Record<string, [short: string, long: string]>} */
export const GROUP_TYPES = { classic: ['classic', 'Classic group'], consumer: ['KIP-848', 'Consumer group (KIP-848)'], share: ['share', 'Share group'], streams: ['streams', 'Streams group (KIP-1071)'] };

/** Kafka Streams puts the whole UUID of its process into a client id, which pushes the thread's number out of sight. @param {string} id */
export const shortClient = (id) => id.replace(/(-[\da-f]{8})(?:-[\da-f]{4}){3}-[\da-f]{12}(-StreamThread-\d+)-consumer$/, '$1…$2');

/** Plain labels for Kafka's state names. @type {Record<string, [word: string, meaning: string]>} */
export const STATES = {
  Empty: ['idle', 'No transaction has begun since the id was last initialized or fenced.'],
  Ongoing: ['open', 'The transaction is open, and the producer can still add records.'],
  PrepareCommit: ['committing', 'The commit is decided, and the broker is writing the commit markers.'],
  PrepareAbort: ['aborting', 'The abort is decided, and the broker is writing the abort markers.'],
  CompleteCommit: ['committed', 'The last transaction was committed.'],
  CompleteAbort: ['aborted', 'The last transaction was aborted.'],
};

/** @type {Record<string, string>} */
export const GROUP_STATES = {
  Stable: 'running', Empty: 'no members', PreparingRebalance: 'rebalancing', CompletingRebalance: 'rebalancing',
  Assigning: 'rebalancing', Reconciling: 'rebalancing', NotReady: 'not ready', Dead: 'deleted',
};

/** Each reason is named as in the label `reason` of oncelog_fencing_events_total. @type {Record<string, [label: string, meaning: string]>} */
export const FENCINGS = {
  InitProducerId: ['init_producer_id', 'A new producer started with the same transactional id. If this repeats, two instances probably share the id.'],
  TimeoutBump: ['timeout_bump', 'The transaction reached its timeout, and the broker aborted it.'],
  Admin: ['admin', 'An operator aborted the transaction or fenced the producer.'],
  Restore: ['restore', 'The broker started on restored data, which may lack records of this producer. The application must create a new producer.'],
  StaleEpoch: ['stale_epoch', 'A producer that was already fenced sent another request.'],
};

/** A user's name as it was typed, in every form. */
export const nameIn = (/** @type {string} */ typed) => typed.trim().replace(/^User:/, '');
