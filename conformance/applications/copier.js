// Copies orders to receipts with KafkaJS. The argument is `right` or `wrong`.
const { Kafka, logLevel } = require('kafkajs');

const rewinds = process.argv[2] === 'right';
const kafka = new Kafka({ brokers: [process.env.ONCELOG_CLIENT_BOOTSTRAP], logLevel: logLevel.ERROR });
const consumer = kafka.consumer({ groupId: 'receipts', maxWaitTimeInMs: 200 });
const producer = kafka.producer({ transactionalId: 'receipts-1', idempotent: true, maxInFlightRequests: 1 });
let unread = Number(process.env.RECORDS);

/** @param {import('kafkajs').EachMessagePayload} payload */
async function copy({ topic, partition, message }) {
  const transaction = await producer.transaction();
  try {
    await transaction.send({ topic: 'receipts', messages: [{ key: message.key, value: message.value }] });
    const partitions = [{ partition, offset: String(Number(message.offset) + 1) }];
    await transaction.sendOffsets({ consumerGroupId: 'receipts', topics: [{ topic, partitions }] });
    await transaction.commit();
  } catch {
    await transaction.abort();
    if (rewinds) consumer.seek({ topic, partition, offset: message.offset });
  }
  unread -= 1;
  if (!rewinds && unread === 0) process.exit(0);
}

async function main() {
  await producer.connect();
  await consumer.connect();
  await consumer.subscribe({ topic: 'orders', fromBeginning: true });
  await consumer.run({ autoCommit: false, eachMessage: copy });
}

main();
