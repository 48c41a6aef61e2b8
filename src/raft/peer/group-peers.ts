// SPDX-License-Identifier: Apache-2.0
// A group's peer traffic other than consensus: forwarding to the leader, serving forwarded requests, and comparing state hashes.
import type { PlatformError } from '#base/error'
import { hasVote } from '../core/conf-change.ts'
import {
  type ConfState,
  type Entry,
  type GroupId,
  INDEX_NONE,
  type LogIndex,
  type Message,
  type NodeId,
  TERM_NONE,
  type Term,
} from '../core/message.ts'
import type { PendingProposals, ProposalWaiter } from '../pending-proposals.ts'
import type { ReadWaiters } from '../read-waiters.ts'
import type { StateMachine } from '../state-machine.ts'
import type { PeerMessage, PeerRefusal, ProposeRequest, ProposeResponse, ReadResponse, RequestNumber } from '../wire/peer-message.ts'
import type { CatchUpPiece } from './catch-up-throttle.ts'
import { type Congestion, Forwarder } from './forwarder.ts'
import type { PeerDisks } from './peer-disks.ts'
import { StateHashes } from './state-hashes.ts'

/** A group's connection to its peers. */
export interface PeerLink {
  readonly congestion: Congestion
  readonly disks: Pick<PeerDisks, 'fasterPeers' | 'isSlow' | 'timeoutFactorOf'>
  /** The group has output: it is emitted at the end of the running job. */
  schedule(): void
  /** The group needs ticks again. */
  wake(): void
  send(to: NodeId, message: PeerMessage): void
  /** Sends a non-urgent message with the next frame to that node, or after a few milliseconds. */
  sendSoon(to: NodeId, message: PeerMessage): void
  /** Like `sendSoon`, but may wait for the next tick, which saves both nodes a wake-up. */
  sendByTick(to: NodeId, message: PeerMessage): void
  /** Sends old entries once the connection has drained, and the catch-up throttle permits if it applies. */
  sendOld(piece: Omit<CatchUpPiece, 'group'>, isThrottled: boolean): void
  /** `conf`: the current configuration. */
  sendSnapshot(to: NodeId, conf: ConfState): void
  /** Replaces the state by the snapshot that was received. */
  install(): Promise<void>
  /** Removes the received snapshot once both state and log reflect it. */
  installed(): Promise<void>
}

/** The leader's handlers for forwarded requests. */
export interface ForwardedHandlers {
  proposeForwarded(from: NodeId, data: Buffer): ProposeResponse['outcome']
  /** Resolves with the index that the follower must apply before it serves the read. */
  readForwarded(from: NodeId): Promise<LogIndex>
}

export interface GroupPeersOptions {
  readonly group: GroupId
  readonly machine: StateMachine
  readonly link: PeerLink
  readonly proposals: PendingProposals
  readonly reads: ReadWaiters
  readonly responseTicks: number
  readonly requestsMax: number
  /** An integer in [min, max]. */
  readonly random: (min: number, max: number) => number
}

/** Request numbers start at a random value below this. Numbers up to REPEATS_SPAN below the latest are duplicates. */
const FIRST_REQUEST_MAX = 2 ** 47
const REPEATS_SPAN = 2 ** 24
/** After a longer gap between heartbeats, the leader may be waiting for a response before it replicates again. */
const STEADY_TICKS_MAX = 2

export class GroupPeers {
  readonly link: PeerLink
  readonly hashes: StateHashes
  readonly #options: GroupPeersOptions
  readonly #forwarder: Forwarder
  /** The latest request number forwarded by each node. */
  readonly #lastProposed = new Map<NodeId, RequestNumber>()
  /** The last acknowledgement that advanced the match index. */
  #acknowledgedTerm: Term = TERM_NONE
  #acknowledgedIndex: LogIndex = INDEX_NONE
  /** The last heartbeat response. */
  #heartbeat = { term: TERM_NONE, readRound: 0, tick: 0 }

  constructor(options: GroupPeersOptions) {
    const { group, machine, link, proposals, responseTicks, requestsMax, random } = options
    this.link = link
    this.#options = options
    this.hashes = new StateHashes(machine)
    const send = (to: NodeId, message: PeerMessage): void => link.send(to, message)
    const firstRequest = random(1, FIRST_REQUEST_MAX)
    this.#forwarder = new Forwarder({ group, proposals, send, congestion: link.congestion, responseTicks, requestsMax, firstRequest })
  }

  /** Forwarded requests in flight. */
  get count(): number {
    return this.#forwarder.count
  }

  /** Ticks so far. */
  get now(): number {
    return this.#forwarder.now
  }

  /** Sends a core message. Responses on which no commit or read depends are delayed, so that they share a frame. */
  send(message: Message, conf: ConfState): void {
    const wrapped: PeerMessage = { kind: 'consensus', group: this.#options.group, message }
    const isAcknowledgement = message.kind === 'appendResponse' && !message.rejected
    if (isAcknowledgement && !hasVote(conf, message.from)) this.link.sendSoon(message.to, wrapped)
    else if (this.#isRepeated(message)) this.link.sendByTick(message.to, wrapped)
    else this.link.send(message.to, wrapped)
  }

  /** Whether a response only repeats what the leader has been told. Remembers it otherwise. */
  #isRepeated(message: Message): boolean {
    const { term } = message
    if (message.kind === 'heartbeatResponse') {
      const last = this.#heartbeat
      this.#heartbeat = { term, readRound: message.readRound, tick: this.now }
      return term === last.term && message.readRound <= last.readRound && this.now - last.tick <= STEADY_TICKS_MAX
    }
    if (message.kind !== 'appendResponse' || message.rejected) return false
    if (term === this.#acknowledgedTerm && message.index <= this.#acknowledgedIndex) return true
    this.#acknowledgedTerm = term
    this.#acknowledgedIndex = message.index
    return false
  }

  propose(leader: NodeId, data: Buffer, waiter: ProposalWaiter): void {
    this.#forwarder.propose(leader, data, waiter)
  }

  /** Resolves when this replica has applied what was committed at the time of the call. */
  read(leader: NodeId, applied: () => LogIndex): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#forwarder.read(leader, {
        readable: (index) => {
          if (index <= applied()) resolve()
          else this.#options.reads.await(index, { resolve, reject })
        },
        failed: (error: PlatformError) => reject(error),
      })
    })
  }

  onMessage(
    from: NodeId,
    message: Exclude<PeerMessage, { kind: 'consensus' | 'stateHash' }>,
    applied: LogIndex,
    handlers: ForwardedHandlers,
  ): void {
    const { group } = this.#options
    switch (message.kind) {
      case 'proposeRequest':
        this.#onProposeRequest(from, message, handlers)
        break
      case 'proposeResponse':
        this.#forwarder.onProposeResponse(from, message, applied)
        break
      case 'readRequest': {
        const respond = (outcome: ReadResponse['outcome']): void =>
          this.link.send(from, { kind: 'readResponse', group, request: message.request, outcome })
        handlers.readForwarded(from).then(
          (index) => respond({ kind: 'readable', index }),
          (error: { readonly code?: { readonly name: string } }) => respond({ kind: 'refused', reason: refusalOf(error) }),
        )
        break
      }
      case 'readResponse':
        this.#forwarder.onReadResponse(from, message)
        break
    }
  }

  /** Drops duplicates from the transport, which would otherwise be applied twice. */
  #onProposeRequest(from: NodeId, { request, data }: ProposeRequest, handlers: ForwardedHandlers): void {
    const last = this.#lastProposed.get(from)
    if (last !== undefined && request <= last && request > last - REPEATS_SPAN) return
    this.#lastProposed.set(from, request)
    this.link.send(from, { kind: 'proposeResponse', group: this.#options.group, request, outcome: handlers.proposeForwarded(from, data) })
  }

  unreachable(node: NodeId): void {
    this.#forwarder.unreachable(node)
  }

  tick(leader: NodeId, conf: ConfState): void {
    this.#forwarder.tick(this.link.disks.timeoutFactorOf(leader, conf))
  }

  /** Must be called for every applied entry. */
  settle(entry: Entry, reply: unknown): void {
    this.#forwarder.applied(entry, reply)
  }

  /** Sends the leader's latest state hash to the followers. */
  sendHash(applied: LogIndex, others: readonly NodeId[]): void {
    const next = this.hashes.next(applied)
    if (next === undefined) return
    for (const to of others) this.link.send(to, { kind: 'stateHash', group: this.#options.group, ...next })
  }

  failAll(): void {
    this.#forwarder.failAll()
  }
}

const refusalOf = (error: { readonly code?: { readonly name: string } }): PeerRefusal => {
  if (error.code?.name === 'proposal-dropped') return 'overLimit'
  return error.code?.name === 'stopping' ? 'stopping' : 'notLeader'
}
