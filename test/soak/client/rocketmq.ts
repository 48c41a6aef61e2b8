// SPDX-License-Identifier: Apache-2.0
// A RocketMQ producer and a simple consumer. They use the wire client, because the official one resends without saying so.
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { AckMessageRequest } from '#contract/proto/generated/rocketmq'
import { messageOf, RocketmqWireClient, withToken } from '../../cluster/rocketmq/wire-client.ts'
import { type Connection, type Consume, onAbort, type Produce, sendOnce } from './client.ts'

const INVISIBLE_MS = 15_000

const connect = (connection: Connection) => ({
  client: new RocketmqWireClient({ after: (close) => onAbort(connection, close) }, `127.0.0.1:${connection.broker.rocketmq}`),
  headers: { ...withToken(connection.username, connection.password), 'x-mq-client-id': randomUUID() },
})

export const rocketmqProducer: Produce = async (connection, nextBatch) => {
  const { client, headers } = connect(connection)
  for (;;) {
    const batch = await nextBatch(connection.signal)
    const messages = batch.map(({ topic, payload }) => messageOf(topic, payload, { messageId: randomUUID() }))
    await sendOnce(batch, async () => assert.equal((await client.send(messages, headers)).status.message, 'OK'))
  }
}

export function rocketmqConsumer(topic: string): Consume {
  const group = `${topic}-group`
  return async (connection, ledger, state) => {
    const { client, headers } = connect(connection)
    for (;;) {
      const messages = await client.receive({ group, topic, waitMs: 3000 }, 256, INVISIBLE_MS, headers)
      state.isSubscribed = true
      for (const { body, systemProperties } of messages)
        ledger.receive({ topic, payload: String(body), mayRepeat: (systemProperties.deliveryAttempt ?? 0) > 1 })
      const entries = messages.map(({ systemProperties }) => systemProperties)
      if (entries.length > 0)
        await client.status('AckMessage', AckMessageRequest.encode({ group: { name: group }, topic: { name: topic }, entries }), headers)
    }
  }
}
