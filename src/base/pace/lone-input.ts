// SPDX-License-Identifier: Apache-2.0
// Lets a message that comes alone take its way in one go. The steps of that way each wait for the end of a job or of a turn, so that other messages can join them. For the first
// small chunk after the loop has slept, that waiting costs more than it saves (D-159). The steps and their order stay the same.

/** A larger chunk is a part of a stream, or costs more than the waiting. */
const BYTES_MAX = 2048

export class LoneInput {
  readonly #sleptMs: () => number
  #sleptBeforeMs = -1
  #isOpen = false
  /** The first `#count` of them wait. */
  readonly #steps: ((() => void) | undefined)[] = []
  #count = 0

  /** `sleptMs`: how long the loop has had nothing to do, in all. */
  constructor(sleptMs: () => number) {
    this.#sleptMs = sleptMs
  }

  /** A chunk is about to be handled. True when it counts as lone: then `end` must follow. */
  begin(bytes: number): boolean {
    if (bytes > BYTES_MAX || this.#isOpen) return false
    const sleptMs = this.#sleptMs()
    this.#isOpen = sleptMs !== this.#sleptBeforeMs
    this.#sleptBeforeMs = sleptMs
    return this.#isOpen
  }

  /** Has `end` run the step. False when no lone chunk is being handled: then the caller waits as usual. */
  takes(step: () => void): boolean {
    if (this.#isOpen) this.#steps[this.#count++] = step
    return this.#isOpen
  }

  /** Runs the steps in their order, also those that are added meanwhile. */
  end(): void {
    const steps = this.#steps
    for (let at = 0; at < this.#count; at++) {
      const step = steps[at] as () => void
      steps[at] = undefined
      step()
    }
    this.#count = 0
    this.#isOpen = false
  }
}
