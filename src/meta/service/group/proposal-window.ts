// SPDX-License-Identifier: Apache-2.0
// Limits the entries that one node has outstanding in a meta group (D-2902). An entry that timed out is probably still in the leader's
// log, so the limit follows TCP's congestion window: a timeout halves it, and commits raise it again.

/** The maximum lets each event-loop turn have an entry of its own at ordinary commit latencies. */
const ENTRIES = Object.freeze({ min: 1, max: 32 })
/** A commit within this time shows that the group has no backlog. */
const PROMPT_MS = 500

export class ProposalWindow {
  #limit: number = ENTRIES.max
  #outstanding = 0

  get isOpen(): boolean {
    return this.#outstanding + 1 <= this.#limit
  }

  proposed(): void {
    this.#outstanding++
  }

  committed(tookMs: number): void {
    this.#outstanding--
    this.#limit = Math.min(this.#limit + (tookMs < PROMPT_MS ? 1 : 1 / this.#limit), ENTRIES.max)
  }

  failed(mayBeInLog: boolean): void {
    this.#outstanding--
    if (mayBeInLog) this.#limit = Math.max(this.#limit / 2, ENTRIES.min)
  }
}
