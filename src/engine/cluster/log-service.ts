// SPDX-License-Identifier: Apache-2.0
// The RPC service for peers: appends, fences, remote reads, sequences, the feed, forwarding and the retained message barrier.
import { readUint64, writeUint64 } from '#base/binary/bytes'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { DuplexHandler, DuplexListener, RpcDuplex, RpcPeer, RpcService, UnaryHandler } from '#contract/client/cluster/rpc'
import type { LogId, Position } from '#contract/client/engine-client'
import type { Fence } from '../log/append/append-number.ts'
import type { LocalReplica } from './append-lanes.ts'
import { WRITE_STREAM } from './append-stream.ts'
import { type AppendReply, decodeRequest, encodeReplies } from './append-wire.ts'
import { decodeFences, FENCE_CALL } from './fences.ts'
import { PAGE_STREAM, serveOtherPages, servePages } from './page-streams.ts'
import { type LogReads, type LogSearches, serveReads, serveSearches } from './remote-reads.ts'

export const RETAINED_CALL = 'retainedUpTo'

/** This node's logs, as the RPC service uses them. Appends, fences and barriers succeed only on a log's leader. */
export interface LedLogs {
  /** Undefined when there is no such log. */
  replicaOf(log: LogId): LocalReplica | undefined
  /** Waits until the retained messages before `position` are in the metadata. Rejects with notLeader on a follower. */
  retainedUpTo(log: LogId, position: Position): Promise<void>
  /** Undefined on a node that keeps no records. */
  readonly reads: LogReads | undefined
  readonly searches: LogSearches
}

/** The handlers that other components contribute. */
export interface OtherHandlers {
  readonly unary: readonly (readonly [string, UnaryHandler])[]
  readonly duplex: readonly (readonly [string, DuplexHandler])[]
}

export const createLogService = (logs: LedLogs, others: OtherHandlers): RpcService => ({
  unary: new Map<string, UnaryHandler>([
    ...others.unary,
    ...(logs.reads === undefined ? [] : serveReads(logs.reads)),
    ...serveSearches(logs.searches),
    [
      RETAINED_CALL,
      async (request) => {
        const { log, position } = decodeLogPosition(request)
        await logs.retainedUpTo(log, position)
        return NOTHING
      },
    ],
    [
      FENCE_CALL,
      async (request) => {
        const { log, fences } = decodeFences(request)
        await fenceLocally(logs, log, fences)
        return NOTHING
      },
    ],
  ]),
  serverStream: new Map(),
  duplex: new Map<string, DuplexHandler>([
    [WRITE_STREAM, (stream, peer) => new PeerWriter(stream, peer, logs)],
    ...(logs.reads === undefined ? [] : [[PAGE_STREAM, servePages(logs.reads)] as const, ...serveOtherPages(serveReads(logs.reads))]),
    ...others.duplex,
  ]),
})

const NOTHING = Buffer.alloc(0)

/** Rejects with notLeader on a follower, or if the log is not known yet. */
export async function fenceLocally(logs: LedLogs, log: LogId, fences: readonly Fence[]): Promise<void> {
  const replica = logs.replicaOf(log)
  if (replica === undefined) throw new PlatformError(ERROR_CODES.notLeader, `log ${log} is not known to this node`)
  await replica.fence(fences)
}

/** Serves the append stream of one peer. */
class PeerWriter implements DuplexListener {
  readonly #stream: RpcDuplex
  readonly #peer: RpcPeer
  readonly #logs: LedLogs
  #replies: AppendReply[] = []
  #isEnded = false

  constructor(stream: RpcDuplex, peer: RpcPeer, logs: LedLogs) {
    this.#stream = stream
    this.#peer = peer
    this.#logs = logs
  }

  onMessage(frame: Buffer): void {
    const { log, boot, number, lowest, batch } = decodeRequest(frame)
    const replica = this.#logs.replicaOf(log)
    // A node that just started may not know the log yet. If the log was removed, the writer learns that from the catalogue.
    if (replica === undefined) this.#reply({ log, number, outcome: { kind: 'refused', reason: 'notLeader' } })
    else
      replica.appendNumbered({ node: this.#peer.nodeId, boot, number, lowest }, batch, (outcome) => this.#reply({ log, number, outcome }))
  }

  onDrain(): void {}

  onEnd(): void {
    this.#isEnded = true
  }

  /** Replies in the same tick share a frame. */
  #reply(reply: AppendReply): void {
    this.#replies.push(reply)
    if (this.#replies.length > 1) return
    queueMicrotask(() => {
      const replies = this.#replies
      this.#replies = []
      if (!this.#isEnded) this.#stream.write(encodeReplies(replies))
    })
  }
}

export function encodeLogPosition(log: LogId, position: Position): Buffer {
  const bytes = Buffer.allocUnsafe(12)
  bytes.writeUInt32BE(log, 0)
  writeUint64(bytes, position, 4)
  return bytes
}

function decodeLogPosition(bytes: Buffer): { readonly log: LogId; readonly position: Position } {
  if (bytes.length !== 12) throw new PlatformError(ERROR_CODES.dataDamaged, 'a log position must have 12 bytes')
  return { log: bytes.readUInt32BE(0), position: readUint64(bytes, 4) }
}
