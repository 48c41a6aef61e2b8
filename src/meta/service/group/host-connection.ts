// SPDX-License-Identifier: Apache-2.0
// A client's stream to one host of meta groups. Matches responses to requests, and classifies the requests that get none: a proposal
// that was sent has an unknown outcome, and everything else had no effect.
import { Semaphore } from '#base/async/semaphore'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { NodeId } from '#base/port/peer-transport'
import type { DuplexListener, RpcClient, RpcDuplex } from '#contract/client/cluster/rpc'
import type { Page } from './group-access.ts'
import * as wire from './group-wire.ts'

/** Concurrent queries of each kind, so that slow searches do not delay point reads. */
const QUERIES_MAX = 64
/** Bytes that may be queued on a stream under backpressure. */
const BACKLOG_BYTES_MAX = 64 << 20
/** How long a deposed leader may still answer. After a leadership transfer it knows the outcome of its last proposals. */
const DEPOSED_TICKS = 5

export interface Call {
  /** Throws a PlatformError if the result is malformed, which ends the stream and fails the call. */
  complete(result: Buffer): void
  fail(error: PlatformError): void
}

interface Pending {
  readonly group: number
  readonly isProposal: boolean
  readonly call: Call
  readonly parts: Buffer[]
  ticksLeft: number
}

export interface HostConnectionOptions {
  readonly client: Pick<RpcClient, 'duplex'>
  /** The timeout of proposals. Reads have none while their host leads, as on a local replica. */
  readonly proposalTicks: () => number
  readonly onStatus: (from: HostConnection, status: wire.LeaderStatus) => void
}

export class HostConnection implements DuplexListener {
  readonly node: NodeId
  readonly #options: HostConnectionOptions
  readonly #stream: RpcDuplex
  readonly #pending = new Map<number, Pending>()
  /** The terms of the groups that the host is believed to lead. */
  readonly #terms = new Map<number, number>()
  readonly #queries = { get: new Semaphore(QUERIES_MAX), scan: new Semaphore(QUERIES_MAX), retained: new Semaphore(QUERIES_MAX) }
  #lastId = 0
  #backlogBytes = 0
  #isClosed = false

  constructor(node: NodeId, options: HostConnectionOptions) {
    this.node = node
    this.#options = options
    this.#stream = options.client.duplex(node, `${wire.GROUP_SERVICE}/${wire.GROUP_METHOD}`, this)
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  get isIdle(): boolean {
    return this.#pending.size === 0
  }

  leads(group: number): boolean {
    return this.#terms.has(group)
  }

  /** Stops sending the group's requests to this host. */
  depose(group: number): void {
    this.#terms.delete(group)
    for (const pending of this.#pending.values())
      if (pending.group === group) pending.ticksLeft = Math.min(pending.ticksLeft, DEPOSED_TICKS)
  }

  send(group: number, operation: wire.Operation, call: Call): void {
    const id = ++this.#lastId
    try {
      this.#write(id, group, operation)
    } catch (error) {
      if (!isPlatformError(error)) throw error
      call.fail(error)
      return
    }
    const isProposal = operation.kind === 'propose'
    const ticksLeft = isProposal ? this.#options.proposalTicks() : Number.POSITIVE_INFINITY
    this.#pending.set(id, { group, isProposal, call, parts: [], ticksLeft })
  }

  query(group: number, query: wire.Query): Promise<Page> {
    return this.#queries[query.kind].run(
      () => new Promise((resolve, fail) => this.send(group, query, { complete: (result) => resolve(wire.decodePage(result)), fail })),
    )
  }

  /** Timeouts are counted in ticks, so that a pause of this process does not expire them. */
  tick(): void {
    for (const [id, pending] of this.#pending) if (pending.ticksLeft-- <= 0) this.#abandon(id, pending)
  }

  close(): void {
    this.#stream.end()
    this.onEnd()
  }

  onMessage(frame: Buffer): void {
    const response = wire.decodeResponse(frame)
    if (response.kind === 'status') {
      this.#onStatus(response)
      return
    }
    const pending = this.#pending.get(response.id)
    if (pending === undefined) return
    if (response.kind === 'failure') pending.call.fail(response.error)
    else {
      pending.parts.push(response.bytes)
      if (!response.isLast) return
      pending.call.complete(Buffer.concat(pending.parts))
    }
    this.#pending.delete(response.id)
  }

  onDrain(): void {
    this.#backlogBytes = 0
  }

  onEnd(): void {
    this.#isClosed = true
    this.#terms.clear()
    for (const [id, pending] of this.#pending) this.#abandon(id, pending)
  }

  #onStatus(status: wire.LeaderStatus): void {
    if (status.term === wire.NOT_LEADING) this.depose(status.group)
    else {
      this.#terms.set(status.group, status.term)
      this.#options.onStatus(this, status)
    }
  }

  #write(id: number, group: number, operation: wire.Operation): void {
    const term = this.#terms.get(group)
    if (term === undefined) throw wire.noLeader(group)
    if (this.#backlogBytes > BACKLOG_BYTES_MAX)
      throw new PlatformError(ERROR_CODES.proposalDropped, `node ${this.node} has a backlog of metadata requests; slow down and try again`)
    const frame = wire.encodeRequest({ id, group, term, operation })
    if (!this.#stream.write(frame)) this.#backlogBytes += frame.length
  }

  #abandon(id: number, { group, isProposal, call }: Pending): void {
    this.#pending.delete(id)
    const message = `node ${this.node} did not answer a command for raft group ${group}, which may or may not have been applied`
    call.fail(isProposal ? new PlatformError(ERROR_CODES.outcomeUnknown, message, { detail: { group } }) : wire.noLeader(group))
  }
}
