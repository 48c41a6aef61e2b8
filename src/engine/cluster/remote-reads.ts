// SPDX-License-Identifier: Apache-2.0
// Reads records that this node lacks from full replicas.

import { sleep } from '#base/async/sleep'
import type { Clock } from '#base/port/clock'
import type { UnaryHandler } from '#contract/client/cluster/rpc'
import type { EngineClient, KeyReadRequest, LogId, Position, ReadRequest, ReadResult } from '#contract/client/engine-client'
import type { PartitionClient } from '#contract/client/partition-client'
import type { RecordBatch } from '#contract/record/record-batch'
import type { FullReplica } from '../log/replica/backfill.ts'
import type { Range } from '../log/search/last-match.ts'
import { LOG_SERVICE } from './append-stream.ts'
import type { LogCalls } from './log-calls.ts'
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

const RETRY_MS = 100
/** The reads of consumers. Searches have small replies, and copies for a new replica must not miss what a follower has yet to apply. */
const NEAR_CALLS: ReadonlySet<string> = new Set([READ_CALL.page, READ_CALL.key, READ_CALL.exactly])

export class RemoteReads implements LogReads, LogSearches {
  readonly #calls: Pick<LogCalls, 'toHost' | 'toNearest'>
  readonly #clock: Clock

  constructor(calls: Pick<LogCalls, 'toHost' | 'toNearest'>, clock: Clock) {
    this.#calls = calls
    this.#clock = clock
  }

  /** Never reports `atEnd`: the local replica or the feed decides where the log ends. */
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

  async positionAt(log: LogId, timeMs: number, filter?: string): Promise<Position> {
    return decodeBatches(await this.#request(log, READ_CALL.time, encodeReadRequest({ log, timeMs, filter }))).value as Position
  }

  async packedAt(log: LogId, timeMs: number, from: Position = 0): Promise<Position | undefined> {
    return decodeBatches(await this.#request(log, READ_CALL.packed, encodeReadRequest({ log, timeMs, from }))).value as Position | undefined
  }

  async lastMatch(log: LogId, filter: string, range: Range): Promise<Position | undefined> {
    return decodeBatches(await this.#request(log, READ_CALL.match, encodeReadRequest({ log, filter, range }))).value as Position | undefined
  }

  #request(log: LogId, call: string, request: Buffer): Promise<Buffer> {
    return this.#calls[NEAR_CALLS.has(call) ? 'toNearest' : 'toHost'](log, `${LOG_SERVICE}/${call}`, request)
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
      const { log, timeMs, filter } = decodeTimeRequest(request)
      return encodeBatches([], await reads.positionAt(log, timeMs, filter))
    },
  ],
]

export const serveSearches = (searches: LogSearches): readonly (readonly [string, UnaryHandler])[] => [
  [
    READ_CALL.packed,
    async (request) => {
      const { log, timeMs, from } = decodePackedRequest(request)
      return encodeBatches([], await searches.packedAt(log, timeMs, from))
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
