// SPDX-License-Identifier: Apache-2.0
// Membership of a share group (KIP-932). Locks decide who gets a record, so every member is assigned all partitions of its topics, and
// nothing has to be revoked (D-1262).
import { isSameList } from '#base/collection/same-list'
import { KAFKA_ERROR, type KafkaError } from '../../codec/kafka-error.ts'
import { bytesOfStrings, EPOCH, type HeartbeatRules, type TopicCatalogue } from './consumer-member.ts'
import { type GroupState, MEMBER_BYTES, type Membership, type Sender, type TopicPartitions } from './membership.ts'

export interface ShareMember {
  readonly memberId: string
  readonly epoch: number
  /** Still accepted from a member that missed the response with its new epoch. */
  readonly previousEpoch: number
  readonly rackId: string | null
  readonly clientId: string
  readonly host: string
  /** Sorted, each once. */
  readonly topicNames: readonly string[]
  readonly sessionTimeoutMs: number
}

/** Null fields mean unchanged. */
export interface ShareHeartbeat extends Pick<ShareMember, 'memberId' | 'epoch' | 'rackId' | 'clientId' | 'host'> {
  readonly topicNames: readonly string[] | null
}

/** A topic as the group first saw it. */
interface InitialPartitions {
  readonly count: number
  /** The partitions of a view that had no log yet. */
  readonly absent: readonly number[]
  /** Absent for 0. */
  readonly leaderEpoch?: number
}

export interface TrackedTopic {
  readonly id: string
  /** Absent in data before format 9. */
  readonly initial?: InitialPartitions
}

/** Such a partition is read from its beginning, because all its records are newer than the group's subscription. */
export const isAdded = ({ initial }: TrackedTopic, index: number): boolean =>
  initial !== undefined && (index >= initial.count || initial.absent.includes(index))

/** A restore may have lost the group's state in the topic, and `latest` would then skip the unacknowledged records. */
export const isRestored = ({ initial }: TrackedTopic, leaderEpoch: number): boolean => leaderEpoch > (initial?.leaderEpoch ?? 0)

interface ShareTopic extends TrackedTopic {
  readonly name: string
  readonly partitionCount: number
}

/** The state that survives a coordinator failover. */
export interface ShareSnapshot {
  readonly type: 'share'
  readonly generation: number
  readonly members: readonly ShareMember[]
  readonly topics: readonly ShareTopic[]
  /** Absent in data of format 7. */
  readonly viewIds?: readonly string[]
}

const TOPIC_BYTES = 128

const bytesOf = (member: ShareMember | undefined): number =>
  member === undefined ? 0 : MEMBER_BYTES + bytesOfStrings([member.memberId, member.rackId, member.clientId, ...member.topicNames])

export class ShareGroup implements Membership {
  readonly type = 'share'
  readonly protocolType = 'share'
  readonly assignor = 'simple'
  generation: number
  changes = 0
  dueMs = Number.POSITIVE_INFINITY
  readonly #catalogue: TopicCatalogue
  readonly #members = new Map<string, { readonly member: ShareMember; readonly expiresMs: number }>()
  /** By name, the topics whose logs may hold state of this group. A topic is stored here before it gets any. */
  readonly #topics = new Map<string, ShareTopic>()
  /** Includes removed views, whose logs live on with this group's state in them. */
  readonly #viewIds = new Set<string>()
  #memberBytes = 0
  #catalogueVersion: number | undefined

  constructor(catalogue: TopicCatalogue, generation: number) {
    this.#catalogue = catalogue
    this.generation = generation
  }

  /** Every member gets a whole session timeout to find this coordinator. */
  static restore(catalogue: TopicCatalogue, { generation, members, topics, viewIds }: ShareSnapshot, nowMs: number): ShareGroup {
    const group = new ShareGroup(catalogue, generation)
    for (const member of members) group.#put(member, nowMs)
    for (const topic of topics) group.#topics.set(topic.name, { initial: { count: topic.partitionCount, absent: [] }, ...topic })
    for (const id of viewIds ?? []) group.#viewIds.add(id)
    return group
  }

  get size(): number {
    return this.#members.size
  }

  get bytes(): number {
    return this.#memberBytes + (this.#topics.size + this.#viewIds.size) * TOPIC_BYTES
  }

  get state(): GroupState {
    return this.size === 0 ? 'Empty' : 'Stable'
  }

  get members(): readonly ShareMember[] {
    return Array.from(this.#members.values(), ({ member }) => member)
  }

  /** Without deleted topics. */
  get topics(): readonly TrackedTopic[] {
    return [...this.#topics.values()].filter(({ name, id }) => this.#catalogue.byName(name)?.id === id)
  }

  get topicIds(): readonly string[] {
    return this.topics.map(({ id }) => id)
  }

  get removedViewIds(): readonly string[] {
    const current = new Set(this.topicIds)
    return [...this.#viewIds].filter((id) => !current.has(id))
  }

  snapshot(): ShareSnapshot {
    return {
      type: this.type,
      generation: this.generation,
      members: this.members,
      topics: [...this.#topics.values()],
      viewIds: [...this.#viewIds],
    }
  }

  assignmentOf({ topicNames }: ShareMember): readonly (TopicPartitions & { readonly topicId: string })[] {
    return topicNames
      .flatMap((name) => this.#topics.get(name) ?? [])
      .map(({ name, id, partitionCount }) => ({ name, topicId: id, partitions: [...new Array(partitionCount).keys()] }))
  }

  /** For a member that joins or stays. */
  heartbeat(heartbeat: ShareHeartbeat, rules: HeartbeatRules, nowMs: number): ShareMember | KafkaError {
    const { memberId, epoch, clientId, host } = heartbeat
    const known = this.#members.get(memberId)?.member
    const error = this.#check(epoch, known, rules)
    if (error !== KAFKA_ERROR.none) return error
    const topicNames = heartbeat.topicNames === null ? (known?.topicNames ?? []) : [...new Set(heartbeat.topicNames)].sort()
    const profile = { memberId, clientId, host, topicNames, rackId: heartbeat.rackId ?? known?.rackId ?? null }
    const member = { epoch, previousEpoch: epoch, ...known, ...profile, sessionTimeoutMs: rules.sessionTimeoutMs }
    const growth = bytesOf(member) - bytesOf(known)
    if (growth > 0 && this.bytes + growth > rules.bytesMax) return KAFKA_ERROR.groupMaxSizeReached
    const hasNewSubscription = known === undefined || !isSameList(known.topicNames, topicNames)
    if (this.#catalogueVersion !== this.#catalogue.version) this.trackTopics([...this.#topics.keys(), ...this.subscribedTopics()])
    this.#catalogueVersion = this.#catalogue.version
    if (hasNewSubscription && !this.trackTopics(topicNames)) this.#raiseEpoch()
    if (member.epoch !== this.generation) {
      member.previousEpoch = epoch
      member.epoch = this.generation
      this.changes++
    }
    this.#put(member, nowMs)
    return member
  }

  /** Records the current ids and sizes of topics. Returns whether that raised the epoch. */
  trackTopics(names: Iterable<string>, topicNamed = (name: string) => this.#catalogue.byName(name)): boolean {
    let hasChanged = false
    for (const name of names) {
      const [before, topic] = [this.#topics.get(name), topicNamed(name)]
      hasChanged ||= before?.id !== topic?.id || before?.partitionCount !== topic?.partitionCount
      if (topic === undefined) this.#topics.delete(name)
      else {
        const { id, partitionCount } = topic
        const known = before?.id === id ? before.initial : undefined
        const leaderEpoch = this.#catalogue.leaderEpoch?.() ?? 0
        const absent = this.#catalogue.absentPartitions?.(name) ?? []
        const initial = known ?? { count: partitionCount, absent, ...(leaderEpoch > 0 && { leaderEpoch }) }
        this.#topics.set(name, { name, id, partitionCount, initial })
      }
      if (topic?.filter !== undefined) this.#viewIds.add(topic.id)
    }
    if (hasChanged) this.#raiseEpoch()
    return hasChanged
  }

  /** Call after the group's state in the topic was deleted. A member may have subscribed meanwhile. */
  forgetTopic(name: string): void {
    if (!this.subscribedTopics().has(name) && this.#topics.delete(name)) this.changes++
  }

  leave({ memberId }: Pick<Sender, 'memberId'>): KafkaError {
    this.#memberBytes -= bytesOf(this.#members.get(memberId)?.member)
    if (!this.#members.delete(memberId)) return KAFKA_ERROR.unknownMemberId
    this.#raiseEpoch()
    return KAFKA_ERROR.none
  }

  tick(nowMs: number): readonly string[] {
    const late = [...this.#members].flatMap(([memberId, { expiresMs }]) => (expiresMs <= nowMs ? memberId : []))
    for (const memberId of late) this.leave({ memberId })
    this.dueMs = Math.min(...Array.from(this.#members.values(), ({ expiresMs }) => expiresMs))
    return late
  }

  /** A share group has no committed offsets. */
  checkCommit(): KafkaError {
    return KAFKA_ERROR.groupIdNotFound
  }

  subscribedTopics(): ReadonlySet<string> {
    return new Set(this.members.flatMap(({ topicNames }) => topicNames))
  }

  /** This protocol has no pending requests. */
  abandon(): void {}

  #check(epoch: number, known: ShareMember | undefined, { membersMax }: HeartbeatRules): KafkaError {
    if (epoch === EPOCH.joining) return known !== undefined || this.size < membersMax ? KAFKA_ERROR.none : KAFKA_ERROR.groupMaxSizeReached
    if (known === undefined) return KAFKA_ERROR.unknownMemberId
    return epoch === known.epoch || epoch === known.previousEpoch ? KAFKA_ERROR.none : KAFKA_ERROR.fencedMemberEpoch
  }

  #put(member: ShareMember, nowMs: number): void {
    const expiresMs = nowMs + member.sessionTimeoutMs
    this.#memberBytes += bytesOf(member) - bytesOf(this.#members.get(member.memberId)?.member)
    this.#members.set(member.memberId, { member, expiresMs })
    this.dueMs = Math.min(this.dueMs, expiresMs)
  }

  #raiseEpoch(): void {
    this.generation++
    this.changes++
  }
}
