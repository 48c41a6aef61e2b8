// SPDX-License-Identifier: Apache-2.0
// State machine of a KIP-848 consumer group. The coordinator computes target assignments and reconciles members through heartbeat
// responses.
//
// A change of members, subscriptions or topics bumps the group epoch and recomputes the targets. A member first revokes partitions
// outside its target. Once it acknowledges that, it enters the new epoch and receives each target partition as its previous owner
// releases it.
//
// During a migration the group also has classic members. They follow the same steps: JoinGroup reports what a member owns and reconciles
// it, SyncGroup delivers its assignment, and Heartbeat asks for another join. The generation is the member's epoch, and nobody is leader.
import { must } from '#base/assert'
import { isSameList } from '#base/collection/same-list'
import { KAFKA_ERROR, type KafkaError } from '../../codec/kafka-error.ts'
import { ASSIGNORS, DEFAULT_ASSIGNOR } from './assignors.ts'
import { hasCommonProtocol, type Join, type JoinResult, joinError, type Sync, type SyncResult, syncError } from './classic-member.ts'
import { assignmentBytesOf, classicSubscriberOf } from './classic-subscriber.ts'
import {
  bytesOfProfile,
  bytesOfStrings,
  type ConsumerHeartbeat,
  type ConsumerMember,
  consumerMember,
  EPOCH,
  type HeartbeatResult,
  type HeartbeatRules,
  isSameSubscription,
  type Matches,
  type MemberProfile,
  profileAfter,
  type TopicCatalogue,
} from './consumer-member.ts'
import { CONSUMER_PROTOCOL_TYPE } from './consumer-protocol.ts'
import type { GroupLimits, GroupState, Membership, Sender } from './membership.ts'
import { isSameSet, NO_PARTITIONS, PartitionHolders, type PartitionSet, without } from './partition-set.ts'
import { type StoredMember, shortenPredecessorSession } from './predecessor.ts'

/** The state that survives a coordinator failover. */
export interface ConsumerSnapshot {
  readonly type: 'consumer'
  readonly generation: number
  readonly members: readonly Omit<ConsumerMember, keyof StoredMember | 'respondsUntilMs' | 'assignmentEpochs'>[]
  readonly matches: readonly Omit<Matches, 'version'>[]
  /** Partition counts by topic id when the targets were computed. */
  readonly partitionCounts: readonly (readonly [string, number])[]
}

const NEVER = Number.POSITIVE_INFINITY
const NO_VERSION = -1

export class ConsumerGroup implements Membership {
  readonly type = 'consumer'
  readonly protocolType = CONSUMER_PROTOCOL_TYPE
  /** The group epoch, which always equals the assignment epoch. */
  generation: number
  changes = 0
  dueMs = NEVER
  readonly #catalogue: TopicCatalogue
  readonly #members = new Map<string, ConsumerMember>()
  /** Partitions that a member has as `assigned` or `revoking`, and that cannot be reassigned yet. */
  readonly #held = new PartitionHolders()
  /** By regular expression. */
  readonly #matches = new Map<string, Matches>()
  #classicCount = 0
  #profileBytes = 0
  /** The topics that an expression matches count for each of its members, as if it had named them. */
  #matchedBytes = 0
  #partitionCounts: ReadonlyMap<string, number> = new Map()
  /** The catalogue version that `#partitionCounts` was last checked against. */
  #catalogueVersion = NO_VERSION

  constructor(catalogue: TopicCatalogue, generation = 0) {
    this.#catalogue = catalogue
    this.generation = generation
  }

  /** Every member gets a whole session timeout to find this coordinator. */
  static restore(
    catalogue: TopicCatalogue,
    snapshot: ConsumerSnapshot,
    sessionTimeoutMs: number,
    nowMs: number,
    missedSinceMs = nowMs,
  ): ConsumerGroup {
    const members = snapshot.members.map((stored) => {
      const { classic, rebalanceTimeoutMs } = stored.profile
      const sessionMs = classic?.sessionTimeoutMs ?? sessionTimeoutMs
      const respondsUntilMs = stored.revoking.size === 0 ? NEVER : nowMs + Math.max(sessionMs, rebalanceTimeoutMs)
      return { ...stored, expiresMs: nowMs + sessionMs, missedSinceMs, respondsUntilMs, assignmentEpochs: new Map() }
    })
    const group = ConsumerGroup.of(catalogue, snapshot.generation, members)
    for (const matches of snapshot.matches) group.#matches.set(matches.regex, { ...matches, version: NO_VERSION })
    group.#weighMatches()
    group.#partitionCounts = new Map(snapshot.partitionCounts)
    return group
  }

  /** The first heartbeat computes the targets. */
  static of(catalogue: TopicCatalogue, generation: number, members: readonly ConsumerMember[]): ConsumerGroup {
    const group = new ConsumerGroup(catalogue, generation)
    for (const member of members) {
      group.#add(member)
      group.#wakeFor(member)
    }
    return group
  }

  get hasOnlyClassicMembers(): boolean {
    return this.size > 0 && this.#classicCount === this.size
  }

  get size(): number {
    return this.#members.size
  }

  get bytes(): number {
    return this.#profileBytes + this.#matchedBytes
  }

  get members(): readonly Readonly<ConsumerMember>[] {
    return [...this.#members.values()]
  }

  get state(): GroupState {
    if (this.size === 0) return 'Empty'
    return this.members.every((member) => this.#isReconciled(member)) ? 'Stable' : 'Reconciling'
  }

  /** The assignor that most members prefer. */
  get assignor(): string {
    const votes = new Map<string, number>()
    for (const { profile } of this.#members.values())
      if (profile.assignor !== null) votes.set(profile.assignor, (votes.get(profile.assignor) ?? 0) + 1)
    return [...votes].sort((one, other) => other[1] - one[1])[0]?.[0] ?? DEFAULT_ASSIGNOR
  }

  snapshot(): ConsumerSnapshot {
    const { type, generation, members } = this
    return { type, generation, members, matches: [...this.#matches.values()], partitionCounts: [...this.#partitionCounts] }
  }

  /** The regex that the caller must resolve before this member's heartbeat, if any. Matching is too slow to run inside a step. */
  regexToMatch(memberId: string, regex: string | null): string | undefined {
    const inForce = regex ?? this.#members.get(memberId)?.profile.regex ?? ''
    return inForce === '' || this.#matches.get(inForce)?.version === this.#catalogue.version ? undefined : inForce
  }

  heartbeat(heartbeat: ConsumerHeartbeat, rules: HeartbeatRules, nowMs: number): HeartbeatResult {
    const { memberId, instanceId, epoch, owned } = heartbeat
    const isJoining = epoch === EPOCH.joining
    const known = this.#find(memberId, instanceId)
    const error = isJoining ? this.#checkJoin(memberId, known, rules) : checkHeartbeat(heartbeat, known)
    if (error !== KAFKA_ERROR.none) return withoutAssignment(error, 0)
    if (known !== undefined && epoch < 0) return this.#leave(known, epoch, nowMs + rules.sessionTimeoutMs)

    const profile = profileAfter(heartbeat, isJoining ? undefined : known?.profile)
    if (!this.#fits(profile, known?.profile, heartbeat.matched, rules)) return withoutAssignment(KAFKA_ERROR.groupMaxSizeReached, 0)
    const hasNewSubscription = known === undefined || !isSameSubscription(known.profile, profile)
    const member = known === undefined || isJoining ? this.#admit(memberId, profile, known) : this.#update(known, profile)
    renew(member, nowMs + rules.sessionTimeoutMs)
    const matchesOthers = heartbeat.matched !== undefined && this.#takeMatches(heartbeat.matched)
    if (hasNewSubscription) this.changes++
    if (hasNewSubscription || matchesOthers || this.#haveTopicsChanged()) this.#computeTargets()

    const before = member.assigned
    this.#reconcile(member, owned, nowMs)
    this.#wakeFor(member)
    // A client that may have missed a response sends a full heartbeat.
    const isFullRequest = heartbeat.topicNames !== null && owned !== null
    const isKnown = !isFullRequest && epoch === member.epoch && member.assigned === before && member.revoking.size === 0
    const assignment = isKnown && (owned === null || isSameSet(owned, before)) ? undefined : member.assigned
    return { error, epoch: member.epoch, assignment, isWaiting: member.revoking.size === 0 && !this.#isReconciled(member) }
  }

  /** Answers at once: a classic member waits for nobody, and joins again when more of its target is free. */
  classicJoin(join: Join, limits: GroupLimits, nowMs: number): JoinResult {
    const { memberId, freshId, protocolType, offer } = join
    const known = this.#find(memberId, offer.instanceId)
    const error = this.#checkClassicJoin(join, known, limits)
    if (error !== KAFKA_ERROR.none) return joinError(error, memberId)
    const subscriber = classicSubscriberOf(offer, this.#catalogue)
    if (subscriber === undefined) return joinError(KAFKA_ERROR.inconsistentGroupProtocol, memberId)
    if (memberId === '' && join.learnsIdFirst && offer.instanceId === null) return joinError(KAFKA_ERROR.memberIdRequired, freshId)
    const isRejoining = known?.id === memberId
    const profile = isRejoining ? { ...subscriber.profile, instanceId: known.profile.instanceId } : subscriber.profile
    if (!this.#fits(profile, known?.profile, undefined, limits)) return joinError(KAFKA_ERROR.groupMaxSizeReached, memberId)
    const hasNewSubscription = known === undefined || !isSameSubscription(known.profile, profile)
    const member = isRejoining ? this.#update(known, profile) : this.#admit(memberId || freshId, profile, known)
    if (hasNewSubscription || this.#haveTopicsChanged()) this.#computeTargets()

    // What the member has already given up needs no further round.
    this.#revoke(member, without(without(member.assigned, member.target), subscriber.owned))
    this.#reconcile(member, subscriber.owned, nowMs)
    renew(member, nowMs + offer.sessionTimeoutMs)
    member.respondsUntilMs = nowMs + Math.max(offer.rebalanceTimeoutMs, offer.sessionTimeoutMs)
    this.#wakeFor(member)
    this.changes++
    const [protocolName = null] = offer.protocols.keys()
    return {
      error,
      memberId: member.id,
      generation: member.epoch,
      protocolType,
      protocolName,
      leader: '',
      skipsAssignment: false,
      members: [],
    }
  }

  classicSync(sync: Sync, nowMs: number): SyncResult {
    const member = this.#classicSender(sync, nowMs)
    if (typeof member === 'number') return syncError(member)
    const { protocolType } = this
    const offered = [...must(member.profile.classic, 'the sender is classic').protocols.keys()]
    const protocolName = offered.find((name) => name === (sync.protocolName ?? name))
    if (protocolName === undefined || (sync.protocolType ?? protocolType) !== protocolType)
      return syncError(KAFKA_ERROR.inconsistentGroupProtocol)
    // A revoking member stays in its old epoch, and needs the assignment to learn what to revoke.
    if (member.epoch !== this.generation && member.revoking.size === 0) return syncError(this.#askToRejoin(member, nowMs))
    member.respondsUntilMs = NEVER
    return { error: KAFKA_ERROR.none, protocolType, protocolName, assignment: assignmentBytesOf(member, this.#catalogue) }
  }

  classicHeartbeat(sender: Sender, nowMs: number): KafkaError {
    const member = this.#classicSender(sender, nowMs)
    if (typeof member === 'number') return member
    if (this.#haveTopicsChanged()) this.#computeTargets()
    const canProgress = member.epoch !== this.generation || (!this.#isReconciled(member) && this.#held.freeOf(member.target).length > 0)
    return canProgress ? this.#askToRejoin(member, nowMs) : KAFKA_ERROR.none
  }

  leave({ memberId, instanceId }: Omit<Sender, 'generation'>): KafkaError {
    const member = this.#find(memberId, instanceId)
    if (member === undefined) return KAFKA_ERROR.unknownMemberId
    if (memberId !== '' && memberId !== member.id) return KAFKA_ERROR.fencedInstanceId
    this.#remove(member)
    this.#computeTargets()
    return KAFKA_ERROR.none
  }

  /** An older epoch counts for the partitions that the member has held ever since (KIP-1251). */
  checkCommit({ memberId, generation }: Sender, _nowMs: number, partitions: Iterable<string>): KafkaError {
    if (generation < 0 && this.size === 0) return KAFKA_ERROR.none
    const member = this.#members.get(memberId)
    if (member === undefined) return KAFKA_ERROR.unknownMemberId
    if (generation === member.epoch) return KAFKA_ERROR.none
    const { assigned, revoking, assignmentEpochs, commitEpochMin } = member
    const wasHeld = (key: string): boolean =>
      (assigned.has(key) || revoking.has(key)) && (assignmentEpochs.get(key) ?? commitEpochMin) <= generation
    return generation < member.epoch && [...partitions].every(wasHeld) ? KAFKA_ERROR.none : errorForEpoch(member)
  }

  /** Why a member may not fetch the group's offsets; 0 if it may. */
  checkFetch(memberId: string, epoch: number): KafkaError {
    const member = this.#members.get(memberId)
    if (member === undefined) return KAFKA_ERROR.unknownMemberId
    return epoch === member.epoch ? KAFKA_ERROR.none : errorForEpoch(member)
  }

  tick(nowMs: number): readonly string[] {
    const late = this.members.filter((member) => deadlineOf(member) <= nowMs)
    for (const member of late) this.#remove(member)
    if (late.length > 0) this.#computeTargets()
    this.dueMs = this.members.reduce((first, member) => Math.min(first, deadlineOf(member)), NEVER)
    return late.map(({ id }) => id)
  }

  subscribedTopics(): ReadonlySet<string> {
    const names = new Set<string>()
    for (const { profile } of this.#members.values()) for (const name of this.topicNamesOf(profile)) names.add(name)
    return names
  }

  /** Topics subscribed by name or by regex. */
  topicNamesOf({ topicNames, regex }: MemberProfile): readonly string[] {
    return regex === null ? topicNames : [...new Set([...topicNames, ...(this.#matches.get(regex)?.names ?? [])])]
  }

  /** This protocol has no pending requests. */
  abandon(): void {}

  #find(memberId: string, instanceId: string | null): ConsumerMember | undefined {
    return this.#staticMember(instanceId) ?? this.#members.get(memberId)
  }

  #staticMember(instanceId: string | null): ConsumerMember | undefined {
    return instanceId === null ? undefined : this.members.find(({ profile }) => profile.instanceId === instanceId)
  }

  /** Also renews the sender's session. */
  #classicSender({ memberId, instanceId, generation }: Sender, nowMs: number): ConsumerMember | KafkaError {
    const member = this.#members.get(memberId)
    if (member?.profile.classic === undefined)
      return this.#staticMember(instanceId) === undefined ? KAFKA_ERROR.unknownMemberId : KAFKA_ERROR.fencedInstanceId
    if (generation !== member.epoch) return KAFKA_ERROR.illegalGeneration
    renew(member, nowMs + member.profile.classic.sessionTimeoutMs)
    return member
  }

  #askToRejoin(member: ConsumerMember, nowMs: number): KafkaError {
    if (member.respondsUntilMs === NEVER) member.respondsUntilMs = nowMs + member.profile.rebalanceTimeoutMs
    this.#wakeFor(member)
    return KAFKA_ERROR.rebalanceInProgress
  }

  /** Classic members need a protocol in common, for the downgrade. Any unused id is accepted, so MEMBER_ID_REQUIRED stores nothing. */
  #checkClassicJoin({ memberId, protocolType, offer }: Join, known: ConsumerMember | undefined, limits: GroupLimits): KafkaError {
    const others = this.members.flatMap((member) => (member === known ? [] : (member.profile.classic ?? [])))
    if (protocolType !== this.protocolType || !hasCommonProtocol(offer, others)) return KAFKA_ERROR.inconsistentGroupProtocol
    if (known === undefined && memberId !== '' && offer.instanceId !== null) return KAFKA_ERROR.unknownMemberId
    if (known === undefined) return this.size < limits.membersMax ? KAFKA_ERROR.none : KAFKA_ERROR.groupMaxSizeReached
    // A restarted static member replaces its predecessor of either protocol.
    if (memberId === '') return KAFKA_ERROR.none
    if (known.id !== memberId) return KAFKA_ERROR.fencedInstanceId
    return isClassic(known) ? KAFKA_ERROR.none : KAFKA_ERROR.unknownMemberId
  }

  #checkJoin(memberId: string, known: ConsumerMember | undefined, rules: HeartbeatRules): KafkaError {
    if (known === undefined) return this.size < rules.membersMax ? KAFKA_ERROR.none : KAFKA_ERROR.groupMaxSizeReached
    // A static classic member does not leave when it stops.
    const succeeds = (known.epoch === EPOCH.away || isClassic(known)) && !this.#members.has(memberId)
    return known.id === memberId || succeeds ? KAFKA_ERROR.none : KAFKA_ERROR.unreleasedInstanceId
  }

  #fits(profile: MemberProfile, before: MemberProfile | undefined, matched: Matches | undefined, { bytesMax }: GroupLimits): boolean {
    const { regex } = profile
    const names = regex === null || regex === before?.regex ? [] : ((matched ?? this.#matches.get(regex))?.names ?? [])
    const growth = bytesOfProfile(profile) + bytesOfStrings(names) - (before === undefined ? 0 : bytesOfProfile(before))
    return growth <= 0 || this.bytes + growth <= bytesMax
  }

  #weighMatches(): void {
    const sizes = new Map([...this.#matches].map(([regex, { names }]) => [regex, bytesOfStrings(names)]))
    this.#matchedBytes = this.members.reduce((sum, { profile }) => sum + (sizes.get(profile.regex ?? '') ?? 0), 0)
  }

  /** A joining member owns nothing, but inherits the target of the member it replaces. */
  #admit(id: string, profile: MemberProfile, former: ConsumerMember | undefined): ConsumerMember {
    if (former !== undefined) this.#remove(former)
    else
      this.dueMs = Math.min(
        this.dueMs,
        shortenPredecessorSession([...this.#members.values()], (other) => other.profile, profile),
      )
    const member = { ...consumerMember(id, profile), target: former?.target ?? NO_PARTITIONS }
    this.#add(member)
    return member
  }

  #update(member: ConsumerMember, profile: MemberProfile): ConsumerMember {
    this.#profileBytes += bytesOfProfile(profile) - bytesOfProfile(member.profile)
    member.profile = profile
    return member
  }

  #leave(member: ConsumerMember, epoch: number, expiresMs: number): HeartbeatResult {
    this.#remove(member)
    if (epoch === EPOCH.away && member.profile.instanceId !== null)
      this.#add({ ...consumerMember(member.id, member.profile), epoch, target: member.target, expiresMs })
    else this.#computeTargets()
    return withoutAssignment(KAFKA_ERROR.none, epoch)
  }

  /** Takes the member one step towards its target. */
  #reconcile(member: ConsumerMember, owned: PartitionSet | null, nowMs: number): void {
    const hasRevoked = member.revoking.size > 0
    if (hasRevoked) {
      if (owned === null || [...member.revoking].some((key) => owned.has(key))) return
      this.#held.remove(member.revoking)
      for (const key of member.revoking) member.assignmentEpochs.delete(key)
      member.revoking = NO_PARTITIONS
      member.respondsUntilMs = NEVER
      member.commitEpochMin = member.epoch
      this.changes++
    }
    if (this.#isReconciled(member)) return
    const surplus = without(member.assigned, member.target)
    if (surplus.size > 0) {
      this.#revoke(member, surplus)
      member.respondsUntilMs = nowMs + member.profile.rebalanceTimeoutMs
      return
    }
    if (member.epoch !== this.generation) {
      if (hasRevoked || member.epoch === EPOCH.joining) member.commitEpochMin = this.generation
      member.previousEpoch = member.epoch
      member.epoch = this.generation
      this.changes++
    }
    const free = this.#held.freeOf(member.target)
    if (free.length === 0) return
    this.#held.add(free)
    for (const key of free) member.assignmentEpochs.set(key, member.epoch)
    member.assigned = new Set([...member.assigned, ...free])
    this.changes++
  }

  #revoke(member: ConsumerMember, partitions: PartitionSet): void {
    member.assigned = without(member.assigned, partitions)
    member.revoking = new Set([...member.revoking, ...partitions])
    this.changes++
  }

  #wakeFor(member: ConsumerMember): void {
    this.dueMs = Math.min(this.dueMs, deadlineOf(member))
  }

  /** Comparing sizes suffices: at the group epoch, `assigned` is a subset of `target`. */
  #isReconciled({ epoch, assigned, target }: ConsumerMember): boolean {
    return epoch === this.generation && assigned.size === target.size
  }

  /** Whether the expression matches other topics than before. */
  #takeMatches(matches: Matches): boolean {
    const before = this.#matches.get(matches.regex)
    if (before !== undefined && before.version > matches.version) return false
    this.#matches.set(matches.regex, matches)
    return !isSameList(before?.names ?? [], matches.names)
  }

  #haveTopicsChanged(): boolean {
    if (this.#catalogueVersion === this.#catalogue.version) return false
    const counts = this.#countPartitions()
    return counts.size !== this.#partitionCounts.size || [...counts].some(([id, count]) => this.#partitionCounts.get(id) !== count)
  }

  #countPartitions(): ReadonlyMap<string, number> {
    this.#catalogueVersion = this.#catalogue.version
    const topics = [...this.subscribedTopics()].flatMap((name) => this.#catalogue.byName(name) ?? [])
    return new Map(topics.map(({ id, partitionCount }) => [id, partitionCount]))
  }

  #computeTargets(): void {
    const members = [...this.#members.values()]
    const expressions = new Set(members.map(({ profile }) => profile.regex))
    for (const regex of this.#matches.keys()) if (!expressions.has(regex)) this.#matches.delete(regex)
    this.#weighMatches()
    this.#partitionCounts = this.#countPartitions()
    const subscribers = members.map(({ id, profile, target }) => ({
      name: profile.instanceId ?? id,
      topicIds: this.topicNamesOf(profile).flatMap((name) => this.#catalogue.byName(name)?.id ?? []),
      target,
    }))
    const targets = must(ASSIGNORS.get(this.assignor), 'members ask for known assignors')(subscribers, this.#partitionCounts)
    for (const [at, member] of members.entries()) member.target = must(targets[at], 'each subscriber has a target')
    this.generation++
    this.changes++
  }

  #add(member: ConsumerMember): void {
    this.#members.set(member.id, member)
    this.#held.add([...member.assigned, ...member.revoking])
    if (isClassic(member)) this.#classicCount++
    this.#profileBytes += member.id.length + bytesOfProfile(member.profile)
  }

  #remove(member: ConsumerMember): void {
    this.#members.delete(member.id)
    this.#held.remove([...member.assigned, ...member.revoking])
    if (isClassic(member)) this.#classicCount--
    this.#profileBytes -= member.id.length + bytesOfProfile(member.profile)
    this.changes++
  }
}

/** Validates a non-joining heartbeat. `known` was found by instance id, or else by member id. */
function checkHeartbeat({ memberId, instanceId, epoch, owned }: ConsumerHeartbeat, known: ConsumerMember | undefined): KafkaError {
  if (known === undefined || (instanceId !== null && instanceId !== known.profile.instanceId)) return KAFKA_ERROR.unknownMemberId
  // Tools remove a static member by its instance id alone.
  if (known.id !== memberId) return memberId === '' && epoch === EPOCH.leaving ? KAFKA_ERROR.none : KAFKA_ERROR.fencedInstanceId
  if (isClassic(known)) return KAFKA_ERROR.unknownMemberId
  if (epoch < 0 || epoch === known.epoch) return KAFKA_ERROR.none
  const hasMissedAnswer =
    epoch === known.previousEpoch && owned !== null && without(without(owned, known.assigned), known.revoking).size === 0
  return hasMissedAnswer ? KAFKA_ERROR.none : KAFKA_ERROR.fencedMemberEpoch
}

function renew(member: ConsumerMember, expiresMs: number): void {
  member.expiresMs = expiresMs
  member.missedSinceMs = undefined
}

const isClassic = ({ profile }: ConsumerMember): boolean => profile.classic !== undefined

const errorForEpoch = (member: ConsumerMember): KafkaError =>
  isClassic(member) ? KAFKA_ERROR.illegalGeneration : KAFKA_ERROR.staleMemberEpoch

const deadlineOf = ({ expiresMs, respondsUntilMs }: ConsumerMember): number => Math.min(expiresMs, respondsUntilMs)

const withoutAssignment = (error: KafkaError, epoch: number): HeartbeatResult => ({ error, epoch, assignment: undefined, isWaiting: false })
