// SPDX-License-Identifier: Apache-2.0
// Holds back an acks=0 producer while its user's closed connections are in debt. Such a producer would not learn of a refusal.
// Its requests wait in the socket, where they take none of the request memory that tenants share.
import { isPlatformError } from '#base/error'
import type { Clock, Timer } from '#base/port/clock'
import type { ClientScope } from '#broker'
import { readHeader } from '../codec/api.ts'
import type { FrameDecoder } from './frame-decoder.ts'

const PRODUCE = Object.freeze({ key: 0, flexibleFrom: 9 })
/** The tenant's quota may be raised meanwhile. */
const RECHECK_MS = 1_000

export class DebtHold {
  readonly #clock: Clock
  readonly #onWaited: () => void
  #timer: Timer | undefined
  #isOver = false

  /** `onWaited` must call `check` again. */
  constructor(clock: Clock, onWaited: () => void) {
    this.#clock = clock
    this.#onWaited = onWaited
  }

  get isActive(): boolean {
    return this.#timer !== undefined
  }

  /** Returns whether the next request, which may be incomplete, must wait. */
  check(scope: ClientScope | undefined, frames: FrameDecoder): boolean {
    if (this.isActive || this.#isOver || scope?.hasInheritedDebt !== true || !isUnacknowledged(frames)) return this.isActive
    this.#timer = this.#clock.after(Math.min(scope.throttleMs, RECHECK_MS), () => {
      this.#timer = undefined
      this.#onWaited()
    })
    return true
  }

  end(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    this.#isOver = true
  }
}

function isUnacknowledged(frames: FrameDecoder): boolean {
  if (frames.bytes === 0) return false
  try {
    const { header, reader } = readHeader(frames.peek())
    if (header.key !== PRODUCE.key) return false
    reader.isFlexible = header.version >= PRODUCE.flexibleFrom
    reader.skipTags()
    // The transactional id precedes `acks`.
    reader.string()
    return reader.int16() === 0
  } catch (error) {
    // Too little has arrived, or the dispatcher will refuse the request.
    if (isPlatformError(error)) return false
    throw error
  }
}
