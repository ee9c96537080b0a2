// Other pages in the same browser, foreign host names, and a console that only reads.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, request } from 'node:http';
import { test } from 'node:test';
import { Broker, broker, clients, profile, scene, WITHOUT_OWN_NETWORK } from '../stage/stage.mjs';

await broker.endDemo();

const SECRET = 'window.secret = 1';
await clients.send('private', [SECRET]);
const untouched = async () => assert.equal((await clients.read('private')).length, 1);

/** Gives the port. @param {import('node:http').RequestListener} answer */
async function serve(answer) {
  const server = createServer(answer).listen(0, '127.0.0.1').unref();
  await once(server, 'listening');
  return /** @type {import('node:net').AddressInfo} */ (server.address()).port;
}

/** Runs in the other page: the ways that gave it an answer. @param {string} topic its address */
async function reach(topic) {
  const read = (/** @type {string} */ path, /** @type {RequestInit} */ how) => fetch(topic + path, how).then((response) => response.text(), () => '');
  const loads = (/** @type {EventTarget} */ source, /** @type {string} */ event) => new Promise((resolve) => { source.addEventListener(event, () => resolve(true)); source.addEventListener('error', () => resolve(false)); });
  const headers = { 'Content-Type': 'application/json', 'X-Oncelog-Operator': 'other' };
  return Object.entries({
    get: await read('/records', {}), opaque: await read('/records', { mode: 'no-cors' }),
    post: await read('/purge', { method: 'POST', headers, body: '{}' }), simplePost: await read('/purge', { method: 'POST', mode: 'no-cors', body: '{}' }),
    delete: await read('', { method: 'DELETE', headers }), stream: await loads(new EventSource(`${topic}/live`), 'open'),
    script: await loads(document.head.appendChild(Object.assign(document.createElement('script'), { src: `${topic}/partitions/0/records/0/value` })), 'load'),
  }).filter(([, got]) => got);
}

for (const host of ['127.0.0.1', 'localhost', 'other.test']) {
  test(`a page at another port of ${host} can neither read, change, frame nor post a form; its link works`, async () => {
    const topic = `${broker.url}/v1/topics/private`;
    const port = await serve((_, response) => response.setHeader('Content-Type', 'text/html').end(`<iframe src="${broker.url}/"></iframe><a href="${broker.url}/#/topics">link</a>
      <form method="post" action="${topic}/purge"><button>form</button><button formenctype="text/plain">text</button><button formmethod="get" formaction="${topic}/records">get</button></form>`));
    const page = await profile.newPage();
    const visit = () => page.goto(`http://${host}:${port}/`);
    await visit();
    assert.deepEqual(await page.evaluate(reach, topic), []);
    assert.equal(await page.frames()[1].locator('#console').count(), 0);
    for (const name of ['form', 'text', 'get']) {
      const [response] = await Promise.all([page.waitForResponse((each) => each.request().isNavigationRequest()), page.waitForURL(/\/v1\//), page.getByRole('button', { name }).click()]);
      assert.equal(response.status(), 403, name);
      await visit();
    }
    await untouched();
    await page.getByRole('link').click();
    await page.getByRole('link', { name: 'private' }).waitFor();
    await page.close();
  });
}

test('a foreign Host gets 421, unless console.hosts names it', async () => {
  const page = await profile.newPage();
  for (const path of ['/', '/v1/topics/private/records']) {
    const response = await page.goto(broker.url.replace('127.0.0.1', 'rebound.test') + path);
    assert.equal(response?.status(), 421);
    assert.match(await response.text(), /console\.hosts/);
  }
  const purge = await page.request.post(`${broker.url}/v1/topics/private/purge`, { data: {}, headers: { Host: 'rebound.test', Origin: 'http://rebound.test', 'X-Oncelog-Operator': 'other' } });
  assert.equal(purge.status(), 421);
  await untouched();
  const own = await new Broker().start({ 'console.hosts': 'one.test,two.test' });
  await page.goto(own.url.replace('127.0.0.1', 'two.test'));
  await page.getByText('No topics yet').waitFor();
  await page.close();
});

test('behind a proxy, the console works under any path', async () => {
  const port = await serve((asked, response) => {
    const { method, headers, url = '' } = asked;
    if (!url.startsWith('/tools/kafka/')) { response.writeHead(404).end(); return; }
    asked.pipe(request(broker.url + url.replace('/tools/kafka', ''), { method, headers }, (answer) => answer.pipe(response.writeHead(answer.statusCode ?? 502, answer.headers))));
  });
  await clients.send('proxied', ['x']);
  const page = await profile.newPage();
  await page.goto(`http://127.0.0.1:${port}/tools/kafka/#/topics/proxied?record=0.0`);
  for (const name of ['Edit a copy', 'Send']) await page.getByRole('button', { name, exact: true }).click();
  await page.getByText('Stored in partition 0').waitFor();
  await page.close();
});

scene('read_only offers no change, and refuses each', async (tab) => {
  const own = await new Broker().start({ 'console.read_only': 'true' });
  const producer = await own.clients.begin('writer', 't', ['x']);
  await own.clients.commit('readers', 't', 1);
  for (const [address, ...buttons] of [
    ['topics', 'New topic'], ['topics/t?record=0.0', 'Edit a copy', 'Send a record'], ['topics/t/partitions', 'Add partitions…'], ['topics/t/settings', 'Change', 'Purge records…', 'Delete topic…'],
    ['groups/readers', 'Reset offsets…', 'Delete group…'], ['groups/readers/settings', 'Change'], ['transactions/writer', 'Abort transaction…', 'Fence producer…'], ['access', 'New quota'],
  ]) {
    await tab.open(address, own);
    for (const name of buttons) await tab.says('button:disabled[title^="This console is read-only"]', name);
  }
  for (const path of ['topics', 'topics/t/records', 'topics/t/purge', 'groups/readers/redrive', 'transactions/writer/abort', 'partitions/t/0/end', 'transactions/console-1/commit']) assert.equal((await own.change('POST', path)).status, 403);
  await producer.commit();
  assert.equal((await own.clients.read('t')).length, 1);
});

scene('a console that listens beyond loopback only reads', async (tab) => {
  await tab.open('topics', await new Broker().start({ 'console.bind': '0.0.0.0:0' }));
  await tab.says('.top', 'read only');
}, { skip: WITHOUT_OWN_NETWORK });
