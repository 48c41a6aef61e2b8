// SPDX-License-Identifier: Apache-2.0
// kafkajs, which restarts a consumer by itself. Its only built-in codec is gzip.
import kafkajs, { type Consumer } from 'kafkajs'
import type { Close, Library, OnMessage, Target } from './library.ts'

const { CompressionTypes, Kafka, logLevel, Partitioners } = kafkajs

export function withKafkajs({ brokers, topic }: Target): Library {
  const kafka = new Kafka({ brokers, logLevel: logLevel.NOTHING })
  const run = async (consumer: Consumer, onMessage: OnMessage, autoCommit = true): Promise<Close> => {
    await consumer.connect()
    await consumer.subscribe({ topic, fromBeginning: true })
    await consumer.run({
      autoCommit,
      eachMessage: async ({ partition, message }) => onMessage(partition, Number(message.offset), `${message.value}`),
    })
    return () => consumer.disconnect()
  }
  return {
    sender: async () => {
      const producer = kafka.producer({ idempotent: true, createPartitioner: Partitioners.DefaultPartitioner })
      await producer.connect()
      return {
        send: async (partition, codec, value) => {
          const compression = codec === 'gzip' ? CompressionTypes.GZIP : CompressionTypes.None
          const [result] = await producer.send({ topic, compression, messages: [{ partition, value }] })
          return Number(result?.baseOffset)
        },
        close: () => producer.disconnect(),
      }
    },
    join: (onMessage, onRestart) => {
      const consumer = kafka.consumer({ groupId: topic })
      consumer.on(consumer.events.CRASH, ({ payload }) => {
        onRestart(payload.error)
        if (!payload.restart) run(consumer, onMessage).catch(onRestart)
      })
      return run(consumer, onMessage)
    },
    readFrom: (partitions, offset, onMessage) => {
      const consumer = kafka.consumer({ groupId: `${topic}-from-${offset}`, maxWaitTimeInMs: 100 })
      consumer.on(consumer.events.GROUP_JOIN, () => {
        for (const partition of partitions) consumer.seek({ topic, partition, offset: String(offset) })
      })
      // With `autoCommit` a seek is a commit, which another node's fetcher can overwrite with stale offsets.
      return run(consumer, onMessage, false)
    },
  }
}
