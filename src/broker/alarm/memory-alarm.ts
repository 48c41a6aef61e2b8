// SPDX-License-Identifier: Apache-2.0
// Holds publishers up while the process has nearly all the memory that it may have: beyond that it is ended, by V8 or by the operating system, and with
// it the consumers that would relieve it.
import type { Alarms } from '#base/alarms'
import { formatSize } from '#base/config/text/size'
import type { Clock, Timer } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { Memory } from '#base/port/memory'
import type { HeapRoom } from './heap-room.ts'
import { HeldMemory } from './held-memory.ts'
import { type Held, PublisherHold } from './publisher-hold.ts'

const MIB = 1024 * 1024
const CHECK_MS = 1_000
/** It ends below so much of the watermark: publishers should not come and go with every collection of garbage. */
const RELIEF = 0.95
/** Share of the machine's memory that is the watermark when none is set. */
const MACHINE_SHARE = 0.8

/** Buffers that were queued for sockets and are not any more, which V8 would keep until something else needs their place. */
const DROPPED_BYTES_MIN = 32 * 1024 * 1024
/** Of the heap, for which a collection is short enough to be made without need. */
const HEAP_BYTES_QUICK = 128 * 1024 * 1024

export class MemoryAlarm {
  readonly #clock: Clock
  readonly #memory: Memory
  readonly #heap: HeapRoom
  readonly #logger: Logger
  readonly #alarms: Pick<Alarms, 'tell'>
  readonly #held: HeldMemory
  readonly #hold = new PublisherHold()
  readonly #queuedBytes: () => number
  #queuedPeakBytes = 0
  #highBytes: number
  #timer: Timer | undefined

  /** `highBytes`: bytes held above which it is raised; 0 turns it off, Infinity stands for what the machine and V8 allow. `queuedBytes`: what waits for sockets. */
  constructor(
    clock: Clock,
    memory: Memory,
    heap: HeapRoom,
    logger: Logger,
    alarms: Pick<Alarms, 'tell'>,
    highBytes: number,
    queuedBytes: () => number,
  ) {
    this.#clock = clock
    this.#memory = memory
    this.#heap = heap
    this.#held = new HeldMemory(memory)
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

  /** In force: Infinity while it is off. */
  get watermarkBytes(): number {
    return this.#highBytes === 0 ? Number.POSITIVE_INFINITY : this.budgetBytes
  }

  /** What the node may plan with, whether or not anybody is held up beyond it. */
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

  wait(publisher: Held): void {
    this.#hold.wait(publisher)
  }

  forget(publisher: Held): void {
    this.#hold.forget(publisher)
  }

  readonly #check = (): void => {
    const bytesMax = this.watermarkBytes * (this.raised ? RELIEF : 1)
    // Garbage is no reason to hold anybody up.
    const isFull = (): boolean => this.#held.bytes() > bytesMax || (this.#highBytes !== 0 && this.#heap.full)
    this.#judge(isFull() && !(this.#heap.collect() && !isFull()))
    this.#alarms.tell('memory', this.raised ? this.#problem : undefined)
    if (this.raised) this.#held.doubt()
    this.#giveBack()
    this.#timer = this.#clock.after(CHECK_MS, this.#check)
  }

  get #problem(): string {
    const held = formatSize(Math.floor(this.#held.bytes() / MIB) * MIB)
    return `memory is nearly used up (${held} held): publishers wait until there is room; give the node more, or find out who does not read`
  }

  /** Slow clients have left, or have read what waited for them. */
  #giveBack(): void {
    const queuedBytes = this.#queuedBytes()
    this.#queuedPeakBytes = Math.max(this.#queuedPeakBytes, queuedBytes)
    if (this.#queuedPeakBytes - queuedBytes < DROPPED_BYTES_MIN || this.#memory.heapBytes() > HEAP_BYTES_QUICK) return
    if (this.#heap.collect()) this.#queuedPeakBytes = queuedBytes
  }

  #judge(isFull: boolean): void {
    if (isFull === this.raised) return
    const figures = { held: this.#held.bytes(), heap: this.#memory.heapBytes(), resident: this.#memory.residentBytes() }
    if (isFull) {
      this.#hold.raise()
      const watermark = this.watermarkBytes
      this.#logger.log('error', 'memory is nearly used up: publishers are not read until there is room', { ...figures, watermark })
    } else {
      this.#logger.log('info', 'there is memory again: publishers go on', figures)
      this.#hold.lift()
    }
  }
}
