// SPDX-License-Identifier: Apache-2.0
// Calls other nodes that host a log, and retries through failovers. A request may be executed more than once.

import { sleep } from '#base/async/sleep'
import { STOP_PATIENCE_MS } from '#base/component'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES, type ErrorCode } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { NodeId } from '#base/port/peer-transport'
import { AdaptiveDeadlines } from '#contract/client/cluster/adaptive-deadlines'
import type { RpcClient } from '#contract/client/cluster/rpc'
import type { LogId } from '#contract/client/engine-client'
import { NO_LEADER } from './append-lanes.ts'

/** Timeout per node, after which the next one is tried. It grows for a node that misses it, also across calls. */
const CALL_TIMEOUT_MS = 5_000
const RETRY_MS = 100
const TOTAL_TIMEOUT_MS = 10_000
/** Errors after which another node may succeed. */
const RETRIABLE_CODES: ReadonlySet<ErrorCode> = new Set([
  ERROR_CODES.unreachable,
  ERROR_CODES.outcomeUnknown,
  ERROR_CODES.notReady,
  ERROR_CODES.notLeader,
  ERROR_CODES.proposalDropped,
  ERROR_CODES.stopping,
  ERROR_CODES.dataDamaged,
])

export interface LogCallsOptions {
  readonly node: NodeId
  readonly leaderOf: (log: LogId) => NodeId
  /** The other nodes that may have a full replica. */
  readonly hostsOf: (log: LogId) => readonly NodeId[]
  /** A host in this node's zone that has every record known here. */
  readonly nearHostOf?: (log: LogId) => NodeId | undefined
  /** False once retrying is pointless: the log was removed, or this node is stopping. */
  readonly isWanted: (log: LogId) => boolean
  readonly isShuttingDown?: () => boolean
}

/** `call` is 'Service/method'. All methods reject with notReady when no node has answered in time. */
export class LogCalls {
  readonly #client: Pick<RpcClient, 'unary'>
  readonly #clock: Clock
  readonly #options: LogCallsOptions

  constructor(client: Pick<RpcClient, 'unary'>, clock: Clock, options: LogCallsOptions) {
    this.#client = new AdaptiveDeadlines(client, clock)
    this.#clock = clock
    this.#options = options
  }

  toLeader(log: LogId, call: string, request: Buffer): Promise<Buffer> {
    return this.#call(log, call, request, () => [this.#options.leaderOf(log)])
  }

  /** The leader is tried first, because it has everything committed. */
  toHost(log: LogId, call: string, request: Buffer): Promise<Buffer> {
    const { leaderOf, hostsOf } = this.#options
    return this.#call(log, call, request, () => [leaderOf(log), ...hostsOf(log)])
  }

  /** Like `toHost`, but tries this node's zone first. For reads of records, whose replies are large. */
  toNearest(log: LogId, call: string, request: Buffer): Promise<Buffer> {
    const { nearHostOf, leaderOf, hostsOf } = this.#options
    return this.#call(log, call, request, () => [nearHostOf?.(log) ?? NO_LEADER, leaderOf(log), ...hostsOf(log)])
  }

  async #call(log: LogId, call: string, request: Buffer, candidates: () => readonly NodeId[]): Promise<Buffer> {
    const { node: self, leaderOf, isWanted, isShuttingDown } = this.#options
    const sinceMs = this.#clock.monotonic()
    const timeoutMs = (): number => (isShuttingDown?.() === true ? STOP_PATIENCE_MS : TOTAL_TIMEOUT_MS)
    const mayRetry = (): boolean => this.#clock.monotonic() - sinceMs < timeoutMs() && isWanted(log)
    let reason = 'it has no leader'
    do {
      for (const node of new Set(candidates())) {
        if (node === NO_LEADER || node === self) continue
        try {
          return await this.#client.unary(node, call, request, CALL_TIMEOUT_MS)
        } catch (error) {
          if (!isPlatformError(error) || !RETRIABLE_CODES.has(error.code)) throw error
          reason = error.message
        }
        if (!mayRetry()) break
      }
      await sleep(this.#clock, RETRY_MS)
    } while (mayRetry() && leaderOf(log) !== self)
    throw new PlatformError(ERROR_CODES.notReady, `no other node could serve the records of log ${log}: ${reason}`)
  }
}
