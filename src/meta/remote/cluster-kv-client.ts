// SPDX-License-Identifier: Apache-2.0
// A key-value client that fails over between nodes. Writes carry a client session and a sequence number, so a write with an unknown
// outcome can be retried without being applied twice.
import { must } from '#base/assert'
import { sleep } from '#base/async/sleep'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { NodeId } from '#base/port/peer-transport'
import type {
  KvAttempt,
  KvCallOptions,
  KvClient,
  KvGetReply,
  KvRangeReply,
  KvRangeRequest,
  KvReadOptions,
  KvTransaction,
  KvTransactionReply,
  KvWatch,
  KvWatchRequest,
  KvWriteOptions,
} from '#contract/client/kv-client'
import { KvWrites } from '../kv-writes.ts'
import { ClusterKvWatch } from './cluster-kv-watch.ts'
import { SequenceWindow } from './sequence-window.ts'

const DEADLINE_MS = 10_000
const RETRY_DELAY_MS = 50
/** Timeout per attempt when other nodes are available. */
const ATTEMPT_MS_MAX = 3000

export class ClusterKvClient extends KvWrites implements KvClient {
  readonly #nodes: ReadonlyMap<NodeId, KvClient>
  readonly #order: readonly NodeId[]
  readonly #clock: Clock
  #preferred: NodeId
  #session: Promise<SequenceWindow> | undefined

  /** `nodes` are the nodes with a replica, in order of preference. */
  constructor(nodes: ReadonlyMap<NodeId, KvClient>, clock: Clock) {
    super()
    this.#nodes = nodes
    this.#order = [...nodes.keys()]
    this.#clock = clock
    this.#preferred = must(this.#order[0], 'a cluster has a node')
  }

  get(key: Buffer, options: KvReadOptions = {}): Promise<KvGetReply> {
    return this.#withRetries(options, (node, deadlineMs) => node.get(key, { ...options, deadlineMs }))
  }

  range(request: KvRangeRequest, options: KvReadOptions = {}): Promise<KvRangeReply> {
    return this.#withRetries(options, (node, deadlineMs) => node.range(request, { ...options, deadlineMs }))
  }

  async transaction(transaction: KvTransaction, options: KvWriteOptions = {}): Promise<KvTransactionReply> {
    if (options.attempt !== undefined) return this.#sendAttempt(transaction, options.attempt, options)
    const deadlineAtMs = this.#clock.monotonic() + (options.deadlineMs ?? DEADLINE_MS)
    for (;;) {
      const session = await this.#currentSession(deadlineAtMs)
      const sequence = await session.acquire()
      const trace = { unknown: false }
      try {
        const attempt = { session: session.id, sequence }
        return await this.#sendAttempt(transaction, attempt, { deadlineMs: deadlineAtMs - this.#clock.monotonic() }, trace)
      } catch (error) {
        if (!isPlatformError(error, ERROR_CODES.sessionExpired)) throw error
        this.#session = undefined
        if (trace.unknown)
          throw new PlatformError(ERROR_CODES.outcomeUnknown, 'the session ended before the outcome of a write was known', { cause: error })
      } finally {
        session.release(sequence)
      }
    }
  }

  watch(request: KvWatchRequest): KvWatch {
    return new ClusterKvWatch(
      request,
      (at) => this.#preferredNode().watch(at),
      () => this.#failOver(undefined),
      this.#clock,
    )
  }

  openSession(options: KvCallOptions = {}): Promise<number> {
    return this.#withRetries(options, (node, deadlineMs) => node.openSession({ deadlineMs }))
  }

  #sendAttempt(
    transaction: KvTransaction,
    attempt: KvAttempt,
    options: KvCallOptions,
    trace?: { unknown: boolean },
  ): Promise<KvTransactionReply> {
    return this.#withRetries(options, (node, deadlineMs) => node.transaction(transaction, { attempt, deadlineMs }), trace)
  }

  /** `call` must be safe to retry: a read, opening a session, or a write with a sequence number. */
  async #withRetries<T>(
    options: KvCallOptions,
    call: (node: KvClient, deadlineMs: number) => Promise<T>,
    trace = { unknown: false },
  ): Promise<T> {
    const deadlineAtMs = this.#clock.monotonic() + (options.deadlineMs ?? DEADLINE_MS)
    for (let failures = 1; ; failures++) {
      const leftMs = deadlineAtMs - this.#clock.monotonic()
      try {
        return await call(this.#preferredNode(), this.#order.length === 1 ? leftMs : Math.min(leftMs, ATTEMPT_MS_MAX))
      } catch (error) {
        if (!isPlatformError(error) || !RETRIABLE.includes(error.code)) throw error
        trace.unknown ||= error.code === ERROR_CODES.outcomeUnknown
        this.#failOver(error)
        if (this.#clock.monotonic() + RETRY_DELAY_MS >= deadlineAtMs) throw trace.unknown ? unknownBecause(error) : error
      }
      // Try every node before pausing: most failures affect only one.
      if (failures % this.#order.length === 0) await sleep(this.#clock, RETRY_DELAY_MS)
    }
  }

  /** Switches to the leader named in the error, or else to the next node. */
  #failOver(error: PlatformError | undefined): void {
    const leader = error?.detail['leader']
    const isHint = typeof leader === 'number' && leader !== this.#preferred && this.#nodes.has(leader)
    const after = this.#order[(this.#order.indexOf(this.#preferred) + 1) % this.#order.length]
    this.#preferred = isHint ? leader : must(after, 'the index is below the length')
  }

  #preferredNode(): KvClient {
    return must(this.#nodes.get(this.#preferred), 'the preferred node is one of those there are')
  }

  #currentSession(deadlineAtMs: number): Promise<SequenceWindow> {
    this.#session ??= this.openSession({ deadlineMs: deadlineAtMs - this.#clock.monotonic() }).then(
      (id) => new SequenceWindow(id),
      (error: unknown) => {
        this.#session = undefined
        throw error
      },
    )
    return this.#session
  }
}

const RETRIABLE: readonly unknown[] = [
  ERROR_CODES.notLeader,
  ERROR_CODES.notReady,
  ERROR_CODES.unreachable,
  ERROR_CODES.stopping,
  ERROR_CODES.proposalDropped,
  ERROR_CODES.outcomeUnknown,
]

const unknownBecause = (cause: PlatformError): PlatformError =>
  cause.code === ERROR_CODES.outcomeUnknown
    ? cause
    : new PlatformError(ERROR_CODES.outcomeUnknown, 'an attempt got no response and every retry failed', { cause })
