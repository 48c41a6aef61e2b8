// SPDX-License-Identifier: Apache-2.0
// The node's alarms. Components report their condition periodically; this class debounces the reports, raises and clears alarms, and
// notifies listeners.
import type { Clock } from './port/clock.ts'
import type { Logger } from './port/logger.ts'
import type { Metrics } from './port/metrics.ts'

export interface AlarmKind {
  /** Critical means that clients are blocked or durability is reduced. */
  readonly severity: 'warning' | 'critical'
  /** How long a condition must persist before the alarm is raised or cleared. */
  readonly raiseMs: number
  readonly clearMs: number
  /** The reporting component logs the transitions itself, with more detail. */
  readonly isLoggedByPart?: boolean
  /** Replaces a message that names clients or topics in /health/ready, which needs no login. */
  readonly publicMessage?: string
}

export const ALARM_KINDS = Object.freeze({
  memory: { severity: 'critical', raiseMs: 0, clearMs: 0, isLoggedByPart: true },
  disk: { severity: 'critical', raiseMs: 0, clearMs: 0, isLoggedByPart: true },
  unread_messages: {
    severity: 'warning',
    raiseMs: 0,
    clearMs: 3_000,
    publicMessage: 'unread messages are filling the disk; see robustmq ctl unread list',
  },
  unread_refusals: {
    severity: 'critical',
    raiseMs: 0,
    clearMs: 3_000,
    publicMessage: 'publishers to some topics are refused, because unread messages fill the disk; see robustmq ctl unread list',
  },
  slow_disk: { severity: 'critical', raiseMs: 0, clearMs: 0 },
  open_files: { severity: 'warning', raiseMs: 0, clearMs: 10_000 },
  event_loop: { severity: 'warning', raiseMs: 0, clearMs: 10_000 },
  replicas: { severity: 'critical', raiseMs: 10_000, clearMs: 3_000 },
  // The alarm moves with the leaders. It clears more slowly than it is raised, so that some node always has it.
  zone_quorum: { severity: 'warning', raiseMs: 10_000, clearMs: 12_000 },
  // Outlasts a reconnect storm, because a split cannot be undone.
  group_load: { severity: 'warning', raiseMs: 60_000, clearMs: 60_000 },
  divergence: { severity: 'critical', raiseMs: 0, clearMs: 0, isLoggedByPart: true },
  link: { severity: 'warning', raiseMs: 10_000, clearMs: 3_000 },
  clock: { severity: 'warning', raiseMs: 0, clearMs: 0 },
  clock_jump: { severity: 'warning', raiseMs: 0, clearMs: 0 },
  settings: { severity: 'warning', raiseMs: 5_000, clearMs: 0 },
  held_change: { severity: 'warning', raiseMs: 0, clearMs: 0 },
  connector: { severity: 'warning', raiseMs: 15_000, clearMs: 3_000 },
  connector_lag: { severity: 'warning', raiseMs: 15_000, clearMs: 3_000 },
  site_link: { severity: 'warning', raiseMs: 15_000, clearMs: 3_000 },
  // After an outage of the hub, its sites get the time to reconnect.
  site_silent: { severity: 'warning', raiseMs: 20_000, clearMs: 0 },
  archive: { severity: 'warning', raiseMs: 15_000, clearMs: 3_000 },
  external_store: { severity: 'critical', raiseMs: 0, clearMs: 0, isLoggedByPart: true },
  blocked_readers: { severity: 'critical', raiseMs: 0, clearMs: 0 },
  archive_lag: { severity: 'warning', raiseMs: 15_000, clearMs: 3_000 },
  backup: { severity: 'warning', raiseMs: 3_000, clearMs: 0 },
  trial: { severity: 'warning', raiseMs: 0, clearMs: 0 },
  refused_publish: {
    severity: 'warning',
    raiseMs: 0,
    clearMs: 0,
    publicMessage: 'MQTT 3 clients send refused messages; see robustmq ctl alarms',
  },
  tenant_quota: { severity: 'warning', raiseMs: 3_000, clearMs: 3_000 },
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
  /** Undefined while the alarm is active. */
  readonly clearedMs: number | undefined
}

/** Called when an alarm is raised or cleared. Must not throw or block. */
export type AlarmListener = (alarm: Alarm) => void

/** Length of the history of cleared alarms. */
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
  /** Monotonic time since which the reports have disagreed with the alarm's state. */
  readonly #pendingSinceMs = new Map<AlarmName, number>()
  #cleared: readonly Alarm[] = []
  readonly #listeners: AlarmListener[] = []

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

  /** Recently cleared alarms, newest first. */
  get cleared(): readonly Alarm[] {
    return this.#cleared
  }

  watch(listener: AlarmListener): void {
    this.#listeners.push(listener)
  }

  /** Reports the current error, or undefined if healthy. Call on every check: debouncing only advances with reports. */
  report(name: AlarmName, problem: string | undefined): void {
    const raised = this.#raised.get(name)
    if ((problem === undefined) === (raised === undefined)) {
      this.#pendingSinceMs.delete(name)
      // Keep the numbers in the message current.
      if (raised !== undefined && problem !== undefined) this.#raised.set(name, { ...raised, message: problem })
      return
    }
    const nowMs = this.#clock.monotonic()
    const pendingSinceMs = this.#pendingSinceMs.get(name) ?? nowMs
    this.#pendingSinceMs.set(name, pendingSinceMs)
    const { raiseMs, clearMs } = ALARM_KINDS[name]
    if (nowMs - pendingSinceMs < (problem === undefined ? clearMs : raiseMs)) return
    this.#pendingSinceMs.delete(name)
    if (problem !== undefined) this.#raise(name, problem)
    else if (raised !== undefined) this.#clear(raised)
  }

  #raise(name: AlarmName, message: string): void {
    const { severity, ...kind }: AlarmKind = ALARM_KINDS[name]
    const alarm: Alarm = { name, severity, message, raisedMs: this.#clock.realtime(), clearedMs: undefined }
    this.#raised.set(name, alarm)
    if (kind.isLoggedByPart !== true) this.#logger.log(severity === 'critical' ? 'error' : 'warn', message, { alarm: name })
    for (const listener of this.#listeners) listener(alarm)
  }

  #clear(raised: Alarm): void {
    const alarm = { ...raised, clearedMs: this.#clock.realtime() }
    this.#raised.delete(raised.name)
    this.#cleared = [alarm, ...this.#cleared.slice(0, CLEARED_MAX - 1)]
    const kind: AlarmKind = ALARM_KINDS[raised.name]
    if (kind.isLoggedByPart !== true) this.#logger.log('info', `over: ${raised.message}`, { alarm: raised.name })
    for (const listener of this.#listeners) listener(alarm)
  }
}
