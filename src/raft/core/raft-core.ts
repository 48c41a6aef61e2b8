// SPDX-License-Identifier: Apache-2.0
// The Raft state machine of one replica. It takes messages, ticks and proposals; `ready` returns what must be persisted, and
// `takeOutput` what may be sent at once. It is deterministic: no clock, promises or I/O.
import { assert, assertNever } from '#base/assert'
import { BOOTSTRAP_TERM, bootstrapChanges } from './bootstrap.ts'
import { type ConfChange, encodeConfChange, membersOf } from './conf-change.ts'
import { Follower } from './follower.ts'
import { Leadership } from './leader/leadership.ts'
import type { Progress } from './leader/progress.ts'
import type { ReadResult } from './leader/read-index.ts'
import { Replication } from './leader/replication.ts'
import { type CommittedPage, entryCostBytes, RaftLog } from './log.ts'
import { LogLost } from './log-lost.ts'
import { Membership } from './membership.ts'
import {
  type ConfState,
  type Entry,
  INDEX_NONE,
  type LogIndex,
  type LogStart,
  type Message,
  NODE_NONE,
  type NodeId,
  type SnapshotOffer,
  type Term,
} from './message.ts'
import { isFromLeader, raisesTerm } from './message-kind.ts'
import type { ProposeOutcome, RaftCoreOptions, RaftLimits, RaftTiming, ReadOutcome } from './options.ts'
import { Outbox, type Output } from './outbox.ts'
import { voteResult } from './quorum.ts'
import { Persisted, type Ready } from './ready.ts'
import { acknowledgement } from './response.ts'
import { MessageValidator, type Rejection } from './validation.ts'
import { Candidacy } from './vote/candidacy.ts'
import { Election, type Role } from './vote/election.ts'
import { VoteGuard } from './vote/vote-guard.ts'

export type { ProposeOutcome, RaftCoreOptions, RaftLimits, RaftTiming, ReadOutcome, RefusedReason } from './options.ts'
export type { EntryLoad, Output } from './outbox.ts'

export const NOT_LEADER = Object.freeze({ kind: 'refused', reason: 'notLeader' } as const)
const OVER_LIMIT = Object.freeze({ kind: 'refused', reason: 'overLimit' } as const)
const TRANSFERRING = Object.freeze({ kind: 'refused', reason: 'transferring' } as const)

/** After a leader has exited, its followers campaign in id order, this many ticks apart. */
const CAMPAIGN_STAGGER_TICKS = 2
/** A replica with a stalled disk leaves this many election timeouts to the others. It campaigns eventually, in case none of them can win. */
const STALLED_CAMPAIGN_TIMEOUTS = 8
const NO_NODES: readonly NodeId[] = Object.freeze([])

/**
 * The driver's loop is: call `ready`; write its `entries`, `hardState` and `start` atomically, synced if `mustSync`; call `advance`;
 * drain `nextCommitted` with `appliedTo`; call `takeReads`.
 *
 * `takeOutput` may be called at any time, even during a write. Its loads are completed by `loaded` or `loadFailed`, and its snapshots
 * by `snapshotDone`.
 */
export class RaftCore {
  readonly #node: NodeId
  readonly #limits: RaftLimits
  readonly #timing: RaftTiming
  readonly #log: RaftLog
  readonly #membership: Membership
  readonly #election: Election
  readonly #candidacy: Candidacy
  readonly #follower: Follower
  readonly #replication: Replication
  readonly #leadership: Leadership
  readonly #validator: MessageValidator
  readonly #guard: VoteGuard
  readonly #outbox = new Outbox()
  readonly #persisted: Persisted
  readonly #successors: RaftCoreOptions['successors']
  /** The `Ready` being written. There is one at a time, so writes become durable in log order. */
  #inFlight: Ready | undefined
  /** The last index returned by `entriesAhead`. */
  #aheadIndex: LogIndex = 0
  /** This process has held everything that a leader had committed, so its disk was not missing acknowledged entries, or they were replicated again. */
  #hasCaughtUp = false
  #isQuarantined = false

  constructor(options: RaftCoreOptions) {
    const { node, hardState, start, lastIndex, applied, confEntries, stable, limits, timing, random, skipsAhead = () => false } = options
    assert(timing.heartbeatTicks > 0 && timing.electionTicks > timing.heartbeatTicks, 'the election timeout exceeds the heartbeat interval')
    this.#node = node
    this.#limits = limits
    this.#timing = timing
    this.#successors = options.successors
    // Applied and compacted entries were committed, even if the stored commit index is older.
    const commit = Math.max(hardState.commit, start.index, applied)
    const log = new RaftLog({ stable, start, lastIndex, commit, applied })
    assert(log.lastTerm <= hardState.term, 'no entry is of a later term than the replica')
    const membership = new Membership(node, start, applied, confEntries)
    const randomTimeout = (): number => random(timing.electionTicks, 2 * timing.electionTicks - 1)
    const election = new Election(node, hardState.term, hardState.vote, randomTimeout, timing.backoffMax)
    const outbox = this.#outbox
    const respond = (message: Message): void => this.#respond(message)
    const replication = new Replication({ node, log, membership, outbox, limits, skipsAhead })
    this.#log = log
    this.#membership = membership
    this.#election = election
    this.#replication = replication
    this.#validator = new MessageValidator(log, membership, election)
    this.#guard = new VoteGuard(timing.electionTicks)
    if (options.hadTornTail === true) this.#guard.arm()
    const { rejoinIndex = INDEX_NONE } = options
    this.#candidacy = new Candidacy({ node, log, election, guard: this.#guard, membership, outbox, respond, rejoinIndex })
    this.#follower = new Follower({ node, log, membership, outbox, respond })
    this.#leadership = new Leadership({ node, log, election, membership, replication, outbox, timing })
    this.#persisted = new Persisted(hardState, start)
  }

  get role(): Role {
    return this.#election.role
  }

  get term(): Term {
    return this.#election.term
  }

  /** NODE_NONE while the leader is unknown. */
  get leader(): NodeId {
    return this.#election.leader
  }

  /** The last applied configuration. */
  get conf(): ConfState {
    return this.#membership.conf
  }

  get commit(): LogIndex {
    return this.#log.commit
  }

  get applied(): LogIndex {
    return this.#log.applied
  }

  get lastIndex(): LogIndex {
    return this.#log.lastIndex
  }

  /** On a leader, the members that are unresponsive or well behind the commit index. */
  get absent(): readonly NodeId[] {
    return this.#replication.laggingPeers
  }

  /** On a leader, the first entry that some other member lacks. Otherwise Infinity. */
  get firstUnacknowledged(): LogIndex {
    return this.#replication.firstUnacknowledged
  }

  /** A snapshot has replaced the log but is not yet in the state machine. */
  get isInstalling(): boolean {
    return this.#log.installing !== undefined
  }

  /** The last locally durable index. */
  get stableIndex(): LogIndex {
    return this.#log.stableIndex
  }

  /** Undefined outside the log. */
  termAt(index: LogIndex): Term | undefined {
    return this.#log.term(index)
  }

  /** Whether this replica leads and has applied its term's first entry, and therefore all earlier ones. */
  get servesTerm(): boolean {
    return this.role === 'leader' && this.#log.term(this.#log.applied) === this.term
  }

  get isTransferring(): boolean {
    return this.#leadership.isTransferring
  }

  /** A sole member needs ticks only until it has campaigned. */
  get needsTicks(): boolean {
    return !this.#membership.isAlone || this.role === 'follower' || this.role === 'preCandidate'
  }

  /** Whether this replica follows nobody because its history conflicts with that of a leader. */
  get isDiverged(): boolean {
    return this.#isQuarantined || (this.#validator.hasConflict && this.leader === NODE_NONE)
  }

  /** Takes the replica out of its group until the process restarts, because its state conflicts with the leader's. It keeps its log and applies nothing more. */
  quarantine(): void {
    this.#isQuarantined = true
    if (this.role === 'leader') this.#resign()
    else this.#election.stepDown()
  }

  tick(): void {
    if (this.#isQuarantined) return
    this.#keepTrailing()
    const successors = this.#quorumOfSuccessors()
    if (this.role !== 'leader') this.#candidacy.tick(successors.length === 0 ? 0 : STALLED_CAMPAIGN_TIMEOUTS * this.#timing.electionTicks)
    else if (!this.#leadership.tick()) this.#resign()
    else if (successors.length > 0 && !this.#leadership.handOver(successors)) this.#resign()
  }

  /** The nodes that should lead instead of this replica. Empty unless they can elect a leader and commit without it. */
  #quorumOfSuccessors(): readonly NodeId[] {
    const all = this.#successors?.() ?? NO_NODES
    if (all.length === 0) return all
    const successors = this.role === 'leader' ? all.filter((node) => this.#replication.isResponsive(node)) : all
    return voteResult(this.#membership.voters, (voter) => successors.includes(voter)) === 'won' ? successors : NO_NODES
  }

  /** Whether this replica leads, has applied its whole log, and has no transfer, handover or membership change to finish. */
  get isIdleLeader(): boolean {
    const isIdle = this.servesTerm && this.applied === this.lastIndex && !this.isTransferring && !this.#membership.isJoint
    return isIdle && this.#quorumOfSuccessors().length === 0
  }

  /**
   * Returns whether an idle leader can do without ticks: the members that are not `down` form a quorum and have the whole log. That
   * counts as a passed quorum check.
   */
  quiesce(down: readonly NodeId[]): boolean {
    if (!this.#replication.quiesce(down)) return false
    this.#election.resetTimer()
    this.#keepTrailing()
    return true
  }

  /** Tells a follower that was not ticked that `leader` will have been silent for the shortest election timeout at its next tick. */
  leaderSilent(leader: NodeId): void {
    if (this.role === 'follower' && this.leader === leader) this.#election.advanceTo(this.#timing.electionTicks - 1)
  }

  /** Starts an election without a pre-vote. Ignored on a leader, a candidate and a non-voter. */
  campaign(): void {
    if (!this.#isQuarantined) this.#candidacy.campaign(false)
  }

  /**
   * Handles a message. Returns the reason if it is rejected, in which case term, vote, log and commit index are unchanged. Throws
   * LogLost if the message proves that this replica started without entries that it had acknowledged.
   */
  step(message: Message): Rejection | undefined {
    if (this.#isQuarantined) return isFromLeader(message) ? 'conflictingState' : undefined
    if (this.#candidacy.isRejoining && this.#isForPredecessor(message)) return undefined
    const rejection = this.#validator.validate(message) ?? this.#checkAcknowledged(message)
    if (rejection === 'conflictingLeader' && this.leader === message.from) this.#election.stepDown()
    if (rejection === undefined && message.kind !== 'logLost') this.#dispatch(message)
    return rejection
  }

  /** A delayed message may refer to what an earlier replica on this node acknowledged before it left the group. That proves no loss. */
  #isForPredecessor(message: Message): boolean {
    if (message.kind === 'logLost') return this.#candidacy.isOfPredecessor(message.index)
    return message.kind === 'heartbeatRequest' && this.#follower.lacksCommit(message) && this.#candidacy.isOfPredecessor(message.commit)
  }

  /** Compares what a message claims to be acknowledged with this log. */
  #checkAcknowledged(message: Message): Rejection | undefined {
    // A notice about locally committed entries is stale.
    if (message.kind === 'logLost') return message.index > this.commit ? this.#onLossClaimed(message.index) : undefined
    if (message.term < this.term) return undefined
    if (message.kind === 'heartbeatRequest' && this.#follower.lacksCommit(message)) return this.#onLossClaimed(message.commit)
    // An excluded follower hears no leader and keeps asking for votes, which keeps the alarm raised.
    if (message.kind === 'preVoteRequest' && this.#replication.progress(message.from)?.isConflicting === true) return 'conflictingFollower'
    if (message.kind !== 'appendResponse' || message.rejected || message.index <= this.lastIndex) return undefined
    if (this.role !== 'leader' || message.term !== this.term) return undefined
    this.#replication.excludeConflicting(message.from)
    return 'conflictingFollower'
  }

  /** Entries are lost only while a process is down. One that has caught up since stays up, and is merely careful with its vote (D-061). */
  #onLossClaimed(acknowledged: LogIndex): Rejection {
    if (!this.#hasCaughtUp) throw new LogLost(acknowledged, this.lastIndex)
    this.#guard.arm()
    return 'unfoundedLoss'
  }

  /** A leader's commit index covers all earlier terms once it has reached an entry of the leader's own term. */
  #noteLeaderCommit(commit: LogIndex): void {
    if (this.#hasCaughtUp && !this.#guard.isArmed) return
    if (commit > this.commit || this.#log.term(commit) !== this.term) return
    this.#hasCaughtUp = true
    this.#guard.disarm()
  }

  #dispatch(message: Exclude<Message, { kind: 'logLost' }>): void {
    if (this.#isFromLostLog(message) || this.#isDisruptive(message)) return
    if (message.term > this.term) {
      if (raisesTerm(message)) this.#follow(message.term)
    } else if (message.term < this.term) {
      this.#onStale(message)
      return
    }
    switch (message.kind) {
      case 'preVoteRequest':
        this.#candidacy.onPreVoteRequest(message)
        return
      case 'preVoteResponse':
        this.#candidacy.onPreVoteResponse(message)
        return
      case 'voteRequest':
        this.#candidacy.onVoteRequest(message)
        return
      case 'voteResponse':
        if (this.#candidacy.onVoteResponse(message)) this.#leadership.begin()
        return
      case 'appendRequest':
        this.#election.acceptLeader(message.from)
        this.#follower.onAppendRequest(message)
        this.#noteLeaderCommit(message.commit)
        return
      case 'heartbeatRequest':
        this.#election.acceptLeader(message.from)
        this.#follower.onHeartbeatRequest(message)
        this.#noteLeaderCommit(message.commit)
        return
      case 'snapshotOffer':
        this.#election.acceptLeader(message.from)
        this.#follower.onSnapshotOffer(message)
        return
      case 'appendResponse':
        if (this.role !== 'leader') return
        this.#leadership.onAppendResponse(message)
        this.#noteLeaderCommit(this.commit)
        return
      case 'heartbeatResponse':
        if (this.role === 'leader') this.#leadership.onHeartbeatResponse(message.from, message.readRound)
        return
      case 'timeoutNow':
        // A duplicate must not restart a running election.
        if (this.role === 'follower') this.#candidacy.campaign(true)
        return
      default:
        assertNever(message)
    }
  }

  /** Appends a command to the log of the leader. `data` must not be modified afterwards. */
  propose(data: Buffer): ProposeOutcome {
    if (this.role !== 'leader') return NOT_LEADER
    if (this.isTransferring) return TRANSFERRING
    if (this.#isOverLimit(data)) return OVER_LIMIT
    const { index, term } = this.#log.append(this.term, 'normal', data)
    this.#replication.markDirty()
    return { kind: 'appended', index, term }
  }

  /** Proposes a membership change, which takes effect when applied. Only one may be pending. */
  proposeConf(change: ConfChange): ProposeOutcome {
    if (this.role !== 'leader') return NOT_LEADER
    if (this.isTransferring) return TRANSFERRING
    const reason = this.#leadership.confRefusal(change)
    if (reason !== undefined) return { kind: 'refused', reason }
    return { kind: 'appended', index: this.#leadership.appendConf(change), term: this.term }
  }

  get hasLiveLeader(): boolean {
    return this.role === 'leader' || (this.leader !== NODE_NONE && !this.#election.isTimedOut)
  }

  get canBootstrap(): boolean {
    return this.term <= BOOTSTRAP_TERM && this.applied === this.commit && !this.#candidacy.isRejoining
  }

  /** See `RaftGroup.bootstrap`. */
  bootstrap(voters: readonly NodeId[]): void {
    assert(this.canBootstrap && voters.includes(this.#node), 'a voter bootstraps a group that never had an election')
    if (this.term < BOOTSTRAP_TERM) this.#follow(BOOTSTRAP_TERM)
    // Uncommitted entries are those of an earlier call whose commit index a crash has lost.
    const changes = this.lastIndex > this.commit ? [] : bootstrapChanges(this.conf, voters)
    for (const change of changes) this.#membership.appended(this.#log.append(BOOTSTRAP_TERM, 'conf', encodeConfChange(change)))
    this.#log.commitTo(this.lastIndex)
  }

  /** To be called for each committed entry of kind 'conf', in order, before `appliedTo` of it. Returns the configuration from now on. */
  applyConf(entry: Entry): ConfState {
    this.#membership.apply(entry)
    this.#replication.keepMarksOf(membersOf(this.conf))
    this.#persisted.changedMembership(entry.index)
    if (this.role === 'leader' && !this.#leadership.membersChanged()) this.#resign()
    return this.conf
  }

  /** Starts a leadership transfer. It has succeeded when this replica stops leading, and failed if `isTransferring` ends first. */
  transfer(to: NodeId): 'started' | 'refused' {
    return this.role === 'leader' ? this.#leadership.transfer(to) : 'refused'
  }

  /** Undefined unless this replica leads and the node is a member. */
  progressOf(node: NodeId): Pick<Progress, 'state' | 'match'> | undefined {
    return this.#replication.progress(node)
  }

  /** Whether a replica is in 'replicate' state and has the log up to `index`. Always false on a non-leader. */
  isReplicating(node: NodeId, index: LogIndex): boolean {
    const progress = this.#replication.progress(node)
    return progress?.state === 'replicate' && progress.quorumMatch >= index
  }

  /** Starts a linearizable read. `takeReads` reports it once everything committed by now is applied. */
  readIndex(): ReadOutcome {
    if (this.role !== 'leader') return NOT_LEADER
    if (this.#leadership.reads.count >= this.#limits.readsMax) return OVER_LIMIT
    return { kind: 'accepted', read: this.#leadership.read() }
  }

  /** Whether a read that `follower` has forwarded may use the commit index without a heartbeat round. */
  isReadQuorumWith(follower: NodeId): boolean {
    return this.role === 'leader' && this.#leadership.isReadQuorumWith(follower)
  }

  /** Removes and returns the reads that are servable or lost. */
  takeReads(): readonly ReadResult[] {
    return this.#leadership.reads.take(this.#log.applied)
  }

  /** Reports that messages to a node may have been lost. */
  unreachable(node: NodeId): void {
    this.#replication.unreachable(node)
  }

  /** Reports that a node's process has exited. If it was the leader, the followers campaign early, staggered to avoid a split vote. */
  peerExited(node: NodeId): void {
    if (this.role !== 'follower' || this.leader !== node) return
    const rank = this.conf.voters.filter((voter) => voter !== node && voter < this.#node).length
    this.#election.loseLeader(rank * CAMPAIGN_STAGGER_TICKS)
  }

  /** Completes an `EntryLoad` with at least one entry. */
  loaded(to: NodeId, entries: readonly Entry[]): void {
    this.#replication.loaded(to, entries)
  }

  loadFailed(to: NodeId): void {
    this.#replication.loadFailed(to)
  }

  /** Completes a snapshot transfer. `index` is the installed index, or undefined after a failure. */
  snapshotDone(node: NodeId, index: LogIndex | undefined): void {
    this.#replication.snapshotDone(node, index)
  }

  /** Whether the offered snapshot is worth receiving. */
  wouldInstall(offer: SnapshotOffer): boolean {
    if (this.#isQuarantined || this.#validator.validate(offer) !== undefined) return false
    return this.#follower.wouldInstall(offer.start.index, offer.start.term)
  }

  /** Returns the replicas newly found to have lost acknowledged entries. */
  takeLostLogPeers(): readonly NodeId[] {
    return this.#replication.takeLostLogPeers()
  }

  hasOutput(): boolean {
    return !this.#outbox.isEmpty || (this.role === 'leader' && this.#leadership.hasOutput)
  }

  /** Returns what may be sent at once. A leader replicates entries in parallel with its own write. */
  takeOutput(): Output {
    if (this.role === 'leader') this.#leadership.flush()
    return this.#outbox.take()
  }

  hasReady(): boolean {
    return this.#inFlight === undefined && (this.#hasUnwritten() || this.#outbox.hasAfterPersist)
  }

  get hasEntriesAhead(): boolean {
    return this.role === 'leader' && this.#log.hasUnsubmitted
  }

  /** Entries of the next `Ready` that may be written early. Only a leader has any, since its term, vote and snapshot are durable. */
  entriesAhead(): readonly Entry[] {
    const entries = this.hasEntriesAhead ? this.#log.unsubmitted() : []
    this.#aheadIndex = entries.at(-1)?.index ?? 0
    return entries
  }

  /** Returns the next write. The caller must call `advance` before calling this again. */
  ready(): Ready {
    assert(this.#inFlight === undefined, 'a ready is advanced before the next is taken')
    const log = this.#log
    const isBehind = this.#isBehind()
    const entries = log.takeUnsubmitted()
    const { lastIndex, lastTerm } = log
    // The leader counts itself only once its own write is durable.
    if (this.role === 'leader' && entries.length > 0)
      this.#outbox.sendAfterPersist(acknowledgement(this.#node, this.#node, this.term, lastIndex, 0))
    const start = this.#persisted.changedStart(log.start)
    // A write of just the commit index would delay the responses, or the sync of entries that were written ahead.
    const needsWrite = isBehind || (entries.length > 0 && lastIndex !== this.#aheadIndex)
    this.#inFlight = {
      entries,
      hardState: needsWrite
        ? this.#persisted.changedHardState({ term: this.term, vote: this.#election.vote, commit: log.commit })
        : undefined,
      start,
      snapshot: start === log.installing ? start : undefined,
      mustSync: isBehind || entries.length > 0,
      messagesAfterPersist: this.#outbox.takeAfterPersist(),
      term: this.term,
      lastIndex,
      lastTerm,
    }
    return this.#inFlight
  }

  /** Reports that the last `Ready` is durable and that its snapshot, if any, is installed. */
  advance(): void {
    const ready = this.#inFlight
    assert(ready !== undefined, 'only a ready that was taken is advanced')
    this.#inFlight = undefined
    if (ready.snapshot !== undefined) {
      this.#log.installed(ready.snapshot)
      // The snapshot may span the removal and the return of any member.
      this.#replication.keepMarksOf([])
    }
    // After a term change the entry may have been replaced and restored (ABA). Ignoring the report is safe, because the next `Ready`
    // reports the end of the log again.
    if (ready.term === this.term) this.#log.stableTo(ready.lastIndex, ready.lastTerm)
    // A leader with a slow state machine refuses proposals. A follower cannot, so it evicts entries and reads them back later.
    if (this.role !== 'leader') this.#log.shrink(this.#limits.windowBytesMax)
    for (const message of ready.messagesAfterPersist) if (message.to === this.#node) this.step(message)
  }

  /** The next entries to apply, about `bytesMax` at most. Returns the same ones until `appliedTo` is called. */
  nextCommitted(bytesMax: number): CommittedPage | undefined {
    return this.#isQuarantined ? undefined : this.#log.nextCommitted(bytesMax)
  }

  appliedTo(index: LogIndex): void {
    assert(!this.#membership.hasUnapplied(index), 'a change of the membership takes effect before it counts as applied')
    this.#keepTrailing()
    this.#log.appliedTo(index)
    if (this.role === 'leader') this.#leadership.leaveJoint()
  }

  /** Drops the log up to `index`, which the state machine must hold durably. Returns whether any entry was dropped. */
  compact(index: LogIndex): boolean {
    if (index <= this.#log.start.index) return false
    if (!this.#log.compact(index, this.#membership.confAt(index))) return false
    this.#membership.compact(index)
    return true
  }

  /** The metadata for a snapshot at an applied index. Undefined if that index is compacted. */
  startAt(index: LogIndex): LogStart | undefined {
    const term = this.#log.term(index)
    if (term === undefined || index > this.#log.applied) return undefined
    return { index, term, conf: this.#membership.confAt(index) }
  }

  #isBehind(): boolean {
    return this.#persisted.isBehind(this.term, this.#election.vote, this.#log.start)
  }

  #hasUnwritten(): boolean {
    return this.#log.hasUnsubmitted || this.#isBehind()
  }

  /** A candidate that lacks entries which it acknowledged to this replica gets no vote. */
  #isFromLostLog(message: Message): boolean {
    if (message.kind !== 'preVoteRequest' && message.kind !== 'voteRequest') return false
    const term = message.kind === 'voteRequest' ? message.term : message.term - 1
    return this.#replication.detectLogLoss(message.from, message.lastIndex, term)
  }

  /** Whether a vote request would disrupt a live leader that did not ask for a transfer. */
  #isDisruptive(message: Message): boolean {
    if (message.kind !== 'preVoteRequest' && message.kind !== 'voteRequest') return false
    if (message.term <= this.term || (message.kind === 'voteRequest' && message.transfer)) return false
    return this.role === 'leader' || (this.leader !== NODE_NONE && this.#election.elapsedTicks < this.#timing.electionTicks)
  }

  /** Handles a message of an older term, which may be this replica's own delayed acknowledgement. */
  #onStale(message: Message): void {
    // The stale leader must learn the new term, or this replica could never rejoin it.
    if (isFromLeader(message)) this.#respond(acknowledgement(this.#node, message.from, this.term, INDEX_NONE, 0))
    else if (message.kind === 'preVoteRequest') this.#candidacy.onPreVoteRequest(message)
  }

  #respond(message: Message): void {
    const isDurable = this.#inFlight === undefined && !this.#hasUnwritten() && !this.#outbox.hasAfterPersist
    if (isDurable) this.#outbox.send(message)
    else this.#outbox.sendAfterPersist(message)
  }

  #isOverLimit(data: Buffer): boolean {
    const { uncommittedBytes, windowBytes } = this.#log
    const { uncommittedBytesMax, windowBytesMax } = this.#limits
    return (uncommittedBytes > 0 && uncommittedBytes + entryCostBytes(data) > uncommittedBytesMax) || windowBytes > windowBytesMax
  }

  #follow(term: Term): void {
    if (this.role === 'leader') this.#leadership.end()
    this.#election.follow(term)
  }

  /** Steps down within the same term. */
  #resign(): void {
    this.#leadership.end()
    this.#election.stepDown()
  }

  /** Keeps only entries that a follower needs. Others would be promoted to V8's old generation and cause full collections (D-203). */
  #keepTrailing(): void {
    this.#log.keepTrailing(this.#limits.trailingBytes, this.#replication.firstUnacknowledged)
  }
}
