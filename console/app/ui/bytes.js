// Bytes as JSON, text or hex. Those that a schema registry describes are shown decoded.
import { html, useMemo, useState } from '../html.js';
import { size } from '../words.js';
import { Choice } from './bits.js';
import { filterBy } from './filters.js';
import { Copy, Raw } from './text.js';

/** @import * as T from '../types.js' */

/** More than this would make the page slow. */
const MOST_CHARACTERS = 65_536;
const MOST_HEX_BYTES = 4096;

const decode = (/** @type {string} */ base64) => Uint8Array.from(atob(base64), (each) => each.charCodeAt(0));
const bytesOf = (/** @type {T.Bytes} */ value) => (value.text === undefined ? decode(value.base64 ?? '') : new TextEncoder().encode(value.text));

/** Formats JSON without parsing its numbers, so that 12345678901234567890 keeps its precision. @param {string} text */
export function indent(text) {
  JSON.parse(text);
  let depth = 0;
  /** Kind and text of each token, and for a value its filter. @type {[string, string, string?][]} */
  const out = [];
  /** The name of the current field at each level. Lists have none. @type {string[]} */
  const names = [];
  const line = () => out.push(['', `\n${'  '.repeat(depth)}`]);
  for (const [token] of text.matchAll(/"(?:[^"\\]|\\.)*"|[{}[\],:]|[^\s{}[\],:"]+/gsu)) {
    if (token === '{' || token === '[') { out.push(['', token]); depth += 1; line(); }
    else if (token === '}' || token === ']') { depth -= 1; names.length = depth; if (/^\n\s*$/.test(out[out.length - 1][1]) && /[{[]$/.test(out[out.length - 2][1])) out.pop(); else line(); out.push(['', token]); }
    else if (token === ',') { out.push(['', ',']); line(); }
    else if (token === ':') { const [, name] = out[out.length - 1]; out[out.length - 1] = ['name', name]; names[depth - 1] = JSON.parse(name); out.push(['', ': ']); }
    else {
      const path = names.filter((name) => name !== undefined).join('.');
      // The broker takes these signs for another tool's notation, unless the path is in quotes.
      const field = /^(\$?\.|\s)|[[*"]|[!<>~\s]$/.test(path) ? JSON.stringify(path) : path;
      out.push([token[0] === '"' ? 'string' : 'literal', token, /^[^=\n]+$/.test(path) && token.length < 300 ? `${field}=${token}` : undefined]);
    }
  }
  return out;
}

/** @param {Uint8Array} bytes */
function hex(bytes) {
  const rows = [];
  for (let at = 0; at < Math.min(bytes.length, MOST_HEX_BYTES); at += 16) {
    const row = bytes.subarray(at, at + 16);
    const pairs = Array.from(row, (byte) => byte.toString(16).padStart(2, '0')).join(' ').padEnd(47);
    rows.push(`${at.toString(16).padStart(6, '0')}  ${pairs}  ${Array.from(row, (byte) => (byte > 31 && byte < 127 ? String.fromCharCode(byte) : '.')).join('')}`);
  }
  return rows.join('\n');
}

/** Finds the text in either case, and with or without blanks around punctuation. @param {string} text */
const pattern = (text) => new RegExp(text.split(/\s*([{}[\],:])\s*/).map((part) => part.replaceAll(/[\\^$.*+?()[\]{}|]/g, '\\$&')).filter(Boolean).join('\\s*'), 'iu');

/** Python writes ü as an escape, which nobody reads. @param {string} json */
const unescaped = (json) => json.replaceAll(/\\\\|\\u(?!00[0-7])([\da-f]{4})/gi, (all, code) => (code ? String.fromCharCode(parseInt(code, 16)) : all));

/** Java's serializers write a Long as eight bytes and an Integer as four. @param {T.Bytes} value */
function asNumber(value) {
  if (value.cut || ![4, 8].includes(value.size)) return null;
  const view = new DataView(bytesOf(value).buffer);
  const number = value.size === 8 ? `Long ${view.getBigInt64(0)}` : `Integer ${view.getInt32(0)}`;
  return [0, 255].includes(view.getUint8(0)) ? number : null;
}

/** Bytes on one line of a list. @param {{ bytes: T.Bytes | null, none: string, find?: string }} props @returns {T.Content} */
export function Short({ bytes, none, find = '' }) {
  if (bytes === null) return html`<span class="tag">${none}</span>`;
  if (bytes.size === 0) return html`<span class="tag">empty</span>`;
  if (bytes.schema?.decoded) return html`<${Short} bytes=${bytes.schema.decoded} find=${find} />`;
  const number = asNumber(bytes);
  if (number) return html`<span class="tag">${bytes.size} B, as a Java</span> ${number}`;
  if (bytes.schema) return html`<span class="tag" title=${bytes.schema.error ?? undefined}>schema ${bytes.schema.id}, ${size(bytes.size)}${bytes.schema.error && ', not decoded'}</span>`;
  if (bytes.text === undefined) return html`<span class="tag">${bytes.size} B binary</span>`;
  // The match is shown even if it is far into the value.
  const text = find && !pattern(find).test(bytes.text) ? unescaped(bytes.text) : bytes.text;
  const match = find ? pattern(find).exec(text) : null;
  if (!match) return html`<${Raw} text=${bytes.text} />${bytes.cut && '…'}`;
  const from = match.index < 40 ? 0 : match.index - 20;
  const end = match.index + match[0].length;
  return html`${from + (bytes.skipped ?? 0) > 0 && '…'}<${Raw} text=${text.slice(from, match.index)} /><mark><${Raw} text=${match[0]} /></mark><${Raw} text=${text.slice(end, end + 200)} />`;
}

/** @param {{ kind: string, token: string, condition?: string | false }} props */
function Token({ kind, token, condition }) {
  const filter = condition && { title: 'Show only records with this value', onClick: () => !getSelection()?.toString() && filterBy(condition) };
  return html`<span class=${`json-${kind} ${filter ? 'json-filter' : ''}`} ...${filter || {}}><${Raw} text=${token} cut=${MOST_CHARACTERS} lines /></span>`;
}

/** @param {{ schema: T.Schema }} props */
const Described = ({ schema: { id, format, error } }) => html`<p class="dim wrap">${format ? `${format}, schema ${id}.` : error ? `Schema ${id}, not decoded: ${error}.`
  : html`These bytes appear to start with schema id ${id}. Set <code>console.schema_registry</code> to decode them.`}</p>`;

/** @param {{ value: T.Bytes | null, what: string, download?: string | null }} props */
export function Bytes({ value, what, download }) {
  const readable = value?.schema?.decoded ?? value;
  const text = readable?.text;
  const tokens = useMemo(() => { try { return text && text.length <= MOST_CHARACTERS && /^\s*[[{]/.test(text) ? indent(text) : null; } catch { return null; } }, [text]);
  const number = value && !value.schema?.decoded && asNumber(value);
  const best = tokens ? 'json' : text === undefined || number || readable?.schema ? 'hex' : 'text';
  const [wanted, want] = useState(/** @type {string | null} */ (null));
  const shown = wanted ?? best;
  const content = useMemo(() => value && (shown === 'json' ? tokens?.map(([kind, token, condition]) => (kind ? html`<${Token} ...${{ kind, token }} condition=${what === 'Value' && condition} />` : token))
    : shown === 'text' ? html`<${Raw} text=${text} cut=${MOST_CHARACTERS} lines />` : hex(bytesOf(value))), [shown, text, value?.base64]);
  if (value === null) return html`<section class="bytes"><header><h3>${what}</h3></header><p class="dim">${what === 'Value' ? 'Null: a tombstone. In a compacted topic it deletes its key.' : 'Null: this record has no key.'}</p></section>`;
  if (value.size === 0) return html`<section class="bytes"><header><h3>${what}</h3></header><p class="dim">Empty: 0 bytes, which is not null.</p></section>`;
  const part = shown === 'hex' ? value.cut || value.size > MOST_HEX_BYTES : readable?.cut || (text ?? '').length > MOST_CHARACTERS;
  const options = [tokens ? ['json', 'JSON'] : [], text === undefined ? [] : ['text', 'Text'], ['hex', 'Hex']].filter((each) => each.length);
  return html`<section class="bytes"><header><h3>${what}</h3><span class="dim">${size(value.size)}</span>
      ${options.length > 1 && html`<${Choice} label="Show ${what} as" name=${`as-${what}`} value=${shown} options=${options} onChange=${want} />`}
      <span class="push"></span>${text !== undefined && !readable?.cut && html`<${Copy} text=${text} title="Copy ${what}" />`}
      ${download && html`<a class="quiet" href=${download} download>Download</a>`}</header>
    <pre tabindex="0" role="group" aria-label=${what}>${content}</pre>
    ${number && html`<p class="dim">Read as a Java number, these bytes are the ${number}.</p>`}
    ${value.schema && html`<${Described} schema=${value.schema} />`}
    ${part && html`<p class="dim">This is the beginning of ${size(value.size)}. Use Download to get all bytes.</p>`}</section>`;
}
