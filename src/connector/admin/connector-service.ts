// SPDX-License-Identifier: Apache-2.0
// Admin operations on connectors, routed to the node that runs each one.

import { LoopShare } from '#base/async/loop-share'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import { isJsonObject } from '#base/text/json'
import type { Effect } from '#contract/change/effect'
import { listNames } from '#contract/change/name-list'
import type { ClusterQueries, ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import type { MirrorGateway } from '#contract/client/kafka-mirror'
import type { QuotaGuard } from '#contract/client/quota-guard'
import { roundRate } from '#contract/http/route'
import type { RecordAuthor } from '#contract/record/record-author'
import {
  type ConnectorTable,
  type Definition,
  filtersOf,
  isMirror,
  mirrorSpecOf,
  readDefinition,
  secretsOf,
} from '../definition/definition.ts'
import { keepSecrets, withoutSecrets, withReferences } from '../definition/secrets.ts'
import { isCovered } from '../link/cursor.ts'
import { maskedKeysOf } from '../run/connector-entries.ts'
import type { LastError } from '../run/connector-status.ts'
import type { ConnectorStats } from '../run/connector-supervisor.ts'
import type { Connectors, KnownConnector } from '../run/connectors.ts'
import type { DeadLetter, DeadLetterPage, DeadLetterQuery } from '../run/dead-letter-reader.ts'
import type { Edit } from '../run/hold/connector-holds.ts'
import { backlogLoss, selectionOf } from '../run/hold/filter-change.ts'
import type { Totals } from '../run/progress-store.ts'
import { KAFKA_MIRROR } from '../source/kafka-mirror/mirror-type.ts'
import { sourceTypeOf } from '../source/source-types.ts'
import { settingEffects } from './connector-changes.ts'
import { DeadLetterCounts } from './dead-letter-counts.ts'
import { type PreviewDeps, type PreviewedMessage, previewSample, previewStored } from './preview.ts'
import { definitionHints } from './rule-hints.ts'

export interface ConnectorState extends Totals {
  readonly name: string
  readonly type: string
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

export interface ConnectorServiceDeps extends Pick<PreviewDeps, 'schemas' | 'searches'> {
  readonly quota: QuotaGuard | undefined
  readonly mirrors: () => MirrorGateway
  /** Names the consumers that one would expect to get a local topic, and that do not. */
  readonly publishAdviceOf: (topic: string) => readonly string[]
}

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

const HINTS_MAX = 5
const CONNECTORS_MAX = 1000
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
    cluster.quota?.countStored('connectors', () => connectors.known.size)
    this.#nodes = nodes.share<ConnectorRequests>('connectors', {
      wake: async (name) => this.#connectors.supervisors.get(name)?.wake(),
      state: async () => this.#localState(),
      replay: async (name, id) => await this.#connectors.supervisors.get(name)?.replay(id),
    })
  }

  async list(): Promise<{ readonly connectors: readonly ConnectorState[]; readonly missing: readonly number[] }> {
    const { answers, missing } = await this.#nodes.all('state', [])
    const { known } = this.#connectors
    const running = answers.flatMap(({ node, value }) => value.running.map(([name, stats]) => ({ name, node, figures: stats })))
    const problems = new Map(answers.flatMap(({ value }) => value.problems))
    const connectors = [...known]
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .map(async ([name, { table, isPaused }]): Promise<ConnectorState> => {
        const type = String(table['type'])
        const settings = withoutSecrets(table, secretsOf(type))
        const [one, ...others] = running.filter((found) => found.name === name)
        if (one !== undefined && sourceTypeOf(type)?.isEverywhere !== true)
          return { name, type, settings, ...runningState(one.figures, this.#clock), node: one.node }
        const totals = await this.#connectors.progress.totals(name)
        if (one !== undefined) {
          const rate = others.reduce((sum, { figures: stats }) => sum + stats.rate, one.figures.rate)
          return { name, type, settings, ...runningState(one.figures, this.#clock), ...totals, rate }
        }
        const problem = this.#connectors.obstacle ?? problems.get(name)
        const state = isPaused ? 'paused' : problem === undefined ? 'starting' : 'blocked'
        return { name, type, settings, ...totals, state, ...(problem !== undefined && { lastError: { message: problem, atMs: 0 } }) }
      })
    const states = await Promise.all(connectors)
    const counts = await this.#deadLetterCounts.of(states.flatMap(({ name, deadLetters }) => (deadLetters > 0 ? name : [])))
    const counted = states.map((state) => ({ ...state, waitingDeadLetters: state.deadLetters > 0 ? counts.get(state.name) : 0 }))
    return { connectors: counted, missing }
  }

  /** The stored table after `changes`, in which null removes a key and 'headers.accept' names one member. Undefined for an unknown name. */
  withChanges(name: string, changes: ConnectorTable): ConnectorTable | undefined {
    const before = this.#connectors.known.get(name)?.table
    if (before === undefined) return undefined
    const table = nest(changes, before)
    const withoutRemoved = (members: ConnectorTable, prefix: string): ConnectorTable =>
      Object.fromEntries(
        Object.entries(members)
          .filter(([key]) => changes[prefix + key] !== null)
          .map(([key, value]) => [key, prefix === '' && isJsonObject(value) ? withoutRemoved(value, `${key}.`) : value]),
      )
    return withoutRemoved(table, '')
  }

  /** What `set` would do. Only a dry run waits for a mirror's source. Rejects with configInvalid. */
  async effectsOfSet(name: string, given: ConnectorTable, isDryRun = false): Promise<readonly Effect[]> {
    const { before, table, definition } = await this.#validate(name, given)
    const notices = this.#hintsOf(definition, table, []).map((message): Effect => ({ kind: 'notice', message }))
    if (isDryRun && isMirror(definition))
      for (const effect of await this.#cluster.mirrors().inspect(mirrorSpecOf(definition)))
        notices.push({ ...effect, message: definition.redact(effect.message) })
    if (before === undefined) return notices
    return [
      ...notices,
      ...(await this.#connectors.holds.effectsOfEdit(name, editOf(before, table))),
      ...settingEffects(name, before.table, table),
    ]
  }

  /** What `remove` would do. Undefined when the connector does not exist. */
  async effectsOfRemoval(name: string): Promise<readonly Effect[] | undefined> {
    const connector = this.#connectors.known.get(name)
    rejectIfFileDefined(name, connector)
    const stranded = connector?.table['type'] === KAFKA_MIRROR.type ? this.#cluster.mirrors().readOnlyTopicsOf(name) : []
    if (stranded.length > 0)
      return [
        { kind: 'notice', message: `these topics stay read-only until the mirror '${name}' is created again: ${listNames(stranded)}` },
      ]
    return connector && (await this.#connectors.holds.effectsOfDeletion(name, filtersOf(connector.table)))
  }

  async #validate(name: string, given: ConnectorTable) {
    const { known } = this.#connectors
    const before = known.get(name)
    rejectIfFileDefined(name, before)
    if (before === undefined && known.size >= CONNECTORS_MAX)
      throw new PlatformError(ERROR_CODES.quotaExceeded, `there are ${CONNECTORS_MAX} connectors already`)
    const nested = nest(given)
    const type = String(nested['type'])
    const table = keepSecrets(nested, before?.table ?? {}, secretsOf(type))
    const lost = before?.encrypted === undefined ? [] : maskedKeysOf(table)
    if (lost.length > 0)
      throw new PlatformError(ERROR_CODES.configInvalid, `${lost.join(', ')}: the secret cannot be decrypted; enter it again`)
    const definition = await readDefinition(name, table, this.#connectors.secrets, new LoopShare(this.#clock))
    if (isMirror(definition)) this.#cluster.mirrors().requireAvailable()
    // Tools that apply an existing definition again keep working.
    if (JSON.stringify(table) !== JSON.stringify(before?.table)) await this.#refuseDefects(definition)
    await this.#connectors.checkHosts(table)
    return { before, table, definition }
  }

  /** Creates or updates a connector. Rejects with configInvalid, conflict or quotaExceeded. */
  async set(name: string, given: ConnectorTable): Promise<void> {
    const { entries, holds } = this.#connectors
    const { before, table, definition } = await this.#validate(name, given)
    const { quota } = this.#cluster
    const reservation = before === undefined ? await quota?.reserve('connectors') : undefined
    if (quota !== undefined && reservation?.count === 0) throw new PlatformError(ERROR_CODES.quotaExceeded, quota.refuse('connectors'))
    try {
      if (before === undefined) await this.#connectors.begin(definition)
      await holds.record(name, editOf(before, table))
      await entries.put(name, { table, isPaused: before?.isPaused ?? false })
      await this.#connectors.coverBirths()
      if (before === undefined) await this.#connectors.announce(definition)
    } finally {
      reservation?.release()
    }
  }

  /** Returns false when the connector does not exist. */
  async setPaused(name: string, isPaused: boolean): Promise<boolean> {
    const { entries, known } = this.#connectors
    const entry = known.get(name)
    if (entry === undefined) return false
    if (entry.isPaused !== isPaused) await entries.put(name, { ...entries.entries.get(name), isPaused })
    else if (!isPaused) await this.#nodes.all('wake', [name])
    return true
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

  /** What `purge` would do. Undefined when the connector does not exist. */
  async effectsOfPurge(name: string): Promise<readonly Effect[] | undefined> {
    const { known, holds } = this.#connectors
    const table = known.get(name)?.table
    return table && [backlogLoss(name, filtersOf(table), await holds.estimate(name, filtersOf(table)))]
  }

  /** Returns false when the connector does not exist. */
  async purge(name: string): Promise<boolean> {
    const table = this.#connectors.known.get(name)?.table
    if (table !== undefined) await this.#connectors.purge(name, table)
    return table !== undefined
  }

  async remove(name: string): Promise<boolean> {
    const { entries, known } = this.#connectors
    rejectIfFileDefined(name, known.get(name))
    const isRemoved = await entries.remove(name)
    if (isRemoved) await this.#connectors.forget(name)
    return isRemoved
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
    await this.#refuseDefects(definition)
    const hints = new Set(definitionHints(definition, author))
    const warn = (hint: string): void => void (hints.size < HINTS_MAX && hints.add(definition.redact(hint)))
    const results = (await withReferences(
      await run(definition, { ...this.#cluster, share, author, warn }),
      table,
      secrets,
    )) as readonly Result[]
    const editHints = name === undefined ? [] : this.#editHints(name, table)
    return { results, hints: [...this.#hintsOf(definition, table, results.flatMap(outputsOf)), ...hints, ...editHints] }
  }

  /** What saving `table` as the named connector would do, other than changing its outputs. */
  #editHints(name: string, table: ConnectorTable): readonly string[] {
    const { known, holds } = this.#connectors
    const before = known.get(name)?.table
    if (before === undefined) return [`there is no connector '${name}', so this previews a new one`]
    const removed = filtersOf(before).filter((filter) => !isCovered(filter, filtersOf(table)))
    return [...holds.effectsOfRemoving(name, removed), ...settingEffects(name, before, table)].map(({ message }) => `if saved, ${message}`)
  }

  /** Advice on the local topics of the outputs. A constant `topic` counts even if there is no output. */
  #hintsOf(definition: Definition, table: ConnectorTable, outputs: readonly unknown[]): readonly string[] {
    if (definition.source === undefined && definition.sink?.isLocal !== true) return []
    const { publishAdviceOf } = this.#cluster
    const topics = [table, ...outputs].filter(isJsonObject).flatMap(({ topic }) => (typeof topic === 'string' ? topic : []))
    const notices = definition.source?.notices?.(definition.settings, definition.filters, publishAdviceOf) ?? []
    return [...new Set([...notices, ...[...new Set(topics)].flatMap(publishAdviceOf)])].slice(0, HINTS_MAX)
  }

  async #refuseDefects({ defects, decode }: Definition): Promise<void> {
    const missing = decode === undefined ? undefined : await this.#cluster.schemas.problemWith(decode)
    const problems = missing === undefined ? defects : [...defects, `decode: ${missing}`]
    if (problems.length > 0) throw new PlatformError(ERROR_CODES.configInvalid, problems.join('; '))
  }

  #localState(): NodeConnectors {
    const keepers = [...this.#connectors.supervisors]
    return {
      running: keepers.flatMap(([name, supervisor]) => pairOf(name, supervisor.stats())),
      problems: keepers.flatMap(([name, supervisor]) => (supervisor.isRunning ? [] : pairOf(name, supervisor.problem))),
    }
  }
}

const editOf = (before: KnownConnector | undefined, table: ConnectorTable): Edit => ({
  origin: 'api',
  before: before === undefined ? { filters: [] } : selectionOf(before.table),
  after: selectionOf(table),
})

const pairOf = <T>(name: string, value: T | undefined): readonly (readonly [string, T])[] => (value === undefined ? [] : [[name, value]])

function rejectIfFileDefined(name: string, connector: KnownConnector | undefined): void {
  if (connector?.isFileDefined === true)
    throw new PlatformError(ERROR_CODES.invalid, `'${name}' is in the configuration file of the nodes: change it there, and reload them`)
}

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

/** Expands dotted keys: 'headers.accept' = … becomes headers = { accept = … }. The keys are added to those of `base`. */
function nest(table: ConnectorTable, base: ConnectorTable = {}): ConnectorTable {
  const nested: Record<string, unknown> = { ...base }
  for (const [name, value] of Object.entries(table)) {
    const [first = '', ...rest] = name.split('.')
    if (rest.length === 0) nested[name] = value
    else nested[first] = { ...(nested[first] as object | undefined), [rest.join('.')]: value }
  }
  return nested
}
