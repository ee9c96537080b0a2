// The pipeline with KafkaJS. ../README.md describes its arguments and its report.
const fs = require('node:fs')
const { setTimeout: sleep } = require('node:timers/promises')
const { Kafka, logLevel } = require('kafkajs')

const [bootstrap, name] = process.argv.slice(2)
const INPUT = `${name}-in`
const OUTPUT = `${name}-out`
const PARTITIONS = 3
const ROUNDS = 9000
const ROUND_MS = 100
const RESTART_MS = 500
const IDEMPOTENT = { idempotent: true, maxInFlightRequests: 1 }

const reportFile = fs.openSync(`${name}.report`, 'a')
const kafka = new Kafka({
  clientId: name,
  brokers: bootstrap.split(','),
  logLevel: process.env.CLIENT_LOGS ? logLevel.DEBUG : logLevel.WARN,
})

function report(...words) {
  fs.writeSync(reportFile, `${Date.now() / 1000} ${words.join(' ').replaceAll('\n', ' ')}\n`)
}

async function subscribe(role, topic, handlers) {
  const consumer = kafka.consumer({ groupId: `${name}-${role}` })
  consumer.on(consumer.events.GROUP_JOIN, () => report('assigned', role))
  consumer.on(consumer.events.CRASH, ({ payload }) => report('error', role, payload.error.message))
  await consumer.subscribe({ topic, fromBeginning: true })
  await consumer.run(handlers)
}

async function feed() {
  let producer = kafka.producer(IDEMPOTENT)
  for (let first = 0; first < ROUNDS * PARTITIONS; first += PARTITIONS) {
    const messages = []
    for (let partition = 0; partition < PARTITIONS; partition++) {
      messages.push({ partition, value: `${first + partition}` })
    }
    const nextRound = sleep(ROUND_MS)
    try {
      await producer.connect()
      await producer.send({ topic: INPUT, messages })
      messages.forEach(message => report('acknowledged', message.value))
    } catch (error) {
      report('error feeder', error.message)
      // The old producer would give the next batch the failed one's sequence number. If the failed one was stored,
      // any broker takes the next for a duplicate, and acknowledges it without storing it.
      await producer.disconnect()
      producer = kafka.producer(IDEMPOTENT)
    }
    await nextRound
  }
  process.exit()
}

// A commit that has failed may have succeeded. So the loop makes a new producer, which ends the old one's transaction,
// and goes on from the committed offsets.
async function loop() {
  const groupId = `${name}-loop`
  const admin = kafka.admin()
  const committed = new Map()
  let producer
  let needsProducer = true

  async function replaceProducer() {
    await producer?.disconnect()
    producer = kafka.producer({ ...IDEMPOTENT, transactionalId: name })
    await producer.connect()
    // KafkaJS sends InitProducerId with the first transaction.
    await (await producer.transaction()).abort()
    const [{ partitions }] = await admin.fetchOffsets({ groupId, topics: [INPUT] })
    partitions.forEach(({ partition, offset }) => committed.set(partition, Number(offset)))
    needsProducer = false
  }

  async function copy({ partition, messages }) {
    const records = messages.filter(record => Number(record.offset) >= committed.get(partition))
    if (records.length === 0) return
    const end = Number(records.at(-1).offset) + 1
    const topics = [{ topic: INPUT, partitions: [{ partition, offset: `${end}` }] }]
    const transaction = await producer.transaction()
    await transaction.send({ topic: OUTPUT, messages: records.map(({ value }) => ({ partition, value })) })
    await transaction.sendOffsets({ consumerGroupId: groupId, topics })
    await transaction.commit()
    committed.set(partition, end)
  }

  async function eachBatch({ batch }) {
    while (true) {
      try {
        if (needsProducer) await replaceProducer()
        return await copy(batch)
      } catch (error) {
        report('error loop fatal:', error.message)
        needsProducer = true
        await sleep(RESTART_MS)
      }
    }
  }

  await subscribe('loop', INPUT, { autoCommit: false, eachBatch })
}

process.on('unhandledRejection', error => report('error unhandled:', error.message))
feed()
loop()
subscribe('reader', OUTPUT, { eachMessage: async ({ message }) => report('result', message.value, message.offset) })
