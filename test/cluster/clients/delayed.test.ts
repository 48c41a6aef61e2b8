// SPDX-License-Identifier: Apache-2.0
// Delayed messages across crashes: each acknowledged message is published once and never early, whenever the process is killed.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { IPublishPacket } from 'mqtt-packet'
import { eventually } from '../eventually.ts'
import { metric } from '../process-figures.ts'
import { distinctReached, readAll, subscribeAndLeave } from '../publisher.ts'
import { RawClient } from '../raw-client.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'

/** Incarnations that end in a kill: the first at once, the others while messages are being published. */
const INCARNATIONS = 5
const MESSAGES_PER_INCARNATION = 240
const MESSAGES = INCARNATIONS * MESSAGES_PER_INCARNATION
/** Messages are due a second after they were sent, or two, or three. */
const SPREAD_SECONDS = 3
/** Messages that a watcher sees after a start before the process is killed again. */
const KILL_AFTER = 40

const delayOf = (at: number): number => 1 + (at % SPREAD_SECONDS)

/** Publishes one incarnation's messages, and resolves when they are acknowledged. */
async function publishInIncarnation(port: number, qos: 1 | 2, incarnation: number): Promise<void> {
  const { client } = await RawClient.connect(port, 'publisher', { clean: false })
  for (let at = incarnation * MESSAGES_PER_INCARNATION; at < (incarnation + 1) * MESSAGES_PER_INCARNATION; at++) {
    const topic = `$delayed/${delayOf(at)}/load/d${at % SPREAD_SECONDS}`
    client.send({ cmd: 'publish', topic, payload: `d:${at}.`, qos, dup: false, retain: false, messageId: at + 1 })
  }
  const last = qos === 1 ? 'puback' : 'pubcomp'
  client.onPacket = ({ cmd, messageId }) => {
    // The two kinds of acknowledgement may interleave.
    if (cmd === 'pubrec') client.send({ cmd: 'pubrel', messageId: messageId as number })
    return cmd === 'pubrec'
  }
  for (let left = MESSAGES_PER_INCARNATION; left > 0; left--) await client.next(last)
  client.destroy()
}

const sequenceOf = ({ payload }: IPublishPacket): number => Number(payload.toString().slice(2, -1))

for (const qos of [1, 2] as const) {
  test(`Q1 Q3 each acknowledged delayed QoS ${qos} message arrives once and never early, despite kill -9 before and during delivery`, async (context) => {
    const directory = temporaryDirectory(context)
    let server = await ServerProcess.start({ directory, context })
    await subscribeAndLeave(server.port, 'reader', 2)
    const sentMs = [Date.now()]
    await publishInIncarnation(server.port, qos, 0)
    await server.kill()

    for (let incarnation = 1; incarnation < INCARNATIONS; incarnation++) {
      server = await ServerProcess.start({ directory, context })
      const { client: watcher } = await RawClient.connect(server.port, `watcher${incarnation}`)
      watcher.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: 'load/#', qos: 0 }] })
      await watcher.next('suback')
      // These messages are not yet due, however long the start took.
      sentMs.push(Date.now())
      await publishInIncarnation(server.port, qos, incarnation)
      for (let count = 0; count < KILL_AFTER; count++) {
        const at = sequenceOf(await watcher.next('publish'))
        const waitedMs = Date.now() - (sentMs[Math.floor(at / MESSAGES_PER_INCARNATION)] as number)
        assert.ok(waitedMs >= delayOf(at) * 1000, `message ${at} came after ${waitedMs} ms`)
      }
      await server.kill()
    }
    server = await ServerProcess.start({ directory, context })
    const received = await readAll(server.port, 'reader', distinctReached(MESSAGES))
    assert.deepEqual(
      received.map(sequenceOf).sort((a, b) => a - b),
      Array.from({ length: MESSAGES }, (_, at) => at),
    )
    assert.equal(await server.stop(), 0)
  })
}

test('pending delayed messages survive a shutdown, and overdue ones are published at the next start', async (context) => {
  const directory = temporaryDirectory(context)
  let server = await ServerProcess.start({ directory, context })
  await subscribeAndLeave(server.port, 'reader', 2)
  const { client } = await RawClient.connect(server.port, 'publisher')
  for (const [seconds, payload] of [
    [1, 'd:0.'],
    [3600, 'd:1.'],
  ] as const) {
    client.send({ cmd: 'publish', topic: `$delayed/${seconds}/load/d`, payload, qos: 1, dup: false, retain: false, messageId: 1 })
    await client.next('puback')
  }
  assert.equal(await server.stop(), 0)
  server = await ServerProcess.start({ directory, context })
  const received = await readAll(server.port, 'reader', distinctReached(1))
  assert.deepEqual(received.map(sequenceOf), [0])
  // A message is counted until its publication is recorded.
  await eventually(async () => assert.equal(await metric(server, 'robustmq_delayed_messages'), 1))
})
