// SPDX-License-Identifier: Apache-2.0
// @platformatic/kafka. Its stream ends when a node that it fetches from is gone, and a consumer looks up its coordinator only once, so the
// application replaces the consumer.
import { setTimeout as sleep } from 'node:timers/promises'
import { type CompressionAlgorithmValue, Consumer, Producer } from '@platformatic/kafka'
import type { Close, Library, OnMessage, Target } from './library.ts'

const RESTART_PAUSE_MS = 200

/** A member that cannot tell its coordinator that it leaves keeps its partitions until its session ends. */
const TUNED = {
  consumer: { retries: 1, retryDelay: 200 },
  /** With fewer than two retries configured, an idempotent producer retries without end, and always at the same node. */
  producer: { retries: 2, retryDelay: 500 },
  classic: { sessionTimeout: 4000, heartbeatInterval: 1000 },
}

/** Force-closes the consumer and its streams. */
const closeNow = async (consumer: Consumer): Promise<void> => await consumer.close(true)

export function withPlatformatic({ brokers, topic, tuned }: Target, protocol: 'classic' | 'consumer'): Library {
  const common = { clientId: topic, bootstrapBrokers: brokers }
  const ofProtocol = protocol === 'consumer' ? ({ groupProtocol: 'consumer' } as const) : tuned.consumers && TUNED.classic
  const newMember = (): Consumer => new Consumer({ ...common, groupId: topic, ...(tuned.consumers && TUNED.consumer), ...ofProtocol })

  // A consumer whose coordinator leaves the broker list throws an uncaught exception. It cannot be identified, so all consumers restart.
  const onUncaught = new Map<Consumer, (error: Error) => void>()
  process.on('uncaughtException', (error) => {
    for (const fail of onUncaught.values()) fail(error)
  })

  async function join(onMessage: OnMessage, onRestart: (error: unknown) => void): Promise<Close> {
    let consumer = newMember()
    let isLeaving = false
    const consume = async (): Promise<void> => {
      const failed = new Promise((_, reject) => {
        onUncaught.set(consumer, reject)
        consumer.on('error', reject)
        consumer.on('consumer:heartbeat:error', ({ error }) => reject(error))
      })
      const read = async (): Promise<void> => {
        const stream = await consumer.consume({ topics: [topic], mode: 'committed', fallbackMode: 'earliest' })
        for await (const { partition, offset, value } of stream) onMessage(partition, Number(offset), `${value}`)
      }
      await Promise.race([read(), failed])
    }
    const keepConsuming = async (): Promise<void> => {
      for (;;) {
        await consume().catch(onRestart)
        onUncaught.delete(consumer)
        if (isLeaving) return
        closeNow(consumer).catch(() => {})
        await sleep(RESTART_PAUSE_MS)
        if (isLeaving) return
        consumer = newMember()
      }
    }
    void keepConsuming()
    return () => {
      isLeaving = true
      return closeNow(consumer)
    }
  }

  return {
    join,
    sender: async () => {
      const producer = new Producer({ ...common, idempotent: true, ...(tuned.producers && TUNED.producer) })
      return {
        send: async (partition, codec, value) => {
          const messages = [{ topic, partition, value: Buffer.from(value) }]
          const { offsets } = await producer.send({ messages, compression: codec as CompressionAlgorithmValue })
          return Number(offsets?.[0]?.offset)
        },
        close: () => producer.close(),
      }
    },
    readFrom: async (partitions, offset, onMessage) => {
      const consumer = new Consumer({ ...common, groupId: `${topic}-from-${offset}`, maxWaitTime: 100 })
      const offsets = partitions.map((partition) => ({ topic, partition, offset: BigInt(offset) }))
      const stream = await consumer.consume({ topics: [topic], mode: 'manual', offsets, autocommit: false })
      stream.on('data', (message) => onMessage(message.partition, Number(message.offset), `${message.value}`))
      return () => closeNow(consumer)
    },
  }
}
