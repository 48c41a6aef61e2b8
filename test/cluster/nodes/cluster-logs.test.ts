// SPDX-License-Identifier: Apache-2.0
// Per-topic logs in a cluster (D2): they are created while nodes die, and deleted on all nodes.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MetaCluster } from '../meta-cluster.ts'
import { distinctReached, Publisher, readAll, subscribeAndLeave } from '../publisher.ts'

const ALL_ROLES = 'roles=meta,broker,engine'
/** Total acknowledged messages between two kills. */
const KILL_AFTER = 120
/** Messages that a publisher sends to each topic before moving to the next. */
const EACH = 10

for (const storage of ['segment', 'rocksdb'] as const) {
  test(`D2 nodes are killed while they create ${storage} logs: every topic has one log, and an offline session gets each message once, in order`, async (context) => {
    const settings = [ALL_ROLES, `engine.default_storage=${storage}`, 'engine.default_model=independent']
    const cluster = await MetaCluster.start(context, { settings })
    const portOf = (node: number): number => cluster.process(((node - 1) % 3) + 1).port
    await subscribeAndLeave(portOf(1), 'reader', 2)
    let count = 0
    let target = Number.POSITIVE_INFINITY
    let reached = (): void => undefined
    const onAck = (): void => {
      if (++count === target) reached()
    }
    const enough = (): Promise<void> => {
      target = count + KILL_AFTER
      return new Promise((resolve) => {
        reached = resolve
      })
    }
    // The publishers reach each topic at about the same time, through different nodes.
    const topicOf = (sequence: number): string => `load/${Math.floor(sequence / EACH)}`
    const publishers = [1, 2, 3].map((at) => new Publisher(`p${at}`, { qos: 2, window: 2, topicOf, onAck }))
    for (const [at, publisher] of publishers.entries()) await publisher.connect(portOf(at + 1))
    for (const node of [1, 2, 3]) {
      await enough()
      await cluster.process(node).kill()
      const moved = publishers[node - 1] as Publisher
      moved.destroy()
      await moved.connect(portOf(node + 1))
      await enough()
      await (await cluster.spawn(node)).untilReady()
    }
    for (const publisher of publishers) publisher.destroy()
    for (const [at, publisher] of publishers.entries()) await publisher.finish(portOf(at + 2))
    const sent = publishers.reduce((sum, publisher) => sum + publisher.sent, 0)
    const received = await readAll(portOf(3), 'reader', distinctReached(sent))
    assert.equal(received.length, sent, 'everything comes once')
    const last = new Map<string, number>()
    for (const { topic, payload } of received) {
      const [name = '', sequence] = payload.toString().replace('.', '').split(':')
      assert.equal(topic, topicOf(Number(sequence)))
      assert.ok(Number(sequence) > (last.get(`${name} ${topic}`) ?? 0), `${topic} is in order`)
      last.set(`${name} ${topic}`, Number(sequence))
    }
    for (const node of cluster.nodes) assert.equal(await cluster.process(node).stop(), 0)
  })
}
