// Signing in and out. Both load the page again, so that nothing one user was shown stays for the next.
import { change, useAttempt } from '../api.js';
import { html, useEffect, useRef, useState } from '../html.js';
import { Notice, Refused } from '../ui/bits.js';
import { Raw } from '../ui/text.js';

/** @import * as T from '../types.js' */

export function SignIn() {
  const [draft, set] = useState({ user: '', password: '' });
  const { problem, attempt } = useAttempt();
  const first = useRef(/** @type {HTMLInputElement | null} */ (null));
  useEffect(() => { first.current?.focus(); }, []);
  const edit = (/** @type {string} */ field) => (/** @type {T.Typed} */ event) => set((old) => ({ ...old, [field]: event.target.value }));
  const submit = async (/** @type {Event} */ event) => {
    event.preventDefault();
    if (await attempt(() => change('POST', '/v1/session', draft))) location.reload();
  };
  return html`<main class="sign-in"><h1>Sign in to oncelog</h1><p class="dim">Use your Kafka user name and password. Users are declared in the setting <code>users</code> or added with <code>oncelog user set</code>.</p>
    ${!isSecureContext && html`<${Notice} kind="open"><p>This connection is not encrypted, so others on the network can read your password. Set <code>console.tls</code>.</p></${Notice}>`}
    <form onSubmit=${submit}>
      <label class="field"><span>User</span><input ref=${first} required value=${draft.user} onInput=${edit('user')} autocomplete="username" autocapitalize="none" spellcheck="false" /></label>
      <label class="field"><span>Password</span><input type="password" required value=${draft.password} onInput=${edit('password')} autocomplete="current-password" /></label>
      <${Refused} problem=${problem} /><button class="main">Sign in</button></form></main>`;
}

/** @param {{ user: string }} props */
export function SignOut({ user }) {
  const { problem, attempt } = useAttempt();
  const leave = async () => { if (await attempt(() => change('DELETE', '/v1/session'))) location.reload(); };
  return html`<span class="dim only-wide user"><${Raw} text=${user} cut=${24} /></span>${problem && html`<span class="bad-text" role="alert">still signed in</span>`}<button type="button" class="quiet" onClick=${leave}>Sign out</button>`;
}
