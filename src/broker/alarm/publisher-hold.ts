// SPDX-License-Identifier: Apache-2.0
// The publishers that are paused until an alarm clears.

export interface Held {
  resumeReading(): void
}

export class PublisherHold {
  readonly #held = new Set<Held>()
  #raised = false

  get raised(): boolean {
    return this.#raised
  }

  raise(): void {
    this.#raised = true
  }

  /** Clears the alarm and resumes all publishers. */
  lift(): void {
    this.#raised = false
    const held = [...this.#held]
    this.#held.clear()
    for (const publisher of held) publisher.resumeReading()
  }

  /** Registers a publisher that has already stopped reading. */
  wait(publisher: Held): void {
    this.#held.add(publisher)
  }

  forget(publisher: Held): void {
    this.#held.delete(publisher)
  }
}
