// The driver for @platformatic/kafka. ../../README.md describes its orders.
const { Producer, stringSerializers } = require('@platformatic/kafka')
const serve = require('../serve')

const producers = new Map()
const transactions = new Map()

serve({
  async init(name, patience) {
    const producer = new Producer({
      clientId: name,
      bootstrapBrokers: process.argv[2].split(','),
      serializers: stringSerializers,
      idempotent: true,
      transactionalId: name,
      retries: patience === 'impatient' ? 5 : 100,
      retryDelay: 100,
      // By default it claims to be producer 0, and no broker then lets it take over an id that was used before.
      producerId: -1n,
      producerEpoch: -1,
    })
    producers.set(name, producer)
    // It sends InitProducerId with the first transaction.
    await (await producer.beginTransaction()).cancel()
  },
  async begin(name) {
    transactions.set(name, await producers.get(name).beginTransaction())
  },
  send(name, partition, value) {
    return transactions.get(name).send({ messages: [{ topic: 'out', partition: Number(partition), value }] })
  },
  async offsets(name, own, offset) {
    const transaction = transactions.get(name)
    await transaction.addConsumer({ groupId: name })
    // It takes a consumed record. One broker coordinates both groups and transactions.
    const consumer = { groupId: name, generationId: -1, memberId: '', coordinatorId: producers.get(name).coordinatorId }
    for (const partition of [0, Number(own)]) {
      await transaction.addOffset({ topic: 'in', partition, offset: BigInt(offset) - 1n, metadata: { consumer } })
    }
  },
  commit: name => transactions.get(name).commit(),
  abort: name => transactions.get(name).abort(),
  close: name => producers.get(name).close(),
})
