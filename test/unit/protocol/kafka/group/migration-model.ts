// SPDX-License-Identifier: Apache-2.0
// A coordinator with one group, and models of the three kinds of consumer: eager, cooperative and KIP-848.
import assert from 'node:assert/strict'
import { must } from '#base/assert'
import { loadConfig } from '#base/config/load'
import { array, int16, int32, list, nullableBytes, string, struct } from '../../../../../src/protocol/kafka/codec/field.ts'
import { KAFKA_ERROR, type KafkaError } from '../../../../../src/protocol/kafka/codec/kafka-error.ts'
import { WireReader } from '../../../../../src/protocol/kafka/codec/wire-reader.ts'
import { WireWriter } from '../../../../../src/protocol/kafka/codec/wire-writer.ts'
import type { JoinResult, SyncResult } from '../../../../../src/protocol/kafka/group/core/classic-member.ts'
import { EPOCH } from '../../../../../src/protocol/kafka/group/core/consumer-member.ts'
import { decodeAssignment, encodeAssignment } from '../../../../../src/protocol/kafka/group/core/consumer-protocol.ts'
import type { Sender, TopicPartitions } from '../../../../../src/protocol/kafka/group/core/membership.ts'
import {
  listPartitions,
  NO_PARTITIONS,
  type PartitionSet,
  partitionKey,
  partitionSetOf,
  without,
} from '../../../../../src/protocol/kafka/group/core/partition-set.ts'
import { type GroupHost, LoadedGroup } from '../../../../../src/protocol/kafka/group/loaded-group.ts'
import { decodeMembers, encodeMembers, type StoredMembers } from '../../../../../src/protocol/kafka/group/store/group-codec.ts'
import type { GroupRecord } from '../../../../../src/protocol/kafka/group/store/group-store.ts'
import { HandClock } from '../../../hand-clock.ts'
import { NO_SHARES } from './group-nodes.ts'

export const SESSION_MS = 45_000
const REBALANCE_MS = 300_000
const SUBSCRIPTION = struct({
  version: int16,
  topics: array(string),
  userData: nullableBytes,
  owned: list({ name: string, partitions: array(int32) }),
})

export function subscriptionOf(topics: readonly string[], owned: readonly TopicPartitions[]): Buffer {
  const writer = new WireWriter()
  SUBSCRIPTION.write(writer, { version: 1, topics, userData: null, owned })
  return Buffer.concat(writer.finish())
}

export class ModelCoordinator {
  readonly clock = new HandClock(0)
  readonly #host: GroupHost
  readonly #counts = new Map<string, number>()
  #stored: Buffer | undefined
  group: LoadedGroup

  constructor() {
    const loaded = loadConfig({ settings: [] })
    assert.ok(loaded.kind === 'loaded')
    const logger = { log: () => {}, scope: () => logger }
    const counts = this.#counts
    this.#host = {
      ports: { clock: this.clock, logger, crash: (error) => assert.fail(error) },
      catalogue: {
        get version() {
          return [...counts.values()].reduce((sum, count) => sum + count, 0)
        },
        byName: (name) => (counts.has(name) ? { id: idOf(name), partitionCount: counts.get(name) ?? 0 } : undefined),
      },
      shares: NO_SHARES,
      settings: () => loaded.config.kafka,
      consumerTimeoutsOf: () => ({ sessionTimeoutMs: SESSION_MS, heartbeatIntervalMs: 1000 }),
      freeBytes: () => Number.POSITIVE_INFINITY,
      grown: () => {},
      rebalanced: () => {},
      failed: (_, error) => assert.fail(error),
    }
    this.group = this.#load()
  }

  grow(name: string, by: number): void {
    this.#counts.set(name, (this.#counts.get(name) ?? 0) + by)
  }

  partitionsOf(names: readonly string[]): readonly string[] {
    return names.flatMap((name) => Array.from({ length: this.#counts.get(name) ?? 0 }, (_, index) => partitionKey(idOf(name), index)))
  }

  failOver(): void {
    this.group.unload()
    this.group = this.#load()
  }

  #load(): LoadedGroup {
    const save = async (_offsets: unknown, _staged: unknown, members: StoredMembers | undefined): Promise<number> => {
      if (members !== undefined) this.#stored = encodeMembers(members)
      return 0
    }
    const members = this.#stored && decodeMembers(this.#stored)
    return new LoadedGroup(this.#host, 'g', { record: { save } as unknown as GroupRecord, members, blocks: [], staged: [] }, undefined)
  }
}

const idOf = (name: string): string => name.padEnd(32, '_')

const named = (set: PartitionSet): readonly TopicPartitions[] =>
  listPartitions(set).map(({ topicId, partitions }) => ({ name: topicId.replace(/_+$/, ''), partitions }))

const keyed = (topics: readonly TopicPartitions[]): PartitionSet =>
  partitionSetOf(topics.map(({ name, partitions }) => ({ topicId: idOf(name), partitions })))

export interface Identity {
  /** Differs for every process. */
  readonly name: string
  readonly instanceId: string | null
  readonly topics: readonly string[]
}

export interface ModelConsumer {
  readonly identity: Identity
  /** The partitions that it consumes. */
  readonly owned: PartitionSet
  /** What it would commit as; undefined while it may not know its generation. */
  readonly sender: Sender | undefined
  /** Sends the next request, or acts on the last response. */
  step(isResponseLost: boolean): void
  subscribe(topics: readonly string[]): void
  stop(isCrash: boolean): void
}

export class ClassicConsumer implements ModelConsumer {
  identity: Identity
  owned = NO_PARTITIONS
  readonly #coordinator: ModelCoordinator
  readonly #isCooperative: boolean
  #memberId = ''
  #generation = -1
  #joins = 0
  #isStopped = false
  #next: 'join' | 'wait' | 'sync' | 'revoke' | 'heartbeat' = 'join'
  #joinedWith: readonly string[] = []
  #assignment = NO_PARTITIONS
  /** For the leader: the subscriptions, and the number of their partitions when it assigned them. */
  #members: JoinResult['members'] = []
  #assignedCount = 0

  constructor(coordinator: ModelCoordinator, identity: Identity, isCooperative: boolean) {
    this.#coordinator = coordinator
    this.identity = identity
    this.#isCooperative = isCooperative
  }

  get sender(): Sender | undefined {
    return this.#next === 'heartbeat' || this.#next === 'revoke' ? this.#sender : undefined
  }

  get #sender(): Sender {
    return { memberId: this.#memberId, instanceId: this.identity.instanceId, generation: this.#generation }
  }

  step(isResponseLost: boolean): void {
    if (this.#next === 'join') this.#join(isResponseLost)
    else if (this.#next === 'sync') this.#sync(isResponseLost)
    else if (this.#next === 'heartbeat') this.#heartbeat()
    else if (this.#next === 'revoke') {
      this.owned = this.#assignment
      this.#next = 'join'
    }
  }

  subscribe(topics: readonly string[]): void {
    this.identity = { ...this.identity, topics }
  }

  stop(isCrash: boolean): void {
    const { group } = this.#coordinator
    this.#isStopped = true
    if (!isCrash && this.identity.instanceId === null) group.step((nowMs) => group.members.leave(this.#sender, nowMs))
  }

  #join(isResponseLost: boolean): void {
    const { name, instanceId, topics } = this.identity
    if (!this.#isCooperative) this.owned = NO_PARTITIONS
    this.#joinedWith = topics
    const protocols = new Map([[this.#isCooperative ? 'cooperative-sticky' : 'range', subscriptionOf(topics, named(this.owned))]])
    const offer = { instanceId, clientId: name, host: '/h', sessionTimeoutMs: SESSION_MS, rebalanceTimeoutMs: REBALANCE_MS, protocols }
    const ids = { memberId: this.#memberId, freshId: `${name}-${this.#joins++}` }
    const join = { ...ids, protocolType: 'consumer', offer, learnsIdFirst: true, canSkipAssignment: true }
    const reply = ({ error, memberId, generation, members }: JoinResult): void => {
      this.#next = 'join'
      if (isResponseLost) return
      if (error === KAFKA_ERROR.memberIdRequired) this.#memberId = memberId
      else if (error !== KAFKA_ERROR.none) this.#recover(error)
      else [this.#memberId, this.#generation, this.#members, this.#next] = [memberId, generation, members, 'sync']
    }
    const { group } = this.#coordinator
    const members = must(group.forClassicJoin(), 'a classic member can always join')
    const rules = { ...group.limits, initialDelayMs: 0, isAfterLoss: false }
    this.#next = 'wait'
    group.step((nowMs) =>
      members.type === 'classic' ? members.join(join, rules, nowMs, reply) : reply(members.classicJoin(join, rules, nowMs)),
    )
  }

  #sync(isResponseLost: boolean): void {
    const sync = { ...this.#sender, protocolType: 'consumer', protocolName: null, assignments: this.#assign() }
    const reply = ({ error, assignment }: SyncResult): void => {
      this.#next = 'join'
      if (isResponseLost) return
      if (error !== KAFKA_ERROR.none) {
        this.#recover(error)
        return
      }
      this.#assignment = keyed(decodeAssignment(assignment))
      this.owned = new Set([...this.owned, ...this.#assignment])
      this.#next = this.owned.size > this.#assignment.size ? 'revoke' : 'heartbeat'
    }
    const { group } = this.#coordinator
    const { members } = group
    assert.ok(members.type !== 'share')
    this.#next = 'wait'
    group.step((nowMs) =>
      members.type === 'classic' ? members.sync(sync, group.limits, nowMs, reply) : reply(members.classicSync(sync, nowMs)),
    )
  }

  #heartbeat(): void {
    const { group } = this.#coordinator
    const { members } = group
    assert.ok(members.type !== 'share')
    const sender = this.#sender
    const error = group.step((nowMs) =>
      members.type === 'classic' ? members.heartbeat(sender, nowMs) : members.classicHeartbeat(sender, nowMs),
    )
    if (error !== KAFKA_ERROR.none) this.#recover(error)
    else if (this.#joinedWith !== this.identity.topics || this.#subscribed().length !== this.#assignedCount) this.#next = 'join'
  }

  /** A consumer that keeps in touch is never told that it has lost its partitions. */
  #recover(error: KafkaError): void {
    this.#next = 'join'
    if (this.#isStopped || error === KAFKA_ERROR.rebalanceInProgress || error === KAFKA_ERROR.notCoordinator) return
    assert.deepEqual([error, this.#generation], [KAFKA_ERROR.unknownMemberId, -1], `${this.identity.name} stays a member`)
    this.#memberId = ''
  }

  #subscriptions() {
    return this.#members.map(({ memberId, metadata }) => ({ memberId, ...SUBSCRIPTION.read(new WireReader(metadata)) }))
  }

  #subscribed(): readonly string[] {
    return [...new Set(this.#subscriptions().flatMap(({ topics }) => this.#coordinator.partitionsOf(topics)))].sort()
  }

  /** Round robin. A partition that changes its owner is withheld for a generation. */
  #assign(): readonly { memberId: string; assignment: Buffer }[] {
    const shares = this.#subscriptions()
      .map(({ memberId, topics, owned }) => ({
        memberId,
        wanted: new Set(this.#coordinator.partitionsOf(topics)),
        owned: keyed(owned),
        keys: new Set<string>(),
      }))
      .sort((one, other) => one.memberId.localeCompare(other.memberId))
    const partitions = this.#subscribed()
    this.#assignedCount = partitions.length
    for (const [at, key] of partitions.entries()) {
      const eligible = shares.filter(({ wanted }) => wanted.has(key))
      const share = must(eligible[at % eligible.length], 'the partition has a subscriber')
      if (!shares.some((other) => other !== share && other.owned.has(key))) share.keys.add(key)
    }
    return shares.map(({ memberId, keys }) => ({ memberId, assignment: encodeAssignment(named(keys)) }))
  }
}

export class NewConsumer implements ModelConsumer {
  identity: Identity
  owned = NO_PARTITIONS
  readonly #coordinator: ModelCoordinator
  #epoch: number = EPOCH.joining
  #received: PartitionSet | undefined
  #hasLostResponse = false

  constructor(coordinator: ModelCoordinator, identity: Identity) {
    this.#coordinator = coordinator
    this.identity = identity
  }

  get sender(): Sender | undefined {
    const { name, instanceId } = this.identity
    return this.owned.size > 0 && !this.#hasLostResponse ? { memberId: name, instanceId, generation: this.#epoch } : undefined
  }

  step(isResponseLost: boolean): void {
    if (this.#received !== undefined) {
      this.owned = this.#received
      this.#received = undefined
      return
    }
    const { error, epoch, assignment } = this.#heartbeat(this.#epoch)
    this.#hasLostResponse = isResponseLost
    if (isResponseLost || error === KAFKA_ERROR.unreleasedInstanceId) return
    // Two responses in a row were lost.
    if (error === KAFKA_ERROR.fencedMemberEpoch) [this.#epoch, this.owned] = [EPOCH.joining, NO_PARTITIONS]
    else {
      assert.equal(error, KAFKA_ERROR.none, `${this.identity.name} stays a member`)
      this.#epoch = epoch
      if (assignment !== undefined && without(assignment, this.owned).size + without(this.owned, assignment).size > 0)
        this.#received = assignment
    }
  }

  subscribe(topics: readonly string[]): void {
    this.identity = { ...this.identity, topics }
  }

  stop(isCrash: boolean): void {
    if (!isCrash && this.#epoch !== EPOCH.joining) this.#heartbeat(this.identity.instanceId === null ? EPOCH.leaving : EPOCH.away)
  }

  #heartbeat(epoch: number) {
    const { name, instanceId, topics } = this.identity
    const { group } = this.#coordinator
    const unset = { rackId: null, regex: null, assignor: null, matched: undefined }
    const client = { memberId: name, instanceId, clientId: name, host: '/h', rebalanceTimeoutMs: REBALANCE_MS }
    const heartbeat = { ...unset, ...client, epoch, topicNames: topics, owned: this.owned }
    const result = group.stepAsConsumer((members, nowMs) =>
      members.heartbeat(heartbeat, { ...group.limits, sessionTimeoutMs: SESSION_MS }, nowMs),
    )
    return typeof result === 'string' ? assert.fail(result) : result
  }
}
