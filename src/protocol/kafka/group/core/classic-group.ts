// SPDX-License-Identifier: Apache-2.0
// State machine of a classic group: members join, the leader assigns, and each member syncs its assignment. Protocols, metadata and
// assignments are opaque.
//
//   Empty -> PreparingRebalance (until all have joined) -> CompletingRebalance (until the leader has assigned) -> Stable
//
// Any membership change returns to PreparingRebalance. Every `reply` is called exactly once, immediately or in a later step.
import { must } from '#base/assert'
import { KAFKA_ERROR, type KafkaError } from '../../codec/kafka-error.ts'
import {
  type ClassicMember,
  classicMember,
  electProtocol,
  failPending,
  hasCommonProtocol,
  isWaiting,
  type Join,
  type JoinResult,
  joinError,
  type MemberMetadata,
  metadataBytes,
  NO_BYTES,
  offersSameProtocols,
  type Sync,
  type SyncResult,
  syncError,
} from './classic-member.ts'
import { CONSUMER_PROTOCOL_TYPE, decodeAssignment, decodeSubscription, decodeSubscriptionDetails } from './consumer-protocol.ts'
import { type GroupLimits, type GroupState, MEMBER_BYTES, type Membership, type Sender, type TopicPartitions } from './membership.ts'
import { shortenPredecessorSession } from './predecessor.ts'

export interface JoinRules extends GroupLimits {
  /** Kafka's group.initial.rebalance.delay.ms, restarted by each new member. */
  readonly initialDelayMs: number
  /** A broker failed recently, so a member may rejoin only to find its coordinator. */
  readonly isAfterLoss: boolean
}

/** The state that survives a coordinator failover. */
export interface ClassicSnapshot {
  readonly type: 'classic'
  readonly state: GroupState
  readonly generation: number
  readonly protocolType: string
  readonly protocolName: string | null
  readonly leader: string
  readonly members: readonly Pick<ClassicMember, 'id' | 'offer' | 'assignment' | 'epoch'>[]
}

const NEVER = Number.POSITIVE_INFINITY
/** Estimated memory of a pending member id. */
const PENDING_ID_BYTES = 2 * MEMBER_BYTES

export class ClassicGroup implements Membership {
  readonly type = 'classic'
  state: GroupState = 'Empty'
  protocolType = ''
  protocolName: string | null = null
  generation: number
  changes = 0
  dueMs = NEVER
  #leader = ''
  readonly #members = new Map<string, ClassicMember>()
  readonly #byInstance = new Map<string, ClassicMember>()
  /** Pending member ids (MEMBER_ID_REQUIRED) and their deadlines. They do not delay a rebalance. */
  readonly #pendingIds = new Map<string, number>()
  #memberBytes = 0
  /** Deadline of the current join or sync phase. */
  #phaseEndsMs = NEVER
  /** End of the initial rebalance delay, while it runs. */
  #initialDelayEndsMs: number | undefined
  /** The generation in which the leader has joined again without a rebalance. */
  #rejoinedGeneration: number | undefined

  constructor(generation = 0) {
    this.generation = generation
  }

  /** Every member gets a whole session timeout to find this coordinator. */
  static restore(snapshot: ClassicSnapshot, nowMs: number, missedSinceMs = nowMs): ClassicGroup {
    const group = new ClassicGroup(snapshot.generation)
    group.protocolType = snapshot.protocolType
    if (snapshot.members.length === 0) return group
    group.state = snapshot.state
    group.protocolName = snapshot.protocolName
    group.#leader = snapshot.leader
    const isSyncPending = snapshot.state === 'CompletingRebalance'
    for (const { id, offer, assignment, epoch } of snapshot.members)
      group.#add({ ...classicMember(id, offer, nowMs), assignment, epoch, isNew: false, isSyncPending, missedSinceMs })
    if (snapshot.state !== 'Stable') group.#beginPhase(nowMs)
    return group
  }

  /** Continues a consumer group. */
  static rebalancing(generation: number, members: readonly ClassicMember[], nowMs: number): ClassicGroup {
    const group = new ClassicGroup(generation)
    group.protocolType = CONSUMER_PROTOCOL_TYPE
    for (const member of members) group.#add(member)
    group.protocolName = group.#elect() ?? null
    group.#prepareRebalance(nowMs)
    return group
  }

  get size(): number {
    return this.#members.size
  }

  get bytes(): number {
    return this.#memberBytes + this.#pendingIds.size * PENDING_ID_BYTES
  }

  get members(): readonly Readonly<ClassicMember>[] {
    return [...this.#members.values()]
  }

  /** Omits new members: they own nothing, and some do not know their id yet. */
  snapshot(): ClassicSnapshot {
    const { type, state, generation, protocolType, protocolName } = this
    return {
      type,
      state,
      generation,
      protocolType,
      protocolName,
      leader: this.#leader,
      members: this.members.filter(({ isNew }) => !isNew),
    }
  }

  join(join: Join, rules: JoinRules, nowMs: number, reply: (answer: JoinResult) => void): void {
    const { memberId, offer } = join
    const known = memberId === '' && offer.instanceId !== null ? this.#byInstance.get(offer.instanceId) : this.#members.get(memberId)
    const error = this.#checkJoin(join, known, rules)
    if (error !== KAFKA_ERROR.none) reply(joinError(error, memberId))
    else if (known === undefined) this.#joinNew(join, rules, nowMs, reply)
    else if (memberId === '') this.#replaceStatic(known, join, nowMs, reply)
    else this.#rejoin(known, join, rules, nowMs, reply)
    this.#completeJoin(nowMs)
  }

  /** The connection of a waiting JoinGroup has ended. A new member is forgotten: it would be given partitions that nobody reads. */
  withdraw(reply: (answer: JoinResult) => void, nowMs: number): void {
    const member = this.members.find(({ joining }) => joining === reply)
    if (member?.isNew === true) this.leave({ memberId: member.id, instanceId: null }, nowMs)
  }

  sync(sync: Sync, limits: GroupLimits, nowMs: number, reply: (answer: SyncResult) => void): void {
    const error = this.#checkSync(sync, limits)
    if (error !== KAFKA_ERROR.none) {
      reply(syncError(error))
      return
    }
    const member = must(this.#members.get(sync.memberId), 'the sender was checked')
    failPending(member, KAFKA_ERROR.rebalanceInProgress)
    member.isSyncPending = false
    member.syncing = reply
    if (this.state === 'Stable' && this.#changesAssignment(sync)) this.#prepareRebalance(nowMs)
    else if (this.state === 'Stable') this.#answerSync(member, nowMs)
    else if (member.id === this.#leader) this.#assign(sync, nowMs)
  }

  heartbeat(sender: Sender, nowMs: number): KafkaError {
    const error = this.#checkAndRenew(sender, nowMs)
    return error === KAFKA_ERROR.none && this.state === 'PreparingRebalance' ? KAFKA_ERROR.rebalanceInProgress : error
  }

  isLeader(memberId: string): boolean {
    return memberId === this.#leader
  }

  /** Makes the members rejoin, so that the leader assigns the partitions again. */
  rebalance(nowMs: number): void {
    if (this.size > 0) this.#prepareRebalance(nowMs)
  }

  /** Tools remove a static member by its instance id alone. */
  leave({ memberId, instanceId }: Omit<Sender, 'generation'>, nowMs: number): KafkaError {
    if (this.#pendingIds.delete(memberId)) return KAFKA_ERROR.none
    const id = memberId === '' && instanceId !== null ? (this.#byInstance.get(instanceId)?.id ?? '') : memberId
    const error = this.#checkMember(id, instanceId)
    if (error === KAFKA_ERROR.none) this.#evict([must(this.#members.get(id), 'the member was checked')], nowMs)
    return error
  }

  /** Commits are allowed during PreparingRebalance, when members revoke their partitions. */
  checkCommit(sender: Sender, nowMs: number): KafkaError {
    if (sender.generation < 0 && this.state === 'Empty') return KAFKA_ERROR.none
    const error = this.#checkAndRenew(sender, nowMs)
    if (error !== KAFKA_ERROR.none || this.state !== 'CompletingRebalance') return error
    this.#noteOvertaken(sender)
    return KAFKA_ERROR.rebalanceInProgress
  }

  tick(nowMs: number): readonly string[] {
    for (const [id, untilMs] of this.#pendingIds) if (untilMs <= nowMs) this.#pendingIds.delete(id)
    const isPhaseOver = this.#phaseEndsMs <= nowMs
    const late = this.members.filter(
      (member) => (isPhaseOver && this.#blocksPhase(member)) || (!isWaiting(member) && member.expiresMs <= nowMs),
    )
    if (isPhaseOver && this.state !== 'PreparingRebalance') this.#phaseEndsMs = NEVER
    if (late.length > 0) this.#evict(late, nowMs)
    else this.#completeJoin(nowMs)
    this.dueMs = Math.min(this.#phaseEndsMs, this.#initialDelayEndsMs ?? NEVER)
    for (const untilMs of this.#pendingIds.values()) this.#wakeAt(untilMs)
    for (const member of this.#members.values()) if (!isWaiting(member)) this.#wakeAt(member.expiresMs)
    return late.map(({ id }) => id)
  }

  subscribedTopics(): ReadonlySet<string> | undefined {
    const names = new Set<string>()
    for (const { offer } of this.#members.values()) {
      const topics = this.#topicsOf(offer)
      if (topics === undefined) return undefined
      for (const name of topics) names.add(name)
    }
    return names
  }

  abandon(error: KafkaError = KAFKA_ERROR.notCoordinator): void {
    for (const member of this.#members.values()) failPending(member, error)
  }

  #checkJoin({ memberId, protocolType, offer }: Join, known: ClassicMember | undefined, limits: GroupLimits): KafkaError {
    const others = this.members.filter((member) => member !== known).map((member) => member.offer)
    if (!hasCommonProtocol(offer, others) || protocolType === '' || (this.size > 0 && protocolType !== this.protocolType))
      return KAFKA_ERROR.inconsistentGroupProtocol
    const isPending = offer.instanceId === null && this.#pendingIds.has(memberId)
    const error = memberId === '' || isPending ? KAFKA_ERROR.none : this.#checkMember(memberId, offer.instanceId)
    if (error !== KAFKA_ERROR.none) return error
    const growth = metadataBytes(offer) - (known === undefined ? 0 : metadataBytes(known.offer))
    const isFull = known === undefined && (this.size >= limits.membersMax || (!isPending && this.#pendingIds.size >= limits.membersMax))
    return isFull || (growth > 0 && this.bytes + growth > limits.bytesMax) ? KAFKA_ERROR.groupMaxSizeReached : KAFKA_ERROR.none
  }

  #checkSync(sync: Sync, limits: GroupLimits): KafkaError {
    const error = this.#checkSender(sync)
    if (error !== KAFKA_ERROR.none) return error
    if ((sync.protocolType ?? this.protocolType) !== this.protocolType || (sync.protocolName ?? this.protocolName) !== this.protocolName)
      return KAFKA_ERROR.inconsistentGroupProtocol
    if (this.state === 'PreparingRebalance') return KAFKA_ERROR.rebalanceInProgress
    const growth = this.state === 'Stable' ? 0 : sync.assignments.reduce((sum, { assignment }) => sum + assignment.length, 0)
    return growth > 0 && this.bytes + growth > limits.bytesMax ? KAFKA_ERROR.groupMaxSizeReached : KAFKA_ERROR.none
  }

  #checkMember(memberId: string, instanceId: string | null): KafkaError {
    const member = instanceId === null ? this.#members.get(memberId) : this.#byInstance.get(instanceId)
    if (member === undefined) return KAFKA_ERROR.unknownMemberId
    return member.id === memberId ? KAFKA_ERROR.none : KAFKA_ERROR.fencedInstanceId
  }

  #checkSender({ memberId, instanceId, generation }: Sender): KafkaError {
    const error = this.#checkMember(memberId, instanceId)
    const current = this.#members.get(memberId)?.epoch ?? this.generation
    return error === KAFKA_ERROR.none && generation !== current ? KAFKA_ERROR.illegalGeneration : error
  }

  /** A request of the current generation renews the session of its sender. */
  #checkAndRenew(sender: Sender, nowMs: number): KafkaError {
    const error = this.#checkSender(sender)
    if (error === KAFKA_ERROR.none) this.#renew(must(this.#members.get(sender.memberId), 'the sender was checked'), nowMs)
    else if (error === KAFKA_ERROR.illegalGeneration) this.#noteOvertaken(sender)
    return error
  }

  #noteOvertaken({ memberId }: Sender): void {
    must(this.#members.get(memberId), 'the sender was checked').overtakenBy = this.generation
  }

  #joinNew(join: Join, rules: JoinRules, nowMs: number, reply: (answer: JoinResult) => void): void {
    const { memberId, freshId, offer } = join
    if (memberId === '' && join.learnsIdFirst && offer.instanceId === null) {
      this.#pendingIds.set(freshId, nowMs + offer.sessionTimeoutMs)
      this.#wakeAt(nowMs + offer.sessionTimeoutMs)
      reply(joinError(KAFKA_ERROR.memberIdRequired, freshId))
      return
    }
    this.#pendingIds.delete(memberId)
    const isInitial = this.state === 'Empty' || this.#initialDelayEndsMs !== undefined
    this.protocolType = join.protocolType
    const silent = this.members.filter((member) => !isWaiting(member))
    this.#wakeAt(shortenPredecessorSession(silent, (member) => member.offer, offer))
    this.#add({ ...classicMember(memberId === '' ? freshId : memberId, offer, nowMs), joining: reply })
    this.#prepareRebalance(nowMs)
    if (!isInitial) return
    this.#initialDelayEndsMs = Math.min(nowMs + rules.initialDelayMs, this.#phaseEndsMs)
    this.#wakeAt(this.#initialDelayEndsMs)
  }

  /**
   * Resends the response to a member that missed it. A stable group's leader normally rejoins to reassign, but may not mean to after a
   * broker failure or a rejected pipelined request. In those cases its next assignment decides whether to rebalance (D-881, D-882).
   */
  #rejoin(member: ClassicMember, join: Join, { isAfterLoss }: JoinRules, nowMs: number, reply: (answer: JoinResult) => void): void {
    const isLeader = member.id === this.#leader
    const wantsRebalance = isLeader && !isAfterLoss && member.overtakenBy !== this.generation
    const isAnswered = this.state === 'CompletingRebalance' || (this.state === 'Stable' && !wantsRebalance)
    if (isAnswered && offersSameProtocols(member.offer, join.offer)) {
      if (isLeader && this.state === 'Stable') this.#rejoinedGeneration = this.generation
      this.#renew(member, nowMs)
      reply(this.#joinResult(member))
      return
    }
    failPending(member, KAFKA_ERROR.rebalanceInProgress)
    this.#memberBytes -= metadataBytes(member.offer)
    member.offer = { ...join.offer, instanceId: member.offer.instanceId }
    this.#memberBytes += metadataBytes(member.offer)
    member.joining = reply
    this.#prepareRebalance(nowMs)
  }

  /** A restarted static member gets a new id, fencing the old one, and keeps its assignment if its subscription is unchanged. */
  #replaceStatic(former: ClassicMember, join: Join, nowMs: number, reply: (answer: JoinResult) => void): void {
    const member = { ...classicMember(join.freshId, join.offer, nowMs), assignment: former.assignment, isNew: former.isNew }
    const leader = this.#leader
    this.#remove(former, KAFKA_ERROR.fencedInstanceId)
    this.#add(member)
    if (leader === former.id) this.#leader = member.id
    const [before, after] = [former, member].map(({ offer }) => this.#topicsOf(offer)?.toSorted().join())
    if (this.state !== 'Stable' || before !== after || this.#elect() !== this.protocolName || this.#owesRejoin(former)) {
      member.joining = reply
      this.#prepareRebalance(nowMs)
      return
    }
    // A new assignment would be ignored. A leader too old for SkipAssignment is told that another member leads.
    const answer = this.#joinResult(member)
    reply(join.canSkipAssignment ? { ...answer, skipsAssignment: this.#leader === member.id } : { ...answer, leader, members: [] })
  }

  /** A cooperative assignor withholds a moving partition until its owner has revoked it and rejoined, which a successor would not do. */
  #owesRejoin({ offer }: ClassicMember): boolean {
    if (this.protocolType !== CONSUMER_PROTOCOL_TYPE) return false
    const keysOf = (topics: readonly TopicPartitions[]): readonly string[] =>
      topics.flatMap(({ name, partitions }) => partitions.map((partition) => `${name} ${partition}`))
    const owned = keysOf(decodeSubscriptionDetails(offer.protocols.get(this.protocolName ?? '') ?? NO_BYTES).owned)
    if (owned.length === 0) return false
    const assigned = new Set(this.members.flatMap(({ assignment }) => keysOf(decodeAssignment(assignment))))
    return owned.some((key) => !assigned.has(key))
  }

  #prepareRebalance(nowMs: number): void {
    if (this.state === 'PreparingRebalance') return
    this.state = 'PreparingRebalance'
    for (const member of this.#members.values()) {
      if (member.syncing === undefined) continue
      failPending(member, KAFKA_ERROR.rebalanceInProgress)
      this.#renew(member, nowMs)
    }
    this.#beginPhase(nowMs)
  }

  /** Begins the next generation, if it is time. A static member that is late stays in it until its session ends. */
  #completeJoin(nowMs: number): void {
    if (this.state !== 'PreparingRebalance' || (this.size > 0 && nowMs < (this.#initialDelayEndsMs ?? 0))) return
    this.#initialDelayEndsMs = undefined
    const joined = this.members.filter(({ joining }) => joining !== undefined)
    if (joined.length < this.size && nowMs < this.#phaseEndsMs) return
    if (joined.length === 0 && this.size > 0) {
      this.#beginPhase(nowMs)
      return
    }
    this.generation++
    this.changes++
    this.protocolName = this.#elect() ?? null
    this.state = this.size === 0 ? 'Empty' : 'CompletingRebalance'
    if (!joined.some(({ id }) => id === this.#leader)) this.#leader = joined[0]?.id ?? ''
    this.#beginPhase(nowMs)
    for (const member of this.#members.values()) {
      this.#setAssignment(member, NO_BYTES)
      member.isNew = false
      member.epoch = undefined
      member.isSyncPending = member.joining !== undefined
      if (member.joining === undefined) continue
      member.joining(this.#joinResult(member))
      member.joining = undefined
      this.#renew(member, nowMs)
    }
  }

  #assign({ assignments }: Sync, nowMs: number): void {
    for (const { memberId, assignment } of assignments) {
      const member = this.#members.get(memberId)
      if (member !== undefined) this.#setAssignment(member, Buffer.from(assignment))
    }
    this.state = 'Stable'
    this.changes++
    for (const member of this.#members.values()) if (member.syncing !== undefined) this.#answerSync(member, nowMs)
  }

  /** Whether a leader that has joined again without a rebalance wants another assignment than the one in force. */
  #changesAssignment({ memberId, assignments }: Sync): boolean {
    if (memberId !== this.#leader || this.#rejoinedGeneration !== this.generation) return false
    const wanted = new Map(assignments.map((one) => [one.memberId, one.assignment]))
    return this.members.some(({ id, assignment }) => !assignment.equals(wanted.get(id) ?? NO_BYTES))
  }

  #answerSync(member: ClassicMember, nowMs: number): void {
    const { protocolType, protocolName } = this
    member.syncing?.({ error: KAFKA_ERROR.none, protocolType, protocolName, assignment: member.assignment })
    member.syncing = undefined
    this.#renew(member, nowMs)
  }

  #joinResult({ id }: ClassicMember): JoinResult {
    const { generation, protocolType, protocolName } = this
    const members = (id === this.#leader ? this.members : []).map(({ id: memberId, offer }) => ({
      memberId,
      instanceId: offer.instanceId,
      metadata: offer.protocols.get(protocolName ?? '') ?? NO_BYTES,
    }))
    return {
      error: KAFKA_ERROR.none,
      memberId: id,
      generation,
      protocolType,
      protocolName,
      leader: this.#leader,
      skipsAssignment: false,
      members,
    }
  }

  #blocksPhase(member: ClassicMember): boolean {
    return this.state === 'PreparingRebalance' ? member.joining === undefined && member.offer.instanceId === null : member.isSyncPending
  }

  #evict(members: readonly ClassicMember[], nowMs: number): void {
    for (const member of members) this.#remove(member, KAFKA_ERROR.unknownMemberId)
    this.#prepareRebalance(nowMs)
    this.#completeJoin(nowMs)
  }

  #add(member: ClassicMember): void {
    this.#members.set(member.id, member)
    if (member.offer.instanceId !== null) this.#byInstance.set(member.offer.instanceId, member)
    this.#memberBytes += metadataBytes(member.offer) + member.assignment.length
    this.#wakeAt(member.expiresMs)
  }

  #remove(member: ClassicMember, error: KafkaError): void {
    failPending(member, error)
    this.#members.delete(member.id)
    if (member.offer.instanceId !== null) this.#byInstance.delete(member.offer.instanceId)
    this.#memberBytes -= metadataBytes(member.offer) + member.assignment.length
    this.changes++
  }

  #setAssignment(member: ClassicMember, assignment: Buffer): void {
    this.#memberBytes += assignment.length - member.assignment.length
    member.assignment = assignment
  }

  #elect(): string | undefined {
    return electProtocol(this.members.map(({ offer }) => offer))
  }

  #topicsOf({ protocols }: MemberMetadata): readonly string[] | undefined {
    if (this.protocolType !== CONSUMER_PROTOCOL_TYPE) return undefined
    return decodeSubscription(protocols.get(this.protocolName ?? '') ?? protocols.values().next().value ?? NO_BYTES)
  }

  /** A phase lasts for the longest rebalance timeout of any member. Older clients expect at least a session timeout for SyncGroup. */
  #beginPhase(nowMs: number): void {
    const isJoining = this.state === 'PreparingRebalance'
    const timeoutOf = ({ rebalanceTimeoutMs, sessionTimeoutMs }: MemberMetadata): number =>
      Math.max(rebalanceTimeoutMs, isJoining ? 0 : sessionTimeoutMs)
    const timeoutMs = this.members.reduce((longest, { offer }) => Math.max(longest, timeoutOf(offer)), 0)
    this.#phaseEndsMs = this.size === 0 ? NEVER : nowMs + timeoutMs
    this.#wakeAt(this.#phaseEndsMs)
  }

  #renew(member: ClassicMember, nowMs: number): void {
    member.expiresMs = nowMs + member.offer.sessionTimeoutMs
    member.missedSinceMs = undefined
    this.#wakeAt(member.expiresMs)
  }

  #wakeAt(timeMs: number): void {
    this.dueMs = Math.min(this.dueMs, timeMs)
  }
}
