// SPDX-License-Identifier: Apache-2.0
// Delays this node's writes of transaction states while a backup captures the cluster (D-1661). A coordinator acts only on stored
// states, so no transaction begins, is decided or completes meanwhile.
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'

/** Ends the pause of a backup that has failed or stalled. Well below the request timeouts of Kafka clients. */
export const PAUSE_MS_MAX = 10_000

interface Pause {
  readonly ended: Promise<void>
  end(): void
}

export class WriteGate {
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #pauses = new Map<string, Pause>()
  readonly #writes = new Set<Promise<void>>()

  constructor({ clock, logger }: { readonly clock: Clock; readonly logger: Logger }) {
    this.#clock = clock
    this.#logger = logger
  }

  /** Starts the write once no pause is in force. */
  async pass(write: () => Promise<void>): Promise<void> {
    while (this.#pauses.size > 0) await Promise.all(Array.from(this.#pauses.values(), ({ ended }) => ended))
    const writing = write()
    this.#writes.add(writing)
    try {
      await writing
    } finally {
      this.#writes.delete(writing)
    }
  }

  /** Resolves when the writes in flight have ended. */
  async pause(id: string): Promise<void> {
    if (!this.#pauses.has(id)) this.#pauses.set(id, this.#newPause(id))
    await Promise.allSettled(this.#writes)
  }

  resume(id: string): void {
    this.#pauses.get(id)?.end()
  }

  resumeAll(): void {
    for (const { end } of this.#pauses.values()) end()
  }

  #newPause(id: string): Pause {
    let resolve: () => void
    const ended = new Promise<void>((settle) => {
      resolve = settle
    })
    const timer = this.#clock.after(PAUSE_MS_MAX, () => {
      this.#logger.log('warn', 'a backup has delayed transactions for too long; resuming them', { delayMs: PAUSE_MS_MAX })
      end()
    })
    const end = (): void => {
      timer.cancel()
      this.#pauses.delete(id)
      resolve()
    }
    return { ended, end }
  }
}
