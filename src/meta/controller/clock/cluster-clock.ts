// SPDX-License-Identifier: Apache-2.0
// The clock of everything that stores or expires data. Its wall time is the machine's, unless that is far from the time that the cluster
// has agreed on. After a jump, either the old or the new time may be right. Data is then stamped with the later one and expires by the
// old one, so that nothing expires early in either case.

import type { Correction } from '#base/clock-correction'
import type { Hold } from '#base/clock-hold'
import type { Clock, ExpiryClock, Timer } from '#base/port/clock'
import { type Checkpoint, type Jump, TrustedTime } from './trusted-time.ts'

/** The tolerated clock skew. No stored state depends on closer agreement. */
export const SKEW_MS_MAX = 10_000

export interface ClusterClockOptions {
  /** A standalone node has no other nodes to agree with. */
  readonly isStandalone: boolean
  /** How long expiry waits after a jump. */
  readonly holdMs: number
}

export class ClusterClock implements Clock, ExpiryClock {
  readonly fastPath: Clock['fastPath']
  readonly coalescer: Clock['coalescer']
  readonly poller: Clock['poller']
  readonly expiry: ExpiryClock = this
  readonly #machine: Clock
  readonly #isStandalone: boolean
  readonly #trusted: TrustedTime
  #isRestored = false
  /** The agreed time minus the monotonic time. */
  #agreedOffsetMs: number | undefined

  constructor(machine: Clock, { isStandalone, holdMs }: ClusterClockOptions) {
    this.#machine = machine
    this.#isStandalone = isStandalone
    this.#trusted = new TrustedTime(holdMs)
    this.fastPath = machine.fastPath
    this.coalescer = machine.coalescer
    this.poller = machine.poller
  }

  /** The machine's uncorrected wall time. */
  get machineTime(): number {
    return this.#machine.realtime()
  }

  /** The last agreed time, advanced by the monotonic clock. */
  get agreedTime(): number | undefined {
    return this.#agreedOffsetMs === undefined ? undefined : this.#agreedOffsetMs + this.monotonic()
  }

  /** How far the machine is ahead of the agreed time; 0 within the tolerated skew. */
  get errorMs(): number {
    const { machineTime } = this
    const aheadMs = machineTime - (this.agreedTime ?? machineTime)
    return Math.abs(aheadMs) > SKEW_MS_MAX ? aheadMs : 0
  }

  get isRestored(): boolean {
    return this.#isRestored
  }

  /** False while the wall time rests on this machine alone. Expiry then continues from the checkpoint. */
  get isAgreed(): boolean {
    return this.#isRestored && (this.#isStandalone || this.#agreedOffsetMs !== undefined)
  }

  /** The jump for which expiry is waiting. */
  get jump(): Jump | undefined {
    this.#acceptedTime()
    return this.#trusted.jump(this.monotonic())
  }

  /** Undefined before the first agreement of a cluster that has stored none. */
  get checkpoint(): Checkpoint | undefined {
    this.#acceptedTime()
    return this.#trusted.isKnown ? this.#trusted.checkpoint(this.monotonic()) : undefined
  }

  get corrections(): readonly Correction[] {
    return this.#trusted.corrections
  }

  /** Takes the corrections that the cluster has stored. */
  adopt(stored: readonly Correction[]): void {
    this.#trusted.adopt(stored, this.monotonic())
  }

  set holdMs(holdMs: number) {
    this.#trusted.holdMs = holdMs
  }

  /** A trial copy never accepts the time that has passed since its data was taken. Set this before `restore`. */
  get isTrial(): boolean {
    return this.#trusted.holdsForever
  }

  set isTrial(isTrial: boolean) {
    this.#trusted.holdsForever = isTrial
  }

  /** Must be called once at start-up, with the stored checkpoint if there is one. */
  restore(checkpoint: Checkpoint | undefined): void {
    if (checkpoint !== undefined) this.#trusted.restore(checkpoint, this.monotonic())
    this.#isRestored = true
    this.#acceptedTime()
  }

  /** Records the cluster's current agreed time. */
  agree(timeMs: number): void {
    this.#agreedOffsetMs = timeMs - this.monotonic()
    this.#acceptedTime()
  }

  monotonic(): number {
    return this.#machine.monotonic()
  }

  realtime(): number {
    const acceptedMs = this.#acceptedTime()
    if (acceptedMs !== undefined) return acceptedMs
    const monotonicMs = this.monotonic()
    return Math.max(this.#wallTime(monotonicMs), this.#trusted.at(monotonicMs))
  }

  expiryTime(): number {
    return this.#acceptedTime() ?? this.#trusted.at(this.monotonic())
  }

  hold(): Hold | undefined {
    if (this.#acceptedTime() !== undefined) return undefined
    const monotonicMs = this.monotonic()
    const aheadMs = this.#wallTime(monotonicMs) - this.#trusted.at(monotonicMs)
    return aheadMs > 0 ? { aheadMs, leftMs: this.#trusted.jump(monotonicMs)?.leftMs ?? 0 } : undefined
  }

  after(delayMs: number, fire: () => void): Timer {
    return this.#machine.after(delayMs, fire)
  }

  endOfJob(fire: () => void): void {
    this.#machine.endOfJob(fire)
  }

  endOfTurn(fire: () => void): void {
    this.#machine.endOfTurn(fire)
  }

  /** The wall time, if it is trusted. Every reading is checked, so that nothing acts on a jump before it is noticed. */
  #acceptedTime(): number | undefined {
    if (!this.isAgreed) return undefined
    const monotonicMs = this.monotonic()
    const wallMs = this.#wallTime(monotonicMs)
    return this.#trusted.follow(wallMs, monotonicMs) ? wallMs : undefined
  }

  #wallTime(monotonicMs: number): number {
    const machineMs = this.#machine.realtime()
    if (this.#agreedOffsetMs === undefined) return machineMs
    const agreedMs = this.#agreedOffsetMs + monotonicMs
    return Math.abs(machineMs - agreedMs) > SKEW_MS_MAX ? Math.floor(agreedMs) : machineMs
  }
}
