// SPDX-License-Identifier: Apache-2.0
// Applies the coalescing policy to Node's event loop. The sleep blocks the thread: a timer has no sub-millisecond resolution, and
// would let every packet wake the loop (D-1400).

import { performance } from 'node:perf_hooks'
import { type Coalescer, CoalescingPolicy, type InputCadence, URGENCY } from '#base/async/coalescing'
import { CommitRounds } from '#base/async/commit-rounds'
import type { BlockingBudget } from './file/inline-write-policy.ts'

type Policy = Pick<CoalescingPolicy, 'isActive' | 'peerUrgency' | 'noteInput' | 'endTurn'>

/** One sync of the message logs, and one of the metadata log for cursors. */
const BLOCKING_CALLS_MAX = 2
const NEVER_NOTIFIED = new Int32Array(new SharedArrayBuffer(4))

const blockThread = (durationMs: number): void => void Atomics.wait(NEVER_NOTIFIED, 0, 0, durationMs)

export class LoopCoalescer implements Coalescer, BlockingBudget {
  isEnabled = false
  readonly #policy: Policy
  readonly #sleep: (durationMs: number) => void
  readonly #rounds = new CommitRounds()
  #turnStartMs = 0
  /** Since the loop last polled for input. */
  #blockingCalls = 0
  #turnEnd: NodeJS.Immediate | undefined

  constructor(policy: Policy = new CoalescingPolicy(), sleep = blockThread) {
    this.#policy = policy
    this.#sleep = sleep
  }

  get isActive(): boolean {
    return this.isEnabled && this.#policy.isActive
  }

  /** A node that is configured for the lowest latency does not let its peers delay its traffic either. */
  get peerUrgency(): number {
    return this.isEnabled ? this.#policy.peerUrgency : URGENCY.client - 1
  }

  get roundMs(): number {
    return this.isEnabled ? this.#rounds.roundMs : 0
  }

  noteInput(cadence: InputCadence, nowMs = performance.now(), urgency?: number): void {
    if (!this.isEnabled) return
    const kind = cadence.classify(nowMs)
    if (urgency === undefined) this.#rounds.noteClient(cadence.isFrequent, nowMs)
    else this.#rounds.advance(nowMs)
    if (!this.#policy.noteInput(kind, nowMs, urgency) || this.#turnEnd !== undefined) return
    this.#turnStartMs = nowMs
    this.#turnEnd = setImmediate(this.#endTurn)
  }

  /** Allowed under fleet traffic, also while the loop does not sleep. The blocked time counts as part of the turn. */
  tryBlock(): boolean {
    if (this.#turnEnd === undefined || this.#blockingCalls === BLOCKING_CALLS_MAX) return false
    if (this.#blockingCalls++ === 0) setImmediate(this.#renewBudget)
    return true
  }

  readonly #renewBudget = (): void => {
    this.#blockingCalls = 0
  }

  /** Call after scheduling an immediate. The sleep moves behind it, so the loop never sleeps while it has work. */
  postpone(): void {
    if (this.#turnEnd === undefined) return
    clearImmediate(this.#turnEnd)
    this.#turnEnd = setImmediate(this.#endTurn)
  }

  readonly #endTurn = (): void => {
    this.#turnEnd = undefined
    const sleepMs = this.#policy.endTurn(performance.now() - this.#turnStartMs)
    if (sleepMs > 0) this.#sleep(sleepMs)
  }
}
