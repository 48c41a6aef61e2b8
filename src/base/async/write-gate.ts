// SPDX-License-Identifier: Apache-2.0
// Delays one kind of this node's writes while a backup captures the cluster (D-1661).
import type { Clock } from '../port/clock.ts'
import type { Logger } from '../port/logger.ts'

/** Ends a pause without a limit, which a node of release 0.4.0 requests during a rolling upgrade. */
const PAUSE_MS_MAX = 10_000

interface Pause {
  readonly ended: Promise<void>
  end(): void
}

export class WriteGate {
  /** How many writes have passed. */
  writeCount = 0
  readonly #what: string
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #pauses = new Map<string, Pause>()
  readonly #writes = new Set<Promise<void>>()

  constructor({ clock, logger }: { readonly clock: Clock; readonly logger: Logger }, what: 'transactions' | 'queues') {
    this.#what = what
    this.#clock = clock
    this.#logger = logger
  }

  /** For a write that a pause need not wait for. If false, call again after `resumed`. */
  tryPass(): boolean {
    if (this.#pauses.size > 0) return false
    this.writeCount++
    return true
  }

  /** Resolves when the present pauses have ended. */
  resumed(): Promise<unknown> {
    return Promise.all(Array.from(this.#pauses.values(), ({ ended }) => ended))
  }

  /** Starts the write once no pause is in force. */
  async pass(write: () => Promise<void>): Promise<void> {
    while (!this.tryPass()) await this.resumed()
    const writing = write()
    this.#writes.add(writing)
    try {
      await writing
    } finally {
      this.#writes.delete(writing)
    }
  }

  /** Resolves when the writes in flight have ended. A pause with `maxMs` may be expected to run out, and then ends without a warning. */
  async pause(id: string, maxMs?: number): Promise<void> {
    if (!this.#pauses.has(id)) this.#pauses.set(id, this.#newPause(id, maxMs))
    await Promise.allSettled(this.#writes)
  }

  resume(id: string): void {
    this.#pauses.get(id)?.end()
  }

  resumeAll(): void {
    for (const { end } of this.#pauses.values()) end()
  }

  #newPause(id: string, maxMs: number | undefined): Pause {
    let resolve: () => void
    const ended = new Promise<void>((settle) => {
      resolve = settle
    })
    const timer = this.#clock.after(maxMs ?? PAUSE_MS_MAX, () => {
      if (maxMs === undefined)
        this.#logger.log('warn', `a backup has delayed ${this.#what} for too long; resuming them`, { delayMs: PAUSE_MS_MAX })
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
