// SPDX-License-Identifier: Apache-2.0
// Drives one Raft group: passes the core's output to the write pipeline and the peers, and applies committed entries.
import { assert, must } from '#base/assert'
import { errorOf } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { Applier } from '../applier.ts'
import { Conditions } from '../conditions.ts'
import { type ConfChange, hasVote, membersOf } from '../core/conf-change.ts'
import {
  type ConfState,
  type Entry,
  type GroupId,
  INDEX_NONE,
  type LogIndex,
  type Message,
  NODE_NONE,
  type NodeId,
  type SnapshotOffer,
  TERM_NONE,
  type Term,
} from '../core/message.ts'
import { RaftCore } from '../core/raft-core.ts'
import type { Ready } from '../core/ready.ts'
import type { ReadLog, RecoveredGroup } from '../log-store.ts'
import { roundRobin } from '../member/leader-balancer.ts'
import { transferTo, transferToAny } from '../member/leadership-transfer.ts'
import { stepOrCrash } from '../member/lost-log-marker.ts'
import type { GroupPeers } from '../peer/group-peers.ts'
import { Installation } from '../peer/installation.ts'
import type { TickedGroup } from '../peer/quiescence/group-ticker.ts'
import type { SnapshotGroup } from '../peer/snapshot-exchange.ts'
import type { ProposalWaiter } from '../pending-proposals.ts'
import { type GroupStatus, INITIAL_STATUS, type RaftGroup } from '../raft-group.ts'
import { groupError } from '../refusal.ts'
import { hardStateCovering } from '../restore.ts'
import type { StateMachine } from '../state-machine.ts'
import type { PeerMessage, StandingHeartbeat } from '../wire/peer-message.ts'
import { CatchUpHolds } from './catch-up-holds.ts'
import { EntryLoads } from './entry-loads.ts'
import { FollowerLag } from './follower-lag.ts'
import { LogPins, type PinnedLog } from './log-pins.ts'
import type { GroupOptions } from './options.ts'
import { Pause } from './pause.ts'
import { GroupRequests } from './requests.ts'

/** A replica as a backup reads it. */
export type LocalReplica = Pick<
  GroupDriver,
  'id' | 'term' | 'isLeader' | 'machine' | 'status' | 'readIndex' | 'pinLog' | 'pinAfter' | 'termAt'
>

export class GroupDriver implements RaftGroup, SnapshotGroup, TickedGroup {
  readonly pause: Pause
  readonly #machine: StateMachine
  readonly #store: ReadLog
  readonly #options: GroupOptions
  readonly #applier: Applier
  readonly #loads: EntryLoads
  readonly #conditions = new Conditions(() => this.#wake())
  readonly #requests: GroupRequests
  /** Undefined on a standalone node. */
  readonly #peers: GroupPeers | undefined
  readonly #installation: Installation | undefined
  /** Undefined until the group is restored. */
  #core: RaftCore | undefined
  #inFlight: Ready | undefined
  /** The leader last reported to `onLeader`. */
  #knownLeader: NodeId = NODE_NONE
  #tooFull: { readonly term: Term; readonly nodes: Set<NodeId> } | undefined
  /** The term last reported to the state machine's `onLeader`, or TERM_NONE. */
  #announcedTerm: Term = TERM_NONE
  /** The start of the log in the store. */
  #durableStart: LogIndex = 0
  #pins: LogPins | undefined
  #holds: CatchUpHolds | undefined
  /** Undefined on a standalone node. */
  #lag: FollowerLag | undefined
  #appliedAtTick: LogIndex = 0
  /** The ticker may have stopped ticking this group, and must be told of the next input. */
  #isQuiescent = false

  constructor(machine: StateMachine, store: ReadLog, options: GroupOptions) {
    this.#machine = machine
    this.#store = store
    this.#options = options
    this.#requests = new GroupRequests(machine, options, { core: () => this.#core, afterStep: (core) => this.#afterStep(core) })
    this.#peers = this.#requests.peers
    const { id, link, crash } = options
    this.#applier = new Applier(machine, store, {
      id,
      bytesMax: options.applyBytesMax,
      next: () => this.#restored().nextCommitted(options.applyBytesMax),
      appliedIndex: () => this.applied,
      applied: (entries, replies) => this.#applied(entries, replies),
      conflicted: () => this.#quarantine(this.#restored()),
      settled: () => this.#conditions.check(),
      crash,
    })
    this.pause = new Pause(this.#applier, this.#conditions, {
      isQuiescent: () => this.#inFlight === undefined && this.#installation?.isBusy !== true && this.#loads.isIdle,
      resume: () => {
        this.applyCommitted()
        options.schedule(this)
      },
    })
    this.#loads = new EntryLoads(store, options, this.#applier, (core, blocked) => {
      // Compaction may be the only way past a corrupt entry.
      if (blocked !== undefined) this.#holds?.end(blocked)
      this.#onProgress(core)
    })
    if (link !== undefined) {
      const onInstalled = (): void => options.schedule(this)
      this.#installation = new Installation({ applier: this.#applier, conditions: this.#conditions, link, onInstalled, crash })
    }
  }

  get id(): GroupId {
    return this.#options.id
  }

  get machine(): StateMachine {
    return this.#machine
  }

  get isLeader(): boolean {
    return this.#announcedTerm !== TERM_NONE
  }

  get leader(): NodeId {
    return this.#core?.leader ?? NODE_NONE
  }

  get term(): Term {
    return this.#core?.term ?? TERM_NONE
  }

  get applied(): LogIndex {
    return this.#core?.applied ?? 0
  }

  get isRestored(): boolean {
    return this.#core !== undefined
  }

  /** Whether this replica follows nobody because its history conflicts with that of a leader. */
  get isDiverged(): boolean {
    return this.#core?.isDiverged ?? false
  }

  /** Whether this replica is a voter that could not stand in for another. Without a leader there is nobody to catch up with. */
  get isFarBehind(): boolean {
    return this.#lag?.isFarBehind === true && this.hearsLeader && hasVote(this.conf, this.#options.node)
  }

  get catchUpBytes(): number {
    return this.#holds?.sentBytes ?? 0
  }

  /** Whether a local group has yet to elect itself. The ticker decides for replicated groups. */
  get needsTicks(): boolean {
    return this.#peers === undefined && (this.#core?.needsTicks ?? false)
  }

  get peers(): readonly NodeId[] {
    return membersOf(this.#restored().conf).filter((node) => node !== this.#options.node)
  }

  get conf(): ConfState {
    return this.#restored().conf
  }

  get isIdleLeader(): boolean {
    const core = this.#restored()
    return core.lastIndex === this.#appliedAtTick && core.isIdleLeader && this.#isIdle
  }

  /** Nothing waits for a timeout. */
  get #isIdle(): boolean {
    return this.#requests.isIdle && this.#conditions.isEmpty
  }

  status(): GroupStatus {
    const { role, term, leader, commit, applied, lastIndex, conf, absent } = this.#core ?? INITIAL_STATUS
    return { id: this.id, role, term, leader, commit, applied, lastIndex, conf, absent }
  }

  follows(node: NodeId, index: LogIndex): boolean {
    return this.#core?.isReplicating(node, index) ?? false
  }

  get tooFullForSnapshot(): readonly NodeId[] {
    if (this.#tooFull?.term !== this.term || !this.isLeader) return []
    return [...this.#tooFull.nodes].filter((node) => this.#core?.progressOf(node) !== undefined && !this.follows(node, INDEX_NONE))
  }

  propose(data: Buffer, waiter: ProposalWaiter): void {
    this.#wake()
    this.#requests.propose(data, waiter)
  }

  readIndex(): Promise<void> {
    this.#wake()
    return this.#requests.readIndex()
  }

  get hearsLeader(): boolean {
    return this.#core?.hasLiveLeader ?? false
  }

  get canBootstrap(): boolean {
    return this.#core?.canBootstrap ?? false
  }

  bootstrap(voters: readonly NodeId[]): void {
    const core = this.#restored()
    core.bootstrap(voters)
    this.#afterStep(core)
    this.applyCommitted()
  }

  changeMembers(change: ConfChange): Promise<void> {
    return this.#requests.changeMembers(change)
  }

  async transferLeadership(to: NodeId): Promise<void> {
    const core = this.#core
    if (core === undefined) throw this.#requests.unavailable()
    if (core.role === 'leader' && this.#isSlower(to))
      throw groupError(this.id, ERROR_CODES.notReady, `cannot be led by node ${to}: its disk is slow or full, or it is catching up`)
    await transferTo(to, core, this.id, this.#conditions, this.#onProgress)
  }

  /** Creates the core from the recovered log, and replays the committed entries above `applied`. */
  restore(recovered: RecoveredGroup, applied: LogIndex): void {
    assert(this.#core === undefined, 'a group is restored once')
    const { start, lastIndex, confEntries, hadTornTail = false } = recovered
    const { id, node, limits, timing, random, rejoinIndex } = this.#options
    const stable = { term: (index: LogIndex): Term | undefined => this.#store.term(id, index) }
    // After a slow snapshot, a replica is far behind again, and would skip ahead for ever.
    const skipsAhead = (other: NodeId): boolean => this.#holds?.has(other) !== true && this.#machine.skipsAhead?.(other) === true
    const hardState = hardStateCovering(recovered, lastIndex > start.index ? stable.term(lastIndex) : undefined)
    const stored = { hardState, start, lastIndex, confEntries, hadTornTail }
    const successors = (): readonly NodeId[] => this.#successors()
    this.#core = new RaftCore({ ...stored, node, applied, stable, limits, timing, random, skipsAhead, rejoinIndex, successors })
    this.#durableStart = start.index
    this.#lag = this.#peers && new FollowerLag(timing.electionTicks, this.#core.canBootstrap)
    this.applyCommitted()
  }

  tick(): void {
    const core = this.#restored()
    this.#appliedAtTick = core.applied
    core.tick()
    this.#peers?.tick(core.leader, core.conf)
    this.#holds?.tick(core, this.#options.timing.electionTicks)
    if (this.#holds?.isEmpty === true) this.#holds = undefined
    if (core.role === 'leader') {
      this.#lag?.reset()
      this.#peers?.sendHash(core.applied, this.peers)
      for (const node of core.takeLostLogPeers()) this.#options.onPeerLogLost(node)
    } else if (core.hasLiveLeader) this.#lag?.tick(core.commit)
    this.#onProgress(core)
  }

  quiesceLeader(down: readonly NodeId[]): StandingHeartbeat | undefined {
    const core = this.#restored()
    this.#isQuiescent = core.quiesce(down)
    if (this.#isQuiescent) this.#holds = undefined
    return this.#isQuiescent ? { group: this.id, term: core.term, commit: core.commit } : undefined
  }

  quiesceFollower(leader: NodeId, { group, term, commit }: StandingHeartbeat): boolean {
    // Round 0 precedes every read, so the response confirms none.
    const message: Message = {
      kind: 'heartbeatRequest',
      from: leader,
      to: this.#options.node,
      term,
      commit,
      commitTerm: term,
      readRound: 0,
    }
    this.onMessage(leader, { kind: 'consensus', group, message })
    this.#isQuiescent = this.leader === leader && this.term === term && this.#isIdle
    if (this.#isQuiescent) this.#lag?.reset()
    return this.#isQuiescent
  }

  leaderSilent(leader: NodeId): void {
    this.#core?.leaderSilent(leader)
  }

  /** Handles a message from this group's driver on another node. */
  onMessage(from: NodeId, message: PeerMessage): void {
    const core = this.#core
    const peers = this.#peers
    if (core === undefined || peers === undefined || this.#applier.isHalted) return
    this.#wake()
    if (message.kind === 'consensus') this.#onConsensus(core, message.message)
    else if (message.kind !== 'stateHash') this.#orCrash(() => peers.onMessage(from, message, core.applied, this.#requests))
    else if (from === core.leader) {
      peers.hashes.expect(message.index, message.hash, core.term)
      if (peers.hashes.differs(core)) this.#quarantine(core)
    }
  }

  unreachable(node: NodeId): void {
    this.#core?.unreachable(node)
    this.#peers?.unreachable(node)
  }

  gone(node: NodeId): void {
    this.#core?.peerExited(node)
  }

  /** Sends all output that need not wait for a write. */
  emit(): void {
    const core = this.#restored()
    const peers = must(this.#peers, 'only a group with peers has output')
    if (!core.hasOutput()) return
    const { messages, loads, snapshotsTo } = core.takeOutput()
    for (const message of messages) peers.send(message, core.conf)
    for (const load of loads) this.#loads.begin(core, load)
    for (const to of snapshotsTo) peers.link.sendSnapshot(to, core.conf)
  }

  collect(): Ready | undefined {
    const core = this.#restored()
    // A pause waits for the installation, so it must not hold back that write.
    if (this.#installation?.isInProgress === true) {
      this.#inFlight = this.#installation.take()
      return this.#inFlight
    }
    if (this.pause.isActive || !core.hasReady()) return undefined
    const ready = core.ready()
    if (ready.snapshot === undefined) this.#inFlight = ready
    else must(this.#installation, 'only a group with peers is sent snapshots').begin(ready)
    return this.#inFlight
  }

  entriesAhead(): readonly Entry[] {
    return this.pause.isActive ? [] : this.#restored().entriesAhead()
  }

  written(): void {
    const core = this.#restored()
    const ready = must(this.#inFlight, 'only what was collected is written')
    this.#inFlight = undefined
    if (ready.start !== undefined) this.#durableStart = ready.start.index
    core.advance()
    if (ready.snapshot !== undefined) {
      this.#requests.settleBySnapshot(core, ready.snapshot.index)
      this.#installation?.done()
    }
    for (const message of ready.messagesAfterPersist) {
      if (message.to !== this.#options.node) this.#peers?.send(message, core.conf)
    }
    this.#afterStep(core)
  }

  applyCommitted(): void {
    this.#applier.run()
    this.#conditions.check()
  }

  /** Resolves when this replica leads or has caught up with the leader. Rejects with stopping once the group is closed. */
  async serving(): Promise<void> {
    const core = this.#restored()
    const isKnown = (): boolean => this.isLeader || this.#requests.routeToLeader(core) !== undefined
    for (;;) {
      await this.#conditions.until(() => isKnown() || this.#requests.isClosed)
      if (this.#requests.isClosed) throw this.#requests.unavailable()
      if (this.isLeader) return
      // A replica that is quarantined meanwhile never reaches the read index, and must still be able to stop.
      let isWaiting = true
      const closed = this.#conditions.until(() => !isWaiting || this.#requests.isClosed).then(() => false)
      const hasCaughtUp = await Promise.race([this.#hasCaughtUp(), closed])
      isWaiting = false
      if (hasCaughtUp) return
    }
  }

  async compact(required = Number.POSITIVE_INFINITY, sparesCatchUps = false): Promise<void> {
    const core = this.#restored()
    const covered = await this.#machine.persist()
    // Entries that a follower lacks stay as long as possible, or it would need a snapshot.
    const wanted = Math.max(required, core.firstUnacknowledged - 1)
    const held = (sparesCatchUps && this.catchUpBytes > 0 ? this.#holds?.index : undefined) ?? Number.POSITIVE_INFINITY
    // During an apply, the state machine may cover more than it has reported.
    const index = Math.min(covered, core.applied, wanted, held, this.#neededFrom() - 1, this.#options.uploadedTo())
    if (!core.compact(index)) return
    this.#holds?.compacted(index)
    this.#options.schedule(this)
    await this.#conditions.until(() => this.#durableStart >= index)
  }

  /** Protects the entries that the state now refers to from compaction. */
  pinLog(): PinnedLog {
    this.#pins ??= new LogPins()
    const from = Math.max(this.#machine.neededFrom ?? Number.POSITIVE_INFINITY, this.#durableStart + 1)
    return this.#pins.add(this.#store, this.id, from)
  }

  /** Protects the entries after `index` from compaction. */
  pinAfter(index: LogIndex): PinnedLog {
    this.#pins ??= new LogPins()
    return this.#pins.add(this.#store, this.id, index + 1)
  }

  /** The term of a written entry, or of the one that the log starts after. Undefined for any other index. */
  termAt(index: LogIndex): Term | undefined {
    return this.#store.term(this.id, index)
  }

  #neededFrom(): LogIndex {
    return Math.min(this.#machine.neededFrom ?? Number.POSITIVE_INFINITY, this.#pins?.first ?? Number.POSITIVE_INFINITY)
  }

  /** Refuses all further proposals and reads. */
  close(): void {
    this.#requests.close()
    this.#conditions.check()
  }

  abandonRequests(): void {
    this.close()
    this.#requests.abandon()
  }

  /** Resolves when no apply or store read is in flight. Call it only once no new input can arrive. */
  drained(): Promise<void> {
    return this.#conditions.until(() => this.#loads.isIdle && (this.#applier.isIdle || this.#applier.isHalted))
  }

  /** Campaigns as soon as all committed entries are applied, without waiting for an election timeout. */
  async campaign(): Promise<void> {
    const core = this.#restored()
    await this.#conditions.until(() => core.applied >= core.commit || this.#requests.isClosed)
    core.campaign()
    this.#afterStep(core)
  }

  /**
   * Shuts down a deleted group: pending requests fail with an unknown outcome. Resolves when nothing is in flight. Call it only once
   * no new input can arrive.
   */
  async abandon(): Promise<void> {
    this.abandonRequests()
    await this.#conditions.until(() => this.#inFlight === undefined && !this.#restored().hasReady() && this.#installation?.isBusy !== true)
    await this.drained()
  }

  /** If this replica leads, tries for `ticksMax` to transfer leadership to another voter. */
  async yieldLeadership(ticksMax: number): Promise<void> {
    if (this.#peers === undefined) return
    const core = this.#restored()
    const targets = core.conf.voters.filter((voter) => voter !== this.#options.node && !this.#isSlower(voter))
    await transferToAny(core, targets, this.#peers, ticksMax, this.#conditions, this.#onProgress)
  }

  /** Resolves when all accepted requests are durable, applied and answered. In a cluster it also resolves after `ticksMax`. */
  settled(ticksMax: number): Promise<void> {
    const core = this.#restored()
    const peers = this.#peers
    const end = (peers?.now ?? 0) + ticksMax
    const isOver = (): boolean => peers !== undefined && peers.now >= end
    const isWritten = (): boolean => this.#inFlight === undefined && !core.hasReady()
    return this.#conditions.until(() => this.#applier.isIdle && ((isWritten() && this.#requests.isIdle) || isOver()))
  }

  /** Stops applying and responding, because the process is exiting. */
  halt(): void {
    this.#applier.halt()
  }

  /** Rejects all pending waits. */
  fail(reason: Error): void {
    this.#conditions.fail(reason)
  }

  offer(to: NodeId, index: LogIndex): SnapshotOffer | undefined {
    const core = this.#restored()
    const start = core.startAt(index)
    if (core.role !== 'leader' || start === undefined) return undefined
    this.#holds ??= new CatchUpHolds()
    this.#holds.begin(to, index)
    return { kind: 'snapshotOffer', from: this.#options.node, to, term: core.term, start, formatVersion: 0 }
  }

  continueSnapshot({ to, term }: SnapshotOffer, bytes: number): boolean {
    this.#holds?.sent(to, bytes)
    return this.term === term && this.#restored().progressOf(to)?.state === 'snapshot'
  }

  snapshotDone(to: NodeId, index: LogIndex | undefined): void {
    const core = this.#restored()
    if (index === undefined) this.#holds?.end(to)
    else this.#tooFull?.nodes.delete(to)
    core.snapshotDone(to, index)
    this.#afterStep(core)
  }

  snapshotTooLarge(to: NodeId): void {
    // A queue log shrinks as its consumers settle messages, so a later snapshot will fit.
    if (this.#machine.freesSpaceByEntries === true) return
    if (this.#tooFull?.term !== this.term) this.#tooFull = { term: this.term, nodes: new Set() }
    this.#tooFull.nodes.add(to)
  }

  wouldInstall(offer: SnapshotOffer): boolean {
    return this.#restored().wouldInstall(offer)
  }

  async offered(offer: SnapshotOffer): Promise<void> {
    const core = this.#restored()
    this.#orCrash(() => stepOrCrash(core, offer, this.#options))
    this.#afterStep(core)
    await this.#conditions.until(() => !core.isInstalling && this.#installation?.isBusy !== true)
  }

  #restored(): RaftCore {
    return must(this.#core, 'a group is driven only after it was restored')
  }

  /** Rotated by the group id, which spreads the groups of a stalled node over its peers. */
  #successors(): readonly NodeId[] {
    const faster = this.#options.link?.disks.fasterPeers ?? []
    return faster.length === 0 ? faster : roundRobin(faster, this.id)
  }

  /** Whether a peer is slow while this node is not. */
  #isSlower(peer: NodeId): boolean {
    const { link, node } = this.#options
    return link?.disks.isSlow(peer) === true && !link.disks.isSlow(node)
  }

  #wake(): void {
    if (!this.#isQuiescent) return
    this.#isQuiescent = false
    this.#peers?.link.wake()
  }

  #onConsensus(core: RaftCore, message: Message): void {
    // An offer is valid only at the head of a snapshot stream: here there would be nothing to install.
    if (message.kind === 'snapshotOffer') this.#options.onRejected(message.from, 'malformed')
    else if (stepOrCrash(core, message, this.#options)) {
      if (message.from === core.leader && message.term === core.term) this.#lag?.observe(message)
      this.#afterStep(core)
      this.applyCommitted()
    }
  }

  /** The state conflicts with the leader's. Either may be the wrong one, so this replica keeps its data and leaves the decision to the operator. */
  #quarantine(core: RaftCore): void {
    assert(this.#peers !== undefined, 'every entry of a group without peers continues its state')
    this.#options.onRejected(core.leader, 'conflictingState')
    core.quarantine()
    this.#afterStep(core)
  }

  /** Acts on the core's new state. Must follow every input to the core. */
  #afterStep(core: RaftCore): void {
    if (this.#requests.hasWaiting) this.#requests.admitWaiting(core)
    if (core.hasReady() || core.hasEntriesAhead) this.#options.schedule(this)
    this.#requests.settleReads(core)
    if (this.#peers === undefined) return
    this.#wake()
    if (core.hasOutput()) this.#peers.link.schedule()
    this.#announce(core)
    if (core.leader !== this.#knownLeader) {
      this.#knownLeader = core.leader
      this.#options.onLeader(core.leader, core.term)
    }
  }

  readonly #onProgress = (core: RaftCore): void => {
    this.#afterStep(core)
    this.#conditions.check()
  }

  /** Waits until the leader's commit index is applied here. Returns false, one tick later, if the leader was unreachable. */
  async #hasCaughtUp(): Promise<boolean> {
    try {
      await this.readIndex()
      return true
    } catch (error) {
      if (this.#applier.isHalted) throw error
      const failedAt = this.#peers?.now ?? 0
      await this.#conditions.until(() => this.#requests.isClosed || (this.#peers?.now ?? 0) > failedAt)
      return false
    }
  }

  #applied(entries: readonly Entry[], replies: readonly unknown[]): void {
    const core = this.#restored()
    for (const entry of entries) if (entry.kind === 'conf') core.applyConf(entry)
    core.appliedTo(must(entries.at(-1), 'a page has at least one entry').index)
    this.#requests.settleProposals(entries, replies)
    this.#announce(core)
    this.#requests.settleReads(core)
    const peers = this.#peers
    if (peers?.hashes.differs(core) === true) this.#quarantine(core)
    if (peers !== undefined || this.#requests.hasWaiting) this.#afterStep(core)
  }

  /** Notifies the state machine when leadership starts or ends. */
  #announce(core: RaftCore): void {
    if (this.#announcedTerm !== TERM_NONE && (core.role !== 'leader' || core.term !== this.#announcedTerm)) {
      this.#announcedTerm = TERM_NONE
      this.#machine.onFollower?.()
    }
    if (this.#announcedTerm === TERM_NONE && core.servesTerm) {
      this.#announcedTerm = core.term
      this.#machine.onLeader?.(core.term)
    }
  }

  #orCrash(work: () => void): void {
    try {
      work()
    } catch (error) {
      this.#options.crash(errorOf(error))
    }
  }
}
