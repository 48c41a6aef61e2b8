// SPDX-License-Identifier: Apache-2.0
// Applies the read-order rule to forwarders. A log's ancestors may be forwarded on other nodes, so their progress is
// taken from their saved cursors.

import { CoalescedCall } from '#base/async/coalesced-call'
import { sleep } from '#base/async/sleep'
import { ignoreFailure, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { Barrier, LogId, Position } from '#contract/client/engine-client'
import { type ReadOrder, UNKNOWN_ANCESTOR, unreadAncestor } from '#contract/client/stripe-lineage'
import type { Cursor, CursorStore } from './cursor-store.ts'
import type { ForwardedTopics } from './forwarded-topics.ts'

const POLL_MS = 100
/** A full queue can lag for hours. */
const LAGGING_POLL_MS = 500
/** After this many polls the shared cursor continues, and the targets that must still wait become lagging. */
const SHARED_POLLS_MAX = 50

export interface AncestorDeps {
  readonly clock: Pick<Clock, 'after'>
  readonly lineage: ReadOrder | undefined
  readonly topics: Pick<ForwardedTopics, 'all' | 'coverOf'>
  readonly cursors: Pick<CursorStore, 'load'>
  /** Whether the log has a forwarder on some node. */
  readonly isForwarded: (log: LogId) => boolean
}

export class AncestorCursors {
  readonly #log: LogId
  readonly #deps: AncestorDeps
  readonly #isStopped: () => boolean
  readonly #cursors = new Map<LogId, Cursor>()
  /** The ancestors whose cursors the next load reads. */
  readonly #awaited = new Set<LogId>()
  readonly #loads = new CoalescedCall(() => this.#load())
  #sharedPolls = 0

  constructor(log: LogId, deps: AncestorDeps, isStopped: () => boolean) {
    this.#log = log
    this.#deps = deps
    this.#isStopped = isStopped
  }

  /** The position before which a target may get records, by the cursors loaded so far. */
  limitOf(uid: number): Position {
    return this.#barrierOf(uid)?.from ?? Number.POSITIVE_INFINITY
  }

  /** Where the shared cursor stops for `untilPassed`. */
  get sharedLimit(): Position {
    const barrier = this.#barrierOf(undefined)
    if (barrier === undefined) this.#sharedPolls = 0
    return barrier === undefined || this.#sharedPolls >= SHARED_POLLS_MAX ? Number.POSITIVE_INFINITY : barrier.from
  }

  /** Waits until the shared cursor may read `position`. Rejects if the forwarder stops. */
  async untilPassed(position: Position): Promise<void> {
    while (this.sharedLimit <= position) {
      if (await this.#refresh(undefined)) continue
      this.#sharedPolls++
      await sleep(this.#deps.clock, POLL_MS)
      if (this.#isStopped()) throw new PlatformError(ERROR_CODES.notReady, `log ${this.#log} is forwarded by another node now`)
    }
  }

  /** Waits until a target may get the record at `position`, or the forwarder stops. */
  async untilPassedBy(uid: number, position: Position): Promise<void> {
    while (this.limitOf(uid) <= position && !this.#isStopped())
      if (!(await this.#refresh(uid).catch(ignoreFailure))) await sleep(this.#deps.clock, LAGGING_POLL_MS)
  }

  /** An undefined `uid` selects the shared cursor. */
  #barrierOf(uid: number | undefined): Barrier | undefined {
    const { lineage, topics, isForwarded } = this.#deps
    const position = (log: LogId): Position => {
      if (!isForwarded(log)) return Number.POSITIVE_INFINITY
      const { next = 0, lagging = [] } = this.#cursors.get(log) ?? {}
      return lagging.find(([lagger]) => lagger === uid)?.[1] ?? next
    }
    return unreadAncestor(lineage, this.#log, { position, filters: () => (uid === undefined ? topics.all.cover : topics.coverOf(uid)) })
  }

  /** Loads the cursor of the awaited ancestor, and resolves with whether that has ended the wait for it. */
  async #refresh(uid: number | undefined): Promise<boolean> {
    const { ancestor = UNKNOWN_ANCESTOR } = this.#barrierOf(uid) ?? {}
    if (ancestor === UNKNOWN_ANCESTOR) return false
    this.#awaited.add(ancestor)
    await this.#loads.join()
    return this.#barrierOf(uid)?.ancestor !== ancestor
  }

  async #load(): Promise<void> {
    const logs = [...this.#awaited]
    this.#awaited.clear()
    for (const log of logs) this.#cursors.set(log, await this.#deps.cursors.load(log))
  }
}
