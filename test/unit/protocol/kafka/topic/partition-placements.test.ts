// SPDX-License-Identifier: Apache-2.0
// The leader and replicas that are advertised for a partition.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { ClusterRoster } from '#contract/client/cluster/cluster-roster'
import type { LogReplicaSet } from '#contract/client/partition-client'
import { PartitionPlacements } from '../../../../../src/protocol/kafka/topic/partition-placements.ts'
import { NO_HOMES } from '../record/fake-logs.ts'
import { configOf } from './topic-nodes.ts'

const CONFIG = configOf()
const TOPIC = {
  name: 't',
  id: 'id',
  partitionCount: 1,
  filter: undefined,
  replicas: undefined,
  settings: {},
  rules: { batchBytesMax: 1, isCompacted: false, hasAppendTime: false },
}

/** The last live broker is the one that is picked. */
const placeOf = (live: readonly number[], log: LogReplicaSet | undefined, roster?: ClusterRoster) =>
  new PartitionPlacements(
    { config: () => CONFIG, roster, placement: undefined, partitions: { replicaSetOf: () => log as LogReplicaSet } },
    { logOf: () => (log === undefined ? undefined : 20), homes: NO_HOMES },
    { live, workers: new Map(), pick: () => live.at(-1) ?? 0 },
  ).of(TOPIC, 0)

describe('partition metadata', () => {
  it("names the leader of the partition's log", () => {
    assert.deepEqual(placeOf([1, 2, 3], { leader: 2, replicas: [1, 2, 3] }), {
      leader: 2,
      replicas: [2, 1, 3],
      inSync: [2, 1, 3],
      offline: [],
    })
    assert.deepEqual(placeOf([2, 3], { leader: 2, replicas: [1, 2, 3] }), { leader: 2, replicas: [2, 1, 3], inSync: [2, 3], offline: [1] })
  })

  it("spreads each node's partitions evenly over its workers", () => {
    const brokers = {
      live: [1, 2, 3, 11, 12, 21, 22],
      workers: new Map([
        [1, [11, 12]],
        [2, [21, 22]],
      ]),
      pick: () => 1,
    }
    const partitions = { replicaSetOf: (log: number) => ({ leader: 1 + (log % 3), replicas: [1, 2, 3] }) }
    for (const isWritten of [true, false]) {
      const places = new PartitionPlacements(
        { config: () => CONFIG, roster: undefined, placement: undefined, partitions },
        { logOf: (_, index) => (isWritten ? index : undefined), homes: NO_HOMES },
        brokers,
      )
      assert.deepEqual(
        [0, 1, 2, 3, 4, 5].map((index) => places.of(TOPIC, index).leader),
        [11, 21, 3, 12, 22, 3],
      )
    }
  })

  it('computes equal placements once per survey, and tells unequal ones apart', () => {
    const brokers = { live: [1, 2, 3], workers: new Map(), pick: () => 1 }
    const replicaSetOf = (log: number) => ({ leader: 1 + (log % 2), replicas: [1, 2, log % 3 === 0 ? 3 : 4] })
    const places = new PartitionPlacements(
      { config: () => CONFIG, roster: undefined, placement: undefined, partitions: { replicaSetOf } },
      { logOf: (_, index) => (index < 500 ? index : undefined), homes: NO_HOMES },
      brokers,
    )
    const placesOf = places.survey([], brokers)
    const partitions = [1, 3].flatMap((replicas) => Array.from({ length: 1000 }, (_, index) => [{ ...TOPIC, replicas }, index] as const))

    const surveyed = partitions.map(([topic, index]) => placesOf(topic)(index))

    assert.deepEqual(
      surveyed,
      partitions.map(([topic, index]) => places.of(topic, index)),
    )
    assert.equal(new Set(surveyed).size, 2 * (4 + 3))
  })

  it("names a live broker while the log's leader is missing or down", () => {
    for (const leader of [undefined, 1]) {
      assert.deepEqual(placeOf([2, 3], { leader, replicas: [1, 2, 3] }), { leader: 3, replicas: [3, 1, 2], inSync: [3, 2], offline: [1] })
    }
  })

  it('reports an engine without the broker role as offline only when it is fenced', () => {
    const roster: ClusterRoster = {
      hasRole: (node, role) => role === 'engine' || node === 1,
      members: () => [1, 2, 3],
      serving: () => [],
      isDown: (node) => node === 3,
    }
    assert.deepEqual(placeOf([1], { leader: 2, replicas: [1, 2, 3] }, roster), {
      leader: 1,
      replicas: [1, 2, 3],
      inSync: [1, 2],
      offline: [3],
    })
  })

  it('names the storage nodes as replicas when roles are split', () => {
    assert.deepEqual(placeOf([7, 8], { leader: 1, replicas: [1, 2, 3] }), {
      leader: 8,
      replicas: [1, 2, 3],
      inSync: [1, 2, 3],
      offline: [],
    })
  })

  it('lists as many replicas as the brokers allow before the first produce', () => {
    assert.deepEqual(placeOf([1, 2], undefined), { leader: 2, replicas: [2, 1], inSync: [2, 1], offline: [] })
  })

  it('keeps the replication factor of an unwritten partition while an engine is down', () => {
    const roster: ClusterRoster = { hasRole: () => true, members: () => [1, 2, 3], serving: () => [], isDown: (node) => node === 1 }
    assert.deepEqual(placeOf([2, 3], undefined, roster), { leader: 3, replicas: [3, 2, 1], inSync: [3, 2], offline: [1] })
  })
})
