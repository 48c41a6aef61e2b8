// SPDX-License-Identifier: Apache-2.0
// Broker-only nodes receive the stored messages that their clients subscribe to, and little else.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { must } from '#base/assert'
import { Client } from '../../conformance/harness/client.ts'
import { encodePublish } from '../../conformance/harness/wire.ts'
import { MetaCluster } from '../meta-cluster.ts'
import type { ServerProcess, TestScope } from '../server-process.ts'

const ROUNDS = 100
const ROUND_MESSAGES = 50
const PAYLOAD_BYTES = 4000

/** All bytes that the process has read from sockets and files. Linux. */
const bytesRead = ({ pid }: ServerProcess): number => Number(/rchar: (\d+)/.exec(readFileSync(`/proc/${pid}/io`, 'utf8'))?.[1])

async function connect(context: TestScope, { port }: ServerProcess, clientId: string): Promise<Client> {
  const client = await Client.open(port)
  context.after(() => client.destroy())
  assert.equal((await client.connect({ clientId, cleanStart: false, properties: [['sessionExpiry', 3600]] })).reasonCode, 0)
  return client
}

test('the feed of broker-only nodes', async (context) => {
  const cluster = await MetaCluster.startLayout(context, { founders: ['meta'], joiners: ['engine'], brokers: 3 })
  const broker = (index: number): ServerProcess => must(cluster.brokers[index], 'the cluster has three brokers')
  const [ingress, idle, tenth] = [broker(0), broker(1), broker(2)]
  const reader = await connect(context, tenth, 'reader')
  const writer = await connect(context, ingress, 'writer')
  await reader.subscribe('load/0/#', 1)

  await context.test('a broker receives under 2 % of the bytes without subscribers, and under 15 % for a tenth of the topics', async () => {
    const [idleBefore, tenthBefore] = [bytesRead(idle), bytesRead(tenth)]
    for (let round = 0; round < ROUNDS; round++) {
      // The topics alternate, so that every batch has both wanted and unwanted records.
      const messages = Array.from({ length: ROUND_MESSAGES }, (_, at) => ({
        topic: `load/${at % 10}/${at}`,
        payload: `${round} ${at}`.padEnd(PAYLOAD_BYTES),
      }))
      writer.send(Buffer.concat(messages.map((message) => encodePublish(5, { ...message, qos: 1, packetId: writer.packetId() }))))
      for (const _ of messages) assert.equal((await writer.take('puback')).reasonCode, 0)
      const wanted = new Set(messages.filter(({ topic }) => topic.startsWith('load/0/')).map(({ payload }) => payload))
      while (wanted.size > 0) assert.ok(wanted.delete((await reader.receive()).payload))
    }
    const percentOf = (bytes: number): number => (100 * bytes) / (ROUNDS * ROUND_MESSAGES * PAYLOAD_BYTES)
    const [idlePercent, tenthPercent] = [percentOf(bytesRead(idle) - idleBefore), percentOf(bytesRead(tenth) - tenthBefore)]
    assert.ok(idlePercent < 2, `the idle broker received ${idlePercent} %`)
    assert.ok(tenthPercent >= 10 && tenthPercent < 15, `the other broker received ${tenthPercent} %`)
  })

  await context.test('Q5: a session resumes while the engine is down, and releases its QoS 2 packet id afterwards', async () => {
    writer.send(encodePublish(5, { topic: 'load/0/once', payload: 'first', qos: 2, packetId: 1 }))
    await writer.take('pubrec')
    assert.equal((await reader.receive()).payload, 'first')
    await writer.disconnect()
    await cluster.process(2).kill()
    const resumed = await connect(context, idle, 'writer')
    await (await cluster.spawnJoiner(2, 1)).untilReady()
    assert.equal(await resumed.release(1), 0)
    await resumed.publish('load/0/once', 'second', { qos: 2, packetId: 1 })
    assert.equal((await reader.receive()).payload, 'second')
  })
})
