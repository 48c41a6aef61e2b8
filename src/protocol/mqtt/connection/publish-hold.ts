// SPDX-License-Identifier: Apache-2.0
// Delays a PUBLISH, and the packets behind it, until the client's earlier subscription changes are in effect. Many programs subscribe
// and publish without waiting for SUBACK, and still expect the message or its reply (D-576).
import type { Clock, Timer } from '#base/port/clock'
import type { PacketReader } from '../codec/index.ts'

/** The total delay of one hold. A client may alternate SUBSCRIBE and PUBLISH thousands of times, with its PINGREQ behind them. */
const WAIT_MS_MAX = 1_000
/** Maximum bytes of delayed packets. */
const BYTES_MAX = 64 * 1024

type HeldReader = Pick<PacketReader, 'holdPublishes' | 'releasePublishes' | 'keptBytes'>

interface Changes {
  /** Resolves when no subscription change is pending. */
  settled(): Promise<void>
}

/** Called after each release. Once `isOver` is true, the hold must not be used again. */
type Released = (isOver: boolean) => void

/** Lasts from a subscription change until none is pending, including those among the delayed packets. */
export class PublishHold {
  readonly #reader: HeldReader
  readonly #changes: Changes
  readonly #released: Released
  readonly #timer: Timer
  #isWatching = false
  #isAborted = false

  constructor(clock: Pick<Clock, 'after'>, reader: HeldReader, changes: Changes, released: Released) {
    this.#reader = reader
    this.#changes = changes
    this.#released = released
    this.#timer = clock.after(WAIT_MS_MAX, () => this.abort())
  }

  /** Reports a SUBSCRIBE or UNSUBSCRIBE. */
  changed(): void {
    if (!this.#isAborted) this.#reader.holdPublishes()
    if (this.#isWatching) return
    this.#isWatching = true
    void this.#changes.settled().then(() => this.#settled())
  }

  /** Must be called before a chunk of this size is pushed to the reader. */
  expect(bytes: number): void {
    const { keptBytes } = this.#reader
    if (keptBytes > 0 && keptBytes + bytes > BYTES_MAX) this.abort()
  }

  /** Stops delaying packets for the rest of this hold. */
  abort(): void {
    this.#isAborted = true
    this.#reader.releasePublishes()
    this.#released(false)
  }

  #settled(): void {
    this.#isWatching = false
    this.#reader.releasePublishes()
    const isOver = !this.#isWatching
    if (isOver) this.#timer.cancel()
    this.#released(isOver)
  }
}
