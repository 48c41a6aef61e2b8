// SPDX-License-Identifier: Apache-2.0
// Log replication on the leader: tracks each replica's progress, advances the commit index, and sends missing entries.
import { assert, must } from '#base/assert'
import { isBrokerNode } from '#base/node-kind'
import { membersOf } from '../conf-change.ts'
import { entryCostBytes, type RaftLog } from '../log.ts'
import { AcknowledgedMarks } from '../log-lost.ts'
import type { Membership } from '../membership.ts'
import { type AppendResponse, type Entry, INDEX_NONE, type LogIndex, type NodeId, TERM_NONE, type Term } from '../message.ts'
import type { Outbox } from '../outbox.ts'
import { committedIndex, voteResult } from '../quorum.ts'
import { type InflightLimits, Progress } from './progress.ts'

export interface ReplicationLimits extends InflightLimits {
  /** Maximum entry bytes per message. One entry is always sent, whatever its size. */
  readonly messageBytesMax: number
}

export interface ReplicationOptions {
  readonly node: NodeId
  readonly log: RaftLog
  readonly membership: Membership
  readonly outbox: Outbox
  readonly limits: ReplicationLimits
  readonly skipsAhead: (node: NodeId) => boolean
}

/** Below this many entries, replication is cheaper than a snapshot. */
const SKIPPED_MIN = 64

const NO_ENTRIES: readonly Entry[] = Object.freeze([])
const NO_NODES: readonly NodeId[] = Object.freeze([])

export class Replication {
  readonly #options: ReplicationOptions
  readonly #progress = new Map<NodeId, Progress>()
  readonly #marks = new AcknowledgedMarks()
  #term: Term = 0
  /** Requests sent in this term. */
  #sequence = 0
  /** Something has changed since `flush`. */
  #isDirty = false
  #lostLogPeers: NodeId[] = []
  #laggingPeers: readonly NodeId[] = NO_NODES
  /** The commit index at the previous quorum check. */
  #commitBefore: LogIndex = INDEX_NONE

  constructor(options: ReplicationOptions) {
    this.#options = options
  }

  get isDirty(): boolean {
    return this.#isDirty
  }

  /** Members that, at the last quorum check, were inactive or lacked entries committed one check earlier. */
  get laggingPeers(): readonly NodeId[] {
    return this.#laggingPeers
  }

  /** The first entry that some other member has not acknowledged; Infinity when there is no such member, or this replica does not lead. */
  get firstUnacknowledged(): LogIndex {
    let first = Number.POSITIVE_INFINITY
    for (const [node, { match }] of this.#progress) if (node !== this.#options.node) first = Math.min(first, match + 1)
    return first
  }

  progress(node: NodeId): Progress | undefined {
    return this.#progress.get(node)
  }

  /** Whether a replica counts towards the quorum and has responded recently. */
  isResponsive(node: NodeId): boolean {
    const progress = this.#progress.get(node)
    return progress !== undefined && !progress.isExcluded && (progress.recentlyActive || !this.#laggingPeers.includes(node))
  }

  /** Starts a term of leadership. All progress is unknown, including how much of the local log is durable. */
  begin(term: Term): void {
    this.#term = term
    this.#sequence = 0
    this.#progress.clear()
    this.#commitBefore = INDEX_NONE
    this.membersChanged()
  }

  end(): void {
    const { node, log } = this.#options
    for (const [other, { match }] of this.#progress)
      if (other !== node) this.#marks.remember(other, Math.min(match, log.commit), this.#term)
    this.#progress.clear()
    this.#laggingPeers = NO_NODES
    this.#isDirty = false
  }

  /** Adds progress for new members and drops that of removed ones. */
  membersChanged(): void {
    const members = membersOf(this.#options.membership.conf)
    const next = this.#options.log.lastIndex + 1
    for (const node of this.#progress.keys()) if (!members.includes(node)) this.#progress.delete(node)
    for (const node of members) if (!this.#progress.has(node)) this.#progress.set(node, new Progress(next, this.#marks.indexOf(node)))
    this.#isDirty = true
  }

  /** Drops the earlier-term acknowledgements of all nodes except `members`. */
  keepMarksOf(members: readonly NodeId[]): void {
    this.#marks.keepOnly(members)
  }

  /** Notes that there are new entries or a new commit index to send. */
  markDirty(): void {
    this.#isDirty = true
  }

  /** Records that `from` has the log durably up to `index`. Returns whether the commit index advanced. */
  acknowledge(from: NodeId, index: LogIndex): boolean {
    assert(index <= this.#options.log.lastIndex, 'nobody acknowledges entries that the leader does not have')
    const progress = this.#progress.get(from)
    if (progress === undefined || progress.isExcluded) return false
    progress.recentlyActive = true
    const hasAdvanced = progress.acknowledge(index, this.#sequence)
    if (from !== this.#options.node) this.#followUp(progress)
    return hasAdvanced && index > this.#options.log.commit && this.commit()
  }

  /** `to` has committed entries beyond the end of this log. It is excluded, and shown the last entry here so that it can detect the conflict too. */
  excludeConflicting(to: NodeId): void {
    const progress = this.#progress.get(to)
    if (progress === undefined || progress.isExcluded) return
    progress.markConflicting()
    this.#sendAppend(to, this.#options.log.lastIndex, NO_ENTRIES)
  }

  /** Handles an append that `from` rejected because it lacks the preceding entry. */
  reject(from: NodeId, { index, hintIndex, hintTerm, sequence }: AppendResponse): void {
    const progress = this.#progress.get(from)
    if (progress === undefined || progress.isExcluded) return
    progress.recentlyActive = true
    if (progress.provesLogLoss(hintIndex, sequence)) {
      progress.markLogLost()
      this.#lostLogPeers.push(from)
      this.#sendLogLost(from, progress.acknowledged)
      return
    }
    // Local entries with a term above the hint's cannot match, so the next probe skips them all.
    if (progress.reject(index, this.#options.log.lastOfTerm(hintIndex, hintTerm))) this.#isDirty = true
  }

  /** Commits the entries that a quorum has. Returns whether the commit index advanced. */
  commit(): boolean {
    const { log, membership } = this.#options
    const committed = committedIndex(membership.voters, (voter) => this.#progress.get(voter)?.quorumMatch)
    // Entries of older terms are committed only indirectly, by a later entry of this term (Raft paper, figure 8).
    if (log.term(committed) !== this.#term || !log.commitTo(committed)) return false
    this.#isDirty = true
    return true
  }

  /** Handles a heartbeat response. */
  resume(from: NodeId, round: number): void {
    const progress = this.#progress.get(from)
    if (progress === undefined) return
    progress.recentlyActive = true
    progress.resume(this.#options.log.lastIndex)
    if (!progress.isExcluded) progress.readRound = Math.max(progress.readRound, round)
    if (progress.match < this.#options.log.lastIndex || progress.state === 'probe') this.#isDirty = true
  }

  /** The last heartbeat round acknowledged by a quorum. The leader itself counts with round `own`. */
  confirmedRound(own: number): number {
    const { membership, node } = this.#options
    return committedIndex(membership.voters, (voter) => (voter === node ? own : this.#progress.get(voter)?.readRound))
  }

  /** Whether a quorum has responded since the last call. */
  checkQuorum(): boolean {
    const { membership, node } = this.#options
    const isActive = (voter: NodeId): boolean => {
      const progress = this.#progress.get(voter)
      return voter === node || (progress?.recentlyActive === true && !progress.isExcluded)
    }
    const result = voteResult(membership.voters, isActive)
    this.#updateLaggingPeers()
    return result === 'won'
  }

  /** See `RaftCore.quiesce`. */
  quiesce(down: readonly NodeId[]): boolean {
    const { node, log, membership } = this.#options
    for (const [member, { state, quorumMatch }] of this.#progress)
      if (member !== node && !down.includes(member) && (state !== 'replicate' || quorumMatch < log.lastIndex)) return false
    if (voteResult(membership.voters, (voter) => !down.includes(voter)) !== 'won') return false
    for (const [member, progress] of this.#progress) {
      progress.recentlyActive = false
      if (down.includes(member) && progress.state === 'replicate') progress.probe()
    }
    this.#laggingPeers = down
    return true
  }

  #updateLaggingPeers(): void {
    const { node, log } = this.#options
    let laggingPeers = NO_NODES
    for (const [member, progress] of this.#progress) {
      if (member !== node && (!progress.recentlyActive || progress.quorumMatch < this.#commitBefore))
        laggingPeers = [...laggingPeers, member]
      progress.recentlyActive = false
    }
    this.#laggingPeers = laggingPeers
    this.#commitBefore = log.commit
  }

  unreachable(node: NodeId): void {
    const progress = this.#progress.get(node)
    if (progress?.state !== 'replicate') return
    progress.probe()
    this.#isDirty = true
  }

  snapshotDone(node: NodeId, index: LogIndex | undefined): void {
    const progress = this.#progress.get(node)
    if (progress?.state === 'snapshot') progress.snapshotDone(index)
  }

  /** Sends the entries that an `EntryLoad` requested. */
  loaded(to: NodeId, entries: readonly Entry[]): void {
    const progress = this.#progress.get(to)
    const { log, limits } = this.#options
    const first = entries[0]
    const last = entries.at(-1)
    if (progress === undefined || first === undefined || last === undefined || progress.loadingFrom !== first.index) return
    progress.endLoad()
    this.#isDirty = true
    // Meanwhile the follower may have acknowledged them, or the log may have been compacted or replaced.
    const isWanted = progress.next === first.index && !progress.isPaused && !progress.isFull(limits)
    if (isWanted && log.term(first.index - 1) !== undefined && log.term(last.index) === last.term) this.#send(to, progress, entries)
  }

  /** The load is retried after the replica's next response. */
  loadFailed(to: NodeId): void {
    this.#progress.get(to)?.endLoad()
  }

  /** Returns the replicas newly found to have lost acknowledged entries. */
  takeLostLogPeers(): readonly NodeId[] {
    const peers = this.#lostLogPeers
    this.#lostLogPeers = []
    return peers
  }

  /**
   * Whether a candidate's log is shorter than it once acknowledged to this replica; if so, notifies the candidate. `term` is the
   * candidate's term at the time of its request.
   */
  detectLogLoss(from: NodeId, lastIndex: LogIndex, term: Term): boolean {
    if (!this.#marks.isLost(from, lastIndex, term)) return false
    this.#sendLogLost(from, this.#marks.indexOf(from))
    return true
  }

  /** A replica that lost entries gets a `logLost` notice in place of every heartbeat, since it may have restarted. */
  heartbeat(round: number): void {
    const { node, log, outbox } = this.#options
    for (const [to, progress] of this.#progress) {
      if (to === node || progress.isConflicting) continue
      if (progress.hasLostLog) {
        this.#sendLogLost(to, progress.acknowledged)
        continue
      }
      const commit = Math.min(progress.quorumMatch, log.commit)
      const commitTerm = log.term(commit) ?? TERM_NONE
      outbox.send({ kind: 'heartbeatRequest', from: node, to, term: this.#term, commit, commitTerm, readRound: round })
    }
  }

  /** Sends missing entries to all followers, as far as their windows allow. */
  flush(): void {
    this.#isDirty = false
    for (const [to, progress] of this.#progress) if (to !== this.#options.node) this.#sendPending(to, progress)
  }

  #sendPending(to: NodeId, progress: Progress): void {
    const { log, limits, outbox } = this.#options
    const last = this.#lastDue(to)
    while (!progress.isPaused) {
      const { next } = progress
      if (next <= log.start.index || this.#needsInitialConf(to, next) || this.#isFarBehind(to, next)) {
        this.#startSnapshot(to, progress)
        return
      }
      const hasEntries = next <= last && !progress.isFull(limits)
      // A probe loads nothing from the store, because the follower may turn out not to need those entries.
      if (hasEntries && next < log.firstInMemory && progress.state === 'replicate') {
        progress.startLoad()
        outbox.load({ to, from: next, end: Math.min(log.firstInMemory, last + 1) })
        return
      }
      const entries = hasEntries && next >= log.firstInMemory ? log.entriesInMemory(next, limits.messageBytesMax, last) : NO_ENTRIES
      if (entries.length === 0 && !progress.needsEmptyAppend(log.commit)) return
      this.#send(to, progress, entries)
      if (entries.length === 0) return
    }
  }

  /**
   * The last index to send to a replica now. A broker node has no vote and no disk, so it gets entries only once they are committed,
   * which saves a message. A large uncommitted backlog is sent early anyway, because it may leave memory once applied.
   */
  #lastDue(to: NodeId): LogIndex {
    const { log, limits } = this.#options
    return isBrokerNode(to) && log.uncommittedBytes <= limits.messageBytesMax ? log.commit : log.lastIndex
  }

  /** Whether an empty replica needs a snapshot to learn the initial members. A group started by a single node has them in no entry. */
  #needsInitialConf(to: NodeId, next: LogIndex): boolean {
    if (next > INDEX_NONE + 1) return false
    const first = membersOf(this.#options.log.start.conf)
    return first.length > 0 && !first.includes(to)
  }

  /** Whether the replica may skip old entries that would have to be read from the store. */
  #isFarBehind(to: NodeId, next: LogIndex): boolean {
    const { log, skipsAhead } = this.#options
    return next < log.firstInMemory && log.commit - next > SKIPPED_MIN && skipsAhead(to)
  }

  #send(to: NodeId, progress: Progress, entries: readonly Entry[]): void {
    assert(entries.length === 0 || entries[0]?.index === progress.next, 'what is sent follows on what was sent before')
    this.#sendAppend(to, progress.next - 1, entries)
    let bytes = 0
    for (const entry of entries) bytes += entryCostBytes(entry.data)
    progress.sent(entries.length, bytes, this.#options.log.commit)
  }

  #sendAppend(to: NodeId, previousIndex: LogIndex, entries: readonly Entry[]): void {
    const { node, log, outbox } = this.#options
    const previousTerm = must(log.term(previousIndex), 'entries are sent while the log reaches back to the one before')
    const { commit } = log
    outbox.send({
      kind: 'appendRequest',
      from: node,
      to,
      term: this.#term,
      previousIndex,
      previousTerm,
      entries,
      commit,
      sequence: ++this.#sequence,
    })
  }

  #sendLogLost(to: NodeId, index: LogIndex): void {
    this.#options.outbox.send({ kind: 'logLost', from: this.#options.node, to, term: this.#term, index })
  }

  /** Snapshots are expensive, so only an active replica gets one. */
  #startSnapshot(to: NodeId, progress: Progress): void {
    if (!progress.recentlyActive) return
    progress.awaitSnapshot()
    this.#options.outbox.snapshot(to)
  }

  /** Resumes replication after an acknowledgement. */
  #followUp(progress: Progress): void {
    const { log } = this.#options
    const isReached = progress.match >= log.start.index
    if (progress.state === 'probe' || (progress.state === 'snapshot' && isReached)) progress.replicate()
    if (progress.next <= log.lastIndex || progress.needsEmptyAppend(log.commit)) this.#isDirty = true
  }
}
