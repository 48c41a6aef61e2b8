// SPDX-License-Identifier: Apache-2.0
// Requests to one group: proposals, reads and membership changes. Each goes to the core, is forwarded to the leader or is refused, and
// gets exactly one result.
import { isPlatformError, type PlatformError } from '#base/error'
import type { ConfChange } from '../core/conf-change.ts'
import { type Entry, type LogIndex, NODE_NONE, type NodeId } from '../core/message.ts'
import { NOT_LEADER, type RaftCore } from '../core/raft-core.ts'
import { type ForwardedHandlers, GroupPeers } from '../peer/group-peers.ts'
import { PendingProposals, type ProposalWaiter } from '../pending-proposals.ts'
import { ProposalQueue } from '../proposal-queue.ts'
import { ReadWaiters } from '../read-waiters.ts'
import { type GroupRefusal, groupRefusal } from '../refusal.ts'
import type { StateMachine } from '../state-machine.ts'
import { type GroupOptions, RESPONSE_TIMEOUTS } from './options.ts'

interface DriverAccess {
  /** Undefined until the group is restored. */
  core(): RaftCore | undefined
  /** Must follow every input to the core. */
  afterStep(core: RaftCore): void
}

export class GroupRequests implements ForwardedHandlers {
  /** Undefined on a standalone node. */
  readonly peers: GroupPeers | undefined
  readonly #machine: StateMachine
  readonly #options: GroupOptions
  readonly #driver: DriverAccess
  readonly #proposals = new PendingProposals()
  readonly #waiting: ProposalQueue
  readonly #reads = new ReadWaiters()
  #isClosed = false

  constructor(machine: StateMachine, options: GroupOptions, driver: DriverAccess) {
    const { id, link, limits, timing, random } = options
    this.#machine = machine
    this.#options = options
    this.#driver = driver
    this.#waiting = new ProposalQueue(options.waitingBytesMax)
    this.peers =
      link &&
      new GroupPeers({
        group: id,
        machine,
        link,
        proposals: this.#proposals,
        reads: this.#reads,
        responseTicks: RESPONSE_TIMEOUTS * timing.electionTicks,
        requestsMax: limits.readsMax,
        random,
      })
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  /** Whether proposals are queued because the core is at its limits. */
  get hasWaiting(): boolean {
    return !this.#waiting.isEmpty
  }

  get isIdle(): boolean {
    return this.#waiting.isEmpty && this.#proposals.count === 0 && this.#reads.count === 0 && (this.peers?.count ?? 0) === 0
  }

  propose(data: Buffer, waiter: ProposalWaiter): void {
    const core = this.#driver.core()
    if (core === undefined || this.#isClosed) {
      this.#refuse(waiter, this.unavailable())
      return
    }
    if (this.#waiting.isEmpty && this.#submit(core, data, waiter)) return
    if (!this.#waiting.add(data, waiter)) this.#refuse(waiter, this.#refusal('overLimit'))
  }

  async readIndex(): Promise<void> {
    const core = this.#driver.core()
    if (core === undefined || this.#isClosed) throw this.unavailable()
    const outcome = core.readIndex()
    if (outcome.kind === 'accepted') {
      const decided = this.#reads.decided(outcome.read)
      this.#driver.afterStep(core)
      return decided
    }
    const peers = outcome.reason === 'notLeader' ? this.routeToLeader(core) : undefined
    if (peers === undefined) throw this.#refusal(outcome.reason)
    return peers.read(core.leader, () => core.applied)
  }

  changeMembers(change: ConfChange): Promise<void> {
    const core = this.#driver.core()
    if (core === undefined || this.#isClosed) return Promise.reject(this.unavailable())
    const outcome = core.proposeConf(change)
    if (outcome.kind === 'refused') return Promise.reject(this.#refusal(outcome.reason))
    return new Promise((resolve, reject) => {
      this.#proposals.add(outcome.index, outcome.term, { committed: () => resolve(), failed: reject }, this.peers?.now)
      this.#driver.afterStep(core)
    })
  }

  /** Proposes a command that a follower has forwarded. */
  proposeForwarded(from: NodeId, data: Buffer): ReturnType<ForwardedHandlers['proposeForwarded']> {
    const core = this.#driver.core()
    if (core === undefined || this.#isClosed) return { kind: 'refused', reason: 'stopping' }
    try {
      this.#machine.validateProposal?.(data)
    } catch (error) {
      if (!isPlatformError(error)) throw error
      this.#options.onRejected(from, 'malformed')
      // Older releases cannot decode a new reason. This one tells the proposer that its command was dropped.
      return { kind: 'refused', reason: 'overLimit' }
    }
    const outcome = core.propose(data)
    if (outcome.kind === 'refused') return { kind: 'refused', reason: outcome.reason === 'overLimit' ? 'overLimit' : 'notLeader' }
    this.#driver.afterStep(core)
    return outcome
  }

  /** Serves a follower's ReadIndex request. */
  async readForwarded(from: NodeId): Promise<LogIndex> {
    const core = this.#driver.core()
    if (core?.role !== 'leader') throw this.#refusal('notLeader')
    if (!this.#isClosed && core.isReadQuorumWith(from)) return core.commit
    await this.readIndex()
    return core.applied
  }

  /** Undefined unless another node is known to lead. */
  routeToLeader({ leader }: RaftCore): GroupPeers | undefined {
    return leader === NODE_NONE || leader === this.#options.node ? undefined : this.peers
  }

  /** Submits queued proposals as far as the core's limits allow. */
  admitWaiting(core: RaftCore): void {
    this.#waiting.admit((data, waiter) => this.#submit(core, data, waiter))
  }

  settleProposals(entries: readonly Entry[], replies: readonly unknown[]): void {
    for (let at = 0; at < entries.length; at++) {
      this.#proposals.settle(entries[at] as Entry, replies[at])
      this.peers?.settle(entries[at] as Entry, replies[at])
    }
  }

  settleReads(core: RaftCore): void {
    if (this.#reads.count === 0) return
    this.#reads.settle(core.takeReads(), () => this.#refusal('notLeader'))
    this.#reads.applied(core.applied)
  }

  /** A snapshot replaced the entries up to `index`, so the outcome of their proposals is unknown. */
  settleBySnapshot(core: RaftCore, index: LogIndex): void {
    this.#proposals.abandon(0, index)
    this.#reads.applied(core.applied)
  }

  /** Refuses all further requests. */
  close(): void {
    this.#isClosed = true
  }

  /** Fails all pending requests; proposals get an unknown outcome. */
  abandon(): void {
    this.peers?.failAll()
    this.#proposals.abandon(Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY)
    this.#reads.failAll(this.unavailable())
  }

  /** The error for a request to a closed or not yet restored group. */
  unavailable(): PlatformError {
    return this.#refusal(this.#isClosed ? 'stopping' : 'notRestored')
  }

  /** Returns false if the core is at its limits. Otherwise the waiter will get a result. */
  #submit(core: RaftCore, data: Buffer, waiter: ProposalWaiter): boolean {
    const outcome = waiter.term === undefined || waiter.term === core.term ? core.propose(data) : NOT_LEADER
    if (outcome.kind === 'appended') {
      this.#proposals.add(outcome.index, outcome.term, waiter, this.peers?.now)
      this.#driver.afterStep(core)
      return true
    }
    if (outcome.reason === 'overLimit') return false
    const peers = outcome.reason === 'notLeader' && waiter.term === undefined ? this.routeToLeader(core) : undefined
    if (peers === undefined) this.#refuse(waiter, this.#refusal(outcome.reason))
    else peers.propose(core.leader, data, waiter)
    return true
  }

  #refuse(waiter: ProposalWaiter, error: PlatformError): void {
    this.#options.onRefused()
    waiter.failed(error)
  }

  #refusal(refusal: GroupRefusal): PlatformError {
    return groupRefusal(this.#options.id, refusal)
  }
}
