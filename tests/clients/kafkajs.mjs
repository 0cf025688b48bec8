// kafkajs. Called as `check` says.

import assert from 'node:assert/strict'
import { createRequire } from 'node:module'
import { lines } from './lines.mjs'

// The client lies in the cache, where NODE_PATH leads.
const { ConfigResourceTypes, Kafka, logLevel } = createRequire(import.meta.url)('kafkajs')

const [step, servers, topic, count] = process.argv.slice(2)
const PARTITIONS = 3
const { token, ...security } = JSON.parse(process.env.CLIENT_SETTINGS ?? '{}')
if (token) security.sasl.oauthBearerProvider = async () => ({ value: token })
const kafka = new Kafka({ brokers: servers.split(','), logLevel: logLevel.ERROR, ...security })

async function administer(work) {
  const admin = kafka.admin()
  await admin.connect()
  await work(admin)
  await admin.disconnect()
}

const steps = {
  topics: () =>
    administer(async admin => {
      await admin.createTopics({ topics: [{ topic, numPartitions: 3 }] })
      assert((await admin.listTopics()).includes(topic))
    }),

  settings: () =>
    administer(async admin => {
      const resource = { type: ConfigResourceTypes.TOPIC, name: topic }
      const retention = async () => {
        const told = await admin.describeConfigs({ resources: [resource] })
        return told.resources[0].configEntries.find(it => it.configName === 'retention.ms')
      }
      assert.equal((await retention()).isDefault, true)
      const configEntries = [{ name: 'retention.ms', value: '86400000' }]
      await admin.alterConfigs({ resources: [{ ...resource, configEntries }] })
      // The next broker that is asked may hear of the change a little later.
      while ((await retention()).configValue !== '86400000');
      await admin.createPartitions({ topicPartitions: [{ topic, count: 4 }] })
      const partitions = async () => (await admin.fetchTopicMetadata({ topics: [topic] })).topics[0].partitions
      while ((await partitions()).length !== 4);
      assert.equal((await admin.describeCluster()).brokers.length, 3)
      await admin.deleteTopicRecords({ topic, partitions: [{ partition: 0, offset: '-1' }] })
    }),

  async produce() {
    const producer = kafka.producer()
    await producer.connect()
    // Each `send` is for one partition: when a leader dies, kafkajs forgets records whose new leader has
    // answered the same `send` before, and says that all were sent.
    let partition = 0
    for await (const values of lines(process.stdin)) {
      partition = (partition + 1) % PARTITIONS
      const messages = values.map(value => ({ key: value, value, partition }))
      await producer.send({ topic, acks: -1, messages })
    }
    await producer.disconnect()
  },

  async transactions() {
    const copy = `${topic}-copy`
    const consumer = kafka.consumer({ groupId: copy })
    const settings = { transactionalId: copy, idempotent: true, maxInFlightRequests: 1 }
    const producer = kafka.producer(settings)
    await Promise.all([consumer.connect(), producer.connect()])
    await consumer.subscribe({ topic, fromBeginning: true })
    let left = Number(count)
    const eachBatch = async ({ batch }) => {
      const { partition, messages } = batch
      const aborted = await producer.transaction()
      await aborted.send({ topic: copy, messages: [{ value: 'aborted' }] })
      await aborted.abort()
      const transaction = await producer.transaction()
      await transaction.send({ topic: copy, messages })
      const offset = String(BigInt(batch.lastOffset()) + 1n)
      const topics = [{ topic, partitions: [{ partition, offset }] }]
      await transaction.sendOffsets({ consumerGroupId: copy, topics })
      await transaction.commit()
      left -= messages.length
    }
    await new Promise((resolve, reject) => {
      consumer.on(consumer.events.CRASH, ({ payload }) => reject(payload.error))
      const handle = async batch => {
        await eachBatch(batch)
        if (left === 0) resolve()
      }
      consumer.run({ autoCommit: false, eachBatch: handle }).catch(reject)
    })
    await Promise.all([consumer.disconnect(), producer.disconnect()])
  },

  async group() {
    const consumer = kafka.consumer({ groupId: topic })
    await consumer.connect()
    await consumer.subscribe({ topic, fromBeginning: true })
    let left = Number(count)
    await new Promise((resolve, reject) => {
      consumer.on(consumer.events.CRASH, ({ payload }) => reject(payload.error))
      const eachMessage = async ({ message }) => {
        console.log(message.value.toString())
        if (--left === 0) resolve()
      }
      consumer.run({ eachMessage }).catch(reject)
    })
    // It commits what was handled when it stops.
    await consumer.disconnect()
  }
}

await steps[step]()
