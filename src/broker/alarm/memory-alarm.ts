// SPDX-License-Identifier: Apache-2.0
// Pauses publishers while the process is near its memory limit. Beyond the limit, V8 or the operating system would kill the process
// before consumers could drain the backlog.

import type { Alarms } from '#base/alarms'
import { poll } from '#base/async/poller'
import { formatSize } from '#base/config/text/size'
import type { Clock, Timer } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { Memory } from '#base/port/memory'
import type { HeapBudget } from './heap-budget.ts'
import { MemoryEstimator } from './memory-estimator.ts'
import { type PausedPublisher, PublisherHold } from './publisher-hold.ts'

const MIB = 1024 * 1024
const CHECK_MS = 1_000
/** Hysteresis: the alarm clears below this fraction of the watermark. */
const CLEAR_FACTOR = 0.95
/** The default watermark, as a fraction of the machine's memory. */
const MACHINE_SHARE = 0.8

/** Once socket queues have shrunk by this much, a collection frees their buffers, which V8 would otherwise keep. */
const DROPPED_BYTES_MIN = 32 * 1024 * 1024
/** The largest heap for which an optional collection is fast enough. */
const HEAP_BYTES_QUICK = 128 * 1024 * 1024

export class MemoryAlarm {
  readonly #clock: Clock
  readonly #memory: Memory
  readonly #heap: HeapBudget
  readonly #logger: Logger
  readonly #alarms: Pick<Alarms, 'report'>
  readonly #estimator: MemoryEstimator
  readonly #hold = new PublisherHold()
  readonly #queuedBytes: () => number
  #queuedPeakBytes = 0
  #highBytes: number
  #timer: Timer | undefined

  /**
   * `highBytes` is the watermark: 0 disables the alarm, and Infinity derives it from the machine's and V8's limits. `queuedBytes`
   * returns the size of all socket queues.
   */
  constructor(
    clock: Clock,
    memory: Memory,
    heap: HeapBudget,
    logger: Logger,
    alarms: Pick<Alarms, 'report'>,
    highBytes: number,
    queuedBytes: () => number,
  ) {
    this.#clock = clock
    this.#memory = memory
    this.#heap = heap
    this.#estimator = new MemoryEstimator(memory)
    this.#logger = logger
    this.#alarms = alarms
    this.#highBytes = highBytes
    this.#queuedBytes = queuedBytes
  }

  get raised(): boolean {
    return this.#hold.raised
  }

  set highBytes(bytes: number) {
    this.#highBytes = bytes
  }

  /** The effective watermark; Infinity while the alarm is disabled. */
  get watermarkBytes(): number {
    return this.#highBytes === 0 ? Number.POSITIVE_INFINITY : this.budgetBytes
  }

  /** The memory available for sizing buffers, even when the alarm is disabled. */
  get budgetBytes(): number {
    if (this.#highBytes !== 0 && this.#highBytes !== Number.POSITIVE_INFINITY) return this.#highBytes
    const { machineBytes, heapBytesMax } = this.#memory
    return Math.min(machineBytes * MACHINE_SHARE, heapBytesMax)
  }

  start(): void {
    this.#check()
  }

  stop(): void {
    this.#timer?.cancel()
  }

  wait(publisher: PausedPublisher): void {
    this.#hold.wait(publisher)
  }

  forget(publisher: PausedPublisher): void {
    this.#hold.forget(publisher)
  }

  readonly #check = (): void => {
    const bytesMax = this.watermarkBytes * (this.raised ? CLEAR_FACTOR : 1)
    // Checked again after a collection, so that garbage alone does not raise the alarm.
    const isFull = (): boolean => this.#estimator.bytes() > bytesMax || (this.#highBytes !== 0 && this.#heap.full)
    this.#update(isFull() && !(this.#heap.collect() && !isFull()))
    this.#alarms.report('memory', this.raised ? this.#alarmMessage : undefined)
    if (this.raised) this.#estimator.decay()
    this.#reclaimBuffers()
    this.#timer = poll(this.#clock, CHECK_MS, this.#check)
  }

  get #alarmMessage(): string {
    const held = formatSize(Math.floor(this.#estimator.bytes() / MIB) * MIB)
    return `memory is nearly used up (${held} held): publishers are paused; add memory, or check for slow subscribers`
  }

  /** Frees socket buffers after slow clients have disconnected or caught up. */
  #reclaimBuffers(): void {
    const queuedBytes = this.#queuedBytes()
    this.#queuedPeakBytes = Math.max(this.#queuedPeakBytes, queuedBytes)
    if (this.#queuedPeakBytes - queuedBytes < DROPPED_BYTES_MIN || this.#memory.heapBytes() > HEAP_BYTES_QUICK) return
    if (this.#heap.collect()) this.#queuedPeakBytes = queuedBytes
  }

  #update(isFull: boolean): void {
    if (isFull === this.raised) return
    const stats = { held: this.#estimator.bytes(), heap: this.#memory.heapBytes(), resident: this.#memory.residentBytes() }
    if (isFull) {
      this.#hold.raise()
      const watermark = this.watermarkBytes
      this.#logger.log('error', 'memory is nearly used up: publishers are paused', { ...stats, watermark })
    } else {
      this.#logger.log('info', 'memory alarm cleared: publishers resume', stats)
      this.#hold.clear()
    }
  }
}
