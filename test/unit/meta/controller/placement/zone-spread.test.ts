// SPDX-License-Identifier: Apache-2.0
// Properties of the balancer in seeded clusters with one to five unequal zones. Every move completes before the next round.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Host, Load, type PlacedGroup, planPool, repair } from '../../../../../src/meta/controller/placement/balancer.ts'
import { depth } from '../../../../depth.ts'
import { SimRandom } from '../../../../sim/world/random.ts'

const SEEDS = depth(10, 80)

const HEALTHY = { mayVote: true, isDrained: false, isDown: false, isFull: false, keepsAll: false }

const inZones = (zones: readonly (string | undefined)[]): readonly Host[] =>
  zones.map((zone, at) => ({ id: at + 1, machine: `m${at + 1}`, zone, ...HEALTHY }))

const copies = ({ voters, learners }: PlacedGroup): readonly number[] => [...voters, ...learners]

function created(length: number, replicas: number, hosts: readonly Host[]): readonly PlacedGroup[] {
  const load = new Load()
  return Array.from({ length }, (_, id) => {
    const empty = { id, replicas, voters: [], learners: [], leaving: [] }
    return { ...empty, ...repair(empty, hosts, load) }
  })
}

function settle(start: readonly PlacedGroup[], hosts: readonly Host[], check = (_groups: readonly PlacedGroup[]): void => {}) {
  let groups = start
  for (let round = 0; round < 500; round++) {
    const changes = planPool(groups, hosts)
    if (changes.size === 0) return groups
    groups = groups.map((group) => ({ ...group, ...changes.get(group.id) }))
    check(groups)
  }
  assert.fail('the balancer does not terminate')
}

/** The number of nodes in each zone, highest first. */
function perZone(hosts: readonly Host[]): number[] {
  const zones = hosts.map(({ id, zone }) => zone ?? id)
  return [...new Set(zones)].map((zone) => zones.filter((other) => other === zone).length).sort((a, b) => b - a)
}

/** `perZone` of the widest spread of `count` replicas: they are dealt out in turn to the zones that have a node left. */
function widest(count: number, hosts: readonly Host[]): number[] {
  const sizes = perZone(hosts)
  const turns = hosts.flatMap((_, turn) => sizes.flatMap((size, zone) => (size > turn ? zone : []))).slice(0, count)
  return sizes.map((_, zone) => turns.filter((turn) => turn === zone).length).filter((held) => held > 0)
}

function assertSpread(
  groups: readonly PlacedGroup[],
  hosts: readonly Host[],
  nodesOf = (group: PlacedGroup) => [group.voters, copies(group)],
) {
  for (const nodes of groups.flatMap(nodesOf))
    assert.deepEqual(perZone(hosts.filter(({ id }) => nodes.includes(id))), widest(nodes.length, hosts), `on ${nodes}`)
}

interface Cluster {
  readonly hosts: readonly Host[]
  readonly logs: number
  readonly replicas: number
  readonly random: SimRandom
}

function forClusters(check: (cluster: Cluster) => void): void {
  for (let seed = 1; seed <= SEEDS; seed++) {
    const random = new SimRandom(seed)
    const names = [...'abcde'.slice(0, random.range(1, 5)), ...random.pick([[], [], ['']])]
    const zones = Array.from({ length: random.range(6, 12) }, () => random.pick(names) || undefined)
    const hosts = inZones(zones).map((host) => ({ ...host, machine: `${host.zone} ${random.range(1, 3)}` }))
    const cluster = { hosts, logs: random.range(1, 40), replicas: random.pick([1, 2, 3, 3, 5]), random }
    assert.doesNotThrow(() => check(cluster), `seed ${seed}`)
  }
}

test('new logs spread their voters and copies as widely as the zones allow', () =>
  forClusters(({ hosts, logs, replicas }) => assertSpread(created(logs, replicas, hosts), hosts)))

test('logs spread when the nodes of a running cluster get their zones one by one', () =>
  forClusters(({ hosts, logs, replicas }) => {
    const labelled = (count: number): readonly Host[] => hosts.map((host) => (host.id <= count ? host : { ...host, zone: undefined }))
    let groups = created(logs, replicas, labelled(0))
    for (const { id } of hosts) {
      groups = settle(groups, labelled(id))
      assertSpread(groups, labelled(id))
    }
  }))

test('no step of a drain or of balancing puts copies closer together than the remaining nodes require', () =>
  forClusters(({ hosts, logs, replicas, random }) => {
    const gone = random.range(1, hosts.length)
    const staying = hosts.filter(({ id }) => id !== gone)
    const drained = hosts.map((host) => ({ ...host, isDrained: host.id === gone }))
    const groups = settle(created(logs, replicas, hosts), drained, (step) => assertSpread(step, staying, (group) => [copies(group)]))
    assertSpread(groups, staying)
    assertSpread(settle(groups, hosts), hosts)
  }))

test('after the outage of a zone, repaired, pinned and new logs all spread again', () =>
  forClusters(({ hosts, logs, replicas, random }) => {
    const { zone } = random.pick(hosts)
    const before = settle(created(logs, replicas, hosts), hosts).map((group) => ({
      ...group,
      isPinned: replicas > 2 && group.id % 3 === 0,
    }))
    const down = hosts.map((host) => ({ ...host, isDown: host.zone === zone }))
    assert.equal(planPool(before, down).size, 0, 'a short outage moves nothing')
    const replaced = down.map((host) => ({ ...host, isDrained: host.isDown }))
    const during = settle([...before, ...created(logs + 5, replicas, down).slice(logs)], replaced)
    assertSpread(settle(during, hosts), hosts)
  }))

test('the engines of each zone share its replicas evenly, however unequal the zones are', () => {
  const hosts = inZones([...'abbccc'])
  const groups = settle(created(60, 3, hosts.slice(0, 3)), hosts)
  const counts = hosts.map(({ id }) => groups.filter((group) => copies(group).includes(id)).length)
  assert.deepEqual(counts, [60, 30, 30, 20, 20, 20])
})

test('a pinned log stays in the zone that the operator chose', () => {
  const pinned = { id: 0, replicas: 3, voters: [1, 2, 3], learners: [], leaving: [], isPinned: true }
  assert.deepEqual(settle([pinned], inZones([...'aaabc'])), [pinned])
})
