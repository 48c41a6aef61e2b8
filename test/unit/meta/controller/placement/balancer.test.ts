// SPDX-License-Identifier: Apache-2.0
// Properties of the balancer, over seeded clusters in which every move completes before the next round.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { roundRobin } from '#raft'
import { budgetOf, type Host, type PlacedGroup, planPool } from '../../../../../src/meta/controller/placement/balancer.ts'
import { SimRandom } from '../../../../sim/world/random.ts'

const SEEDS = 60

const HEALTHY = { mayVote: true, isDrained: false, isDown: false, isFull: false, keepsAll: false }

const engines = (length: number, stateOf: (id: number) => Partial<Host> = () => ({})): readonly Host[] =>
  Array.from({ length }, (_, at) => ({ id: at + 1, machine: `m${at + 1}`, ...HEALTHY, ...stateOf(at + 1) }))

/** The assignments that releases without placement leave behind. */
const rotated = (length: number, nodes: number, replicas = 3): readonly PlacedGroup[] =>
  Array.from({ length }, (_, id) => {
    const order = roundRobin(
      engines(nodes).map((host) => host.id),
      id,
    )
    return { id, replicas, voters: order.slice(0, replicas), learners: order.slice(replicas, 3), leaving: [] }
  })

const copies = ({ voters, learners }: PlacedGroup): readonly number[] => [...voters, ...learners]

const countOn = (groups: readonly PlacedGroup[], node: number): number => groups.filter((group) => copies(group).includes(node)).length

const spread = (counts: readonly number[]): number => Math.max(...counts) - Math.min(...counts)

function settle(start: readonly PlacedGroup[], hosts: readonly Host[]): { groups: readonly PlacedGroup[]; copied: number } {
  let groups = start
  let copied = 0
  for (let round = 0; round < 500; round++) {
    const changes = planPool(groups, hosts)
    if (changes.size === 0) return { groups, copied }
    groups = groups.map((group) => {
      const next = { ...group, ...changes.get(group.id) }
      assert.equal(new Set(copies(next)).size, copies(next).length, 'a node has one replica of a group')
      copied += copies(next).filter((node) => !copies(group).includes(node)).length
      return next
    })
  }
  assert.fail('the balancer does not terminate')
}

function forBalancedClusters(check: (groups: readonly PlacedGroup[], nodes: number, random: SimRandom) => void): void {
  for (let seed = 1; seed <= SEEDS; seed++) {
    const random = new SimRandom(seed)
    const replicas = random.pick([1, 3, 3, 5])
    const nodes = random.range(Math.max(replicas, 3) + 1, 12)
    const { groups } = settle(rotated(random.range(1, 40), nodes, replicas), engines(nodes))
    assert.doesNotThrow(() => check(groups, nodes, random), `seed ${seed}`)
  }
}

test('six engines each store half of four stripes, however the cluster began', () => {
  for (const founders of [1, 3, 6]) {
    const { groups } = settle(rotated(4, founders), engines(6))
    for (const { id } of engines(6)) assert.equal(countOn(groups, id), 2)
    assert.equal(new Set(groups.map(({ voters }) => voters[0])).size, 4)
  }
})

test('a new engine gets its share of replicas and leaders, and at most twice that share is copied', () =>
  forBalancedClusters((before, nodes) => {
    const hosts = engines(nodes + 1)
    const { groups, copied } = settle(before, hosts)
    assert.ok(copied <= (2 * before.flatMap(copies).length) / hosts.length, `${copied} copied`)
    assert.ok(spread(hosts.map(({ id }) => countOn(groups, id))) <= 1)
    assert.ok(spread(hosts.map(({ id }) => groups.filter(({ voters }) => voters[0] === id).length)) <= 2)
    for (const { voters, replicas } of groups) assert.equal(voters.length, replicas)
  }))

test('a drained or removed engine loses all its replicas, and every group keeps its count', () =>
  forBalancedClusters((before, nodes, random) => {
    const gone = random.range(1, nodes)
    const hosts = random.pick([
      engines(nodes, (id) => ({ isDrained: id === gone, isDown: id === gone })),
      engines(nodes).filter(({ id }) => id !== gone),
    ])
    const { groups, copied } = settle(before, hosts)
    assert.equal(countOn(groups, gone), 0)
    assert.equal(groups.flatMap(copies).length, before.flatMap(copies).length)
    assert.ok(copied <= 2 * countOn(before, gone))
  }))

test('replicas use as many machines as there are', () =>
  forBalancedClusters((before, nodes, random) => {
    const hosts = engines(nodes, () => ({ machine: `m${random.range(1, 5)}` }))
    const machines = (among: readonly Host[]): number => new Set(among.map(({ machine }) => machine)).size
    for (const held of settle(before, hosts).groups.map(copies))
      assert.equal(machines(hosts.filter(({ id }) => held.includes(id))), Math.min(held.length, machines(hosts)))
  }))

test('a keep_all engine replicates every group as a non-voter where needed, and drops the extras once that is unset', () => {
  const { groups } = settle(
    rotated(12, 6),
    engines(6, (id) => ({ keepsAll: id === 2 })),
  )
  assert.equal(countOn(groups, 2), 12)
  assert.deepEqual(
    groups.map(({ voters }) => voters),
    rotated(12, 6).map(({ voters }) => voters),
  )
  assert.deepEqual(settle(groups, engines(6)).groups, rotated(12, 6))
})

test('a drained engine keeps the votes that no other can take, and an unpromoted one gets none', () => {
  const hosts = engines(4, (id) => ({ isDrained: id === 1, mayVote: id !== 4 }))
  assert.deepEqual(settle(rotated(1, 3), hosts).groups[0]?.voters, [2, 3, 1])
  const [grown] = settle(
    rotated(1, 1),
    engines(3, (id) => ({ mayVote: id === 1 })),
  ).groups
  assert.deepEqual([grown?.voters, grown?.learners], [[1], [2, 3]])
})

test('balancing waits for an outage, for disk space and for earlier moves', () => {
  const groups = rotated(12, 3)
  assert.equal(planPool(groups, engines(4)).size, 2)
  assert.equal(
    planPool(
      groups,
      engines(4, (id) => ({ isDown: id === 1 })),
    ).size,
    0,
  )
  assert.equal(
    planPool(
      groups,
      engines(4, (id) => ({ isFull: id === 4 })),
    ).size,
    0,
  )
  assert.equal(
    planPool(
      groups.map((group) => ({ ...group, leaving: group.id < 2 ? [4] : [] })),
      engines(4),
    ).size,
    0,
  )
})

test('a round over 10,000 logs moves a bounded number, all to the new engine', () => {
  const changes = [...planPool(rotated(10_000, 10), engines(11)).values()]
  assert.equal(changes.length, 313)
  assert.ok(changes.every(({ voters }) => voters.includes(11)))
})

test('pinned groups are not balanced, but leave a drained node', () => {
  const groups = rotated(12, 3).map((group) => ({ ...group, voters: [1, 2, 3], isPinned: group.id < 10 }))
  const balanced = settle(groups, engines(6)).groups
  assert.deepEqual(balanced.slice(0, 10), groups.slice(0, 10))
  assert.equal(countOn(balanced, 1), 10)
  const drained = engines(6, (id) => ({ isDrained: id === 1 }))
  assert.equal(countOn(settle(balanced, drained).groups, 1), 0)
})

const soleOn = (node: number, id = 0): PlacedGroup => ({ id, replicas: 1, copies: 1, voters: [node], learners: [], leaving: [] })

test('logs with one copy are spread evenly and get no learner, except on a node that keeps all', () => {
  const start = Array.from({ length: 9 }, (_, id) => soleOn(1, id))
  const { groups } = settle(start, engines(3))
  assert.deepEqual([countOn(groups, 1), countOn(groups, 2), countOn(groups, 3)], [3, 3, 3])
  const kept = settle(
    groups,
    engines(3, (id) => ({ keepsAll: id === 3 })),
  ).groups
  assert.deepEqual([countOn(kept, 1), countOn(kept, 2), countOn(kept, 3)], [3, 3, 9])
})

test('the only host of a log is replaced by a drain, but not while it is down or has just returned', () => {
  const hostAfter = (state: Partial<Host>, group = soleOn(1)) =>
    settle(
      [group],
      engines(2, (id) => (id === 1 ? state : {})),
    ).groups[0]?.voters
  assert.deepEqual(hostAfter({ isDrained: true }), [2])
  assert.deepEqual(hostAfter({ isDrained: true, isDown: true }), [1])
  assert.deepEqual(hostAfter({ isDrained: true, isAway: true }), [1])
  assert.deepEqual(hostAfter({ isDrained: true, isDown: true }, { ...soleOn(1), leaving: [2] }), [2], 'a move to a lost node is undone')
})

test('a new node gets the small logs first, and those that have just moved last', () => {
  const [groups, hosts] = [rotated(12, 4), engines(5)]
  const disks = new Map(hosts.map(({ id }) => [id, { freeBytes: 2 ** 44, reclaimableBytes: 0, replicas: new Map() }]))
  const sizes = new Map(groups.map(({ id }) => [id, { bytes: 2 ** (21 + Math.floor(id / 2)), peakBytes: 2 ** 28 }]))
  const moved = (...justMoved: number[]): number[] =>
    [...planPool(groups, hosts, budgetOf({ disks, sizes }, groups, hosts), new Set(justMoved)).keys()].sort()
  assert.deepEqual(moved(), [0, 1])
  assert.deepEqual(moved(0, 1), [2, 3])
  assert.equal(moved(...sizes.keys()).length, 2)
})
