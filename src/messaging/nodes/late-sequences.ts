// SPDX-License-Identifier: Apache-2.0
// Lets go of sequences a minute later than asked for. In a cluster two brokers may try to publish the same will or delayed message: a late copy still finds its sequence in the log, and is not stored.
// A broker that stops hands what still waits to another one (D-517). What a crash keeps from being released goes with the end of the session.
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock, Timer } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { LogId } from '#contract/client/engine-client'
import type { ShardSequences } from '../directory/shard-store.ts'
import type { LateRelease, SequenceHandover } from './sequence-handover.ts'

/** Longer than anybody goes on trying to append what another one has appended. */
const LATE_MS = 60_000
/** Releases that are begun in one turn of the event loop. */
const TURN_MAX = 1_000

interface Waiting {
  readonly atMs: number
  readonly release: LateRelease
}

export class LateSequences implements Pick<ShardSequences, 'release' | 'forget'> {
  readonly #store: Pick<ShardSequences, 'release' | 'forget'>
  readonly #handover: Pick<SequenceHandover, 'handOver'>
  readonly #clock: Clock
  readonly #logger: Logger
  /** In the order of their times. */
  readonly #waiting: Waiting[] = []
  #timer: Timer | undefined
  #isStopped = false

  constructor(
    store: Pick<ShardSequences, 'release' | 'forget'>,
    handover: Pick<SequenceHandover, 'handOver'>,
    clock: Clock,
    logger: Logger,
  ) {
    this.#store = store
    this.#handover = handover
    this.#clock = clock
    this.#logger = logger
  }

  async release(publisher: number, sequence: number, log: LogId | undefined): Promise<boolean> {
    this.#later({ publisher, sequence, log })
    return true
  }

  async forget(publishers: readonly number[]): Promise<void> {
    for (const publisher of publishers) this.#later({ publisher })
  }

  /** Takes the releases of a broker that stops; their minute begins anew. Throws `stopping` when this broker has stopped too. */
  takeOver(releases: readonly LateRelease[]): void {
    if (this.#isStopped) throw new PlatformError(ERROR_CODES.stopping, 'the broker of this node has stopped')
    for (const release of releases) this.#later(release)
  }

  /** Call it when this broker publishes nothing more. Sequences are released early only when no other broker can be publishing either. */
  async stop(): Promise<void> {
    this.#isStopped = true
    this.#timer?.cancel()
    const { left, othersMayPublish } = await this.#handover.handOver(this.#waiting.splice(0).map(({ release }) => release))
    if (!othersMayPublish) await this.#letGo(left)
    else if (left.length > 0)
      this.#logger.log('info', 'no other broker could be reached: sequences stay with their logs', { count: left.length })
  }

  #later(release: LateRelease): void {
    this.#waiting.push({ atMs: this.#clock.monotonic() + LATE_MS, release })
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
    void this.#letGo(this.#waiting.splice(0, count === -1 ? this.#waiting.length : count).map(({ release }) => release))
    this.#arm()
  }

  async #letGo(releases: readonly LateRelease[]): Promise<void> {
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
