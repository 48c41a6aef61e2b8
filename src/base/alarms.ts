// SPDX-License-Identifier: Apache-2.0
// What is wrong with a node and needs somebody. Each alarm is raised and cleared here alone: the parts that watch something tell at each look how it stands.
import type { Clock } from './port/clock.ts'
import type { Logger } from './port/logger.ts'
import type { Metrics } from './port/metrics.ts'

export interface AlarmKind {
  /** Critical: clients are held up, or data is less safe than it should be. */
  readonly severity: 'warning' | 'critical'
  /** How long it must be wrong without a break before the alarm is raised, and right before it is cleared, in ms. */
  readonly raiseMs: number
  readonly clearMs: number
  /** The part that watches it writes log lines of its own, with figures. */
  readonly isLoggedByPart?: boolean
}

export const ALARM_KINDS = Object.freeze({
  memory: { severity: 'critical', raiseMs: 0, clearMs: 0, isLoggedByPart: true },
  disk: { severity: 'critical', raiseMs: 0, clearMs: 0, isLoggedByPart: true },
  open_files: { severity: 'warning', raiseMs: 0, clearMs: 10_000 },
  event_loop: { severity: 'warning', raiseMs: 0, clearMs: 10_000 },
  replicas: { severity: 'critical', raiseMs: 10_000, clearMs: 3_000 },
  divergence: { severity: 'critical', raiseMs: 0, clearMs: 0, isLoggedByPart: true },
  link: { severity: 'warning', raiseMs: 10_000, clearMs: 3_000 },
  clock: { severity: 'warning', raiseMs: 0, clearMs: 0 },
  connector: { severity: 'warning', raiseMs: 15_000, clearMs: 3_000 },
  connector_lag: { severity: 'warning', raiseMs: 15_000, clearMs: 3_000 },
  archive: { severity: 'warning', raiseMs: 15_000, clearMs: 3_000 },
  archive_lag: { severity: 'warning', raiseMs: 15_000, clearMs: 3_000 },
} as const satisfies Readonly<Record<string, AlarmKind>>)

export type AlarmName = keyof typeof ALARM_KINDS

export const ALARM_NAMES = Object.freeze(Object.keys(ALARM_KINDS) as AlarmName[])

export interface Alarm {
  readonly name: AlarmName
  readonly severity: AlarmKind['severity']
  /** What is wrong, and what to do about it. */
  readonly message: string
  /** ms since 1970. */
  readonly raisedMs: number
  /** Undefined while it lasts. */
  readonly clearedMs: number | undefined
}

/** Told of each alarm that is raised or cleared. Must neither throw nor take long. */
export type AlarmFollower = (alarm: Alarm) => void

/** Alarms that are over and remembered. */
const CLEARED_MAX = 100

const PROBLEMS_SHOWN = 5

/** One alarm message for several problems; undefined for none. */
export function summarize(problems: readonly string[]): string | undefined {
  if (problems.length === 0) return undefined
  const more = problems.length > PROBLEMS_SHOWN ? `; and ${problems.length - PROBLEMS_SHOWN} more` : ''
  return problems.slice(0, PROBLEMS_SHOWN).join('; ') + more
}

export class Alarms {
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #raised = new Map<AlarmName, Alarm>()
  /** Since when, on the monotonic clock, the state of an alarm is not what was told last. */
  readonly #turnedMs = new Map<AlarmName, number>()
  #cleared: readonly Alarm[] = []
  readonly #followers: AlarmFollower[] = []

  constructor(clock: Clock, logger: Logger, metrics: Metrics) {
    this.#clock = clock
    this.#logger = logger.scope('alarm')
    const gauge = (name: AlarmName): void =>
      metrics.gauge('robustmq_alarm', 'Whether the alarm is raised: 1 or 0.', () => Number(this.#raised.has(name)), { alarm: name })
    ALARM_NAMES.forEach(gauge)
  }

  /** The newest first. */
  get raised(): readonly Alarm[] {
    return [...this.#raised.values()].reverse()
  }

  /** The last ones that are over, the newest first. */
  get cleared(): readonly Alarm[] {
    return this.#cleared
  }

  follow(follower: AlarmFollower): void {
    this.#followers.push(follower)
  }

  /** How it stands now: a sentence about what is wrong, or undefined. To be told at each look, since time counts. */
  tell(name: AlarmName, problem: string | undefined): void {
    const raised = this.#raised.get(name)
    if ((problem === undefined) === (raised === undefined)) {
      this.#turnedMs.delete(name)
      // Its figures change while it lasts.
      if (raised !== undefined && problem !== undefined) this.#raised.set(name, { ...raised, message: problem })
      return
    }
    const nowMs = this.#clock.monotonic()
    const turnedMs = this.#turnedMs.get(name) ?? nowMs
    this.#turnedMs.set(name, turnedMs)
    const { raiseMs, clearMs } = ALARM_KINDS[name]
    if (nowMs - turnedMs < (problem === undefined ? clearMs : raiseMs)) return
    this.#turnedMs.delete(name)
    if (problem !== undefined) this.#raise(name, problem)
    else if (raised !== undefined) this.#clear(raised)
  }

  #raise(name: AlarmName, message: string): void {
    const { severity, ...kind }: AlarmKind = ALARM_KINDS[name]
    const alarm: Alarm = { name, severity, message, raisedMs: this.#clock.realtime(), clearedMs: undefined }
    this.#raised.set(name, alarm)
    if (kind.isLoggedByPart !== true) this.#logger.log(severity === 'critical' ? 'error' : 'warn', message, { alarm: name })
    for (const follower of this.#followers) follower(alarm)
  }

  #clear(raised: Alarm): void {
    const alarm = { ...raised, clearedMs: this.#clock.realtime() }
    this.#raised.delete(raised.name)
    this.#cleared = [alarm, ...this.#cleared.slice(0, CLEARED_MAX - 1)]
    const kind: AlarmKind = ALARM_KINDS[raised.name]
    if (kind.isLoggedByPart !== true) this.#logger.log('info', `over: ${raised.message}`, { alarm: raised.name })
    for (const follower of this.#followers) follower(alarm)
  }
}
