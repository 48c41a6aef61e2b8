// SPDX-License-Identifier: Apache-2.0
// Lets a PUBLISH, and all behind it, wait until the subscriptions that its client has changed before are in force. Programs subscribe and publish without waiting for
// SUBACK, and expect their own message, or the answer to it (D-576).
import type { Clock, Timer } from '#base/port/clock'
import type { PacketReader } from '../codec/index.ts'

/** For all waits of one hold together: a client may subscribe and publish in turn thousands of times, and its PINGREQ is behind all that. */
const WAIT_MS_MAX = 1_000
/** Of packets that wait. */
const BYTES_MAX = 64 * 1024

type HeldReader = Pick<PacketReader, 'holdPublishes' | 'releasePublishes' | 'keptBytes'>

interface Changes {
  /** Resolves when no change of the subscriptions waits. */
  settled(): Promise<void>
}

/** Told after each release, in which the reader may have gone on. A hold that is over is not to be used again. */
type Released = (isOver: boolean) => void

/** Lasts from a change of the subscriptions until none is left, also among the packets that waited. */
export class PublishHold {
  readonly #reader: HeldReader
  readonly #changes: Changes
  readonly #released: Released
  readonly #timer: Timer
  #isWatching = false
  #isGivenUp = false

  constructor(clock: Pick<Clock, 'after'>, reader: HeldReader, changes: Changes, released: Released) {
    this.#reader = reader
    this.#changes = changes
    this.#released = released
    this.#timer = clock.after(WAIT_MS_MAX, () => this.giveUp())
  }

  /** The client has asked for a change. */
  changed(): void {
    if (!this.#isGivenUp) this.#reader.holdPublishes()
    if (this.#isWatching) return
    this.#isWatching = true
    void this.#changes.settled().then(() => this.#settled())
  }

  /** Call it before the reader is given so many bytes. */
  expect(bytes: number): void {
    const { keptBytes } = this.#reader
    if (keptBytes > 0 && keptBytes + bytes > BYTES_MAX) this.giveUp()
  }

  /** No packet waits from now on, as long as this hold lasts. */
  giveUp(): void {
    this.#isGivenUp = true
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
