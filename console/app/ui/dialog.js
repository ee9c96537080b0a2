// The browser's own dialog: it keeps the focus, and Escape closes it.
import { useAttempt } from '../api.js';
import { html, useEffect, useRef, useState } from '../html.js';
import { Refused } from './bits.js';
import { visible } from './text.js';

/** @import * as T from '../types.js' */

/** @param {{ title: string, onClose: () => void, children: T.Content, className?: string }} props */
export function Dialog({ title, onClose, children, className = '' }) {
  const box = useRef(/** @type {HTMLDialogElement | null} */ (null));
  useEffect(() => {
    const back = document.activeElement;
    box.current?.showModal();
    return () => { if (back instanceof HTMLElement) back.focus(); };
  }, []);
  return html`<dialog ref=${box} class=${className} aria-label=${visible(title)} onClose=${onClose} onClick=${(/** @type {Event} */ event) => event.target === box.current && onClose()}>
    <div class="dialog-body"><header><h2>${visible(title)}</h2><button type="button" class="quiet" onClick=${onClose}>Close</button></header>${children}</div></dialog>`;
}

/**
 * Asks for confirmation before an irreversible action.
 * @param {{ title: string, action: string, type?: string, danger?: boolean, onDo: () => Promise<unknown>, onClose: () => void, children: T.Content }} props
 *   `type`: a word that must be typed, where much is lost
 */
export function Confirm({ title, action, type, danger = true, onDo, onClose, children }) {
  const [typed, setTyped] = useState('');
  const { problem, busy, attempt } = useAttempt();
  const act = async (/** @type {Event} */ event) => {
    event.preventDefault();
    if (await attempt(onDo)) onClose();
  };
  return html`<${Dialog} title=${title} onClose=${onClose}><form onSubmit=${act}>
    ${children}
    ${type && html`<label class="field"><span>Type <b class="mono">${type}</b> to confirm</span><input value=${typed} onInput=${(/** @type {T.Typed} */ event) => setTyped(event.target.value)} autocomplete="off" spellcheck="false" /></label>`}
    <${Refused} problem=${problem} />
    <footer><button type="button" onClick=${onClose}>Cancel</button><button class=${danger ? 'danger' : 'main'} disabled=${busy || (type && typed !== type)}>${action}</button></footer>
  </form></${Dialog}>`;
}
