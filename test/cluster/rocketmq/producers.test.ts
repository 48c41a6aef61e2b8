// SPDX-License-Identifier: Apache-2.0
// The official client's producer, observed by an MQTT subscriber.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectAsync, type IPublishPacket } from 'mqtt'
import { EndTransactionRequest } from '#contract/proto/generated/rocketmq'
import { CODE } from '../../../src/protocol/rocketmq/status.ts'
import { MESSAGE_TYPE, RESOLUTION } from '../../../src/protocol/rocketmq/wire.ts'
import { eventually, until } from '../eventually.ts'
import { untilMetric } from '../process-figures.ts'
import type { ServerProcess, TestScope } from '../server-process.ts'
import { type Producer, type RocketmqNode, startClient, startRocketmqNode, withoutClient } from './clients.ts'
import { messageOf, RocketmqWireClient } from './wire-client.ts'

const CHECK_INTERVAL = 'rocketmq.transaction_check_interval=1s'
const OPEN = 'robustmq_rocketmq_transactions_open'
const LARGEST = Buffer.alloc(4 << 20, 'a body that spans chunks')
const UNDECIDED = { check: async () => 0 }

async function subscribe(scope: TestScope, { port }: ServerProcess, topic: string): Promise<readonly IPublishPacket[]> {
  const packets: IPublishPacket[] = []
  const client = await connectAsync(`mqtt://127.0.0.1:${port}`, { protocolVersion: 5, reconnectPeriod: 0 })
  scope.after(() => client.endAsync(true))
  await client.on('message', (_topic, _payload, packet) => packets.push(packet)).subscribeAsync(topic, { qos: 1 })
  return packets
}

const untilBodies = (packets: readonly IPublishPacket[], bodies: readonly string[]): Promise<void> =>
  eventually(() =>
    assert.deepEqual(
      packets.map(({ payload }) => (LARGEST.equals(payload as Buffer) ? 'largest' : String(payload))),
      bodies,
    ),
  )

interface Fixture {
  readonly node: RocketmqNode
  readonly topic: string
  readonly producer: Producer
  readonly packets: readonly IPublishPacket[]
}

const CHECKS: Readonly<Record<string, (fixture: Fixture) => Promise<void>>> = {
  'body, tag, keys and properties arrive exactly': async ({ topic, producer, packets }) => {
    const { messageId } = await producer.send({
      topic,
      body: LARGEST,
      tag: 'paid',
      keys: ['a b', 'c'],
      properties: new Map([['città', '東京']]),
    })
    await untilBodies(packets, ['largest'])
    const { 'rocketmq.born_ms': _, 'rocketmq.born_host': __, ...properties } = packets[0]?.properties?.userProperties ?? {}
    assert.deepEqual(properties, { città: '東京', 'rocketmq.id': messageId, 'rocketmq.tag': 'paid', 'rocketmq.key': ['a b', 'c'] })
  },
  'concurrent FIFO messages are stored in the order of their offsets': async ({ topic, producer, packets }) => {
    const receipts = await Promise.all(
      Array.from({ length: 200 }, (_, at) => producer.send({ topic, body: Buffer.from(String(at)), messageGroup: 'g' })),
    )
    const first = Math.min(...receipts.map(({ offset }) => offset))
    await untilBodies(
      packets,
      receipts.map((_, at) => String(receipts.findIndex(({ offset }) => offset === first + at))),
    )
  },
  'a delayed message is not early, and can be recalled until it is due': async ({ topic, producer, packets }) => {
    const startMs = Date.now()
    const delivered = await producer.send({ topic, body: Buffer.from('later'), delay: 700 })
    const { recallHandle, messageId } = await producer.send({ topic, body: Buffer.from('never'), delay: 600_000 })
    await assert.rejects(producer.recallMessage('other', recallHandle), /40401/)
    assert.equal((await producer.recallMessage(topic, recallHandle)).messageId, messageId)
    await untilBodies(packets, ['later'])
    assert.ok(Date.now() - startMs >= 700)
    for (const handle of [recallHandle, delivered.recallHandle, '1.999999999999999.x', '0.0.x'])
      await assert.rejects(producer.recallMessage(topic, handle), /40401/)
  },
  'a half message appears once after commit, and never after rollback': async ({ node, topic, producer, packets }) => {
    const [committed, aborted] = [producer.beginTransaction(), producer.beginTransaction()]
    await producer.send({ topic, body: LARGEST }, committed)
    await producer.send({ topic, body: Buffer.from('aborted') }, aborted)
    await producer.send({ topic, body: Buffer.from('before') })
    await Promise.all([committed.commit(), committed.commit(), aborted.rollback()])
    await committed.commit()
    await assert.rejects(aborted.commit(), /already aborted/)
    await assert.rejects(committed.rollback(), /already committed/)
    await producer.send({ topic, body: Buffer.from('after') })
    await untilBodies(packets, ['before', 'largest', 'after'])
    await untilMetric(node.process, OPEN, (count) => count === 0)
  },
}

test('one node', { skip: withoutClient }, async (context) => {
  const users = 'security.allow_anonymous = true\nsecurity.users = [{ user_name = "shop", password = "sécret" }]\n'
  const node = await startRocketmqNode(context, { settings: [CHECK_INTERVAL], config: users })
  const { endpoints } = node
  for (const [index, [name, check]] of Object.entries(CHECKS).entries()) {
    await context.test(name, async (scope) => {
      const topic = `topic-${index}`
      const sessionCredentials = { accessKey: 'shop', accessSecret: 'sécret' }
      const producer = await startClient(scope, 'Producer', { endpoints, topic, sessionCredentials, checker: UNDECIDED })
      await check({ node, topic, producer, packets: await subscribe(scope, node.process, topic) })
    })
  }
  await context.test('open transactions are limited, and expire', async (scope) => {
    await node.process.reload(`${users}rocketmq.transactions_max = 1\nrocketmq.transaction_timeout = "1s"`)
    const client = new RocketmqWireClient(scope, endpoints)
    const half = messageOf('expiring', 'x', { messageType: MESSAGE_TYPE.transaction })
    const { status, entries } = await client.send([half, half])
    assert.deepEqual([status.code, ...entries.map((entry) => entry.status.code)], [CODE.MULTIPLE_RESULTS, CODE.OK, CODE.TOO_MANY_REQUESTS])
    await until(() => node.process.stderr.includes('rolled back a transaction'))
    const commit = EndTransactionRequest.encode({
      topic: half.topic,
      transactionId: entries[0]?.transactionId,
      resolution: RESOLUTION.commit,
    })
    assert.equal((await client.status('EndTransaction', commit)).code, CODE.INVALID_TRANSACTION_ID)
  })
})
