// SPDX-License-Identifier: Apache-2.0
// Consumer-protocol groups: scripted scenarios, and seeded runs with slow clients, lost responses and crashes.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { must } from '#base/assert'
import { KAFKA_ERROR } from '../../../../../../src/protocol/kafka/codec/kafka-error.ts'
import { ConsumerGroup } from '../../../../../../src/protocol/kafka/group/core/consumer-group.ts'
import { type ConsumerHeartbeat, EPOCH, type HeartbeatResult } from '../../../../../../src/protocol/kafka/group/core/consumer-member.ts'
import { NO_PARTITIONS, type PartitionSet, partitionKey, without } from '../../../../../../src/protocol/kafka/group/core/partition-set.ts'
import { decodeMembers, encodeMembers } from '../../../../../../src/protocol/kafka/group/store/group-codec.ts'
import { depth } from '../../../../../depth.ts'
import { SimRandom } from '../../../../../sim/world/random.ts'

const RULES = { membersMax: 100, bytesMax: 1 << 20, sessionTimeoutMs: 45_000 }
const REBALANCE_MS = 100_000

class World {
  version = 0
  nowMs = 0
  readonly topics = new Map<string, { id: string; partitionCount: number }>()
  group = new ConsumerGroup(this)

  byName(name: string): { id: string; partitionCount: number } | undefined {
    return this.topics.get(name)
  }

  grow(name: string, by: number): void {
    this.version++
    const { id = String(this.version).padStart(32, '0'), partitionCount = 0 } = this.topics.get(name) ?? {}
    this.topics.set(name, { id, partitionCount: partitionCount + by })
  }

  heartbeat(memberId: string, epoch: number, fields: Partial<ConsumerHeartbeat> = {}): HeartbeatResult {
    const unchanged = { instanceId: null, rackId: null, rebalanceTimeoutMs: -1, topicNames: null, regex: null, assignor: null, owned: null }
    const first = epoch === EPOCH.joining ? { rebalanceTimeoutMs: REBALANCE_MS, topicNames: ['t'], owned: NO_PARTITIONS } : {}
    const regex = this.group.regexToMatch(memberId, fields.regex ?? null)
    const matched = regex === undefined ? undefined : { regex, version: this.version, names: this.matching(regex) }
    return this.group.heartbeat(
      { memberId, epoch, clientId: 'c', host: '/h', ...unchanged, ...first, matched, ...fields },
      RULES,
      this.nowMs,
    )
  }

  matching(regex: string): string[] {
    return [...this.topics.keys()].filter((name) => new RegExp(`^${regex}$`).test(name)).sort()
  }

  pass(ms: number): readonly string[] {
    this.nowMs += ms
    return this.group.dueMs <= this.nowMs ? this.group.tick(this.nowMs) : []
  }

  changeCoordinator(stored: Buffer): void {
    const { snapshot } = decodeMembers(stored)
    assert.ok(snapshot.type === 'consumer')
    this.group = ConsumerGroup.restore(this, snapshot, RULES.sessionTimeoutMs, this.nowMs)
  }
}

/** 'a' has four partitions in epoch 1, and 'b' has just joined. */
function growing(): { world: World; all: PartitionSet } {
  const world = new World()
  world.grow('t', 4)
  const all = must(world.heartbeat('a', 0).assignment, 'a join is told its assignment')
  assert.deepEqual(world.heartbeat('b', 0), { error: 0, epoch: 2, assignment: new Set(), isWaiting: true })
  return { world, all }
}

describe('a group of the consumer protocol', () => {
  it('soon removes a member that has not found the next coordinator, when its client joins as a new one', () => {
    const { world } = growing()
    world.changeCoordinator(encodeMembers({ snapshot: world.group.snapshot(), emptySinceMs: 0 }))
    world.heartbeat('b', 2)
    world.heartbeat('elsewhere', 0, { host: '/other' })
    assert.deepEqual(world.pass(3000), [])
    for (const successor of ['a2', 'b2']) world.heartbeat(successor, 0)
    assert.deepEqual([world.pass(1000), world.pass(30_000)], [['a'], []])
  })

  it('reassigns a partition only after its owner confirms the revocation', () => {
    const { world, all } = growing()
    const commit = (generation: number, partitions = all): number =>
      world.group.checkCommit({ memberId: 'a', instanceId: null, generation }, 0, partitions)
    const { epoch, assignment: kept = NO_PARTITIONS } = world.heartbeat('a', 1)
    assert.deepEqual([epoch, kept.size, world.group.state], [1, 2, 'Reconciling'])
    world.heartbeat('a', 1, { owned: all })
    assert.equal(world.heartbeat('b', 2).assignment, undefined)
    assert.equal(commit(1), KAFKA_ERROR.none)
    assert.equal(world.heartbeat('a', 1, { owned: kept }).epoch, 2)
    assert.deepEqual([commit(1), commit(2)], [KAFKA_ERROR.staleMemberEpoch, KAFKA_ERROR.none])
    assert.deepEqual(world.heartbeat('b', 2).assignment, without(all, kept))
    assert.equal(world.group.state, 'Stable')
  })

  it('accepts an older epoch in commits only for the partitions that the member has held since', () => {
    const { world, all } = growing()
    const commit = (generation: number, partitions: PartitionSet): number =>
      world.group.checkCommit({ memberId: 'a', instanceId: null, generation }, 0, partitions)
    const { assignment: kept = NO_PARTITIONS } = world.heartbeat('a', 1)
    const moved = without(all, kept)
    world.heartbeat('a', 1, { owned: kept })
    assert.deepEqual([commit(1, kept), commit(1, moved)], [KAFKA_ERROR.none, KAFKA_ERROR.staleMemberEpoch])
    world.heartbeat('b', -1)
    assert.deepEqual(world.heartbeat('a', 2).assignment, all)
    assert.deepEqual(
      [commit(2, kept), commit(2, moved), commit(3, moved)],
      [KAFKA_ERROR.none, KAFKA_ERROR.staleMemberEpoch, KAFKA_ERROR.none],
    )
    world.changeCoordinator(encodeMembers({ snapshot: world.group.snapshot(), emptySinceMs: 0 }))
    assert.deepEqual([commit(1, all), commit(3, all)], [KAFKA_ERROR.staleMemberEpoch, KAFKA_ERROR.none])
  })

  it('removes a member that stays alive but does not give its partitions up', () => {
    const { world } = growing()
    for (let ms = 0; ms < REBALANCE_MS; ms += 10_000) {
      assert.equal(world.heartbeat('a', 1).error, KAFKA_ERROR.none)
      world.heartbeat('b', 2)
      world.pass(10_000)
    }
    assert.equal(world.heartbeat('a', 1).error, KAFKA_ERROR.unknownMemberId)
    assert.equal(world.heartbeat('b', 2).assignment?.size, 4)
  })

  it('fences a member with a wrong epoch, but not one that has missed an answer', () => {
    const { world, all } = growing()
    const owned = world.heartbeat('a', 1).assignment ?? null
    world.heartbeat('a', 1, { owned })
    assert.equal(world.heartbeat('a', 1, { owned }).epoch, 2)
    assert.equal(world.heartbeat('a', 1, { owned: all }).error, KAFKA_ERROR.fencedMemberEpoch)
    assert.equal(world.heartbeat('a', 3, { owned }).error, KAFKA_ERROR.fencedMemberEpoch)
  })

  it("reserves an offline static member's partitions for its next instance", () => {
    const world = new World()
    world.grow('t', 4)
    const instance = { instanceId: 'one' }
    const { assignment } = world.heartbeat('a', 0, instance)
    assert.equal(world.heartbeat('a2', 0, instance).error, KAFKA_ERROR.unreleasedInstanceId)
    world.heartbeat('a', EPOCH.away, instance)
    assert.deepEqual(world.heartbeat('a2', 0, instance), { error: 0, epoch: 1, assignment, isWaiting: false })
    assert.equal(world.heartbeat('a', 1, instance).error, KAFKA_ERROR.fencedInstanceId)
  })

  it('counts the topics that an expression matches against its limit', () => {
    const world = new World()
    for (let count = 0; count < 2000; count++) world.grow(String(count).padEnd(200, 'x'), 1)
    const errors = ['a', 'b', 'c'].map((id) => world.heartbeat(id, 0, { regex: '.*' }).error)
    assert.deepEqual(errors, [0, 0, KAFKA_ERROR.groupMaxSizeReached])
    for (const id of ['a', 'b']) world.heartbeat(id, EPOCH.leaving)
    assert.equal(world.group.bytes, 0)
  })

  it('never has a partition read by two members, and always converges', () => {
    for (let seed = 1; seed <= depth(15, 60); seed++) {
      try {
        new Run(seed).play()
      } catch (cause) {
        throw new Error(`seed ${seed}`, { cause })
      }
    }
  })
})

interface Client {
  readonly id: string
  readonly instanceId: string | null
  readonly assignor: string
  subscription: { topicNames: readonly string[]; regex: string }
  epoch: number
  /** The partitions that the client currently consumes. */
  owned: PartitionSet
  /** The assignment that the client has received but not yet applied. */
  pendingAssignment: PartitionSet | undefined
  /** The value of `owned` last reported to the coordinator; undefined if the next heartbeat must be a full one. */
  reported: PartitionSet | undefined
}

const NAMES = ['t1', 't2', 'u1', 'u2']

class Run {
  readonly #random: SimRandom
  readonly #world = new World()
  readonly #clients = new Set<Client>()
  /** Written only when the group says that it has changed, as the coordinator does. */
  #stored = { changes: -1, bytes: Buffer.alloc(0) as Buffer }
  #count = 0

  constructor(seed: number) {
    this.#random = new SimRandom(seed)
  }

  play(): void {
    for (let step = 0; step < 300; step++) {
      this.#injectFault()
      const client = this.#pick([...this.#clients])
      if (client !== undefined && this.#random.chance(0.6)) this.#beat(client, this.#random.chance(0.1))
      else if (client !== undefined) act(client)
      this.#pass(this.#random.range(0, 3000))
    }
    for (let round = 0; round < 20; round++) {
      for (const client of this.#clients) this.#beat(client, false)
      for (const client of this.#clients) act(client)
      this.#pass(5000)
    }
    this.#checkConverged()
  }

  #injectFault(): void {
    const world = this.#world
    const client = this.#pick([...this.#clients])
    const name = must(this.#pick(NAMES), 'there are names')
    const draw = this.#random.range(0, 59)
    if (draw < 5) this.#start()
    else if (draw < 8) world.grow(name, this.#random.range(1, 6))
    else if (draw === 8 && world.topics.delete(name)) world.version++
    else if (draw === 9 && this.#stored.bytes.length > 0) {
      world.changeCoordinator(this.#stored.bytes)
      this.#stored.changes = 0
    } else if (client === undefined) return
    else if (draw === 10) Object.assign(client, { subscription: this.#subscription(), reported: undefined })
    else if (draw === 11) this.#clients.delete(client)
    else if (draw < 14 && draw > 11) {
      this.#clients.delete(client)
      world.heartbeat(client.id, client.instanceId === null ? EPOCH.leaving : EPOCH.away, { instanceId: client.instanceId })
    }
  }

  #start(): void {
    const name = `i${this.#random.range(0, 5)}`
    const instanceId = [...this.#clients].some((client) => client.instanceId === name) || this.#random.chance(0.5) ? null : name
    const assignor = this.#random.chance(0.3) ? 'range' : 'uniform'
    const fresh = { epoch: 0, owned: NO_PARTITIONS, pendingAssignment: undefined, reported: undefined }
    this.#clients.add({ id: `m${this.#count++}`, instanceId, assignor, subscription: this.#subscription(), ...fresh })
  }

  #subscription(): Client['subscription'] {
    return { topicNames: NAMES.filter(() => this.#random.chance(0.6)), regex: this.#random.chance(0.3) ? 'u.*' : '' }
  }

  #beat(client: Client, isAnswerLost: boolean): void {
    const { id, epoch, instanceId, assignor, subscription, owned, reported } = client
    const all = reported === undefined ? { ...subscription, assignor } : {}
    const answer = this.#world.heartbeat(id, epoch, { instanceId, ...all, owned: owned === reported ? null : owned })
    client.reported = isAnswerLost ? undefined : owned
    if (isAnswerLost) return
    if (answer.error !== KAFKA_ERROR.none) lose(client)
    else Object.assign(client, { epoch: answer.epoch, pendingAssignment: answer.assignment ?? client.pendingAssignment })
  }

  /** A member that was removed stops reading by its own timeouts. */
  #pass(ms: number): void {
    const late = this.#world.pass(ms)
    for (const client of this.#clients) if (late.includes(client.id)) lose(client)
    const { group } = this.#world
    if (group.changes !== this.#stored.changes)
      this.#stored = { changes: group.changes, bytes: encodeMembers({ snapshot: group.snapshot(), emptySinceMs: 0 }) }
    const read = [...this.#clients].flatMap(({ owned }) => [...owned])
    assert.equal(new Set(read).size, read.length, 'no partition is read twice')
  }

  #checkConverged(): void {
    const world = this.#world
    const wanted = (client: Client): readonly string[] =>
      [...client.subscription.topicNames, ...world.matching(client.subscription.regex)].flatMap((name) => {
        const { id = '', partitionCount = 0 } = world.byName(name) ?? {}
        return Array.from({ length: partitionCount }, (_, partition) => partitionKey(id, partition))
      })
    const clients = [...this.#clients]
    assert.equal(world.group.state, clients.length === 0 ? 'Empty' : 'Stable')
    assert.deepEqual(new Set(clients.flatMap(({ owned }) => [...owned])), new Set(clients.flatMap(wanted)))
    for (const client of clients) {
      assert.equal(without(client.owned, new Set(wanted(client))).size, 0)
      const richer = clients.filter(({ owned }) => owned.size > client.owned.size + 1 && wanted(client).some((key) => owned.has(key)))
      if (world.group.assignor === 'uniform') assert.deepEqual(richer, [])
    }
  }

  #pick<T>(values: readonly T[]): T | undefined {
    return values.length === 0 ? undefined : values[this.#random.range(0, values.length - 1)]
  }
}

function act(client: Client): void {
  client.owned = client.pendingAssignment ?? client.owned
  client.pendingAssignment = undefined
}

function lose(client: Client): void {
  Object.assign(client, { epoch: 0, owned: NO_PARTITIONS, pendingAssignment: undefined, reported: undefined })
}
