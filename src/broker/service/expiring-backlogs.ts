// SPDX-License-Identifier: Apache-2.0
// Warns before the default retention deletes the backlog of an offline session. Other MQTT brokers keep it until the session expires.
import { PeriodicTask } from '#base/async/periodic-task'
import { ageOf } from '#base/clock-correction'
import type { Component } from '#base/component'
import { formatDuration } from '#base/config/text/duration'
import { ignoreFailure } from '#base/error'
import { expiryTime } from '#base/port/clock'
import type { Ports } from '#base/port/ports'
import type { MetaClient, StoredSession } from '#contract/client/meta-client'
import type { Session, SessionKey } from '#contract/record/session'
import type { TopicResolver } from '#contract/topic/topic-resolver'
import type { SessionBacklogs } from './session-backlogs.ts'

export interface ExpiringBacklogsDeps extends Pick<Ports, 'clock' | 'logger' | 'crash'> {
  readonly meta: Pick<MetaClient, 'subscribers' | 'duties'>
  readonly backlogs: Pick<SessionBacklogs, 'page'>
  /** True on one node of a cluster. */
  readonly isResponsible: () => boolean
}

const ROUND_INTERVAL_MS = 3_600_000
const PAGE_SIZE = 100
/** A round ends with the page that reaches either limit, and the next round continues from there. */
const PAGES_MAX = 200
const BACKLOGS_MAX = 100

export class ExpiringBacklogs implements Component {
  readonly name = 'expiring backlogs'
  topics: TopicResolver | undefined
  readonly #deps: ExpiringBacklogsDeps
  readonly #rounds: PeriodicTask
  #after: SessionKey | undefined
  #warnings: readonly string[] = []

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
    return this.#warnings
  }

  async #check(): Promise<void> {
    const { topics } = this
    this.#warnings = []
    if (topics === undefined || !this.#deps.isResponsible()) return
    const maxAgeMs = topics.sharedLimit('maxAge').value
    for (const stored of await this.#nextCandidates(maxAgeMs)) {
      if (!this.#rounds.isRunning) return
      const topic = await this.#expiringTopic(stored, topics).catch(ignoreFailure)
      if (topic === undefined) continue
      const warning = `an offline session will lose its queued messages at the age of ${formatDuration(maxAgeMs)}; raise engine.retention.max_age or the topic's max_age, or delete the session`
      this.#warnings = [`${warning}, which the log names`]
      this.#deps.logger.log('warn', warning, { client: stored.session.clientId, topic })
    }
  }

  /** Sessions that outlast retention, and have been offline for half of it. */
  async #nextCandidates(maxAgeMs: number): Promise<readonly StoredSession[]> {
    const { meta, clock } = this.#deps
    const isCandidate = ({ owner, expirySeconds, disconnectedAtMs }: Session): boolean =>
      owner === undefined &&
      expirySeconds * 1000 > maxAgeMs &&
      clock.realtime() - meta.duties.clock.toWallTime(disconnectedAtMs) >= maxAgeMs / 2
    const candidates: StoredSession[] = []
    for (let pages = 0; pages < PAGES_MAX && candidates.length < BACKLOGS_MAX && this.#rounds.isRunning; pages++) {
      const page = await meta.subscribers(this.#after, PAGE_SIZE)
      this.#after = page.at(-1)?.session
      if (page.length === 0) break
      candidates.push(...page.filter(({ session }) => isCandidate(session)))
    }
    return candidates
  }

  /** A topic's own limit was chosen for it, and needs no warning. */
  async #expiringTopic(stored: StoredSession, topics: TopicResolver): Promise<string | undefined> {
    const { backlogs, clock } = this.#deps
    const { messages } = await backlogs.page(stored, undefined, PAGE_SIZE, 0)
    return messages.find(({ topic, storedMs }) => {
      const { value, source } = topics.age(topic, 'shared')
      return source.kind === 'default' && ageOf(clock, expiryTime(clock), storedMs) >= value / 2
    })?.topic
  }
}
