// Share groups with dead-letter topics.
import assert from 'node:assert/strict';
import { eventually } from './processes.mjs';

/** The group `workers` on the topic `jobs`: one job in progress, two given up, three done and one available. @param {import('./broker.mjs').Broker} broker */
export async function queue(broker) {
  const { clients } = broker;
  await broker.change('POST', 'topics', { name: 'dlq.jobs', settings: { 'errors.deadletterqueue.group.enable': 'true' } });
  await broker.change('PATCH', 'groups/workers/settings', { 'share.auto.offset.reset': 'earliest', 'share.record.lock.duration.ms': '15m', 'errors.deadletterqueue.topic.name': 'dlq.jobs' });
  const producer = await clients.producer(null, { 'linger.ms': 200 });
  await producer.send('jobs', ['render the annual report']);
  await clients.work('workers', 'jobs', 'worker-1');
  await producer.send('jobs', ['mail 1', 'mail 2', 'mail 3', 'mail 4', 'mail 5']);
  await clients.work('workers', 'jobs', 'worker-2', ['ACCEPT', 'REJECT', 'ACCEPT', 'REJECT', 'ACCEPT']);
  await producer.send('jobs', ['mail 6']);
}

/** A share group with this name that reads a topic of the same name, and has the dead-letter topic `dlq.NAME`. @param {import('./broker.mjs').Broker} broker @param {string} name */
export async function failingQueue(broker, name, partitions = 1) {
  await broker.change('POST', 'topics', { name, partitions });
  await broker.change('POST', 'topics', { name: `dlq.${name}`, partitions, settings: { 'errors.deadletterqueue.group.enable': 'true' } });
  await broker.change('PATCH', `groups/${name}/settings`, { 'share.auto.offset.reset': 'earliest', 'errors.deadletterqueue.topic.name': `dlq.${name}` });
  /** Sends a job that a worker rejects, and waits for its dead letter. */
  return async (/** @type {string} */ value, partition = 0) => {
    const letters = async () => (await broker.get(`topics/dlq.${name}`)).offsets;
    const before = await letters();
    await broker.clients.send(name, [{ value, partition }]);
    await broker.clients.work(name, name, 'worker', ['REJECT']);
    await broker.clients.stopWorkers();
    await eventually(async () => assert.ok(await letters() > before));
  };
}
