// Prints a topic's records. The arguments are the client, the broker, the topic, the group and the rack, which may be empty.
'use strict'

const [client, broker, topic, groupId, rackId] = process.argv.slice(2)

async function withKafkajs() {
  const { Kafka } = require('kafkajs')
  console.log(`version kafkajs ${require('kafkajs/package.json').version}`)
  const consumer = new Kafka({ brokers: [broker] }).consumer({ groupId, rackId })
  await consumer.connect()
  await consumer.subscribe({ topic, fromBeginning: true })
  return consumer
}

async function withConfluent() {
  const { KafkaJS, librdkafkaVersion } = require('@confluentinc/kafka-javascript')
  const { version } = require('@confluentinc/kafka-javascript/package.json')
  console.log(`version confluent-kafka-javascript ${version} librdkafka ${librdkafkaVersion}`)
  const kafka = new KafkaJS.Kafka({ kafkaJS: { brokers: [broker] } })
  const consumer = kafka.consumer({ kafkaJS: { groupId, fromBeginning: true, ...(rackId && { rackId }) } })
  await consumer.connect()
  await consumer.subscribe({ topic })
  return consumer
}

const eachMessage = async ({ message }) => console.log(`Offset:${message.offset}\t${message.value}`)
const subscribe = { kafkajs: withKafkajs, 'confluent-js': withConfluent }[client]
subscribe().then(consumer => consumer.run({ eachMessage }))
