// SPDX-License-Identifier: Apache-2.0
// A low-latency path for an idle broker. Each stage of the publish path normally waits for the end of the job or event-loop turn to
// batch messages. When the loop idles between small chunks, there is nothing to batch, so the same stages run immediately and in the
// same order (D-159).

/** A larger chunk is part of a stream, or takes longer to process than the wait saved. */
const BYTES_MAX = 2048

export class IdleFastPath {
  readonly #idleMs: () => number
  #previousIdleMs = -1
  /** The previous chunk was small and the first after an idle period. Otherwise traffic is bursty and worth batching. */
  #wasFirst = true
  #isOpen = false
  /** The first `#count` entries are pending. */
  readonly #steps: ((() => void) | undefined)[] = []
  #count = 0

  /** `idleMs` returns the event loop's cumulative idle time. */
  constructor(idleMs: () => number) {
    this.#idleMs = idleMs
  }

  /** Call before handling a chunk. If it returns true, the fast path is active and `end` must follow. */
  begin(bytes: number): boolean {
    if (this.#isOpen) return false
    const idleMs = bytes > BYTES_MAX ? this.#previousIdleMs : this.#idleMs()
    const isFirst = idleMs !== this.#previousIdleMs
    this.#isOpen = isFirst && this.#wasFirst
    this.#wasFirst = isFirst
    this.#previousIdleMs = idleMs
    return this.#isOpen
  }

  /** Queues `step` for `end`. Returns false outside the fast path; the caller then schedules it as usual. */
  tryDefer(step: () => void): boolean {
    if (this.#isOpen) this.#steps[this.#count++] = step
    return this.#isOpen
  }

  /** Runs the queued steps in order, including any that they add. */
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
