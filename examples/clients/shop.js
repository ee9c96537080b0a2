// Commits one transaction to the broker that docs/guide/securing.md sets up.
const fs = require('node:fs')
const { Kafka } = require('kafkajs')

const kafka = new Kafka({
  brokers: ['localhost:9092'],
  ssl: { ca: fs.readFileSync('data/certs/ca.crt') },
  sasl: { mechanism: 'scram-sha-512', username: 'shop', password: 'shop-secret' },
})

async function main() {
  const producer = kafka.producer({ transactionalId: 'shop-1', idempotent: true, maxInFlightRequests: 1 })
  await producer.connect()
  const transaction = await producer.transaction()
  await transaction.send({ topic: 'orders', messages: [{ value: 'from kafkajs' }] })
  await transaction.commit()
  await producer.disconnect()
}
main()
