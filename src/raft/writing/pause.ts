// SPDX-License-Identifier: Apache-2.0
// Holds a group still while its log moves: nothing of it is written, read from the log or applied. It goes on listening to the others.
import type { Applier } from '../applier.ts'
import type { Conditions } from '../waiting/conditions.ts'

export interface PausedGroup {
  /** Nothing is under way in the log. */
  readonly isStill: () => boolean
  /** Takes up what has come meanwhile. */
  readonly goOn: () => void
}

export class Pause {
  readonly #applier: Applier
  readonly #conditions: Conditions
  readonly #group: PausedGroup
  #isOn = false

  constructor(applier: Applier, conditions: Conditions, group: PausedGroup) {
    this.#applier = applier
    this.#conditions = conditions
    this.#group = group
  }

  /** Nothing new is to be written. */
  get isOn(): boolean {
    return this.#isOn
  }

  /** Resolves when what was under way is done. */
  async begin(): Promise<void> {
    this.#isOn = true
    const isDue = (): boolean => this.#applier.isIdle && this.#group.isStill()
    // Something may begin between the turn in which all was done and this one.
    do await this.#conditions.until(isDue)
    while (!isDue())
    this.#applier.suspend()
  }

  end(): void {
    this.#isOn = false
    if (!this.#applier.isSuspended) return
    this.#applier.resume()
    this.#group.goOn()
  }
}
