// SPDX-License-Identifier: Apache-2.0
// The state of connectors and the actions on them, routed to the node that runs each one.

import { LoopShare } from '#base/async/loop-share'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { ClusterQueries, ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import { type Plan, roundRate } from '#contract/http/route'
import type { RecordAuthor } from '#contract/record/record-author'
import { type ConnectorTable, type Definition, filtersOf, readDefinition, secretsOf } from '../definition/definition.ts'
import { withoutSecrets, withReferences } from '../definition/secrets.ts'
import { isCovered } from '../link/cursor.ts'
import type { LastError } from '../run/connector-status.ts'
import type { ConnectorStats } from '../run/connector-supervisor.ts'
import type { Connectors, KnownConnector } from '../run/connectors.ts'
import type { DeadLetter, DeadLetterPage, DeadLetterQuery } from '../run/dead-letter-reader.ts'
import { backlogLoss } from '../run/hold/filter-change.ts'
import type { Totals } from '../run/progress-store.ts'
import { sourceTypeOf } from '../source/source-types.ts'
import { settingEffects } from './connector-changes.ts'
import { type NamedConnector, nest, refuseDefects } from './connector-editor.ts'
import { DeadLetterCounts } from './dead-letter-counts.ts'
import { type PreviewDeps, type PreviewedMessage, previewSample, previewStored } from './preview.ts'
import { definitionHints, HINTS_MAX, type PublishAdvice, topicHints } from './rule-hints.ts'

export interface ConnectorState extends Totals {
  readonly name: string
  readonly type: string
  readonly isPaused: boolean
  readonly state: 'running' | 'retrying' | 'blocked' | 'paused' | 'starting'
  readonly node?: number
  /** `atMs` is 0 where it is not known. */
  readonly lastError?: LastError
  readonly lag?: { readonly records: number; readonly seconds: number }
  readonly rate?: number
  /** The dead letters that are stored and not replayed. Undefined if they are not counted yet. */
  readonly waitingDeadLetters?: number | undefined
  /** Without secrets. */
  readonly settings: ConnectorTable
}

export type ConnectorServiceDeps = Pick<PreviewDeps, 'schemas' | 'searches'> & { readonly publishAdviceOf: PublishAdvice }

/** The connector status that one node reports. */
interface NodeConnectors {
  readonly running: readonly (readonly [name: string, ConnectorStats])[]
  readonly problems: readonly (readonly [name: string, string])[]
}

type ConnectorRequests = {
  /** Retries now. */
  readonly wake: (name: string) => Promise<void>
  readonly state: () => Promise<NodeConnectors>
  /** Undefined when the connector does not run there. */
  readonly replay: (name: string, id: string | undefined) => Promise<number | undefined>
}

interface PreviewOptions extends RecordAuthor {
  /** The connector that has, or is to get, the settings. */
  readonly name?: string | undefined
}

interface Previewed<Result> {
  readonly results: readonly Result[]
  readonly hints: readonly string[]
}

/** Timeout for a node to scan a connector's dead letters. */
const REPLAY_MS = 30_000

export class ConnectorService {
  readonly #connectors: Connectors
  readonly #clock: Clock
  readonly #cluster: ConnectorServiceDeps
  readonly #nodes: ClusterQueryClient<ConnectorRequests>
  readonly #deadLetterCounts: DeadLetterCounts

  constructor(connectors: Connectors, clock: Clock, nodes: ClusterQueries, cluster: ConnectorServiceDeps) {
    this.#cluster = cluster
    this.#connectors = connectors
    this.#clock = clock
    this.#deadLetterCounts = new DeadLetterCounts(clock, connectors)
    this.#nodes = nodes.share<ConnectorRequests>('connectors', {
      wake: async (name) => this.#connectors.supervisors.get(name)?.wake(),
      state: async () => this.#localState(),
      replay: async (name, id) => await this.#connectors.supervisors.get(name)?.replay(id),
    })
  }

  /** By default of all connectors. */
  async list(
    known: Iterable<readonly [string, KnownConnector]> = this.#connectors.known,
  ): Promise<{ readonly connectors: readonly ConnectorState[]; readonly missing: readonly number[] }> {
    const { answers, missing } = await this.#nodes.all('state', [])
    const running = answers.flatMap(({ node, value }) => value.running.map(([name, stats]) => ({ name, node, figures: stats })))
    const problems = new Map(answers.flatMap(({ value }) => value.problems))
    const connectors = [...known]
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .map(async ([name, { table, isPaused }]): Promise<ConnectorState> => {
        const type = String(table['type'])
        const item = { name, type, isPaused, settings: withoutSecrets(table, secretsOf(type)) }
        const [one, ...others] = running.filter((found) => found.name === name)
        if (one !== undefined && sourceTypeOf(type)?.isEverywhere !== true)
          return { ...item, ...runningState(one.figures, this.#clock), node: one.node }
        const totals = await this.#connectors.progress.totals(name)
        if (one !== undefined) {
          const rate = others.reduce((sum, { figures: stats }) => sum + stats.rate, one.figures.rate)
          return { ...item, ...runningState(one.figures, this.#clock), ...totals, rate }
        }
        const problem = this.#connectors.obstacle ?? problems.get(name)
        const state = isPaused ? 'paused' : problem === undefined ? 'starting' : 'blocked'
        return { ...item, ...totals, state, ...(problem !== undefined && { lastError: { message: problem, atMs: 0 } }) }
      })
    const states = await Promise.all(connectors)
    const counts = await this.#deadLetterCounts.of(states.flatMap(({ name, deadLetters }) => (deadLetters > 0 ? name : [])))
    const counted = states.map((state) => ({ ...state, waitingDeadLetters: state.deadLetters > 0 ? counts.get(state.name) : 0 }))
    return { connectors: counted, missing }
  }

  /** Resuming a connector that is not paused makes it retry now. */
  async setPaused(connector: NamedConnector, isPaused: boolean): Promise<void> {
    const { name, isFileDefined } = connector
    if (connector.isPaused !== isPaused)
      await this.#connectors.entries.update(name, (entry) => (entry !== undefined || isFileDefined ? { ...entry, isPaused } : undefined))
    else if (!isPaused) await this.#nodes.all('wake', [name])
  }

  /** The newest first. Undefined when there is no such connector. */
  async deadLetters<T>(name: string, query: DeadLetterQuery, excerptOf: (letter: DeadLetter) => T): Promise<DeadLetterPage<T> | undefined> {
    if (!this.#connectors.known.has(name)) return undefined
    return await this.#connectors.deadLetterReader(name).page(query, excerptOf)
  }

  /** Sends the dead letter of a record through the connector again, or all. Resolves with their number, rejects with notReady when the connector does not run. */
  async replay(name: string, id: string | undefined): Promise<number> {
    const { answers } = await this.#nodes.all('state', [])
    const runner = answers.find(({ value }) => value.running.some(([running]) => running === name))
    const count = runner && (await this.#nodes.at(runner.node, 'replay', [name, id], REPLAY_MS))
    if (count !== undefined) return count
    throw new PlatformError(ERROR_CODES.notReady, `'${name}' does not run: resume it, and try again`)
  }

  planPurge({ name, table }: NamedConnector): Plan<void> {
    const filters = filtersOf(table)
    return {
      effects: async () => [backlogLoss(name, filters, await this.#connectors.holds.estimate(name, filters))],
      commit: () => this.#connectors.purge(name, table),
    }
  }

  /** What the sink would be sent for each output of a message. Secrets are left out, as they are by `previewStored`. */
  preview(given: ConnectorTable, topic: string, payload: Buffer, options: PreviewOptions): Promise<Previewed<unknown>> {
    return this.#dryRun(
      given,
      options,
      (definition, deps) => previewSample(definition, { topic, payload, timeMs: this.#clock.realtime() }, deps),
      (output) => [output],
    )
  }

  previewStored(given: ConnectorTable, count: number, options: PreviewOptions): Promise<Previewed<PreviewedMessage>> {
    return this.#dryRun(
      given,
      options,
      (definition, deps) => previewStored(definition, count, deps),
      ({ outputs }) => outputs,
    )
  }

  async #dryRun<Result>(
    given: ConnectorTable,
    { name, ...author }: PreviewOptions,
    run: (definition: Definition, deps: PreviewDeps) => Promise<readonly Result[]>,
    outputsOf: (result: Result) => readonly unknown[],
  ): Promise<Previewed<Result>> {
    const table = nest(given)
    const { secrets } = this.#connectors
    const share = new LoopShare(this.#clock)
    const definition = await readDefinition(name ?? 'preview', table, secrets, share)
    await refuseDefects(definition, this.#cluster.schemas)
    const hints = new Set(definitionHints(definition, author))
    const warn = (hint: string): void => void (hints.size < HINTS_MAX && hints.add(definition.redact(hint)))
    const results = (await withReferences(
      await run(definition, { ...this.#cluster, share, author, warn }),
      table,
      secrets,
    )) as readonly Result[]
    const editHints = name === undefined ? [] : this.#editHints(name, table)
    const advice = topicHints(definition, [table, ...results.flatMap(outputsOf)], this.#cluster.publishAdviceOf)
    return { results, hints: [...advice, ...hints, ...editHints] }
  }

  /** What saving `table` as the named connector would do, other than changing its outputs. */
  #editHints(name: string, table: ConnectorTable): readonly string[] {
    const { known, holds } = this.#connectors
    const before = known.get(name)?.table
    if (before === undefined) return [`there is no connector '${name}', so this previews a new one`]
    const removed = filtersOf(before).filter((filter) => !isCovered(filter, filtersOf(table)))
    return [...holds.effectsOfRemoving(name, removed), ...settingEffects(name, before, table)].map(({ message }) => `if saved, ${message}`)
  }

  #localState(): NodeConnectors {
    const keepers = [...this.#connectors.supervisors]
    return {
      running: keepers.flatMap(([name, supervisor]) => pairOf(name, supervisor.stats())),
      problems: keepers.flatMap(([name, supervisor]) => (supervisor.isRunning ? [] : pairOf(name, supervisor.problem))),
    }
  }
}

const pairOf = <T>(name: string, value: T | undefined): readonly (readonly [string, T])[] => (value === undefined ? [] : [[name, value]])

function runningState(stats: ConnectorStats, clock: Clock): Pick<ConnectorState, 'state' | 'lastError' | 'lag' | 'rate' | keyof Totals> {
  const { trouble, lastError, buffered, unread, oldestMs, rate, totals } = stats
  const seconds = oldestMs === undefined ? 0 : Math.max(0, clock.realtime() - oldestMs) / 1000
  return {
    state: trouble ?? 'running',
    ...(lastError && { lastError }),
    lag: { records: buffered + unread, seconds },
    rate: roundRate(rate),
    ...totals,
  }
}
