// Converts between a record and the fields of the produce form. Unedited fields of a copy keep their exact bytes. Pure.

/** @import * as T from './types.js' */
/** @typedef {Pick<T.Entry, 'key' | 'value' | 'headers' | 'partition'>} Copy */

/** A text area knows only line feeds, so a copy of such text gets its carriage returns back when it is sent. @param {T.Bytes | null | undefined} bytes */
const hasCrlf = (bytes) => /\r\n/.test(bytes?.text ?? '') && !/\r(?!\n)|(?<!\r)\n/.test(bytes?.text ?? '');
/** Text that a field would hand back unchanged: it has one line, or one kind of line break. @param {T.Bytes | null | undefined} bytes */
const typable = (bytes, lines = false) => !bytes || (bytes.text !== undefined && ((lines && hasCrlf(bytes)) || !(lines ? /\r/ : /[\r\n]/).test(bytes.text)));
const base64 = (/** @type {T.Bytes} */ bytes) => bytes.base64 ?? btoa(Array.from(new TextEncoder().encode(bytes.text), (byte) => String.fromCharCode(byte)).join(''));
const field = (/** @type {T.Bytes | null | undefined} */ bytes, lines = false) => (bytes && !typable(bytes, lines) ? base64(bytes) : bytes?.text?.replaceAll('\r\n', '\n') ?? '');
const line = (/** @type {T.Header} */ { name, value }) => `${name.replaceAll(/[\r\n]/g, ' ')}: ${value === null ? '(null)' : typable(value) ? value.text : `(base64) ${base64(value)}`}`;

/** The JSON that bytes with a schema stand for, if all of it is here. @param {T.Bytes | null | undefined} bytes */
const decoded = (bytes) => (bytes?.schema?.decoded?.cut ? undefined : bytes?.schema?.decoded?.text);
const formatOf = (/** @type {T.Bytes | null | undefined} */ bytes, lines = false) => (decoded(bytes) !== undefined ? 'schema' : typable(bytes, lines) ? 'text' : 'base64');

/** @param {Copy | null} copy */
export const draftOf = (copy) => ({
  key: decoded(copy?.key) ?? field(copy?.key), keyFormat: formatOf(copy?.key), keySubject: '',
  value: decoded(copy?.value) ?? field(copy?.value, true), format: copy?.value === null ? 'null' : formatOf(copy?.value, true), subject: '',
  topic: '', partition: '', headers: (copy?.headers ?? []).map(line).join('\n'), transaction: '',
});

/**
 * A copy stays in its partition while its topic and its key are the same, because clients differ in the partition that they give a key.
 * @param {ReturnType<typeof draftOf>} draft @param {Copy | null} copy
 */
export const keptPartition = ({ topic, key, keySubject }, copy) => (copy && !topic && !keySubject && key === draftOf(copy).key ? copy.partition : null);

/**
 * JSON for a subject, or for the schema of the original. The broker keeps the original's bytes if they mean this JSON in the topic.
 * @param {string} text @param {string} subject @param {T.Bytes | null | undefined} original @param {string} otherTopic there the id may name another schema
 */
function encoded(text, subject, original, otherTopic) {
  if (subject) return { text, subject, message: original?.schema?.message };
  if (!original?.schema || decoded(original) === undefined) throw new Error('Name the subject whose schema encodes the value.');
  return text === decoded(original) && !otherTopic ? { base64: base64(original) } : { base64: base64(original), schema: { id: original.schema.id, decoded: { text } } };
}

/** @param {string} what @param {string} text @param {string} format */
function bytesOf(what, text, format) {
  if (format === 'null') return null;
  try {
    if (format === 'json') JSON.parse(text);
    return format === 'base64' ? { base64: btoa(atob(text)) } : { text };
  } catch (cause) {
    throw new Error(format === 'json' ? `The ${what} is not JSON: ${/** @type {Error} */ (cause).message}` : `The ${what} is not base64.`, { cause });
  }
}

/** Converts the form to an API request. Throws a message for the user if a field is invalid. @param {ReturnType<typeof draftOf>} draft @param {Copy | null} copy */
export function recordOf(draft, copy) {
  const { key, keyFormat, keySubject, value, format, subject, topic, partition, headers, transaction } = draft;
  const copied = [...copy?.headers ?? []];
  const header = (/** @type {string} */ typed) => {
    const at = copied.findIndex((each) => line(each) === typed);
    if (at >= 0) return copied.splice(at, 1)[0];
    const known = copy?.headers.find((each) => typed.startsWith(`${each.name}: `))?.name;
    const parts = known === undefined ? typed.split(/: |=/.test(typed) ? /(?:: |=)(.*)/s : /:(.*)/s) : [known, typed.slice(known.length + 1)];
    const [name, text = ''] = parts.map((each) => each.trim());
    return { name, value: text === '(null)' ? null : text.startsWith('(base64) ') ? bytesOf(`header ${name}`, text.replace('(base64) ', ''), 'base64') : { text } };
  };
  return {
    key: key === '' && copy?.key?.size !== 0 ? null : keyFormat === 'schema' || keySubject ? encoded(key, keySubject, copy?.key, topic) : bytesOf('key', key, keyFormat),
    value: format === 'schema' ? encoded(value, subject, copy?.value, topic) : bytesOf('value', hasCrlf(copy?.value) && format !== 'base64' ? value.replaceAll('\n', '\r\n') : value, format),
    headers: headers.split('\n').filter((each) => each.trim()).map(header),
    ...(partition === 'librdkafka' ? { partition: null, partitioner: partition } : { partition: partition === '' ? keptPartition(draft, copy) : Number(partition) }), transaction: transaction || null,
  };
}
