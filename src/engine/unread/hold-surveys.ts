// SPDX-License-Identifier: Apache-2.0
// Surveys the readers of a tenant when a deletion is due, and keeps the result. A survey waits for the metadata, so it never runs under a
// log's locks: retention stops where it lacks one, asks for it, and runs again. An older survey is safe, because readers only advance, and
// so the pause between two grows with their cost (D-4041).
import { isPlatformError, messageOf } from '#base/error'
import type { Ports } from '#base/port/ports'
import type { LogId, Position } from '#contract/client/engine-client'
import type { RetentionHoldSource } from '#contract/client/retention-holds'
import type { TenantId } from '#contract/record/tenant'
import { HoldSurvey } from './hold-survey.ts'
import { TopicFocus } from './retention-hold-table.ts'

/** 'urgent': publishers wait for the deletion of records that the last survey does not cover. 'exact': someone is about to be refused. */
export type SurveyNeed = 'routine' | 'urgent' | 'exact'

/** The pause after a survey: per hold that it has read, which takes about 20 µs, per ms that it took, or per surveyed tenant. */
const PAUSES = {
  routine: { msPerHold: 1.5, factor: 10, minMs: 100 },
  urgent: { msPerHold: 0.05, factor: 1, minMs: 0 },
  exact: { msPerHold: 0.05, factor: 0, minMs: 0 },
} as const
/** A survey that has waited for an election says nothing about its cost. */
const DURATION_MS_MAX = 500
const RETRY_MS = 1_000
/** How long a survey is used beyond its pause. */
const VALID_MS = 60_000

export interface HoldSurveysDeps extends Pick<Ports, 'clock' | 'logger'> {
  /** Undefined while the tenant does not run on this node. */
  readonly sourceOf: (tenant: TenantId) => RetentionHoldSource | undefined
  /** The ends of a tenant's local replicas. */
  readonly endsOf: (tenant: TenantId) => ReadonlyMap<LogId, Position>
  /** The topics that take most of the disk. */
  readonly focusOf: (tenant: TenantId) => Iterable<string>
}

interface TenantSurveys {
  last: HoldSurvey | undefined
  running: { readonly survey: HoldSurvey; readonly done: Promise<void> } | undefined
  /** On the monotonic clock. */
  readonly notBeforeMs: Record<SurveyNeed, number>
  hasFailed: boolean
}

const pausedUntil = (atMs: number): Record<SurveyNeed, number> => ({ routine: atMs, urgent: atMs, exact: atMs })

export class HoldSurveys {
  readonly #deps: HoldSurveysDeps
  readonly #tenants = new Map<TenantId, TenantSurveys>()
  /** The logs that have asked for a survey, and the one that the first of them had. */
  #requests = new Map<TenantId, { readonly logs: Set<LogId>; readonly used: HoldSurvey | undefined }>()
  /** Ends the waits for running surveys. */
  readonly #waits = new Set<() => void>()
  #isStopped = false

  constructor(deps: HoldSurveysDeps) {
    this.#deps = deps
  }

  stop(): void {
    this.#isStopped = true
    for (const end of this.#waits) end()
  }

  /** Undefined unless the tenant's last survey was complete and is recent. */
  of(tenant: TenantId): HoldSurvey | undefined {
    const { last, notBeforeMs } = this.#tenants.get(tenant) ?? {}
    const isRecent = this.#deps.clock.monotonic() < (notBeforeMs?.routine ?? 0) + VALID_MS
    return isRecent && last?.source === this.#deps.sourceOf(tenant) ? last : undefined
  }

  expectReader(tenant: TenantId, filter: string): void {
    const { last, running } = this.#tenants.get(tenant) ?? {}
    last?.expect(filter)
    running?.survey.expect(filter)
  }

  request(tenant: TenantId, log: LogId): void {
    const request = this.#requests.get(tenant) ?? { logs: new Set<LogId>(), used: this.of(tenant) }
    this.#requests.set(tenant, request)
    request.logs.add(log)
  }

  /** Runs the requested surveys, and resolves with the logs that have a new one. Frees the surveys that nobody has used. */
  async serveRequests(): Promise<readonly LogId[]> {
    const requests = this.#requests
    this.#requests = new Map()
    const served: LogId[] = []
    for (const [tenant, { logs, used }] of requests) if (((await this.refresh(tenant)) ?? used) !== used) served.push(...logs)
    for (const [tenant, { running }] of this.#tenants)
      if (running === undefined && this.of(tenant) === undefined && !requests.has(tenant)) this.#tenants.delete(tenant)
    return served
  }

  /** Surveys again unless it is too early for that, and resolves with `of`. */
  async refresh(tenant: TenantId, need: SurveyNeed = 'routine'): Promise<HoldSurvey | undefined> {
    const { clock, sourceOf, endsOf } = this.#deps
    const source = sourceOf(tenant)
    if (source === undefined || this.#isStopped) return undefined
    const state = this.#tenants.get(tenant) ?? { last: undefined, running: undefined, notBeforeMs: pausedUntil(0), hasFailed: false }
    this.#tenants.set(tenant, state)
    const isDue = clock.monotonic() >= state.notBeforeMs[need]
    if (state.running === undefined && (isDue || (state.last !== undefined && state.last.source !== source))) {
      const survey = new HoldSurvey(source, endsOf(tenant), clock.monotonic())
      const done = this.#run(tenant, state, survey, need).finally(() => {
        state.running = undefined
      })
      state.running = { survey, done }
    }
    if (state.running !== undefined) await this.#unlessStopped(state.running.done)
    return this.of(tenant)
  }

  #unlessStopped(work: Promise<void>): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#waits.add(resolve)
      void work.then(resolve, reject).finally(() => this.#waits.delete(resolve))
    })
  }

  async #run(tenant: TenantId, state: TenantSurveys, survey: HoldSurvey, need: SurveyNeed): Promise<void> {
    const { clock, logger, focusOf } = this.#deps
    const startedMs = survey.startedAtMs
    const { msPerHold } = PAUSES[need === 'exact' ? need : 'routine']
    const previous = state.last?.source === survey.source ? state.last : undefined
    const mayReuse = (count: number, readAtMs: number): boolean => startedMs < readAtMs + count * msPerHold
    try {
      await survey.fill(new TopicFocus(focusOf(tenant)), () => clock.monotonic(), previous, mayReuse)
    } catch (error) {
      if (!isPlatformError(error)) throw error
      if (!state.hasFailed) logger.log('info', 'retention waits until the readers are known', { tenant, reason: messageOf(error) })
      state.hasFailed = true
      state.last = undefined
      Object.assign(state.notBeforeMs, pausedUntil(clock.monotonic() + RETRY_MS))
      return
    }
    state.hasFailed = false
    state.last = survey
    const endedMs = clock.monotonic()
    for (const kind of ['routine', 'urgent', 'exact'] as const) {
      const { msPerHold: perHold, factor, minMs } = PAUSES[kind]
      const pauseMs = Math.max(
        minMs * this.#tenants.size,
        survey.readCount * perHold,
        Math.min(endedMs - startedMs, DURATION_MS_MAX) * factor,
      )
      state.notBeforeMs[kind] = Math.max(state.notBeforeMs[kind], endedMs + pauseMs)
    }
  }
}
