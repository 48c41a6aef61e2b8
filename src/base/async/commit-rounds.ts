// SPDX-License-Identifier: Apache-2.0
// Decides how long a cluster node collects durable messages before it appends them (D-3603). A commit costs each replica about the same
// whatever it holds, so a fleet of devices is served with less CPU time, and under load sooner, if its messages share commits. The round
// grows with the traffic, and is off while any client may be waiting for each response.

const PERIOD_MS = 100
/** The busiest first. Each round divides the one before it, so that nodes under different loads still append together. */
const ROUNDS = [
  { chunksPerMsMin: 0.6, roundMs: 8 },
  { chunksPerMsMin: 0.25, roundMs: 4 },
] as const

export class CommitRounds {
  #roundMs = 0
  #periodStartMs = Number.NEGATIVE_INFINITY
  #chunks = 0
  #hasFrequent = false

  /** 0 while messages are appended at once. */
  get roundMs(): number {
    return this.#roundMs
  }

  /** Call for each chunk of a client. `isFrequent` as in `InputCadence`. */
  noteClient(isFrequent: boolean, nowMs: number): void {
    this.advance(nowMs)
    this.#chunks++
    if (!isFrequent) return
    this.#hasFrequent = true
    this.#roundMs = 0
  }

  /** Each period's traffic decides about the next period. */
  advance(nowMs: number): void {
    const elapsedMs = nowMs - this.#periodStartMs
    if (elapsedMs < PERIOD_MS) return
    const chunksPerMs = this.#hasFrequent ? 0 : this.#chunks / elapsedMs
    this.#roundMs = ROUNDS.find(({ chunksPerMsMin }) => chunksPerMs >= chunksPerMsMin)?.roundMs ?? 0
    this.#periodStartMs = nowMs
    this.#chunks = 0
    this.#hasFrequent = false
  }
}
