// SPDX-License-Identifier: Apache-2.0
// Reads deferred packed records for QoS 0 subscribers, which have no cursor of their own. A backlog is a position in a log, so it holds no messages (D-995).

import { sleep } from '#base/async/sleep'
import { ERROR_CODES } from '#base/error-code'
import type { Ports } from '#base/port/ports'
import { RateLimitedLog } from '#base/rate-limited-log'
import type { LogId, Position } from '#contract/client/engine-client'
import type { DeferredReader, DeferredSink } from '../delivery/delivery.ts'
import { type FollowerDeps, LogFollower } from './log-follower.ts'

/** Pages of one log before the next log is served. Switching more often would evict unpacked records before they are used. */
const PAGES_EACH = 32
const BACKPRESSURE_MS = 5
/** How long a log that is temporarily unreadable leaves the others to be served. */
const RETRY_MS = 1_000
const WARNING_INTERVAL_MS = 10_000

export class DeferredReads implements DeferredReader {
  readonly #deps: FollowerDeps & Pick<Ports, 'clock'>
  readonly #missed: RateLimitedLog
  /** In round-robin order. Only the first is reading. */
  readonly #followers = new Map<LogId, LogFollower>()
  /** The topics that were deferred in each log that is being read. A log of shared partitions has many. */
  readonly #topics = new Map<LogId, Set<string>>()
  /** The logs that wait for a retry. */
  readonly #paused = new Set<LogId>()

  constructor(ports: Pick<Ports, 'clock' | 'logger'>, store: FollowerDeps['store']) {
    this.#deps = { clock: ports.clock, store, reads: undefined }
    this.#missed = new RateLimitedLog(ports, 'warn', 'QoS 0 subscribers miss messages of a partition', WARNING_INTERVAL_MS)
  }

  has(log: LogId): boolean {
    return this.#followers.has(log) || this.#paused.has(log)
  }

  /** Reads from `from` until it reaches the end of the log. If the log is being read already, the sink's topics are added. */
  add(log: LogId, from: Position, sink: DeferredSink): void {
    const topics = this.#topics.get(log) ?? new Set<string>()
    for (const topic of sink.topics) if (sink.isWanted(topic)) topics.add(topic)
    if (this.has(log) || topics.size === 0) return
    this.#topics.set(log, topics)
    const { clock, store } = this.#deps
    const isWanted = (): boolean => {
      for (const topic of topics) if (sink.isWanted(topic)) return true
      return false
    }
    let pages = 0
    let requested = { filters: [...topics], end: from }
    const follower: LogFollower = new LogFollower(this.#deps, log, from, {
      hasCredit: () => pages < PAGES_EACH && !this.#paused.has(log) && isWanted(),
      request: () => {
        requested = { filters: topics.size > requested.filters.length ? [...topics] : requested.filters, end: store.extent(log).end }
        return { filters: requested.filters }
      },
      take: async (page) => {
        pages++
        // The page lacks the topics that were added during the read, whose records follow the end at that time.
        const next = topics.size > requested.filters.length ? Math.min(page.next, requested.end) : page.next
        for (const batch of page.batches) if (batch.basePosition < next) sink.deliver(batch)
        await new Promise<void>((resolve) => clock.endOfTurn(resolve))
        while (sink.isCongested()) await sleep(clock, BACKPRESSURE_MS)
        return next
      },
      lost: (count) => this.#missed.log({ log, count, reason: 'retention removed them' }),
      failed: ({ code, message }) => {
        if (code === ERROR_CODES.notReady) this.#paused.add(log)
        else {
          // Retries would hold back the live messages of this log for good.
          this.#missed.log({ log, reason: message })
          follower.stop()
        }
      },
      idle: () => {
        pages = 0
        this.#followers.delete(log)
        if (this.#paused.has(log)) clock.after(RETRY_MS, () => this.#enqueue(log, follower))
        else if (follower.isBehind && isWanted()) this.#followers.set(log, follower)
        else this.#topics.delete(log)
        this.#followers.values().next().value?.wake()
      },
    })
    this.#enqueue(log, follower)
  }

  #enqueue(log: LogId, follower: LogFollower): void {
    this.#paused.delete(log)
    this.#followers.set(log, follower)
    if (this.#followers.size === 1) follower.wake()
  }
}
