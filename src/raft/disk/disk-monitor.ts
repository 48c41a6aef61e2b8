// SPDX-License-Identifier: Apache-2.0
// Measures how long the node waits for its disk, and raises the alarm `slow_disk` (D-1680).
//
// Time is counted in timer ticks, and a late tick is skipped, so a starved or suspended process does not blame its disk. The timer runs
// only while there is something to measure.
import type { Alarms } from '#base/alarms'
import type { Component } from '#base/component'
import type { Clock, Timer } from '#base/port/clock'

const TICK_MS = 100
const LATE_TICK_MS = 250
/** An operation is overdue once it has taken this long. */
const OVERDUE_TICKS = 5
/** The disk is slow once overdue operations have taken SLOW_TICKS of the last WINDOW_TICKS, and until a whole window has had none. */
const SLOW_TICKS = 20
const WINDOW_TICKS = 50
/** After an operation of this length the node is unready even if no other node can take over. */
const UNUSABLE_TICKS = 100

/** The condition of the local disk. */
export interface DiskHealth {
  /** The longest operation of the last few seconds, rounded down to a tick. */
  readonly latencyMs: number
  readonly isSlow: boolean
  /** Whether an operation is overdue right now. */
  readonly isOverdue: boolean
  /** Whether an operation in flight has taken long enough to make the disk slow by itself. */
  readonly isHung: boolean
  /** Whether writes wait for space. That time does not count as latency. */
  readonly isFull: boolean
  /** Whether the store has a corrupt table, which will stall its writes and fail its snapshots. */
  readonly isCorrupt: boolean
}

/** Stands in for a disk that is not monitored. */
export const HEALTHY_DISK: DiskHealth = Object.freeze({
  latencyMs: 0,
  isSlow: false,
  isOverdue: false,
  isHung: false,
  isFull: false,
  isCorrupt: false,
})

/** The unfinished operations that began between two ticks. */
class Cohort {
  pending = 0
  ageTicks = 0
  readonly end = (): void => void this.pending--
}

interface Sample {
  /** The age of the oldest operation in flight. */
  readonly ageTicks: number
  /** The time that is attributed to overdue operations. */
  readonly overdueTicks: number
}

export class DiskMonitor implements Component, DiskHealth {
  readonly name = 'disk'
  readonly #clock: Pick<Clock, 'after' | 'monotonic'>
  readonly #alarms: Pick<Alarms, 'report'>
  readonly #isFull: () => boolean
  readonly #isCorrupt: () => boolean
  #current = new Cohort()
  /** Oldest first. */
  #earlier: Cohort[] = []
  /** Oldest first. */
  readonly #window: Sample[] = []
  #worstTicks = 0
  #isSlow = false
  #isUnusable = false
  #timer: Timer | undefined
  #armedAtMs = 0
  #isStopped = false

  constructor(clock: Pick<Clock, 'after' | 'monotonic'>, alarms: Pick<Alarms, 'report'>, isFull: () => boolean, isCorrupt: () => boolean) {
    this.#clock = clock
    this.#alarms = alarms
    this.#isFull = isFull
    this.#isCorrupt = isCorrupt
  }

  async start(): Promise<void> {}

  async stop(): Promise<void> {
    this.#isStopped = true
    this.#timer?.cancel()
  }

  get latencyMs(): number {
    return Math.max(0, this.#worstTicks - 1) * TICK_MS
  }

  get isSlow(): boolean {
    return this.#isSlow
  }

  get isOverdue(): boolean {
    return this.#ageTicks >= OVERDUE_TICKS
  }

  get isHung(): boolean {
    return this.#ageTicks >= SLOW_TICKS
  }

  get isFull(): boolean {
    return this.#isFull()
  }

  get isCorrupt(): boolean {
    return this.#isCorrupt()
  }

  unready(): string | undefined {
    return this.#isUnusable ? `an operation has taken more than ${(UNUSABLE_TICKS * TICK_MS) / 1000} s` : undefined
  }

  /** Notes the start of an operation. The result must be called once, when it has ended. */
  begin(): () => void {
    if (this.#timer === undefined) this.#arm()
    this.#current.pending++
    return this.#current.end
  }

  /** Measures an operation that has just started, and returns it. */
  track<Result>(operation: Promise<Result>): Promise<Result> {
    const end = this.begin()
    operation.then(end, end)
    return operation
  }

  get #ageTicks(): number {
    return this.#window.at(-1)?.ageTicks ?? 0
  }

  #arm(): void {
    if (this.#isStopped) return
    this.#armedAtMs = this.#clock.monotonic()
    this.#timer = this.#clock.after(TICK_MS, this.#tick)
  }

  readonly #tick = (): void => {
    this.#timer = undefined
    const isLate = this.#clock.monotonic() - this.#armedAtMs > LATE_TICK_MS
    if (!isLate) {
      this.#sample()
      this.#evaluate()
    }
    if (isLate || this.#earlier.length > 0 || this.latencyMs > 0) this.#arm()
  }

  #sample(): void {
    this.#earlier = [...this.#earlier, this.#current].filter(({ pending }) => pending > 0)
    this.#current = new Cohort()
    for (const cohort of this.#earlier) cohort.ageTicks++
    const ageTicks = this.#earlier[0]?.ageTicks ?? 0
    // An operation that becomes overdue counts from its start.
    const overdueTicks = ageTicks < OVERDUE_TICKS ? 0 : this.isOverdue ? 1 : OVERDUE_TICKS
    if (this.#window.push({ ageTicks, overdueTicks }) > WINDOW_TICKS) this.#window.shift()
  }

  #evaluate(): void {
    const overdueTicks = this.#window.reduce((sum, sample) => sum + sample.overdueTicks, 0)
    this.#worstTicks = this.#window.reduce((worst, sample) => Math.max(worst, sample.ageTicks), 0)
    this.#isSlow = this.#isSlow ? overdueTicks > 0 : overdueTicks >= SLOW_TICKS
    this.#isUnusable = this.#isSlow && (this.#isUnusable || this.#worstTicks >= UNUSABLE_TICKS)
    const seconds = ((this.#worstTicks * TICK_MS) / 1000).toFixed(1)
    const advice = 'check the disk, its I/O limits and the system log'
    this.#alarms.report('slow_disk', this.#isSlow ? `writes to the disk take ${seconds} s or longer: ${advice}` : undefined)
  }
}
