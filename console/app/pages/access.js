// Who may connect, and what they may do.
import { html } from '../html.js';
import { Empty } from '../ui/bits.js';

export const Access = () => html`<header class="head"><h1>Access</h1></header>
  <${Empty} title="Everyone who can connect may do everything"><p>This broker asks for no password and has no rules. Listen where only friends are: <code>listeners.external.bind</code> is <code>127.0.0.1:9092</code> unless you change it.</p></${Empty}>`;
