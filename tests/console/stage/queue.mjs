// The share group `workers` on the topic `jobs`: one job in progress, two given up, three done and one available.

/** @param {import('./broker.mjs').Broker} broker */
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
