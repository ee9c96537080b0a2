// The command palette, which navigates by name.
import { ask, MOST_ITEMS } from '../api.js';
import { html, useEffect, useState } from '../html.js';
import { go } from '../router.js';
import { Dialog } from './dialog.js';
import { Raw } from './text.js';

/** @import * as T from '../types.js' */
/** @typedef {{ kind: string, name: string, to: string[] }} Goal */

const PAGES = ['Topics', 'Groups', 'Transactions', 'Clients', 'Cluster', 'Access'].map((name) => ({ kind: 'page', name, to: [name.toLowerCase()] }));
const LISTS = [['topics', 'topic', 'name'], ['groups', 'group', 'group_id'], ['transactions', 'transaction', 'transactional_id']];

/** @param {{ onClose: () => void }} props */
export function Palette({ onClose }) {
  const [all, setAll] = useState(/** @type {Goal[]} */ (PAGES));
  const [text, setText] = useState('');
  const [at, setAt] = useState(0);
  const [wholeLists, setWholeLists] = useState(0);
  useEffect(() => {
    LISTS.forEach(async ([list, kind, field]) => {
      const answer = await ask(`/v1/${list}`, { limit: MOST_ITEMS }).catch(() => ({ items: [] }));
      if (answer.total === answer.items.length) setWholeLists((old) => old + 1);
      setAll((old) => [...old, ...answer.items.map((/** @type {Record<string, string>} */ item) => ({ kind, name: item[field], to: [list, item[field]] }))]);
    });
  }, []);
  const words = text.toLowerCase().split(/\s+/).filter(Boolean);
  // "payments 48213" goes to that offset.
  const offset = words.length > 1 && /^\d+$/.test(words.at(-1) ?? '') ? words.pop() : null;
  const found = all.filter((each) => words.every((word) => each.name.toLowerCase().includes(word)) && (offset === null || each.kind === 'topic')).sort((a, b) => a.name.length - b.name.length).slice(0, 12);
  const open = (/** @type {Goal} */ each) => { onClose(); go(each.to, offset === null ? {} : { from: `offset:${offset}` }); };
  const press = (/** @type {KeyboardEvent} */ event) => {
    if (event.key === 'ArrowDown') { event.preventDefault(); setAt(Math.min(found.length - 1, at + 1)); }
    if (event.key === 'ArrowUp') { event.preventDefault(); setAt(Math.max(0, at - 1)); }
    if (event.key === 'Enter' && found[at]) { event.preventDefault(); open(found[at]); }
  };
  return html`<${Dialog} title="Go to" className="palette" onClose=${onClose}>
    <input role="combobox" aria-expanded="true" aria-controls="found" aria-activedescendant=${found[at] ? `found-${at}` : undefined} aria-label="Topic, group or transaction" placeholder="Topic, group or transaction. Add a number for an offset." value=${text} onInput=${(/** @type {T.Typed} */ event) => { setText(event.target.value); setAt(0); }} onKeyDown=${press} autofocus />
    <ul id="found" role="listbox" aria-label="Found">${found.map((each, n) => html`<li role="option" id=${`found-${n}`} aria-selected=${n === at} onClick=${() => open(each)}><span><${Raw} text=${each.name} cut=${120} /></span><span class="dim">${offset === null ? each.kind : `from offset ${offset}`}</span></li>`)}</ul>
    ${found.length === 0 && html`<p class="dim">No topic, group or transactional id matches${wholeLists < LISTS.length && ', of those that have been read'}.</p>`}</${Dialog}>`;
}
