// SPDX-License-Identifier: Apache-2.0
// Finds the sessions that need attention in the data groups whose duties this node has: those with a timer that is due, and those
// that a dead broker left open. Both come page by page from the groups' indexes.
import { messageOf } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import { RateLimitedLog } from '#base/rate-limited-log'
import type { DutyClient, SessionRef } from '#contract/client/duty-client'
import type { BrokerIdentity } from '#contract/record/session'
import { IMMEDIATELY } from '#contract/record/session-deadlines'
import { Duty } from '#messaging'

/** Sessions that are settled concurrently. */
const SETTLING_MAX = 1_000
const UNSETTLED = 'the will message or expiry of a session is due and could not be settled, trying again'
const FAILURE_LOG_MS = 10_000

export interface SessionSettler {
  /** How long a will message without a delay is left to the broker that closed or opened its session. */
  readonly headStartMs: number
  isDead(owner: BrokerIdentity): boolean
  /** Reads the session and does what is due. */
  settle(session: SessionRef): Promise<void>
}

export class SessionDuties {
  readonly #duties: DutyClient
  readonly #settler: SessionSettler
  /** A missing schema can hold back thousands of will messages for a long time. */
  readonly #failures: RateLimitedLog
  readonly #timers: Duty
  readonly #orphans: Duty
  /** By `nameOf`. A pass does not wait for these, so a will message whose log is unavailable delays no others. */
  readonly #settling = new Map<string, Promise<void>>()
  readonly #waitingPasses: (() => void)[] = []
  /** When the head starts seen by the last pass end, by `nameOf`. */
  #headStarts = new Map<string, number>()
  #isStopped = false

  constructor(duties: DutyClient, settler: SessionSettler, clock: Clock, logger: Logger) {
    this.#duties = duties
    this.#settler = settler
    this.#failures = new RateLimitedLog({ clock, logger }, 'warn', UNSETTLED, FAILURE_LOG_MS)
    this.#timers = new Duty(clock, duties.clock, {
      version: () => duties.sessionTimers.version(),
      rows: duties.rowsOf('timers'),
      pass: (nowMs) => this.#fireTimers(nowMs),
    })
    const version = (): string => this.#deadOwners().reduce((text, { node, bootEpoch }) => `${text} ${node}.${bootEpoch}`, '')
    this.#orphans = new Duty(clock, duties.clock, {
      version,
      rows: duties.rowsOf('owners'),
      pass: () => this.#closeOrphans(),
    })
  }

  /** Resolves when the sessions of dead brokers are closed. Overdue timers, which may be millions, fire in the background. */
  async start(): Promise<void> {
    void this.#timers.start()
    await this.#orphans.start()
    await Promise.all(this.#settling.values())
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    await Promise.all([this.#timers.stop(), this.#orphans.stop(), ...this.#settling.values()])
  }

  async #fireTimers(nowMs: number): Promise<number> {
    const { sessionTimers } = this.#duties
    const headStarts = new Map<string, number>()
    let nextMs = Number.POSITIVE_INFINITY
    for await (const page of sessionTimers.due(nowMs)) {
      for (const timer of page) {
        let { dueMs } = timer
        if (dueMs === IMMEDIATELY) {
          dueMs = this.#headStarts.get(nameOf(timer)) ?? nowMs + this.#settler.headStartMs
          headStarts.set(nameOf(timer), dueMs)
        }
        if (dueMs > nowMs) nextMs = Math.min(nextMs, dueMs)
        else await this.#beginSettling(timer, this.#timers)
      }
      if (this.#isStopped) break
    }
    this.#headStarts = headStarts
    return Math.min(nextMs, await sessionTimers.nextAfter(nowMs))
  }

  async #closeOrphans(): Promise<number> {
    for (const owner of this.#deadOwners())
      for await (const page of this.#duties.sessionsOf(owner)) {
        for (const session of page) await this.#beginSettling(session, this.#orphans)
        if (this.#isStopped) break
      }
    // An open that the broker proposed before it died may still commit.
    this.#orphans.retryLater()
    return Number.POSITIVE_INFINITY
  }

  #deadOwners(): readonly BrokerIdentity[] {
    return this.#duties.owners().filter((owner) => this.#settler.isDead(owner))
  }

  /** Waits only for a free slot. `duty` looks again later, and finds the session only if something is still due. */
  async #beginSettling(session: SessionRef, duty: Duty): Promise<void> {
    while (this.#settling.size >= SETTLING_MAX) await new Promise<void>((resume) => this.#waitingPasses.push(resume))
    duty.retryLater()
    const name = nameOf(session)
    if (this.#isStopped || this.#settling.has(name)) return
    const settled = this.#settler
      .settle(session)
      .catch((error: unknown) => this.#failures.log({ client: session.clientId, error: messageOf(error) }))
      .finally(() => {
        this.#settling.delete(name)
        for (const resume of this.#waitingPasses.splice(0)) resume()
      })
    this.#settling.set(name, settled)
  }
}

export const warnUnsettled = (logger: Logger, { clientId }: SessionRef, error: unknown): void =>
  logger.log('warn', UNSETTLED, { client: clientId, error: messageOf(error) })

/** Identifies one connection of a client. Neither a tenant nor a client id contains NUL. */
export const nameOf = ({ tenant, clientId, epoch }: SessionRef): string => `${tenant}\0${clientId}\0${epoch}`
