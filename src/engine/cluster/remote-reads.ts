// SPDX-License-Identifier: Apache-2.0
// Reads records that this node lacks from full replicas. The leader is tried first, because it has everything committed.

import { sleep } from '#base/async/sleep'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES, type ErrorCode } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { NodeId } from '#base/port/peer-transport'
import type { RpcClient, UnaryHandler } from '#contract/client/cluster/rpc'
import type { EngineClient, KeyReadRequest, LogId, Position, ReadRequest, ReadResult } from '#contract/client/engine-client'
import type { PartitionClient } from '#contract/client/partition-client'
import type { RecordBatch } from '#contract/record/record-batch'
import type { FullReplica } from '../log/replica/backfill.ts'
import type { Range } from '../log/search/last-match.ts'
import { LOG_SERVICE } from './append-stream.ts'
import {
  decodeAllRequest,
  decodeBatches,
  decodeKeyRequest,
  decodeMatchRequest,
  decodePackedRequest,
  decodePage,
  decodePageRequest,
  decodePositionsRequest,
  decodeTimeRequest,
  encodeBatches,
  encodeKeyRequest,
  encodePage,
  encodeReadRequest,
  READ_CALL,
} from './read-wire.ts'

export type LogReads = Pick<EngineClient, 'read' | 'readKey' | 'fetch' | 'positionAt'> & FullReplica

/** Searches that need all records of a log. */
export interface LogSearches extends Pick<PartitionClient, 'packedAt'> {
  /** Position after the last record of the range whose topic matches; undefined when there is none. */
  lastMatch(log: LogId, filter: string, range: Range): Promise<Position | undefined>
}

/** Timeout per node, after which the next one is tried. */
const CALL_TIMEOUT_MS = 5_000
const RETRY_MS = 100
const READ_TIMEOUT_MS = 10_000
/** Errors after which another node may succeed. */
const RETRIABLE_CODES: ReadonlySet<ErrorCode> = new Set([
  ERROR_CODES.unreachable,
  ERROR_CODES.outcomeUnknown,
  ERROR_CODES.notReady,
  ERROR_CODES.notLeader,
  ERROR_CODES.stopping,
  ERROR_CODES.dataDamaged,
])

export interface RemoteReadsOptions {
  /** Returns 0 if no leader is known. */
  readonly leaderOf: (log: LogId) => NodeId
  /** Nodes that may have the records. */
  readonly storageNodes: () => readonly NodeId[]
}

export class RemoteReads implements LogReads, LogSearches {
  readonly #client: Pick<RpcClient, 'unary'>
  readonly #clock: Clock
  readonly #options: RemoteReadsOptions

  constructor(client: Pick<RpcClient, 'unary'>, clock: Clock, options: RemoteReadsOptions) {
    this.#client = client
    this.#clock = clock
    this.#options = options
  }

  /** Never reports `atEnd`: only the local replica decides where the log ends. */
  async read(request: ReadRequest): Promise<ReadResult> {
    const page = decodePage(await this.#request(request.log, READ_CALL.page, encodeReadRequest(request)))
    // The other replica was behind.
    if (page.next <= request.from) await sleep(this.#clock, RETRY_MS)
    return { ...page, atEnd: false }
  }

  async readKey(request: KeyReadRequest): Promise<ReadResult> {
    return decodePage(await this.#request(request.log, READ_CALL.key, encodeKeyRequest(request)))
  }

  async readAll(log: LogId, from: Position, bytesMax: number): Promise<ReadResult> {
    const page = decodePage(await this.#request(log, READ_CALL.all, encodeReadRequest({ log, from, bytesMax })))
    if (page.next <= from) await sleep(this.#clock, RETRY_MS)
    return page
  }

  async fetch(log: LogId, positions: readonly Position[]): Promise<readonly RecordBatch[]> {
    return decodeBatches(await this.#request(log, READ_CALL.exactly, encodeReadRequest({ log, positions }))).batches
  }

  async positionAt(log: LogId, timeMs: number): Promise<Position> {
    return decodeBatches(await this.#request(log, READ_CALL.time, encodeReadRequest({ log, timeMs }))).value as Position
  }

  async packedAt(log: LogId, timeMs: number): Promise<Position | undefined> {
    return decodeBatches(await this.#request(log, READ_CALL.packed, encodeReadRequest({ log, timeMs }))).value as Position | undefined
  }

  async lastMatch(log: LogId, filter: string, range: Range): Promise<Position | undefined> {
    return decodeBatches(await this.#request(log, READ_CALL.match, encodeReadRequest({ log, filter, range }))).value as Position | undefined
  }

  /** Rejects with notReady when no node has answered in time. */
  async #request(log: LogId, call: string, request: Buffer): Promise<Buffer> {
    const deadlineMs = this.#clock.monotonic() + READ_TIMEOUT_MS
    for (;;) {
      const leader = this.#options.leaderOf(log)
      const storageNodes = this.#options.storageNodes()
      let reason = 'the cluster has no other node'
      for (const node of leader === 0 ? storageNodes : [leader, ...storageNodes.filter((other) => other !== leader)]) {
        try {
          return await this.#client.unary(node, `${LOG_SERVICE}/${call}`, request, CALL_TIMEOUT_MS)
        } catch (error) {
          if (!isPlatformError(error) || !RETRIABLE_CODES.has(error.code)) throw error
          reason = error.message
        }
        if (this.#clock.monotonic() >= deadlineMs) break
      }
      if (this.#clock.monotonic() >= deadlineMs)
        throw new PlatformError(ERROR_CODES.notReady, `no other node could serve the records of log ${log}: ${reason}`)
      await sleep(this.#clock, RETRY_MS)
    }
  }
}

/** RPC handlers for remote reads. They serve only local records and never forward. */
export const serveReads = (reads: LogReads): readonly (readonly [string, UnaryHandler])[] => [
  [READ_CALL.page, async (request) => encodePage(await reads.read(decodePageRequest(request)))],
  [
    READ_CALL.all,
    async (request) => {
      const { log, from, bytesMax } = decodeAllRequest(request)
      return encodePage(await reads.readAll(log, from, bytesMax))
    },
  ],
  [READ_CALL.key, async (request) => encodePage(await reads.readKey(decodeKeyRequest(request)))],
  [
    READ_CALL.exactly,
    async (request) => {
      const { log, positions } = decodePositionsRequest(request)
      return encodeBatches(await reads.fetch(log, positions))
    },
  ],
  [
    READ_CALL.time,
    async (request) => {
      const { log, timeMs } = decodeTimeRequest(request)
      return encodeBatches([], await reads.positionAt(log, timeMs))
    },
  ],
]

export const serveSearches = (searches: LogSearches): readonly (readonly [string, UnaryHandler])[] => [
  [
    READ_CALL.packed,
    async (request) => {
      const { log, timeMs } = decodePackedRequest(request)
      return encodeBatches([], await searches.packedAt(log, timeMs))
    },
  ],
  [
    READ_CALL.match,
    async (request) => {
      const { log, filter, range } = decodeMatchRequest(request)
      return encodeBatches([], await searches.lastMatch(log, filter, range))
    },
  ],
]
