// Who is connected, and who has lately written and read a topic.
import { MOST_ITEMS, useAsk } from '../api.js';
import { html } from '../html.js';
import { focusOn, useKeys } from '../keys.js';
import { may } from '../rights.js';
import { adjust, Link } from '../router.js';
import { Empty, Failed, Filter, Notice, Shortened, Waiting } from '../ui/bits.js';
import { Table } from '../ui/table.js';
import { Raw } from '../ui/text.js';
import { count } from '../words.js';

/** @import * as T from '../types.js' */

/** How many writers a topic's page names. */
const MOST_WRITERS = 5;

const dim = (/** @type {string} */ text) => html`<span class="dim">${text}</span>`;
const softwareOf = (/** @type {T.Connected} */ client) => [client.software_name, client.software_version].join(' ').trim();
const topics = (/** @type {string[]} */ names) => (names.length === 0 ? dim('nothing') : html`<span>${names.map((name, at) => html`${at > 0 && ', '}<${Link} to=${['topics', name]}>${name}</${Link}>`)}</span>`);
const idOf = (/** @type {string} */ id) => (id === '' ? dim('no client id') : html`<${Raw} text=${id} cut=${120} />`);

/** @type {T.Column<T.Connected>[]} */
const COLUMNS = [
  { head: 'Client id', wide: true, by: (client) => client.client_id, cell: (client) => idOf(client.client_id) },
  { head: 'User', wide: true, by: (client) => client.user, cell: (client) => html`<${Raw} text=${client.user} cut=${120} />` },
  { head: 'Host', by: (client) => client.host, cell: (client) => html`<span class="figure">${client.host}</span>` },
  { head: 'Software', wide: true, by: softwareOf, cell: (client) => softwareOf(client) || dim('not named') },
  { head: 'Connections', number: true, by: (client) => client.connections, cell: (client) => (client.connections === 0 ? dim('closed') : count(client.connections)) },
  { head: 'Wrote', wide: true, cell: (client) => topics(client.wrote) },
  { head: 'Read', wide: true, cell: (client) => topics(client.read) },
];

/** @param {{ query: T.Given }} props */
export function Clients({ query: { filter = '', topic } }) {
  const { answer, problem, since_ms, again } = useAsk('/v1/clients', { topic, limit: MOST_ITEMS }, { every_ms: 5000 });
  useKeys({ '/': () => focusOn('#filter') });
  const matches = (/** @type {T.Connected} */ client) => [client.client_id, client.user, client.host, softwareOf(client), ...client.wrote, ...client.read].some((text) => text.toLowerCase().includes(filter.toLowerCase()));
  const items = answer?.items.filter(matches) ?? [];
  return html`<header class="head"><h1>Clients</h1>${answer && html`<p class="dim">${count(answer.total)}${topic && html` of <${Raw} text=${topic} cut=${120} />`}</p>`}<span class="push"></span>
      ${topic && html`<button type="button" onClick=${() => adjust({ topic: undefined })}>Show all clients</button>`}<${Filter} what="clients" value=${filter} /></header>
    <${Failed} ...${{ problem, since_ms, again }} />${!answer && !problem && html`<${Waiting} />`}
    ${answer?.is_complete === false && html`<${Notice} kind="open"><p><strong>Some clients or some of their topics may be missing.</strong> There are more than a broker keeps, or a follower has not reported to the leader yet.</p></${Notice}>`}
    ${answer && (items.length === 0 ? html`<${Empty} title=${answer.total > 0 ? 'No client matches the filter' : 'No clients'}><p>A client appears with its first request.</p></${Empty}>`
      : html`<div class="clients"><${Table} stack caption="Clients" columns=${COLUMNS} items=${items} keyOf=${(/** @type {T.Connected} */ client) => JSON.stringify([client.client_id, client.user, client.host, softwareOf(client)])} /></div>
        <p class="scan">“Wrote” and “Read” cover the last ten minutes.</p>`)}
    <${Shortened} page=${answer} />`;
}

/** Names the clients that have lately written to a topic. @param {{ name: string }} props */
export function Writers({ name }) {
  const broker = useAsk('/v1/broker').answer;
  const { answer } = useAsk(broker && may(broker, 'Describe') ? '/v1/clients' : null, { topic: name }, { every_ms: 5000 });
  const ids = [...new Set(answer?.items.filter((client) => client.wrote.includes(name)).map((client) => client.client_id))];
  return ids.length > 0 && html`<p class="dim writers">Lately written by <${Link} to=${['clients']} query=${{ topic: name }}>${ids.slice(0, MOST_WRITERS).map((id, at) => html`${at > 0 && ', '}${idOf(id)}`)}${ids.length > MOST_WRITERS && ` and ${count(ids.length - MOST_WRITERS)} more`}</${Link}></p>`;
}
