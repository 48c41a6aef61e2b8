// SPDX-License-Identifier: Apache-2.0
// The RocketMQ state that an earlier release stores and the current one must read.
import assert from 'node:assert/strict'
import { EndTransactionRequest, type Message, RecallMessageRequest } from '#contract/proto/generated/rocketmq'
import { MESSAGE_TYPE, RESOLUTION, timeOf } from '../../../src/protocol/rocketmq/wire.ts'
import { ConnectorApi } from '../connector-api.ts'
import { until } from '../eventually.ts'
import { messageOf, RocketmqWireClient } from '../rocketmq/wire-client.ts'
import type { ServerProcess, TestScope } from '../server-process.ts'
import type { StoredState } from './stored-states.ts'

const SUBSCRIPTION = { group: 'billing', topic: 'rocket' }
const topic = { name: SUBSCRIPTION.topic }
const HOUR_MS = 3_600_000

type Handles = Readonly<Record<'open' | 'aborted' | 'recallHandle' | 'receiptHandle', string>>

const end = async (client: RocketmqWireClient, transactionId: string, resolution: number): Promise<string> =>
  (await client.status('EndTransaction', EndTransactionRequest.encode({ topic, transactionId, resolution }))).message

const next = (client: RocketmqWireClient): Promise<Message> => until(async () => (await client.receive(SUBSCRIPTION, 1, HOUR_MS))[0])

async function writeRocketmq(client: RocketmqWireClient, api: ConnectorApi): Promise<Handles> {
  const { status, entries } = await client.send([
    ...['open', 'aborted'].map((body) => messageOf(topic.name, body, { messageType: MESSAGE_TYPE.transaction })),
    messageOf(topic.name, 'delayed', { deliveryTimestamp: timeOf(Date.now() + HOUR_MS) }),
    ...['acked', 'invisible', 'blocked'].map((body) => messageOf(topic.name, body, { tag: 'paid', messageGroup: 'g' })),
  ])
  assert.equal(status.message, 'OK')
  const [open = '', aborted = '', recallHandle = ''] = entries.map((entry) => entry.transactionId || entry.recallHandle)
  assert.equal(await end(client, aborted, RESOLUTION.rollback), 'OK')
  await api.ask('PATCH', '/rocketmq/groups/billing', { attemptsMax: 5 })
  assert.equal((await client.ack(SUBSCRIPTION, (await next(client)).systemProperties)).message, 'OK')
  return { open, aborted, recallHandle, receiptHandle: (await next(client)).systemProperties.receiptHandle ?? '' }
}

async function verifyRocketmq(client: RocketmqWireClient, api: ConnectorApi, state: Handles): Promise<void> {
  assert.match(JSON.stringify(await api.ask('GET', '/rocketmq/groups/billing')), /"attemptsMax":5\b/)
  assert.match(await end(client, state.aborted, RESOLUTION.commit), /already aborted/)
  assert.equal(await end(client, state.open, RESOLUTION.commit), 'OK')
  assert.equal(String((await next(client)).body), 'open', 'the message group still waits for its invisible message')
  assert.equal((await client.ack(SUBSCRIPTION, state)).message, 'OK')
  const { body, systemProperties } = await next(client)
  assert.deepEqual([String(body), systemProperties.tag, systemProperties.messageGroup], ['blocked', 'paid', 'g'])
  const recall = RecallMessageRequest.encode({ topic, recallHandle: state.recallHandle })
  assert.equal((await client.status('RecallMessage', recall)).message, 'OK')
}

export function rocketmqState(scope: TestScope, port: number): StoredState<ServerProcess> {
  let handles: Handles
  const connect = () => new RocketmqWireClient(scope, `127.0.0.1:${port}`)
  return {
    what: 'RocketMQ transactions, a delayed message, and a group with acknowledged, invisible and blocked messages',
    async write({ httpPort }) {
      handles = await writeRocketmq(connect(), await ConnectorApi.login(httpPort))
    },
    read: async ({ httpPort }) => await verifyRocketmq(connect(), await ConnectorApi.login(httpPort), handles),
  }
}
