// SPDX-License-Identifier: Apache-2.0
// Keeps one connector running on one node at a time, with its latest definition and from its saved offsets. Every node has a
// supervisor per connector; the first to write itself into the progress record becomes the owner.

import type { AllowedHosts } from '#base/allowed-hosts'
import { LoopShare } from '#base/async/loop-share'
import { Semaphore } from '#base/async/semaphore'
import { isPlatformError, messageOf } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Mirror } from '#contract/client/kafka-mirror'
import type { KvRevision } from '#contract/client/kv-client'
import type { MessagePlace, ReaderState } from '#contract/client/message-readers'
import type { Ingest } from '#contract/http/ingest'
import type { BrokerIdentity } from '#contract/record/session'
import type { AnnounceReader } from '#messaging'
import { type ConnectorTable, type Definition, isAuditFilter, isMirror, readDefinition, writesTable } from '../definition/definition.ts'
import type { SecretStores } from '../definition/secrets.ts'
import { passedBeyond } from '../link/cursor.ts'
import { LINK, type LinkSettings } from '../link/link-type.ts'
import { sourceTypeOf } from '../source/source-types.ts'
import { AuditStore } from './audit-store.ts'
import { tableForRepeat } from './batch-journal.ts'
import { BridgeRun } from './bridge-run.ts'
import { type EditDeps, hasEndedHold, reportGivenUp, withFilters, withLinkRoutes } from './hold/edited-progress.ts'
import { totalInputs } from './input-counts.ts'
import { LinkRun } from './link-run.ts'
import { MirrorRun } from './mirror-run.ts'
import {
  addTotals,
  isSameIncarnation,
  isUnchanged,
  type Progress,
  type ProgressStore,
  publisherOf,
  rewoundFilters,
  type Totals,
} from './progress-store.ts'
import type { LinkProgress, Run, RunStats } from './run.ts'
import { type RunServices, SinkRun } from './sink-run.ts'
import { type SourceIdentity, SourceRun } from './source-run.ts'
import { initialProgress, startsInPast } from './start-offsets.ts'

/** The ownership lease. A node that cannot confirm ownership for this long stops writing, because failover may follow. */
const LEASE_MS = 5_000
/** An idle connector still saves its offsets at this interval. Otherwise retention of unrelated records would count as loss. */
const IDLE_SAVE_MS = 60_000
/** The interval while matching records are only skipped. Retention keeps them until the offsets are saved. */
const SKIPPED_SAVE_MS = 5_000
/** The interval while only a link's last contact changes, which is not worth wearing an edge's flash storage. */
const CONTACT_SAVE_MS = 900_000

export interface SupervisorDeps extends EditDeps {
  readonly progress: ProgressStore
  readonly secrets: SecretStores
  /** This node's current incarnation. */
  readonly incarnation: () => BrokerIdentity
  /** Whether the owner's incarnation has ended. */
  readonly isDead: (owner: BrokerIdentity) => boolean
  /** How many reconciliations to leave an unowned connector to other nodes. */
  readonly acquireDelay: () => number
  /** Grows with each restore, whose logs may know a source by a later revision than its metadata has reached. */
  readonly epochBase: () => number
  readonly announceReader: AnnounceReader
  /** Throws configInvalid if the cluster version does not allow tables yet. */
  readonly requireTables: () => void
  readonly services: Omit<RunServices, 'mayWrite' | 'publisher'>
}

interface Ownership {
  readonly definition: Definition
  readonly run: Run
  readonly table: ConnectorTable
  readonly incarnation: BrokerIdentity
  /** A tenant's hosts when the run started. Its open connections were checked against them. */
  readonly allowedHosts: AllowedHosts | undefined
  /** The totals when this node acquired the connector. */
  readonly before: Totals
  revision: KvRevision
  saved: Progress
  savedAtMs: number
  /** The matching records that the run had finished then. */
  savedCount: number
  confirmedAtMs: number
  rate: number
  /** The previous sample for `rate`. */
  counted: { readonly atMs: number; readonly written: number }
}

export interface ConnectorStats extends RunStats {
  readonly totals: Totals
  /** Records per second over the last interval. */
  readonly rate: number
}

export class ConnectorSupervisor {
  readonly #name: string
  readonly #deps: SupervisorDeps
  /** The desired definition; undefined when the connector should not run. */
  #table: ConnectorTable | undefined
  #owned: Ownership | undefined
  #problem: string | undefined
  /** Consecutive reconciliations that found the connector unowned. */
  #freeCount = 0
  #reconciling: Promise<void> | undefined
  /** A table saves its batches between reconciliations. */
  readonly #saves = new Semaphore(1)

  constructor(name: string, deps: SupervisorDeps) {
    this.#name = name
    this.#deps = deps
  }

  /** The configuration error that prevents the connector from starting. */
  get problem(): string | undefined {
    return this.#problem
  }

  /** Undefined while the connector does not run here. */
  get definition(): Definition | undefined {
    return this.#owned?.definition
  }

  get isRunning(): boolean {
    return this.#owned !== undefined
  }

  /** The request handler of an HTTP source that runs on this node. */
  get ingest(): Ingest | undefined {
    return this.#owned?.run.ingest
  }

  /** Set while a link runs on this node. */
  get link(): LinkProgress | undefined {
    return this.#owned?.run.link
  }

  /** Set while a Kafka mirror runs on this node. */
  get mirror(): Mirror | undefined {
    return this.#owned?.run.mirror
  }

  stats(): ConnectorStats | undefined {
    if (this.#owned === undefined) return undefined
    return { ...this.#owned.run.stats(), totals: totalsOf(this.#owned), rate: this.#owned.rate }
  }

  stateOf(place: MessagePlace): ReaderState | undefined {
    return this.#owned?.run.stateOf?.(place)
  }

  /** Takes effect at the next reconciliation. `problem` is the configuration error for which there is no table. */
  set(table: ConnectorTable | undefined, problem?: string): void {
    if (table !== this.#table || table === undefined) this.#problem = problem
    this.#table = table
  }

  wake(): void {
    this.#owned?.run.wake()
  }

  /** Replays dead letters with the current settings. Returns undefined unless the connector is a sink running on this node. */
  async replay(id: string | undefined): Promise<number | undefined> {
    // A pass that began before an edit does not apply it.
    await this.#reconciling
    if (this.#owned !== undefined && this.#isOutdated(this.#owned)) await this.reconcile()
    return await this.#owned?.run.replay?.(id)
  }

  /** Moves the actual state toward the desired state. Concurrent calls share one pass. Never rejects. */
  reconcile(): Promise<void> {
    this.#reconciling ??= this.#reconcile().finally(() => {
      this.#reconciling = undefined
    })
    return this.#reconciling
  }

  /** Releases ownership, so that failover is immediate. */
  async stop(): Promise<void> {
    this.#table = undefined
    await this.#reconciling
    await this.reconcile()
  }

  async #reconcile(): Promise<void> {
    try {
      const owned = this.#owned
      if (owned !== undefined && this.#isOutdated(owned)) await this.#release(owned)
      else if (owned !== undefined) {
        count(owned, this.#nowMs())
        await this.#save(owned, owned.incarnation)
      }
      if (this.#owned === undefined && this.#table !== undefined) await this.#acquire(this.#table)
    } catch (error) {
      if (!isPlatformError(error)) throw error
      const needsOperator = error.code === ERROR_CODES.configInvalid || error.code === ERROR_CODES.platformUnsupported
      this.#problem = needsOperator ? messageOf(error) : undefined
      this.#log('debug', 'connector reconciliation failed, retrying', error)
    }
  }

  #isOutdated({ table, incarnation, allowedHosts, saved, run }: Ownership): boolean {
    if (run.isFinished === true) return true
    if (allowedHosts !== this.#deps.secrets.allowedHosts?.() || hasEndedHold(this.#deps, this.#name, saved)) return true
    return table !== this.#table || !isSameIncarnation(incarnation, this.#deps.incarnation())
  }

  async #acquire(table: ConnectorTable): Promise<void> {
    const { progress } = this.#deps
    const key = this.#progressKey(table)
    const presence = await progress.presenceOf(key)
    const isFree = presence === undefined || this.#isFree(presence)
    if (!isFree) this.#problem = undefined
    this.#freeCount = isFree ? this.#freeCount + 1 : 0
    if (this.#freeCount <= (isFree ? this.#deps.acquireDelay() : 0)) return
    const glance = await progress.readStale(key)
    if (glance !== undefined && !this.#isFree(glance.progress)) return
    const current = await this.#read(table)
    this.#problem = undefined
    const found = await progress.read(key)
    if (found !== undefined && !this.#isFree(found.progress)) return
    const repeated = tableForRepeat(table, found?.progress.table?.batch)
    const definition = repeated === undefined ? current : await this.#read(repeated)
    // A log that this node does not know yet would count as deleted: a repeat would lack its rows, and its offset would be forgotten.
    if (writesTable(definition)) await this.#deps.store.confirm([])
    const incarnation = this.#deps.incarnation()
    const { remoteFilters } = definition
    const before = found?.progress ?? (await initialProgress(this.#deps, definition))
    await this.#deps.holds.sync(this.#name)
    const edited =
      table['type'] === LINK.type
        ? await withLinkRoutes(this.#deps, this.#name, before, (definition.settings as LinkSettings).up)
        : await withFilters(this.#deps, before, definition, this.#deps.epochBase() + (found?.revision ?? 0))
    const next: Progress = {
      ...edited,
      owner: incarnation,
      remoteFilters,
      table: repeated === undefined ? edited.table && { columns: edited.table.columns } : edited.table,
    }
    const askedAtMs = this.#nowMs()
    const revision = await progress.save(key, found?.revision ?? 0, next, incarnation)
    if (revision === undefined) return
    reportGivenUp(this.#deps, this.#name, before, next)
    if (found === undefined && startsInPast(definition)) await this.#deps.announceReader(definition.filters)
    const filtersBefore = remoteFilters === undefined ? before.filters : (before.remoteFilters ?? [])
    const identity = { publisher: publisherOf(found?.created ?? revision), epoch: this.#deps.epochBase() + revision, filtersBefore }
    this.#start(definition, identity, table, incarnation, next, revision, askedAtMs)
  }

  async #read(table: ConnectorTable): Promise<Definition> {
    const definition = await readDefinition(this.#name, table, this.#deps.secrets, new LoopShare(this.#deps.services.ports.clock))
    if (writesTable(definition)) this.#deps.requireTables()
    return definition
  }

  /** A connector that runs on every node has a progress record per node. */
  #progressKey({ type }: ConnectorTable): string {
    const isEverywhere = sourceTypeOf(String(type))?.isEverywhere === true
    return isEverywhere ? `${this.#name}/${this.#deps.incarnation().node}` : this.#name
  }

  #isFree({ owner }: Pick<Progress, 'owner'>): boolean {
    return owner === undefined || isSameIncarnation(owner, this.#deps.incarnation()) || this.#deps.isDead(owner)
  }

  #start(
    definition: Definition,
    identity: SourceIdentity,
    table: ConnectorTable,
    incarnation: BrokerIdentity,
    saved: Progress,
    revision: KvRevision,
    confirmedAtMs: number,
  ): void {
    const mayWrite = (): boolean => this.#nowMs() - owned.confirmedAtMs < LEASE_MS
    const checkpoint = async (): Promise<boolean> => {
      if (this.#owned === owned) await this.#save(owned, incarnation)
      return this.#owned === owned
    }
    const journal = writesTable(definition) ? { saved: saved.table, table, checkpoint } : undefined
    const services = { ...this.#deps.services, mayWrite, publisher: identity.publisher, catchUp: saved.catchUp, journal }
    const run = this.#runOf(definition, identity, saved, services)
    const owned: Ownership = {
      definition,
      run,
      table,
      incarnation,
      allowedHosts: this.#deps.secrets.allowedHosts?.(),
      before: saved.totals,
      revision,
      saved,
      savedAtMs: confirmedAtMs,
      savedCount: 0,
      confirmedAtMs,
      rate: 0,
      counted: { atMs: confirmedAtMs, written: 0 },
    }
    this.#owned = owned
    run.start()
    this.#log('info', 'a connector runs on this node')
  }

  #runOf(definition: Definition, identity: SourceIdentity, { places, link, totals }: Progress, services: RunServices): Run {
    if (link !== undefined) return new LinkRun(definition, link, totals, services)
    if (isMirror(definition)) return new MirrorRun(definition, services)
    if (definition.source !== undefined) return new SourceRun(definition, identity, services)
    if (definition.sink === undefined) return new BridgeRun(definition, identity, places, services)
    if (!isAuditFilter(definition.filters)) return new SinkRun(definition, places, services)
    const readStore = new AuditStore(this.#deps.audit, services.ports.clock)
    return new SinkRun(definition, places, { ...services, readStore, isConfidential: true, retentionIn: () => Number.POSITIVE_INFINITY })
  }

  /** Saves changed progress and renews the ownership lease. */
  async #save(owned: Ownership, owner: BrokerIdentity | undefined): Promise<void> {
    if (!(await this.#saves.run(() => this.#trySave(owned, owner)))) await this.#lose(owned)
  }

  /** Resolves with false if the record is no longer this node's. */
  async #trySave(owned: Ownership, owner: BrokerIdentity | undefined): Promise<boolean> {
    const { run, saved } = owned
    const [link, places] = [run.link?.state(), run.offsets()]
    const passed = passedBeyond(places, saved.catchUp?.passed)
    const catchUp = passed && { ...saved.catchUp, passed }
    const next: Progress = { ...saved, owner, places, totals: totalsOf(owned), link, catchUp, table: run.table ?? saved.table }
    const key = this.#progressKey(owned.table)
    const askedAtMs = this.#nowMs()
    const [finished, elapsedMs] = [run.finishedCount?.() ?? totalInputs(run.accounts?.().inputs), askedAtMs - owned.savedAtMs]
    const isDue = (finished !== owned.savedCount && elapsedMs >= SKIPPED_SAVE_MS) || isIdleSaveDue(next, saved, elapsedMs)
    const isIdle = owner !== undefined && isUnchanged(next, saved) && !isDue
    const revision = isIdle
      ? (await this.#deps.progress.read(key))?.revision
      : await this.#deps.progress.save(key, owned.revision, next, owned.incarnation)
    if (revision === undefined || (isIdle && revision !== owned.revision)) return false
    owned.revision = revision
    owned.confirmedAtMs = askedAtMs
    if (isIdle) return true
    owned.saved = next
    owned.savedAtMs = askedAtMs
    owned.savedCount = finished
    if (link === undefined) return true
    await this.#deps.announceReader(rewoundFilters(saved, next))
    run.link?.saved(link)
    return true
  }

  async #release(owned: Ownership): Promise<void> {
    await owned.run.stop()
    this.#owned = undefined
    // A changed connector stays on its node, which may hold its files.
    await this.#save(owned, this.#table === undefined ? undefined : owned.incarnation)
  }

  /** Stops a connector that was deleted or acquired by another node. */
  async #lose(owned: Ownership): Promise<void> {
    if (this.#owned !== owned) return
    this.#owned = undefined
    this.#log('info', 'a connector no longer runs on this node')
    await owned.run.stop()
  }

  #nowMs(): number {
    return this.#deps.services.ports.clock.monotonic()
  }

  #log(level: 'debug' | 'info', message: string, error?: Error): void {
    this.#deps.services.logger.log(level, message, { connector: this.#name, ...(error && { reason: error.message }) })
  }
}

const totalsOf = ({ run, before }: Ownership): Totals => addTotals(before, { ...run.stats(), ...run.accounts?.() })

function isIdleSaveDue(next: Progress, saved: Progress, elapsedMs: number): boolean {
  if (elapsedMs < IDLE_SAVE_MS) return false
  const withoutContact = ({ link }: Progress): string => JSON.stringify({ ...link, contactMs: 0 })
  return next.link === undefined || elapsedMs >= CONTACT_SAVE_MS || withoutContact(next) !== withoutContact(saved)
}

function count(owned: Ownership, atMs: number): void {
  const { written } = owned.run.stats()
  if (atMs > owned.counted.atMs) owned.rate = ((written - owned.counted.written) * 1000) / (atMs - owned.counted.atMs)
  owned.counted = { atMs, written }
}
