// SPDX-License-Identifier: Apache-2.0
// The simulated world: pops the next virtual event, runs it, lets every promise job that follows from it run, then checks.
//
// One real `setImmediate` ends an event: it comes only when the promise and next-tick queues are empty, however long the
// chains of promises are (T2).
import { assert } from '#base/assert'
import { type EventKind, EventQueue, type EventRank, type WorldEvent } from './event-queue.ts'
import type { Incarnation } from './incarnation.ts'
import { Poison } from './poison.ts'
import { SimRandom } from './random.ts'
import { Trace } from './trace.ts'

const TURNS_AT_ONCE_MAX = 256

/** An invariant of the system under test is broken, or the system threw where no caller was left to catch. */
export class SimFailure extends Error {
  override readonly name = 'SimFailure'
}

export interface WorldOptions {
  readonly seed: number
  /** Whether to record trace lines. */
  readonly recording?: boolean
  /** Run by itself whenever there are events, for test suites that await ports directly. Nothing is poisoned then. */
  readonly selfRunning?: boolean
}

export class World {
  readonly seed: number
  readonly random: SimRandom
  readonly trace: Trace
  readonly #queue = new EventQueue()
  readonly #ties: SimRandom
  readonly #checkers: (() => void)[] = []
  /** The deferred events of indefinitely paused processes, in order. */
  readonly #parked = new Map<Incarnation, WorldEvent[]>()
  readonly #selfRunning: boolean
  readonly #setImmediate = globalThis.setImmediate
  #nowUs = 0
  #sequence = 0
  #events = 0
  #eventIncarnation: Incarnation | undefined
  #running = false
  #failure: unknown
  #endedDuringEvent = false
  /** Nondeterminism guards that were temporarily removed, and are reinstalled before the next event. */
  #lifted: Poison | undefined

  constructor(options: WorldOptions) {
    this.seed = options.seed
    this.random = new SimRandom(options.seed)
    this.trace = new Trace(options.recording ?? false)
    this.#ties = this.random.stream('scheduler')
    this.#selfRunning = options.selfRunning ?? false
  }

  /** Virtual time since the world began, whole microseconds. */
  get nowUs(): number {
    return this.#nowUs
  }

  get nowMs(): number {
    return this.#nowUs / 1000
  }

  /** The incarnation that ran the last event, and the only one that it can have changed. Undefined for the world's own events. */
  get eventIncarnation(): Incarnation | undefined {
    return this.#eventIncarnation
  }

  /** Events run so far. */
  get events(): number {
    return this.#events
  }

  /** Puts `run` `delayMs` into the future. It is dropped if `incarnation` has ended by then, and waits while `incarnation` is paused. */
  schedule(kind: EventKind, incarnation: Incarnation | undefined, delayMs: number, run: () => void, rank: EventRank = 0): WorldEvent {
    assert(delayMs >= 0, 'nothing is scheduled in the past')
    const timeUs = this.#nowUs + Math.ceil(delayMs * 1000)
    const event: WorldEvent = { timeUs, rank, tie: this.#ties.uint32(), sequence: this.#sequence++, kind, incarnation, run }
    this.#queue.push(event)
    if (this.#selfRunning && !this.#running) this.#startRunning()
    return event
  }

  /** Resumes an indefinitely paused process, and reschedules its deferred events. */
  resume(incarnation: Incarnation): void {
    incarnation.pauseUntil(0)
    for (const event of this.#parked.get(incarnation) ?? []) {
      event.timeUs = this.#nowUs
      this.#queue.push(event)
    }
    this.#parked.delete(incarnation)
  }

  /** Runs after every event; throws when an invariant is broken. Must be cheap. */
  addChecker(check: () => void): void {
    this.#checkers.push(check)
  }

  /** Fails the run in a way that the code under test cannot catch. */
  fail(reason: unknown): void {
    this.#failure ??= reason
  }

  /** Called when a process exits. Its unhandled rejections during this event are ignored. */
  processEnded(): void {
    this.#endedDuringEvent = true
  }

  /** Runs events until `done`, which is checked before each. Throws on any failure, including an unhandled rejection. */
  async run(done: () => boolean): Promise<void> {
    const poison = new Poison()
    const onRejection = (reason: unknown): void => this.#rejected(reason)
    const others = process.listeners('unhandledRejection')
    process.removeAllListeners('unhandledRejection').on('unhandledRejection', onRejection)
    // Also catches exceptions from microtasks. Node needs the poisoned globals to recover from one.
    const onException = (reason: unknown): void => {
      poison.remove()
      this.#lifted = poison
      this.#rejected(reason)
    }
    process.on('uncaughtException', onException)
    poison.install()
    try {
      await this.#loop(done)
    } finally {
      poison.remove()
      process.off('unhandledRejection', onRejection)
      process.off('uncaughtException', onException)
      for (const other of others) process.on('unhandledRejection', other)
    }
  }

  /** Runs until `holds`, which is checked every `pollMs`. False when that takes longer than `limitMs`. */
  async reaches(limitMs: number, pollMs: number, holds: () => boolean): Promise<boolean> {
    const deadlineMs = this.nowMs + limitMs
    let outcome: 'holds' | 'late' | undefined
    const poll = (): void => {
      if (holds()) outcome = 'holds'
      else if (this.nowMs > deadlineMs) outcome = 'late'
      else this.schedule('check', undefined, pollMs, poll)
    }
    this.schedule('check', undefined, 0, poll)
    await this.run(() => outcome !== undefined)
    return outcome === 'holds'
  }

  /** Runs for a virtual duration. */
  runFor(durationMs: number): Promise<void> {
    let over = false
    this.schedule('check', undefined, durationMs, () => {
      over = true
    })
    return this.run(() => over)
  }

  /** Runs until the promise settles and returns its value. */
  async runUntil<T>(operation: Promise<T>): Promise<T> {
    let settled = false
    const finish = (): void => {
      settled = true
    }
    operation.then(finish, finish)
    await this.run(() => settled)
    return operation
  }

  async #loop(done: () => boolean): Promise<void> {
    assert(!this.#running, 'a world runs once at a time')
    this.#running = true
    let hasRunEvent = false
    try {
      await repeatInTurns(this.#setImmediate, () => {
        if (hasRunEvent) for (const check of this.#checkers) check()
        if (hasRunEvent && this.#failure !== undefined) throw this.#failure
        hasRunEvent = this.#runNext(done)
        return hasRunEvent
      })
    } finally {
      this.#running = false
    }
  }

  /** Runs the next event that is not cancelled or deferred. False when the run is done instead. */
  #runNext(done: () => boolean): boolean {
    while (!done()) {
      this.#lifted?.install()
      this.#lifted = undefined
      const event = this.#queue.pop()
      if (event === undefined) throw new SimFailure('nothing will ever happen again, and the run is not done')
      if (this.#runEvent(event)) return true
      if (this.#failure !== undefined) throw this.#failure
    }
    return false
  }

  /** False when there was nothing to run. */
  #runEvent(event: WorldEvent): boolean {
    const run = event.run
    const incarnation = event.incarnation
    if (run === undefined || (incarnation !== undefined && !incarnation.alive)) return false
    if (incarnation?.pausedUntilUs === Number.POSITIVE_INFINITY) {
      this.#park(incarnation, event)
      return false
    }
    if (incarnation !== undefined && incarnation.pausedUntilUs > event.timeUs) {
      event.timeUs = incarnation.pausedUntilUs
      this.#queue.push(event)
      return false
    }
    assert(event.timeUs >= this.#nowUs, 'virtual time never goes back')
    this.#nowUs = event.timeUs
    event.run = undefined
    this.#eventIncarnation = incarnation
    this.#events++
    this.#endedDuringEvent = false
    this.trace.mix(event.timeUs)
    this.trace.mix(event.kind.charCodeAt(0) * 256 + event.kind.length + (incarnation?.node ?? 0) * 65_536)
    try {
      run()
    } catch (error) {
      this.#rejected(error)
    }
    return true
  }

  #park(incarnation: Incarnation, event: WorldEvent): void {
    const parked = this.#parked.get(incarnation)
    if (parked === undefined) this.#parked.set(incarnation, [event])
    else parked.push(event)
  }

  #rejected(reason: unknown): void {
    if (!this.#endedDuringEvent) this.fail(reason)
  }

  #startRunning(): void {
    this.#running = true
    this.#setImmediate(() => {
      this.#running = false
      void this.#loop(() => this.#queue.size === 0)
    })
  }
}

/**
 * Calls `step` in separate immediates until it returns false or throws. Node drains promise jobs and reports rejections even between
 * immediates that were scheduled together, so batching them saves event-loop iterations and their system calls.
 */
function repeatInTurns(immediately: typeof setImmediate, step: () => boolean): Promise<void> {
  return new Promise((resolve, reject) => {
    let turnsLeft = 0
    let turnsAtOnce = 1
    let isOver = false
    const setTurns = (): void => {
      for (; turnsLeft < turnsAtOnce; turnsLeft++) immediately(turn)
      turnsAtOnce = Math.min(turnsAtOnce * 2, TURNS_AT_ONCE_MAX)
    }
    const turn = (): void => {
      if (isOver) return
      try {
        isOver = !step()
        if (isOver) resolve()
        else if (--turnsLeft === 0) setTurns()
      } catch (error) {
        isOver = true
        reject(error)
      }
    }
    setTurns()
  })
}
