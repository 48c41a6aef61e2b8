// SPDX-License-Identifier: Apache-2.0
// Serves the meta groups that this node leads to their remote clients, over one stream per client.
//
// The host announces each leadership with its term, and executes a request only in the term that the request names. It never forwards,
// and a client's new stream ends its previous one. A client's proposals therefore enter the log in the order sent, or not at all.
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { NodeId } from '#base/port/peer-transport'
import type { DuplexHandler, DuplexListener, RpcDuplex, RpcService } from '#contract/client/cluster/rpc'
import type { RaftGroup, StateMachine } from '#raft'
import { encodeReply } from '../../codec/reply-codec.ts'
import { ZERO_COUNTERS } from './group-access.ts'
import { runQuery } from './group-queries.ts'
import * as wire from './group-wire.ts'
import type { LocalGroup } from './local-group.ts'

/** Results are split, because one may exceed the frame limit: the reply to an open holds all of a session's subscriptions. */
const FRAME_BYTES = 1 << 18
/** Concurrent queries and barriers per client. Clients limit themselves to fewer. */
const READS_MAX = 1024
const NO_BYTES = Buffer.alloc(0)

export interface ServedReplica {
  readonly local: LocalGroup<Pick<RaftGroup, 'id' | 'isLeader' | 'term' | 'propose' | 'readIndex'>>
  readonly machine: Pick<StateMachine, 'validateProposal'>
}

export class GroupServer {
  readonly #replicas = new Map<number, ServedReplica>()
  readonly #connections = new Map<NodeId, ClientConnection>()

  rpcService(): RpcService {
    const accept: DuplexHandler = (stream, { nodeId }) => {
      this.#connections.get(nodeId)?.close()
      const connection = new ClientConnection(stream, this.#replicas, () => this.#connections.delete(nodeId))
      this.#connections.set(nodeId, connection)
      connection.announceAll()
      return connection
    }
    return { unary: new Map(), serverStream: new Map(), duplex: new Map([[wire.GROUP_METHOD, accept]]) }
  }

  add(replica: ServedReplica): void {
    this.#replicas.set(replica.local.id, replica)
  }

  remove(group: number): void {
    this.#replicas.delete(group)
    for (const connection of this.#connections.values()) connection.announce(group)
  }

  /** Sends every client the leaderships and counters that have changed. */
  announce(): void {
    for (const connection of this.#connections.values()) connection.announceAll()
  }
}

class ClientConnection implements DuplexListener {
  readonly onEnd: () => void
  readonly #stream: RpcDuplex
  readonly #replicas: ReadonlyMap<number, ServedReplica>
  readonly #announced = new Map<number, wire.LeaderStatus>()
  #reads = 0
  #isBackpressured = false

  constructor(stream: RpcDuplex, replicas: ReadonlyMap<number, ServedReplica>, onEnd: () => void) {
    this.#stream = stream
    this.#replicas = replicas
    this.onEnd = onEnd
  }

  close(): void {
    this.#stream.end()
  }

  announceAll(): void {
    if (!this.#isBackpressured) for (const group of this.#replicas.keys()) this.announce(group)
  }

  announce(group: number): void {
    const local = this.#replicas.get(group)?.local
    const [term, counters] = local?.isLeader === true ? [local.raft.term, local.counters] : [wire.NOT_LEADING, ZERO_COUNTERS]
    const last = this.#announced.get(group)
    if (last?.term === term && last.counters === counters) return
    const status = { kind: 'status', group, term, counters } as const
    this.#announced.set(group, status)
    this.#send(status)
  }

  onMessage(frame: Buffer): void {
    const request = wire.decodeRequest(frame)
    const { operation } = request
    try {
      if (operation.kind === 'propose') this.#propose(request, operation.data)
      else this.#read(request, operation.kind === 'barrier' ? undefined : operation).catch((error: unknown) => this.#fail(request, error))
    } catch (error) {
      this.#fail(request, error)
    }
  }

  onDrain(): void {
    this.#isBackpressured = false
    this.#stream.resume()
  }

  #leaderFor({ group, term }: wire.GroupRequest): ServedReplica {
    const replica = this.#replicas.get(group)
    if (replica?.local.isLeader !== true || replica.local.raft.term !== term) throw wire.noLeader(group)
    return replica
  }

  #propose(request: wire.GroupRequest, data: Buffer): void {
    const { local, machine } = this.#leaderFor(request)
    try {
      machine.validateProposal?.(data)
    } catch (error) {
      throw isPlatformError(error) ? new PlatformError(ERROR_CODES.invalid, `raft group ${local.id} refused a malformed command`) : error
    }
    // The log keeps the entry, which must not pin the stream's buffer.
    local.raft.propose(Buffer.from(data), {
      term: request.term,
      committed: (_index, replies) => this.#reply(request, encodeReply(replies)),
      failed: (error) => this.#fail(request, error),
    })
  }

  /** Runs a query, or a barrier if there is none. */
  async #read(request: wire.GroupRequest, query: wire.Query | undefined): Promise<void> {
    const { local } = this.#leaderFor(request)
    if (this.#reads >= READS_MAX) throw new PlatformError(ERROR_CODES.proposalDropped, 'too many concurrent metadata reads; try again')
    this.#reads++
    try {
      const page = query === undefined ? await local.readIndex() : await runQuery(local, query)
      // A replica that was deposed meanwhile may be ahead of the next leader's state, or partly deleted.
      this.#leaderFor(request)
      this.#reply(request, page === undefined ? NO_BYTES : wire.encodePage(page))
    } finally {
      this.#reads--
    }
  }

  /** The counters go first, so that the client has them when the request completes. */
  #reply({ id, group }: wire.GroupRequest, result: Buffer): void {
    this.announce(group)
    for (let at = 0, isLast = false; !isLast; at += FRAME_BYTES) {
      isLast = at + FRAME_BYTES >= result.length
      this.#send({ kind: 'result', id, isLast, bytes: result.subarray(at, at + FRAME_BYTES) })
    }
  }

  #fail({ id, group }: wire.GroupRequest, error: unknown): void {
    if (!isPlatformError(error)) throw error
    // `stopping` would tell the client that its own node is stopping.
    this.#send({ kind: 'failure', id, error: error.code === ERROR_CODES.stopping ? wire.noLeader(group) : error })
  }

  #send(response: wire.GroupResponse): void {
    if (this.#stream.write(wire.encodeResponse(response))) return
    this.#isBackpressured = true
    this.#stream.pause()
  }
}
