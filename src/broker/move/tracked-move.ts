// SPDX-License-Identifier: Apache-2.0
// The progress and the outcome of one move, and how long it waits for its target.
import { Sleeper } from '#base/async/sleep'
import type { Clock } from '#base/port/clock'
import type { Move, MovePlan, MoveReport } from '#contract/client/move'

const RETRY_MS = 100
/** How long a move waits without progress. A full queue may have consumers, and an unavailable one may be electing a leader. */
const PATIENCE_MS = { full: 3_000, unavailable: 30_000 } as const

export class TrackedMove implements Move {
  readonly id: string
  plan: MovePlan
  readonly #clock: Clock
  readonly #sleeper: Sleeper
  readonly #startedMs: number
  #progressMs: number
  #moved = 0
  #skipped = 0
  #problem: string | undefined
  #outcome: MoveReport['state'] = 'done'
  #isFinished = false

  constructor(clock: Clock, id: string, plan: MovePlan) {
    this.id = id
    this.plan = plan
    this.#clock = clock
    this.#sleeper = new Sleeper(clock)
    this.#startedMs = clock.realtime()
    this.#progressMs = clock.monotonic()
  }

  get remaining(): number {
    return this.#outcome === 'done' ? this.plan.total - this.#moved : 0
  }

  get isInterrupted(): boolean {
    return this.#outcome !== 'done'
  }

  get isFinished(): boolean {
    return this.#isFinished
  }

  get report(): MoveReport {
    const state = this.#isFinished ? this.#outcome : 'running'
    return {
      ...this.plan,
      id: this.id,
      state,
      startedMs: this.#startedMs,
      moved: this.#moved,
      skipped: this.#skipped,
      problem: this.#problem,
    }
  }

  update(changes: Parameters<Move['update']>[0]): void {
    this.plan = { ...this.plan, ...changes }
    this.#progressMs = this.#clock.monotonic()
    if (changes.total === undefined) return
    this.#moved = 0
    this.#skipped = 0
  }

  onMoved(count: number): void {
    this.#moved += count
    if (count > 0) this.#progressMs = this.#clock.monotonic()
  }

  onSkipped(count: number, reason: string): void {
    this.#skipped += count
    this.#problem ??= reason
    this.#progressMs = this.#clock.monotonic()
  }

  async mayRetry(target: keyof typeof PATIENCE_MS): Promise<boolean> {
    if (this.isInterrupted || this.#clock.monotonic() - this.#progressMs >= PATIENCE_MS[target]) return false
    await this.#sleeper.sleep(RETRY_MS)
    return !this.isInterrupted
  }

  stop(problem: string): void {
    if (this.#outcome === 'done') this.#problem = problem
    this.#interrupt('stopped')
  }

  cancel(): void {
    this.#interrupt('cancelled')
  }

  finish(): void {
    this.#isFinished = true
  }

  #interrupt(outcome: 'stopped' | 'cancelled'): void {
    if (this.#outcome === 'done' && !this.#isFinished) this.#outcome = outcome
    this.#sleeper.wake()
  }
}
