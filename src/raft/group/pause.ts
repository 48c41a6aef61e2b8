// SPDX-License-Identifier: Apache-2.0
// Pauses a group's writes, log reads and applies while its log moves to another store. The group still receives messages.
import type { Applier } from '../applier.ts'
import type { Conditions } from '../conditions.ts'

export interface PausedGroup {
  /** Whether no store operation is in flight. */
  readonly isQuiescent: () => boolean
  /** Processes what arrived during the pause. */
  readonly resume: () => void
}

export class Pause {
  readonly #applier: Applier
  readonly #conditions: Conditions
  readonly #group: PausedGroup
  #isActive = false

  constructor(applier: Applier, conditions: Conditions, group: PausedGroup) {
    this.#applier = applier
    this.#conditions = conditions
    this.#group = group
  }

  /** While true, no new write may start. */
  get isActive(): boolean {
    return this.#isActive
  }

  /** Resolves when all operations in flight have finished. */
  async begin(): Promise<void> {
    this.#isActive = true
    const isDue = (): boolean => this.#applier.isIdle && this.#group.isQuiescent()
    // Check again: an operation may have started before this continuation ran.
    do await this.#conditions.until(isDue)
    while (!isDue())
    this.#applier.suspend()
  }

  end(): void {
    this.#isActive = false
    if (!this.#applier.isSuspended) return
    this.#applier.resume()
    this.#group.resume()
  }
}
