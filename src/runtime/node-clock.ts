// SPDX-License-Identifier: Apache-2.0
// Time from the operating system and the event loop.

import { performance } from 'node:perf_hooks'
import { IdleFastPath } from '#base/async/idle-fast-path'
import { Poller } from '#base/async/poller'
import { soon } from '#base/async/soon'
import type { Clock, Timer } from '#base/port/clock'
import { LoopCoalescer } from './loop-coalescer.ts'

/** The longest delay that setTimeout takes; anything above it fires at once. */
const TIMEOUT_MS_MAX = 0x7fff_ffff

export class NodeClock implements Clock {
  readonly fastPath = new IdleFastPath(() => performance.nodeTiming.idleTime)
  readonly poller: Poller = new Poller(this)
  readonly coalescer: LoopCoalescer

  constructor(coalescer = new LoopCoalescer()) {
    this.coalescer = coalescer
  }

  monotonic(): number {
    return performance.now()
  }

  realtime(): number {
    return Date.now()
  }

  after(delayMs: number, fire: () => void): Timer {
    return new NodeTimer(performance.now() + delayMs, fire)
  }

  /** A tick scheduled from a microtask runs after all microtasks. */
  endOfJob(fire: () => void): void {
    soon(() => process.nextTick(fire))
  }

  /** The check phase of the loop: it comes after the poll phase, in which all sockets that are ready have been read. */
  endOfTurn(fire: () => void): void {
    setImmediate(fire)
    this.coalescer.postpone()
  }
}

class NodeTimer implements Timer {
  readonly #dueMs: number
  readonly #fire: () => void
  #handle: NodeJS.Timeout

  constructor(dueMs: number, fire: () => void) {
    this.#dueMs = dueMs
    this.#fire = fire
    this.#handle = this.#arm()
  }

  cancel(): void {
    clearTimeout(this.#handle)
  }

  #arm(): NodeJS.Timeout {
    const remainingMs = Math.max(0, Math.ceil(this.#dueMs - performance.now()))
    return setTimeout(NodeTimer.#onTimeout, Math.min(remainingMs, TIMEOUT_MS_MAX), this)
  }

  /** setTimeout may fire a fraction of a millisecond early, but the port promises "at least". */
  static #onTimeout(timer: NodeTimer): void {
    if (performance.now() < timer.#dueMs) timer.#handle = timer.#arm()
    else timer.#fire()
  }
}
