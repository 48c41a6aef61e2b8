// SPDX-License-Identifier: Apache-2.0
// Warns before the default retention deletes the backlog of an offline session. Other MQTT brokers keep it until the session expires.
//
// A session is at risk once it has been offline, and a message has been queued, for half the retention period. A survey of all sessions
// notes when each will get there. Whatever happens after a survey takes as long to become a risk, so the next survey can wait until then.
import { PeriodicTask } from '#base/async/periodic-task'
import { ageOf, correctedDeadline } from '#base/clock-correction'
import type { Component } from '#base/component'
import { formatDuration } from '#base/config/text/duration'
import { ignoreFailure } from '#base/error'
import { expiryTime } from '#base/port/clock'
import type { Ports } from '#base/port/ports'
import type { MetaClient, StoredSession } from '#contract/client/meta-client'
import type { SessionKey } from '#contract/record/session'
import type { TopicResolver } from '#contract/topic/topic-resolver'
import type { SessionBacklogs } from './session-backlogs.ts'

export interface ExpiringBacklogsDeps extends Pick<Ports, 'clock' | 'logger' | 'crash'> {
  readonly meta: Pick<MetaClient, 'subscribers' | 'findSession' | 'duties'>
  readonly backlogs: Pick<SessionBacklogs, 'page' | 'logsVersion'>
  /** True on one node of a cluster. */
  readonly isResponsible: () => boolean
}

const ROUND_INTERVAL_MS = 3_600_000
const PAGE_SIZE = 100
/** A round surveys up to the page that reaches either limit, and reads as many backlogs again for the sessions that are due. */
const PAGES_MAX = 200
const BACKLOGS_MAX = 100
const WATCHED_MAX = 10_000
const NEVER = Number.POSITIVE_INFINITY

export class ExpiringBacklogs implements Component {
  readonly name = 'expiring backlogs'
  topics: TopicResolver | undefined
  readonly #deps: ExpiringBacklogsDeps
  readonly #rounds: PeriodicTask
  #risks: BacklogRisks | undefined

  constructor(deps: ExpiringBacklogsDeps) {
    this.#deps = deps
    this.#rounds = new PeriodicTask(deps.clock, ROUND_INTERVAL_MS, () => this.#check().catch(ignoreFailure).catch(deps.crash))
  }

  async start(): Promise<void> {
    this.#rounds.start()
  }

  async stop(): Promise<void> {
    this.#rounds.stop()
  }

  /** Names no client, because health checks need no login. */
  warnings(): readonly string[] {
    return this.#risks?.isAnyAtRisk === true ? [`${this.#risks.warning}, which the log names`] : []
  }

  async #check(): Promise<void> {
    const topics = this.#deps.isResponsible() ? this.topics : undefined
    if (topics !== this.#risks?.topics) this.#risks = topics && new BacklogRisks(this.#deps, topics, () => this.#rounds.isRunning)
    await this.#risks?.update()
  }
}

/** An offline session that is at risk, or will be unless something changes. */
interface Watched {
  readonly key: SessionKey
  /** When time alone can change that. */
  readonly dueMs: number
  /** The version of the data in which the session was found at risk. */
  readonly atRiskIn?: string
}

interface Survey {
  readonly startMs: number
  readonly version: string
  after: SessionKey | undefined
  isComplete: boolean
  /** When the first of the sessions beyond WATCHED_MAX is due. */
  overflowDueMs: number
}

/** What is known under one set of topic settings. Its times count from its creation. */
class BacklogRisks {
  readonly topics: TopicResolver
  readonly warning: string
  isAnyAtRisk = false
  readonly #deps: ExpiringBacklogsDeps
  readonly #isRunning: () => boolean
  readonly #maxAgeMs: number
  readonly #createdMs: number
  /** By client id, least recently examined first. */
  readonly #watched = new Map<string, Watched>()
  #survey: Survey | undefined
  /** That of the sessions and logs when the round began. */
  #version = ''
  #backlogsLeft = 0

  constructor(deps: ExpiringBacklogsDeps, topics: TopicResolver, isRunning: () => boolean) {
    this.topics = topics
    this.#deps = deps
    this.#isRunning = isRunning
    this.#maxAgeMs = topics.sharedLimit('maxAge').value
    this.#createdMs = expiryTime(deps.clock)
    this.warning = `an offline session will lose its queued messages at the age of ${formatDuration(this.#maxAgeMs)}; raise engine.retention.max_age or the topic's max_age, or delete the session`
  }

  async update(): Promise<void> {
    const { meta, backlogs } = this.#deps
    const [nowMs, version] = [this.#nowMs, `${meta.duties.versionOf('sessions')} ${backlogs.logsVersion()}`]
    const due = [...this.#watched.values()].filter(({ dueMs, atRiskIn = version }) => dueMs <= nowMs || atRiskIn !== version)
    this.#version = version
    try {
      await this.#continueSurvey()
      await this.#examineAgain(due)
    } finally {
      this.isAnyAtRisk = [...this.#watched.values()].some(({ atRiskIn }) => atRiskIn === version)
    }
  }

  get #nowMs(): number {
    return ageOf(this.#deps.clock, expiryTime(this.#deps.clock), this.#createdMs)
  }

  #isOutdated({ isComplete, startMs, version, overflowDueMs }: Survey): boolean {
    return isComplete && this.#nowMs >= Math.min(overflowDueMs, version === this.#version ? NEVER : startMs + this.#maxAgeMs / 2)
  }

  async #continueSurvey(): Promise<void> {
    if (this.#survey === undefined || this.#isOutdated(this.#survey))
      this.#survey = { startMs: this.#nowMs, version: this.#version, after: undefined, isComplete: false, overflowDueMs: NEVER }
    const survey = this.#survey
    this.#backlogsLeft = BACKLOGS_MAX
    for (let pages = 0; pages < PAGES_MAX && this.#backlogsLeft > 0 && !survey.isComplete && this.#isRunning(); pages++) {
      const page = await this.#deps.meta.subscribers(survey.after, PAGE_SIZE)
      for (const stored of page) if (this.#isRunning() && !this.#watched.has(stored.session.clientId)) await this.#examine(stored)
      survey.after = page.at(-1)?.session
      survey.isComplete = page.length === 0
      if (this.#watched.size > WATCHED_MAX) survey.overflowDueMs = Math.min(survey.overflowDueMs, this.#forgetLaterHalf())
    }
  }

  /** Returns when the first of the forgotten sessions is due. */
  #forgetLaterHalf(): number {
    const urgencyOf = ({ dueMs, atRiskIn }: Watched): number => (atRiskIn === undefined ? dueMs : 0)
    const later = [...this.#watched.values()].sort((a, b) => urgencyOf(a) - urgencyOf(b)).slice(WATCHED_MAX / 2)
    for (const { key } of later) this.#watched.delete(key.clientId)
    return Math.min(...later.map(urgencyOf))
  }

  async #examineAgain(due: readonly Watched[]): Promise<void> {
    this.#backlogsLeft = BACKLOGS_MAX
    for (const { key } of due) {
      if (this.#backlogsLeft === 0 || !this.#isRunning()) return
      const stored = await this.#deps.meta.findSession(key)
      this.#watched.delete(key.clientId)
      if (stored !== undefined) await this.#examine(stored)
    }
  }

  async #examine(stored: StoredSession): Promise<void> {
    const { meta, backlogs, clock, logger } = this.#deps
    const { tenant, clientId, owner, expirySeconds, disconnectedAtMs } = stored.session
    const watch = (waitMs: number, risk?: Pick<Watched, 'atRiskIn'>): void =>
      void this.#watched.set(clientId, { key: { tenant, clientId }, dueMs: this.#nowMs + waitMs, ...risk })
    if (owner !== undefined || expirySeconds * 1000 <= this.#maxAgeMs) return
    const offlineMs = clock.realtime() - meta.duties.clock.toWallTime(disconnectedAtMs)
    if (offlineMs < this.#maxAgeMs / 2) return watch(this.#maxAgeMs / 2 - offlineMs)
    this.#backlogsLeft--
    const page = await backlogs.page(stored, undefined, PAGE_SIZE, 0).catch(ignoreFailure)
    if (page === undefined) return watch(0)
    const nowMs = expiryTime(clock)
    // A topic's own limit was chosen for it, and needs no warning.
    const messages = page.messages.flatMap(({ topic, storedMs, expiryMs }) => {
      const { value, source } = this.topics.age(topic, 'shared')
      const ageMs = ageOf(clock, nowMs, storedMs)
      const goneInMs = Math.min(value > ageMs ? value - ageMs : NEVER, (correctedDeadline(clock, expiryMs) || NEVER) - nowMs)
      return source.kind === 'default' ? { topic, atRiskInMs: value / 2 - ageMs, goneInMs } : []
    })
    const expiring = messages.find(({ atRiskInMs }) => atRiskInMs <= 0)
    if (expiring !== undefined) {
      logger.log('warn', this.warning, { client: clientId, topic: expiring.topic })
      watch(expiring.goneInMs, { atRiskIn: this.#version })
    } else if (messages.length > 0) watch(Math.min(...messages.map(({ atRiskInMs }) => atRiskInMs)))
  }
}
