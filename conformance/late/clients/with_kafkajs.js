// The driver for KafkaJS. ../README.md describes its orders.
const { Kafka, logLevel } = require('kafkajs')
const serve = require('./serve')

const producers = new Map()
const transactions = new Map()

const orders = {
  async init(name, patience) {
    const kafka = new Kafka({ clientId: name, brokers: process.argv[2].split(','), logLevel: logLevel.WARN })
    const retry = patience === 'impatient' ? { initialRetryTime: 30 } : undefined
    const producer = kafka.producer({ transactionalId: name, idempotent: true, maxInFlightRequests: 1, retry })
    producers.set(name, producer)
    await producer.connect()
    // KafkaJS sends InitProducerId with the first transaction.
    await (await producer.transaction()).abort()
  },
  async begin(name) {
    transactions.set(name, await producers.get(name).transaction())
  },
  send(name, partition, value) {
    return transactions.get(name).send({ topic: 'out', messages: [{ partition: Number(partition), value }] })
  },
  offsets(name, own, offset) {
    const partitions = [0, Number(own)].map(partition => ({ partition, offset }))
    return transactions.get(name).sendOffsets({ consumerGroupId: name, topics: [{ topic: 'in', partitions }] })
  },
  commit: name => transactions.get(name).commit(),
  abort: name => transactions.get(name).abort(),
  close: name => producers.get(name).disconnect(),
}

// KafkaJS logs to the console, and standard output is for the answers.
console.log = console.info = console.error
process.env.KAFKAJS_NO_PARTITIONER_WARNING = '1'
serve(orders)
