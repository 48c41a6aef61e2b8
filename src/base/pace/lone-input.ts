// SPDX-License-Identifier: Apache-2.0
// Lets a message that comes alone take its way in one go. The steps of that way each wait for the end of a job or of a turn, so that other messages can join them. While the loop
// sleeps between one small chunk and the next, that waiting costs more than it saves (D-159). The steps and their order stay the same.

/** A larger chunk is a part of a stream, or costs more than the waiting. */
const BYTES_MAX = 2048

export class LoneInput {
  readonly #sleptMs: () => number
  #sleptBeforeMs = -1
  /** The last chunk was small, and the first after a sleep. Else messages come in bursts, and the next chunk is likely to begin one. */
  #wasFirst = true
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
    if (this.#isOpen) return false
    const sleptMs = bytes > BYTES_MAX ? this.#sleptBeforeMs : this.#sleptMs()
    const isFirst = sleptMs !== this.#sleptBeforeMs
    this.#isOpen = isFirst && this.#wasFirst
    this.#wasFirst = isFirst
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
