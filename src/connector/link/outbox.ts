// SPDX-License-Identifier: Apache-2.0
// Schedules a connection's output: control frames first, then the parts of the most urgent batch, within the rate limit. Only a little
// is handed to the socket at a time, so that an urgent batch never waits behind a backlog.
import type { Clock, Timer } from '#base/port/clock'
import { RateLimit } from '#base/rate-limit'
import { encodePart } from './frames.ts'

const WRITE_BYTES_MAX = 16 * 1024
/** At a limited rate, one part takes at most this fraction of a second. */
const PARTS_PER_SECOND_MIN = 8

interface Transfer {
  readonly route: number
  readonly priority: number
  rest: Buffer
}

export class Outbox {
  /** Bytes per second; 0 for no limit. */
  byteRate = 0
  readonly #clock: Clock
  readonly #write: (bytes: Buffer) => boolean
  readonly #limit: RateLimit
  /** By descending priority, then by age. */
  readonly #transfers: Transfer[] = []
  #pause: Timer | undefined
  #isBlocked = false

  /** `write` returns false for backpressure, which `drained` ends. */
  constructor(clock: Clock, write: (bytes: Buffer) => boolean) {
    this.#clock = clock
    this.#write = write
    this.#limit = new RateLimit(clock)
  }

  /** Never waits: acknowledgements and pings are few, and the other side's liveness check depends on them. */
  control(frame: Buffer): void {
    for (let at = 0; at < frame.length; at += WRITE_BYTES_MAX) this.#send(frame.subarray(at, at + WRITE_BYTES_MAX))
  }

  transfer(route: number, priority: number, batch: Buffer): void {
    const before = this.#transfers.findIndex((other) => other.priority < priority)
    this.#transfers.splice(before < 0 ? this.#transfers.length : before, 0, { route, priority, rest: batch })
    this.#pump()
  }

  drained(): void {
    this.#isBlocked = false
    this.#pump()
  }

  close(): void {
    this.#pause?.cancel()
    this.#transfers.length = 0
  }

  #pump(): void {
    const partBytes = this.byteRate === 0 ? WRITE_BYTES_MAX : Math.min(WRITE_BYTES_MAX, Math.ceil(this.byteRate / PARTS_PER_SECOND_MIN))
    for (let next = this.#transfers[0]; next !== undefined && !this.#isBlocked && this.#pause === undefined; next = this.#transfers[0]) {
      const part = next.rest.subarray(0, partBytes)
      next.rest = next.rest.subarray(part.length)
      if (next.rest.length === 0) this.#transfers.shift()
      this.#send(encodePart(next.route, next.rest.length === 0, part))
    }
  }

  #send(bytes: Buffer): void {
    if (!this.#write(bytes)) this.#isBlocked = true
    const waitMs = this.#limit.take(bytes.length, this.byteRate)
    if (waitMs > 0)
      this.#pause ??= this.#clock.after(waitMs, () => {
        this.#pause = undefined
        this.#pump()
      })
  }
}
