// SPDX-License-Identifier: Apache-2.0
// Implements HandoverClient for one tenant's view of the logs.

import { Semaphore } from '#base/async/semaphore'
import { BoundedMap } from '#base/collection/bounded-map'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Ports } from '#base/port/ports'
import type { EngineClient, LogDescription, LogId, Position } from '#contract/client/engine-client'
import { type Boundary, type HandoverClient, PAUSED_LOG, type SealedLogs, type WriterFence } from '#contract/client/handover-client'
import type { RecordBatch } from '#contract/record/record-batch'
import type { Placements } from '#contract/topic/placement'
import type { TopicMove } from '#contract/topic/topic-move'
import type { DynamicLogs } from '../catalogue/dynamic-logs.ts'
import type { LogTable } from '../catalogue/log-table.ts'
import type { TenantScope } from '../catalogue/tenant-scope.ts'
import type { EngineCluster } from '../cluster/engine-cluster.ts'
import type { Intake } from '../external/intake.ts'
import type { StripeSplits } from '../split/stripe-splits.ts'
import type { BackupHolds } from './backup-holds.ts'
import { Boundaries } from './boundaries.ts'
import { HandoverAppends } from './handover-appends.ts'
import type { HandoverQueries } from './handover-queries.ts'
import { RepeatFinder } from './repeat-finder.ts'

const CONCURRENT_SEALS = 64
/** With more filters, every source counts as having moved topics. */
const SEARCHED_FILTERS_MAX = 8
/** An append with an unknown outcome may still be on its way for this long, and would be stored behind the boundary. */
const STRAY_APPEND_MS = 5_000
/** Operators leave a store because it is down, so a pause gives up the uploads that take longer. */
const UPLOAD_WAIT_MS = 2_000
/** Holding a live batch delays its whole log. After this time only the readers of the moved topics wait, which leaves out QoS 0. */
const LIVE_HOLD_MS = 2_000
const REDIRECTS_MAX = 100_000

export interface HandoverDeps {
  readonly ports: Pick<Ports, 'clock' | 'probe'>
  readonly table: LogTable
  readonly logs: DynamicLogs
  readonly cluster: EngineCluster | undefined
  readonly splits: StripeSplits
  readonly intake: Intake
  readonly backupHolds: BackupHolds
  readonly handoverQueries: HandoverQueries
}

type View = TenantScope & Pick<EngineClient, 'logs' | 'describe' | 'extent' | 'isUnavailable' | 'lineage'>

export class TenantHandover implements HandoverClient {
  placements: Placements
  readonly boundaries: Boundaries
  readonly appends: HandoverAppends
  readonly #view: View
  readonly #deps: HandoverDeps
  readonly #repeats: RepeatFinder
  /** By publisher and sequence: the log that has it, if that is not the one to which it was appended. */
  readonly #redirects = new BoundedMap<string, LogId>(REDIRECTS_MAX)
  /** When the outcome of an append to each log was last unknown. */
  readonly #strays = new WeakMap<LogDescription, number>()
  /** Live delivery waits until this time for one version of the boundaries. Undefined before its first wait. */
  #live: { readonly version: number; untilMs: number | undefined } = { version: 0, untilMs: 0 }

  constructor(view: View, deps: HandoverDeps, placements: Placements) {
    const { ports, table, logs, splits, handoverQueries } = deps
    this.placements = placements
    this.boundaries = new Boundaries(view)
    this.#view = view
    this.#deps = deps
    const redirect = (publisher: number, sequence: number, log: LogId): void => void this.#redirects.set(`${publisher} ${sequence}`, log)
    this.#repeats = new RepeatFinder(ports, { ...handoverQueries, sourcesOf: (topic) => this.#sourcesOf(topic), onRepeated: redirect })
    this.appends = new HandoverAppends(ports, {
      describe: (log) => table.describe(view.own(log)) ?? logs.describePending?.(log),
      successorOf: (log, topic) => splits.lineage.successorOf(log, topic),
      repeats: this.#repeats,
      onRouted: redirect,
      onUnknownOutcome: (log) => this.#strays.set(table.describe(log.id) ?? log, ports.clock.monotonic()),
      append: (log, batch, done) => splits.appends.append(view.own(log), batch, done),
    })
  }

  async requireLeaders(move: TopicMove): Promise<void> {
    const [silent] = (await this.#deps.cluster?.findSilent((await this.#logsOf(move)).map(({ id }) => id))) ?? []
    if (silent !== undefined) throw notYet(`log ${silent} has no leader`)
  }

  obstacle(move: TopicMove): string | undefined {
    if (this.#deps.backupHolds.isHeld) return 'is making a backup'
    const sinceMs = this.#deps.ports.clock.monotonic() - STRAY_APPEND_MS
    const stray = this.#view.logs().find((log) => (this.#strays.get(log) ?? sinceMs) > sinceMs && move.isSource(log))
    return stray && `has just failed to append to log ${stray.id}`
  }

  fences(): readonly WriterFence[] {
    return this.#deps.cluster?.fences ?? []
  }

  async pause(move: TopicMove): Promise<void> {
    const { ports, splits, intake } = this.#deps
    splits.lineage.announceRouteChange(this.#view)
    this.boundaries.pause(move)
    const sources = this.#view.logs().filter((log) => move.isSource(log))
    const isFailing = sources.some(({ id }) => intake.of(id)?.failure !== undefined)
    const timer = ports.clock.after(isFailing ? 0 : UPLOAD_WAIT_MS, () => intake.abandonIn(sources))
    await this.appends.drain(move)
    timer.cancel()
    // Memory logs commit within the turn.
    await new Promise<void>((resolve) => ports.clock.endOfTurn(resolve))
    this.boundaries.onDrained()
  }

  async seal(move: TopicMove, fences: readonly WriterFence[]): Promise<SealedLogs> {
    const { seal, holdsTopics } = this.#deps.handoverQueries
    const logs = await this.#logsOf(move)
    const boots = [...new Map(fences.toSorted((a, b) => a.boot - b.boot).map(({ node, boot }) => [node, boot]))]
    const isSearched = !move.description.movesOthers && move.filters.length <= SEARCHED_FILTERS_MAX
    const sealOne = async (log: LogDescription) => {
      const end = (await seal(log.id, boots)) ?? 0
      return { id: log.id, end, isSource: end > 0 && move.isSource(log) && (!isSearched || (await holdsTopics(log.id, move.filters))) }
    }
    const slots = new Semaphore(CONCURRENT_SEALS)
    const sealed = await Promise.all(logs.map((log) => slots.run(() => sealOne(log))))
    // The cut of a parent could precede its split and that of the child follow it, and each would wait for the other.
    if ((await this.#logsOf(move)).some(({ id }) => id > (logs.at(-1)?.id ?? -1))) throw notYet('a log was created meanwhile')
    return {
      ends: sealed.filter(({ end }) => end > 0).map(({ id, end }) => [id, end]),
      sources: sealed.filter(({ isSource }) => isSource).map(({ id }) => id),
    }
  }

  async trimExpired(log: LogId, position: Position): Promise<boolean> {
    return (await this.#deps.handoverQueries.trimExpired(this.#view.own(log), position)) ?? true
  }

  setBoundaries(boundaries: readonly Boundary[]): void {
    this.boundaries.set(boundaries)
    this.#repeats.reset(this.boundaries.hasSources)
  }

  resume(placements: Placements, logOf: (topic: string) => LogId): void {
    this.#deps.splits.lineage.announceRouteChange(this.#view)
    this.placements = placements
    this.boundaries.resume()
    this.appends.resume(logOf)
  }

  /** Releases a sequence in `log`, or wherever a handover has left it. `releaseIn` searches all logs if it is given none. */
  async release(
    publisher: number,
    sequence: number,
    log: LogId | undefined,
    releaseIn: (log?: LogId) => Promise<boolean>,
  ): Promise<boolean> {
    if (log !== PAUSED_LOG && (await releaseIn(log))) return true
    const redirect = this.#redirects.get(`${publisher} ${sequence}`)
    return (redirect !== undefined || log === PAUSED_LOG) && (await releaseIn(redirect))
  }

  /** Whether a committed batch must wait until this node has delivered its topics' earlier messages. */
  holdsLive(log: LogId, batch: RecordBatch): boolean {
    const { boundaries } = this
    if (this.#live.version !== boundaries.version) this.#live = { version: boundaries.version, untilMs: undefined }
    const live = this.#live
    if (live.untilMs === 0 || this.#view.describe(log)?.storage === 'memory') return false
    const nowMs = this.#deps.ports.clock.monotonic()
    const position = (source: LogId): number => this.#view.extent(source).liveEnd ?? this.#view.extent(source).end
    const reader = { position, filters: () => batch.topics }
    if (boundaries.arePassedBy(reader) || nowMs > (live.untilMs ?? nowMs)) live.untilMs = 0
    const isHeld = live.untilMs !== 0 && batch.basePosition >= (boundaries.barrierIn(log, reader)?.from ?? Number.POSITIVE_INFINITY)
    if (isHeld) live.untilMs ??= nowMs + LIVE_HOLD_MS
    return isHeld
  }

  /** A log whose only copy is down is left out: its topics were moved so that they can be written again. */
  #sourcesOf(topic: string): readonly LogId[] {
    const sources = this.boundaries.sourcesOf(topic)
    if (sources.size === 0) return []
    return this.#deps.table.matchingIds(this.#view.tenant, topic).filter((log) => sources.has(log) && !this.#view.isUnavailable(log))
  }

  /** The durable sources and targets that the cluster has now, by ascending id. */
  async #logsOf(move: TopicMove): Promise<readonly LogDescription[]> {
    const { cluster, splits } = this.#deps
    await cluster?.requireCaughtUp([])
    const logs = this.#view.logs().filter((log) => log.storage !== 'memory' && (move.isSource(log) || move.isTarget(log)))
    if (logs.some(({ id }) => splits.lineage.originOf(id)?.position === Number.POSITIVE_INFINITY)) throw notYet('a stripe is being split')
    return logs
  }
}

const notYet = (reason: string): PlatformError => new PlatformError(ERROR_CODES.notReady, reason)
