// SPDX-License-Identifier: Apache-2.0
// The publishers that are paused until an alarm clears.

export interface PausedPublisher {
  resumeReading(): void
}

export class PublisherHold {
  readonly #paused = new Set<PausedPublisher>()
  #raised = false

  get raised(): boolean {
    return this.#raised
  }

  raise(): void {
    this.#raised = true
  }

  /** Clears the alarm and resumes all publishers. */
  clear(): void {
    this.#raised = false
    const paused = [...this.#paused]
    this.#paused.clear()
    for (const publisher of paused) publisher.resumeReading()
  }

  /** Registers a publisher that has already stopped reading. */
  wait(publisher: PausedPublisher): void {
    this.#paused.add(publisher)
  }

  forget(publisher: PausedPublisher): void {
    this.#paused.delete(publisher)
  }
}
