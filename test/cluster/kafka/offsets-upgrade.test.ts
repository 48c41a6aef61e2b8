// SPDX-License-Identifier: Apache-2.0
// Committed offsets move from the root group to the offset groups when a cluster of the release d2c4ba7c is upgraded.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { OFFSET_COMMIT, OFFSET_FETCH } from '../../../src/protocol/kafka/group/message/offset-messages.ts'
import { GROUP_KEYS, spanOf } from '../../../src/protocol/kafka/group/store/group-keys.ts'
import { CREATE_TOPICS } from '../../../src/protocol/kafka/topic/request/create-topics.ts'
import { eventually, until } from '../eventually.ts'
import { SECOND_RELEASE } from '../released/commits.ts'
import { buildReleased } from '../released/program.ts'
import { startKafkaCluster } from './kafka-nodes.ts'
import { WireClient } from './wire-client.ts'

const BUSY = ['a', 'b', 'c', 'd', 'e', 'f']

test('no acknowledged commit is lost in the upgrade, after which commits bypass the root group', async (context) => {
  const { executable } = buildReleased(SECOND_RELEASE)
  const { cluster, kafkaPortOf } = await startKafkaCluster(context, { executable })
  const wires = new Map<number, WireClient>()
  const connect = async (node: number) => wires.set(node, await WireClient.connect(context, kafkaPortOf(node)))
  for (const node of cluster.nodes) await connect(node)
  await wires.get(1)?.call(CREATE_TOPICS, { topics: [{ name: 'orders', partitionCount: 1 }] })

  /** Tries the nodes until the coordinator answers. */
  const atCoordinator = <T>(call: (wire: WireClient) => Promise<T | undefined>): Promise<T> =>
    until(async () => {
      for (const wire of wires.values()) {
        const answer = await call(wire).catch(() => undefined)
        if (answer !== undefined) return answer
      }
      return undefined
    })
  const acknowledged = new Map<string, number>()
  const verifyAndCommit = async (groupId: string): Promise<void> => {
    const stored = await atCoordinator(async (wire) => {
      const { error, topics } = await wire.call(OFFSET_FETCH, { groupId, topics: [{ name: 'orders', partitions: [0] }] }, 7)
      return error === 0 ? topics[0]?.partitions[0]?.offset : undefined
    })
    assert.equal(stored, acknowledged.get(groupId) ?? -1, groupId)
    const offset = stored + 1
    const commit = { groupId, memberId: '', generation: -1, topics: [{ name: 'orders', partitions: [{ index: 0, offset, metadata: '' }] }] }
    await atCoordinator(async (wire) => (await wire.call(OFFSET_COMMIT, commit, 8)).topics[0]?.partitions.find(({ error }) => error === 0))
    acknowledged.set(groupId, offset)
  }
  const round = (groups: readonly string[]) => Promise.all(groups.map(verifyAndCommit))
  /** Keeps the busy groups committing until `step` is done, and once more. */
  const underLoad = async (step: () => Promise<unknown>): Promise<void> => {
    let isDone = false
    const load = until(() => round(BUSY).then(() => isDone))
    await Promise.all([
      load,
      step().finally(() => {
        isDone = true
      }),
    ])
    await round(BUSY)
  }

  const all = [...BUSY, 'idle']
  await round(all)
  const upgrade = async (node: number): Promise<void> => {
    await (await cluster.spawn(node)).untilReady()
    await connect(node)
  }
  await underLoad(async () => {
    await Promise.all(cluster.nodes.map((node) => cluster.process(node).stop()))
    await Promise.all(cluster.nodes.map(upgrade))
  })
  const root = cluster.client()
  await underLoad(() =>
    eventually(async () => {
      const { items } = await root.range(spanOf(Buffer.from(GROUP_KEYS.claims)))
      assert.deepEqual(
        items.map(({ value }) => JSON.parse(value.toString()).isSharded),
        all.map(() => true),
      )
    }),
  )
  const inRoot = async () => (await root.range({ gte: Buffer.from('kafka/group/'), lt: Buffer.from('kafka/group0') })).items
  const frozen = await inRoot()
  assert.equal(frozen.length, all.length)
  await underLoad(() => cluster.process(2).kill())
  await round(all)
  assert.deepEqual(await inRoot(), frozen)
})
