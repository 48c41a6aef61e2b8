// SPDX-License-Identifier: Apache-2.0
// Defers the release of deduplication sequences by one minute. Two brokers may publish the same will or delayed message, and the log
// discards the late copy only while it knows the sequence. A stopping broker transfers its pending releases to another (D-517).
// Sequences leaked by a crash are freed when the session ends.
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock, Timer } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { LogId } from '#contract/client/engine-client'
import type { ShardSequences } from '../directory/shard-store.ts'
import type { DeferredRelease, SequenceTransfer } from './sequence-transfer.ts'

/** Longer than any broker keeps retrying an append. */
const DELAY_MS = 60_000
/** Maximum releases started per event-loop turn. */
const TURN_MAX = 1_000

interface PendingRelease {
  readonly atMs: number
  readonly release: DeferredRelease
}

export class DeferredReleases implements Pick<ShardSequences, 'release' | 'forget'> {
  readonly #store: Pick<ShardSequences, 'release' | 'forget'>
  readonly #transfer: Pick<SequenceTransfer, 'transfer'>
  readonly #clock: Clock
  readonly #logger: Logger
  /** Sorted by due time. */
  readonly #waiting: PendingRelease[] = []
  #timer: Timer | undefined
  #isStopped = false

  constructor(
    store: Pick<ShardSequences, 'release' | 'forget'>,
    transfer: Pick<SequenceTransfer, 'transfer'>,
    clock: Clock,
    logger: Logger,
  ) {
    this.#store = store
    this.#transfer = transfer
    this.#clock = clock
    this.#logger = logger
  }

  async release(publisher: number, sequence: number, log: LogId | undefined): Promise<boolean> {
    this.#defer({ publisher, sequence, log })
    return true
  }

  async forget(publishers: readonly number[]): Promise<void> {
    for (const publisher of publishers) this.#defer({ publisher })
  }

  /** Accepts the releases of a stopping broker and restarts their delay. Throws `stopping` if this broker has stopped too. */
  takeOver(releases: readonly DeferredRelease[]): void {
    if (this.#isStopped) throw new PlatformError(ERROR_CODES.stopping, 'the broker of this node has stopped')
    for (const release of releases) this.#defer(release)
  }

  /** Call it when this broker publishes nothing more. Sequences are released early only when no other broker can be publishing either. */
  async stop(): Promise<void> {
    this.#isStopped = true
    this.#timer?.cancel()
    const { left, othersMayPublish } = await this.#transfer.transfer(this.#waiting.splice(0).map(({ release }) => release))
    if (!othersMayPublish) await this.#releaseNow(left)
    else if (left.length > 0)
      this.#logger.log('info', 'no other broker could be reached: sequences stay with their logs', { count: left.length })
  }

  #defer(release: DeferredRelease): void {
    this.#waiting.push({ atMs: this.#clock.monotonic() + DELAY_MS, release })
    if (this.#waiting.length === 1) this.#arm()
  }

  #arm(): void {
    const [first] = this.#waiting
    if (first === undefined || this.#isStopped) return
    this.#timer = this.#clock.after(Math.max(0, first.atMs - this.#clock.monotonic()), this.#fire)
  }

  readonly #fire = (): void => {
    const nowMs = this.#clock.monotonic()
    const count = this.#waiting.findIndex(({ atMs }, at) => atMs > nowMs || at === TURN_MAX)
    void this.#releaseNow(this.#waiting.splice(0, count === -1 ? this.#waiting.length : count).map(({ release }) => release))
    this.#arm()
  }

  async #releaseNow(releases: readonly DeferredRelease[]): Promise<void> {
    const calls: Promise<unknown>[] = []
    const ended: number[] = []
    for (const { publisher, sequence, log } of releases) {
      if (sequence === undefined) ended.push(publisher)
      else calls.push(this.#store.release(publisher, sequence, log))
    }
    for (let at = 0; at < ended.length; at += TURN_MAX) calls.push(this.#store.forget(ended.slice(at, at + TURN_MAX)))
    for (const outcome of await Promise.allSettled(calls)) {
      if (outcome.status === 'fulfilled') continue
      if (!isPlatformError(outcome.reason)) throw outcome.reason
      this.#logger.log('debug', 'a sequence stays with its log until the session ends', { reason: outcome.reason.message })
    }
  }
}
