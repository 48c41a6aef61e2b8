// SPDX-License-Identifier: Apache-2.0
// Properties of placement by bytes, over seeded clusters with unequal logs and disks, in which every move completes before the next round.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  abandonMove,
  budgetOf,
  type Change,
  type Host,
  type PlacedGroup,
  planBytes,
  planPool,
} from '../../../../../src/meta/controller/placement/balancer.ts'
import type { DiskUsage } from '../../../../../src/meta/controller/placement/disk-budget.ts'
import { depth } from '../../../../depth.ts'
import { SimRandom } from '../../../../sim/world/random.ts'

const SEEDS = depth(10, 60)
const GIB = 1024 ** 3
const HEALTHY = { mayVote: true, isDrained: false, isDown: false, isFull: false, keepsAll: false }

interface Engine extends Host {
  readonly capacity: number
}

interface Log extends PlacedGroup {
  readonly bytes: number
  readonly pool: number
}

const engine = (id: number, capacityGiB: number, state: Partial<Host> = {}): Engine => ({
  id,
  machine: `m${id}`,
  capacity: capacityGiB * GIB,
  ...HEALTHY,
  ...state,
})

const logOn = (id: number, sizeGiB: number, voters: readonly number[], pool = 0): Log => ({
  id,
  bytes: Math.round(sizeGiB * GIB),
  pool,
  replicas: voters.length,
  ...(voters.length === 1 && { copies: 1 }),
  voters,
  learners: [],
  leaving: [],
})

const hostsOf = ({ voters, learners }: PlacedGroup): readonly number[] => [...voters, ...learners]
const logsOn = (logs: readonly Log[], node: number): readonly Log[] => logs.filter((log) => hostsOf(log).includes(node))
const bytesOn = (logs: readonly Log[], node: number): number => logsOn(logs, node).reduce((sum, { bytes }) => sum + bytes, 0)

const usageOf = (logs: readonly Log[], engines: readonly Engine[]): DiskUsage => ({
  sizes: new Map(logs.filter(({ bytes }) => bytes > 0).map(({ id, bytes }) => [id, { bytes, peakBytes: bytes }])),
  disks: new Map(
    engines.map(({ id, capacity }) => {
      const replicas = new Map(logsOn(logs, id).map((log) => [log.id, log.bytes]))
      return [id, { freeBytes: capacity - bytesOn(logs, id), reclaimableBytes: 0, replicas }]
    }),
  ),
})

/** One round, in the planner's order. */
function plan(logs: readonly Log[], engines: readonly Engine[], usage = usageOf(logs, engines)): ReadonlyMap<number, Change> {
  const budget = budgetOf(usage, logs, engines)
  const pools = [...new Set(logs.map(({ pool }) => pool))].map((pool) => logs.filter((log) => log.pool === pool))
  const byCount = new Map(pools.flatMap((pool) => [...planPool(pool, engines, budget)]))
  return byCount.size > 0 ? byCount : planBytes(logs, engines, budget)
}

/** Checks in every round that a disk which gets replicas stays below 90 %, even before any old replica is deleted. */
function settle(start: readonly Log[], engines: readonly Engine[], check = (_before: Log, _after: Log): void => {}): readonly Log[] {
  const seen = new Set<string>()
  for (let logs = start; ; ) {
    const changes = plan(logs, engines)
    if (changes.size === 0) return logs
    const before = logs
    logs = before.map((log) => ({ ...log, ...changes.get(log.id) }))
    for (const [at, log] of logs.entries()) if (changes.has(log.id)) check(before[at] as Log, log)
    for (const { id, capacity } of engines) {
      const added = logsOn(logs, id).filter((log) => !logsOn(before, id).some((old) => old.id === log.id))
      const addedBytes = bytesOn(added, id)
      assert.ok(addedBytes === 0 || bytesOn(before, id) + addedBytes <= 0.9 * capacity + 1, `node ${id} is filled`)
    }
    const state = JSON.stringify(logs.map(hostsOf))
    assert.ok(!seen.has(state), 'the balancer returns to an earlier placement')
    seen.add(state)
  }
}

function forClusters(check: (logs: readonly Log[], engines: readonly Engine[], random: SimRandom) => void): void {
  for (let seed = 1; seed <= SEEDS; seed++) {
    const random = new SimRandom(seed)
    const zones = random.pick([0, 0, 3])
    const engines = Array.from({ length: random.range(4, 9) }, (_, at) =>
      engine(at + 1, random.pick([100, 400, 1000, 1000, 4000]), {
        ...(zones > 0 && { zone: `z${at % zones}` }),
        ...(random.chance(0.2) && { machine: `shared${at % Math.max(1, zones)}` }),
      }),
    )
    const logs: Log[] = []
    for (let id = 0, count = random.range(4, 50); id < count; id++) {
      const bytes = random.chance(0.2) ? 0 : 200 * random.fraction() ** 4
      const able = engines.filter(({ id: node, capacity }) => bytesOn(logs, node) + bytes * GIB < 0.95 * capacity).map((host) => host.id)
      const copies = random.pick([1, 3, 3])
      if (able.length >= copies) logs.push(logOn(id, bytes, able.slice(0, copies), random.range(0, 2)))
    }
    assert.doesNotThrow(() => check(logs, engines, random), `seed ${seed}`)
  }
}

/** The pairs of copies in one zone, and then those on one machine. */
function crowding(log: Log, engines: readonly Engine[]): number {
  const hosts = engines.filter(({ id }) => hostsOf(log).includes(id))
  const pairs = hosts.flatMap((host, at) => hosts.slice(0, at).map((other) => [host, other] as const))
  return pairs.reduce((sum, [a, b]) => sum + 100 * Number(a.zone !== undefined && a.zone === b.zone) + Number(a.machine === b.machine), 0)
}

test('balancing ends, fills no disk, keeps every copy, and never brings copies closer together', () =>
  forClusters((logs, engines) => {
    settle(logs, engines, (before, after) => {
      assert.equal(new Set(hostsOf(after)).size, hostsOf(before).length)
      assert.equal(after.voters.length, before.voters.length)
      assert.ok(crowding(after, engines) <= crowding(before, engines), `log ${after.id} is less spread`)
    })
  }))

test('sizes that fluctuate by two percent cause no continual rebalancing', () =>
  forClusters((start, engines, random) => {
    let logs = settle(start, engines)
    const moves = new Map<string, number>()
    for (let round = 0; round < 12; round++) {
      const wavering = logs.map((log, at) => ({ ...log, bytes: Math.round((start[at] as Log).bytes * (0.98 + 0.04 * random.fraction())) }))
      logs = settle(wavering, engines, (before, after) => {
        for (const node of hostsOf(after).filter((host) => !hostsOf(before).includes(host))) {
          const key = `log ${after.id} to node ${node}`
          moves.set(key, (moves.get(key) ?? 0) + 1)
          assert.equal(moves.get(key), 1, `${key} again`)
        }
      })
    }
  }))

test('a drain fills no disk, and leaves behind only the logs that fit nowhere', () =>
  forClusters((start, healthy, random) => {
    const drained = random.pick(healthy).id
    const engines = healthy.map((host) => ({ ...host, isDrained: host.id === drained }))
    const logs = settle(settle(start, healthy), engines, (before, after) => assert.equal(hostsOf(after).length, hostsOf(before).length))
    for (const log of logsOn(logs, drained))
      for (const { id, capacity } of engines)
        assert.ok(hostsOf(log).includes(id) || bytesOn(logs, id) + log.bytes > 0.9 * capacity, `log ${log.id} fits on node ${id}`)
  }))

test('on equal disks, no engine keeps much more than the mean if its logs are small', () => {
  for (let seed = 1; seed <= depth(3, 10); seed++) {
    const random = new SimRandom(seed)
    const engines = Array.from({ length: 6 }, (_, at) => engine(at + 1, 2000))
    // The counts are even, and the first three engines have the large logs.
    const start = Array.from({ length: 60 }, (_, id) =>
      id % 2 === 0 ? logOn(id, random.range(10, 20), [1, 2, 3]) : logOn(id, random.fraction(), [4, 5, 6]),
    )
    const logs = settle(start, engines)
    const mean = engines.reduce((sum, { id }) => sum + bytesOn(logs, id), 0) / engines.length
    for (const { id } of engines) {
      assert.ok(bytesOn(logs, id) <= 1.2 * mean, `seed ${seed}: node ${id} has ${bytesOn(logs, id) / mean} of the mean`)
    }
  }
})

test('a small disk gets an equal share while that fits, and less afterwards', () => {
  const engines = [engine(1, 1000), engine(2, 1000), engine(3, 100)]
  const countsWith = (sizeGiB: number): readonly number[] => {
    const start = Array.from({ length: 30 }, (_, id) => logOn(id, sizeGiB, [1]))
    const logs = settle(start, engines)
    return engines.map(({ id }) => logsOn(logs, id).length)
  }
  assert.deepEqual(countsWith(1), [10, 10, 10])
  assert.deepEqual(countsWith(25).toSorted(), [13, 14, 3])
})

test('a new engine takes a stripe that is larger than its share', () => {
  const engines = Array.from({ length: 12 }, (_, at) => engine(at + 1, 1000))
  const start = [130, 100, 90, 80].map((size, id) => logOn(id, size, [1, 2, 3]))
  const logs = settle(start, engines)
  assert.deepEqual(
    engines.map(({ id }) => logsOn(logs, id).length),
    Array(12).fill(1),
  )
})

test('differences below a gibibyte, pinned logs and an outage move nothing', () => {
  const engines = [engine(1, 1000), engine(2, 1000)]
  const lopsided = (sizeGiB: number): readonly Log[] => [0, 1, 2, 3].map((id) => (id < 2 ? logOn(id, sizeGiB, [1]) : logOn(id, 0, [2])))
  assert.equal(plan(lopsided(0.4), engines).size, 0)
  assert.equal(plan(lopsided(40), engines).size, 1)
  const pinned = lopsided(40).map((log) => ({ ...log, isPinned: true }))
  assert.equal(plan(pinned, engines).size, 0)
  assert.equal(plan(lopsided(40), [...engines, engine(3, 1000, { isDown: true })]).size, 0)
})

test('nothing is balanced onto an engine that has not reported its disk', () => {
  const logs = [0, 1, 2, 3].map((id) => logOn(id, 10, [1]))
  const engines = [engine(1, 1000), engine(2, 1000)]
  assert.equal(plan(logs, engines, usageOf(logs, engines.slice(0, 1))).size, 0)
  assert.equal(plan(logs, engines).size, 2)
})

test('a demoted node keeps its vote while no successor has the space, and the log is reported', () => {
  for (const voters of [[1], [1, 2, 3]]) {
    const logs = [logOn(0, 50, voters)]
    const engines = [engine(1, 100, { mayVote: false }), ...voters.slice(1).map((id) => engine(id, 100)), engine(4, 50)]
    const budget = budgetOf(usageOf(logs, engines), logs, engines)
    assert.equal(planPool(logs, engines, budget).size, 0)
    assert.deepEqual([...budget.blocked], [0])
    assert.deepEqual(settle(logs, [...engines, engine(5, 100)])[0]?.voters.toSorted(), [...voters.slice(1), 5])
  }
})

test('a cluster with full disks restores lost replicas onto an equal disk, but not onto a smaller one', () => {
  const logs = [0, 1, 2, 3].map((id) => logOn(id, 25, [1, 2, 3]))
  const restoredOn = (capacityGiB: number): number =>
    [...plan(logs, [engine(1, 100), engine(2, 100), engine(4, capacityGiB)]).values()].filter(({ voters }) => voters.includes(4)).length
  assert.deepEqual([restoredOn(100), restoredOn(60)], [4, 2])
})

test('the space of moves in flight is taken, and a move whose target runs out of space is abandoned for good', () => {
  const engines = [engine(1, 200, { isDrained: true }), engine(2, 100)]
  const stored = [logOn(0, 60, [1]), logOn(1, 60, [1])]
  const moving = [{ ...logOn(0, 60, [2]), leaving: [1] }, stored[1] as Log]
  assert.equal(plan(moving, engines, usageOf(stored, engines)).size, 0)
  const abandoned = (usage: DiskUsage) => abandonMove(moving[0] as Log, [2], engines, budgetOf(usage, moving, engines))
  assert.equal(abandoned(usageOf(stored, engines)), undefined)
  const shrunk = usageOf(stored, [engine(1, 200), engine(2, 50)])
  assert.deepEqual(abandoned(shrunk)?.voters, [1])
  assert.equal(plan([{ ...logOn(0, 60, [1]), leaving: [2] }], engines, shrunk).size, 0)
})
