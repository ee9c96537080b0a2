// Bytes as JSON, text or hex.
import { html, useMemo, useState } from '../html.js';
import { size } from '../words.js';
import { Choice } from './bits.js';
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
  /** Kind and text of each token. @type {[string, string][]} */
  const out = [];
  const line = () => out.push(['', `\n${'  '.repeat(depth)}`]);
  for (const [token] of text.matchAll(/"(?:[^"\\]|\\.)*"|[{}[\],:]|[^\s{}[\],:"]+/gsu)) {
    if (token === '{' || token === '[') { out.push(['', token]); depth += 1; line(); }
    else if (token === '}' || token === ']') { depth -= 1; if (/^\n\s*$/.test(out[out.length - 1][1]) && /[{[]$/.test(out[out.length - 2][1])) out.pop(); else line(); out.push(['', token]); }
    else if (token === ',') { out.push(['', ',']); line(); }
    else if (token === ':') { out[out.length - 1][0] = 'name'; out.push(['', ': ']); }
    else out.push([token[0] === '"' ? 'string' : 'literal', token]);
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

/** @param {{ value: T.Bytes | null, what: string, download?: string | null }} props */
export function Bytes({ value, what, download }) {
  const tokens = useMemo(() => { try { return value?.text && value.text.length <= MOST_CHARACTERS && /^\s*[[{]/.test(value.text) ? indent(value.text) : null; } catch { return null; } }, [value?.text]);
  const best = tokens ? 'json' : value?.text === undefined ? 'hex' : 'text';
  const [wanted, want] = useState(/** @type {string | null} */ (null));
  const shown = wanted ?? best;
  const content = useMemo(() => value && (shown === 'json' ? tokens?.map(([kind, text]) => (kind ? html`<span class=${`json-${kind}`}><${Raw} text=${text} cut=${MOST_CHARACTERS} lines /></span>` : text))
    : shown === 'text' ? html`<${Raw} text=${value.text} cut=${MOST_CHARACTERS} lines />` : hex(bytesOf(value))), [shown, value?.text, value?.base64]);
  if (value === null) return html`<section class="bytes"><header><h3>${what}</h3></header><p class="dim">${what === 'Value' ? 'Null: a tombstone. In a compacted topic it deletes its key.' : 'Null: this record has no key.'}</p></section>`;
  if (value.size === 0) return html`<section class="bytes"><header><h3>${what}</h3></header><p class="dim">Empty: 0 bytes, which is not null.</p></section>`;
  const part = value.cut || (shown === 'hex' ? value.size > MOST_HEX_BYTES : (value.text ?? '').length > MOST_CHARACTERS);
  const options = [tokens ? ['json', 'JSON'] : [], value.text === undefined ? [] : ['text', 'Text'], ['hex', 'Hex']].filter((each) => each.length);
  return html`<section class="bytes"><header><h3>${what}</h3><span class="dim">${size(value.size)}</span>
      ${options.length > 1 && html`<${Choice} label="Show ${what} as" name=${`as-${what}`} value=${shown} options=${options} onChange=${want} />`}
      <span class="push"></span>${value.text !== undefined && !value.cut && html`<${Copy} text=${value.text} title="Copy ${what}" />`}
      ${download && html`<a class="quiet" href=${download} download>Download</a>`}</header>
    <pre tabindex="0" role="group" aria-label=${what}>${content}</pre>
    ${part && html`<p class="dim">This is the beginning of ${size(value.size)}. Download has all of it.</p>`}</section>`;
}
