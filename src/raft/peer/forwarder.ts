// SPDX-License-Identifier: Apache-2.0
// Forwards a follower's proposals and ReadIndex requests to the leader. The leader returns only the entry's index and term; the result
// comes from applying that entry locally.
//
// All groups share the connection's queue, and an overflow fails all their requests, whose retries would overflow it again. So proposals
// wait here while the connection is congested.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { PeerTransport } from '#base/port/peer-transport'
import type { Entry, GroupId, LogIndex, NodeId, Term } from '../core/message.ts'
import { type PendingProposals, type ProposalWaiter, unknownError } from '../pending-proposals.ts'
import type { PeerMessage, PeerRefusal, ProposeResponse, ReadResponse, RequestNumber } from '../wire/peer-message.ts'

export type Congestion = Pick<PeerTransport, 'isCongested' | 'whenDrained'>

export interface ForwarderOptions {
  readonly group: GroupId
  readonly proposals: PendingProposals
  readonly send: (to: NodeId, message: PeerMessage) => void
  readonly congestion: Congestion
  /** The request timeout. */
  readonly responseTicks: number
  /** Maximum requests in flight. */
  readonly requestsMax: number
  /** The first request number. Random, so that requests are not confused with those from before a restart. */
  readonly firstRequest: RequestNumber
}

export interface ReadWaiter {
  /** This replica may serve the read once it has applied up to here. */
  readable(index: LogIndex): void
  failed(error: PlatformError): void
}

interface ForwardedProposal {
  readonly to: NodeId
  readonly tick: number
  readonly data: Buffer
  readonly waiter: ProposalWaiter
}

/** Reads that share a request. All of them began before it was sent. */
interface ReadBatch {
  readonly to: NodeId
  readonly tick: number
  readonly waiters: ReadWaiter[]
}

interface AppliedReply {
  readonly term: Term
  readonly reply: unknown
}

/** Apply results kept while a leader's response is pending, since the entry may be applied here before it arrives. */
const REPLIES_MAX = 16_384
/**
 * Further reads wait for a response and share the next request. With a request each, a burst of reads could overflow the connection's
 * queue, which fails them all, and their retries would overflow it again.
 */
const READ_REQUESTS_MAX = 4

export class Forwarder {
  readonly #options: ForwarderOptions
  readonly #forwarded = new Map<RequestNumber, ForwardedProposal>()
  readonly #reads = new Map<RequestNumber, ReadBatch>()
  #unsentReads: ReadBatch | undefined
  #readCount = 0
  /** Proposals that wait for the connection. Later ones wait too, to keep their order. */
  #unsentProposals = 0
  readonly #replies = new Map<LogIndex, AppliedReply>()
  #lastRequest: RequestNumber
  #tick = 0

  constructor(options: ForwarderOptions) {
    this.#options = options
    this.#lastRequest = options.firstRequest - 1
  }

  get count(): number {
    return this.#forwarded.size + this.#readCount
  }

  propose(leader: NodeId, data: Buffer, waiter: ProposalWaiter): void {
    if (this.count >= this.#options.requestsMax) {
      waiter.failed(this.#refusal('overLimit'))
      return
    }
    const request = ++this.#lastRequest
    this.#forwarded.set(request, { to: leader, tick: this.#tick, data, waiter })
    const { congestion } = this.#options
    const mustWait = this.#unsentProposals > 0 || congestion.isCongested?.(leader, data.length) === true
    if (!mustWait || congestion.whenDrained === undefined) {
      this.#sendProposal(request)
      return
    }
    this.#unsentProposals++
    congestion.whenDrained(leader, data.length, () => {
      this.#unsentProposals--
      this.#sendProposal(request)
    })
  }

  read(leader: NodeId, waiter: ReadWaiter): void {
    if (this.count >= this.#options.requestsMax) {
      waiter.failed(this.#refusal('overLimit'))
      return
    }
    const outdated = this.#unsentReads?.to === leader ? undefined : this.#unsentReads
    if (outdated !== undefined || this.#unsentReads === undefined) this.#unsentReads = { to: leader, tick: this.#tick, waiters: [] }
    this.#unsentReads.waiters.push(waiter)
    this.#readCount++
    this.#sendReads()
    if (outdated !== undefined) this.#failReads(outdated, 'notLeader')
  }

  /** Must be called for every applied entry. */
  applied(entry: Entry, reply: unknown): void {
    if (this.#forwarded.size === 0) return
    this.#replies.set(entry.index, { term: entry.term, reply })
    if (this.#replies.size > REPLIES_MAX) this.#forgetReplies()
  }

  /** `applied`: this replica's applied index. */
  onProposeResponse(from: NodeId, { request, outcome }: ProposeResponse, applied: LogIndex): void {
    const proposal = this.#forwarded.get(request)
    if (proposal === undefined || proposal.to !== from) return
    this.#forwarded.delete(request)
    if (outcome.kind === 'refused') proposal.waiter.failed(this.#refusal(outcome.reason))
    else if (outcome.index > applied) this.#options.proposals.add(outcome.index, outcome.term, proposal.waiter, this.#tick)
    else this.#settle(outcome.index, outcome.term, proposal.waiter)
    if (this.#forwarded.size === 0) this.#replies.clear()
  }

  onReadResponse(from: NodeId, { request, outcome }: ReadResponse): void {
    const read = this.#reads.get(request)
    if (read === undefined || read.to !== from) return
    this.#reads.delete(request)
    this.#sendReads()
    if (outcome.kind === 'refused') {
      this.#failReads(read, outcome.reason)
      return
    }
    this.#readCount -= read.waiters.length
    for (const waiter of read.waiters) waiter.readable(outcome.index)
  }

  /** Fails the requests to a node, since they or their responses may be lost. */
  unreachable(node: NodeId): void {
    this.#failWhere(({ to }) => to === node)
  }

  /** `timeoutFactor` stretches the request timeout. */
  tick(timeoutFactor: number): void {
    this.#tick++
    const oldest = this.#tick - timeoutFactor * this.#options.responseTicks
    this.#failWhere(({ tick }) => tick < oldest)
    this.#options.proposals.abandon(oldest, 0)
  }

  failAll(): void {
    this.#failWhere(() => true)
  }

  get now(): number {
    return this.#tick
  }

  /** Skips a proposal that has failed while it waited. */
  #sendProposal(request: RequestNumber): void {
    const proposal = this.#forwarded.get(request)
    if (proposal === undefined) return
    this.#options.send(proposal.to, { kind: 'proposeRequest', group: this.#options.group, request, data: proposal.data })
  }

  /** Requests to an earlier leader do not count, since they may never be answered. */
  #sendReads(): void {
    const batch = this.#unsentReads
    if (batch === undefined) return
    let inFlight = 0
    for (const { to } of this.#reads.values()) if (to === batch.to) inFlight++
    if (inFlight >= READ_REQUESTS_MAX) return
    const request = ++this.#lastRequest
    this.#unsentReads = undefined
    this.#reads.set(request, batch)
    this.#options.send(batch.to, { kind: 'readRequest', group: this.#options.group, request })
  }

  #failReads({ waiters }: ReadBatch, reason: PeerRefusal): void {
    this.#readCount -= waiters.length
    for (const waiter of waiters) waiter.failed(this.#refusal(reason))
  }

  #settle(index: LogIndex, term: Term, waiter: ProposalWaiter): void {
    const applied = this.#replies.get(index)
    if (applied === undefined) waiter.failed(unknownError())
    else if (applied.term === term) waiter.committed(index, applied.reply)
    else waiter.failed(this.#refusal('notLeader'))
  }

  /** Drops the kept results. Proposals still awaiting a response get an unknown outcome. */
  #forgetReplies(): void {
    this.#replies.clear()
    for (const [request, { waiter }] of this.#forwarded) {
      this.#forwarded.delete(request)
      waiter.failed(unknownError())
    }
  }

  #failWhere(isFailed: (forwarded: { readonly to: NodeId; readonly tick: number }) => boolean): void {
    for (const [request, proposal] of this.#forwarded) {
      if (!isFailed(proposal)) continue
      this.#forwarded.delete(request)
      proposal.waiter.failed(unknownError())
    }
    // Clearing allocates a new table, and this runs on every tick.
    if (this.#forwarded.size === 0 && this.#replies.size > 0) this.#replies.clear()
    for (const [request, read] of this.#reads) {
      if (!isFailed(read)) continue
      this.#reads.delete(request)
      this.#failReads(read, 'notLeader')
    }
    const unsent = this.#unsentReads
    if (unsent !== undefined && isFailed(unsent)) {
      this.#unsentReads = undefined
      this.#failReads(unsent, 'notLeader')
    }
    this.#sendReads()
  }

  #refusal(reason: PeerRefusal): PlatformError {
    const { group } = this.#options
    const detail = { group }
    if (reason === 'overLimit') {
      return new PlatformError(ERROR_CODES.proposalDropped, `raft group ${group} has too much unfinished work; slow down and try again`, {
        detail,
      })
    }
    if (reason === 'stopping')
      return new PlatformError(ERROR_CODES.notLeader, `the leader of raft group ${group} is stopping; try again`, { detail })
    return new PlatformError(ERROR_CODES.notLeader, `the leader of raft group ${group} has changed; try again`, { detail })
  }
}
