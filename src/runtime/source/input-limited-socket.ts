// SPDX-License-Identifier: Apache-2.0
// Limits how much an authentication database may send. Drivers buffer incomplete messages without a bound, which could exhaust memory.
import { Socket } from 'node:net'

const CHECK_INTERVAL_MS = 100
/** Limit per check interval. A user record is a few hundred bytes. */
const BYTES_MAX = 1024 * 1024

export class InputLimitedSocket extends Socket {
  /** `bytesRead` at the last check. */
  #seen = 0
  /** Bytes since the last check. Stays 0 under TLS, which bypasses `push`; only the timer applies then. */
  #pushed = 0

  constructor() {
    super()
    const timer = setInterval(() => {
      this.#check(this.bytesRead - this.#seen)
      this.#seen = this.bytesRead
      this.#pushed = 0
    }, CHECK_INTERVAL_MS)
    timer.unref()
    this.once('close', () => clearInterval(timer))
  }

  override push(chunk: Buffer | null): boolean {
    this.#pushed += chunk?.length ?? 0
    return this.#check(this.#pushed) && super.push(chunk)
  }

  #check(bytes: number): boolean {
    if (bytes <= BYTES_MAX) return true
    this.destroy(new Error('the database response is too large for a user record'))
    return false
  }
}
