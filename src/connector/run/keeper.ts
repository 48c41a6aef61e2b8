// SPDX-License-Identifier: Apache-2.0
// Keeps one connector running on one node at a time, with its latest definition and from its saved offsets. Every node has a
// supervisor per connector; the first to write itself into the progress record becomes the owner.

import { isPlatformError, messageOf } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { LoopShare } from '#base/pace/loop-share'
import type { LogId, Position } from '#contract/client/engine-client'
import type { KvRevision } from '#contract/client/kv-client'
import type { Ingest } from '#contract/http/ingest'
import type { BrokerIdentity } from '#contract/record/session'
import { type ConnectorTable, type Definition, readDefinition } from '../definition/definition.ts'
import type { SecretPlaces } from '../definition/secrets.ts'
import { sourceTypeOf } from '../source/source-types.ts'
import { ConnectorRun, type RunServices } from './connector-run.ts'
import { isLife, NO_TOTALS, type Progress, type ProgressStore, type Totals } from './progress-store.ts'
import type { Run, RunFigures } from './run.ts'
import { type SourceIdentity, SourceRun } from './source-run.ts'
import { type StartStore, startPlaces } from './start-places.ts'

/** The ownership lease. A node that cannot confirm ownership for this long stops writing, because failover may follow. */
const CONFIRMED_MS_MAX = 5_000
/** An idle connector still saves its offsets at this interval. Otherwise retention of unrelated records would count as loss. */
const PLACES_MS = 60_000
/** A source's publisher id is this base plus the metadata revision that created it. Sessions have lower ids. */
const PUBLISHERS_FIRST = 2 ** 52

export interface KeeperParts {
  readonly progress: ProgressStore
  readonly secrets: SecretPlaces
  readonly store: StartStore
  /** This node's current incarnation. */
  readonly life: () => BrokerIdentity
  /** Whether the owner's incarnation has ended. */
  readonly isDead: (owner: BrokerIdentity) => boolean
  /** How many reconciliations to leave an unowned connector to other nodes. */
  readonly patience: () => number
  readonly services: Omit<RunServices, 'mayWrite'>
}

interface Held {
  readonly definition: Definition
  readonly run: Run
  readonly table: ConnectorTable
  readonly life: BrokerIdentity
  /** The totals when this node acquired the connector. */
  readonly before: Totals
  revision: KvRevision
  saved: Progress
  savedAtMs: number
  confirmedAtMs: number
  rate: number
  /** The previous sample for `rate`. */
  counted: { readonly atMs: number; readonly written: number }
}

export interface KeeperFigures extends RunFigures {
  readonly totals: Totals
  /** Records per second over the last interval. */
  readonly rate: number
}

export class Keeper {
  readonly #name: string
  readonly #parts: KeeperParts
  /** The desired definition; undefined when the connector should not run. */
  #table: ConnectorTable | undefined
  #held: Held | undefined
  #problem: string | undefined
  /** Consecutive reconciliations that found the connector unowned. */
  #freeCount = 0
  #reviewing: Promise<void> | undefined

  constructor(name: string, parts: KeeperParts) {
    this.#name = name
    this.#parts = parts
  }

  /** The configuration error that prevents the connector from starting. */
  get problem(): string | undefined {
    return this.#problem
  }

  /** Undefined while the connector does not run here. */
  get definition(): Definition | undefined {
    return this.#held?.definition
  }

  get isRunning(): boolean {
    return this.#held !== undefined
  }

  /** The request handler of an HTTP source that runs on this node. */
  get ingest(): Ingest | undefined {
    return this.#held?.run.ingest
  }

  figures(): KeeperFigures | undefined {
    if (this.#held === undefined) return undefined
    return { ...this.#held.run.figures(), totals: totalsOf(this.#held), rate: this.#held.rate }
  }

  /** Takes effect at the next reconciliation. */
  set(table: ConnectorTable | undefined): void {
    if (table !== this.#table) this.#problem = undefined
    this.#table = table
  }

  wake(): void {
    this.#held?.run.wake()
  }

  /** Replays dead letters. Returns undefined unless the connector is a sink running on this node. */
  async replay(id: string | undefined): Promise<number | undefined> {
    return await this.#held?.run.replay?.(id)
  }

  /** Moves the actual state toward the desired state. Concurrent calls share one pass. Never rejects. */
  review(): Promise<void> {
    this.#reviewing ??= this.#review().finally(() => {
      this.#reviewing = undefined
    })
    return this.#reviewing
  }

  /** Releases ownership, so that failover is immediate. */
  async stop(): Promise<void> {
    this.#table = undefined
    await this.#reviewing
    await this.review()
  }

  async #review(): Promise<void> {
    try {
      const held = this.#held
      if (held !== undefined && this.#isOutdated(held)) await this.#giveUp(held)
      else if (held !== undefined) await this.#save(held)
      if (this.#held === undefined && this.#table !== undefined) await this.#take(this.#table)
    } catch (error) {
      if (!isPlatformError(error)) throw error
      const needsOperator = error.code === ERROR_CODES.configInvalid || error.code === ERROR_CODES.platformUnsupported
      this.#problem = needsOperator ? messageOf(error) : undefined
      this.#log('debug', 'connector reconciliation failed, retrying', error)
    }
  }

  #isOutdated({ table, life }: Held): boolean {
    return table !== this.#table || !isLife(life, this.#parts.life())
  }

  async #take(table: ConnectorTable): Promise<void> {
    const { progress, store } = this.#parts
    const key = this.#progressKey(table)
    const glance = await progress.glance(key)
    const isFree = glance === undefined || this.#isFree(glance.progress)
    if (!isFree) this.#problem = undefined
    this.#freeCount = isFree ? this.#freeCount + 1 : 0
    if (this.#freeCount <= (isFree ? this.#parts.patience() : 0)) return
    const definition = await readDefinition(this.#name, table, this.#parts.secrets, new LoopShare(this.#parts.services.ports.clock))
    this.#problem = undefined
    const found = await progress.read(key)
    if (found !== undefined && !this.#isFree(found.progress)) return
    const life = this.#parts.life()
    const { filters } = definition
    const before = found?.progress ?? { places: await startPlaces(store, definition), totals: NO_TOTALS, filters }
    // Logs that only the new filters match have no offset yet and start at their end.
    const isSame = before.filters.join('\0') === filters.join('\0')
    const places = isSame ? before.places : merged(await startPlaces(store, definition, 'latest'), before.places)
    const next: Progress = { owner: life, filters, places, totals: before.totals }
    const askedAtMs = this.#nowMs()
    const revision = await progress.save(key, found?.revision ?? 0, next, life)
    if (revision === undefined) return
    const identity = { publisher: PUBLISHERS_FIRST + (found?.created ?? revision), epoch: revision, filtersBefore: before.filters }
    this.#start(definition, identity, table, life, next, revision, askedAtMs)
  }

  /** A connector that runs on every node has a progress record per node. */
  #progressKey({ type }: ConnectorTable): string {
    const isEverywhere = sourceTypeOf(String(type))?.isEverywhere === true
    return isEverywhere ? `${this.#name}/${this.#parts.life().node}` : this.#name
  }

  #isFree({ owner }: Progress): boolean {
    return owner === undefined || isLife(owner, this.#parts.life()) || this.#parts.isDead(owner)
  }

  #start(
    definition: Definition,
    identity: SourceIdentity,
    table: ConnectorTable,
    life: BrokerIdentity,
    saved: Progress,
    revision: KvRevision,
    confirmedAtMs: number,
  ): void {
    const mayWrite = (): boolean => this.#nowMs() - held.confirmedAtMs < CONFIRMED_MS_MAX
    const services = { ...this.#parts.services, mayWrite }
    const run =
      definition.source === undefined ? new ConnectorRun(definition, saved.places, services) : new SourceRun(definition, identity, services)
    const held: Held = {
      definition,
      run,
      table,
      life,
      before: saved.totals,
      revision,
      saved,
      savedAtMs: confirmedAtMs,
      confirmedAtMs,
      rate: 0,
      counted: { atMs: confirmedAtMs, written: 0 },
    }
    this.#held = held
    run.start()
    this.#log('info', 'a connector runs on this node')
  }

  /** Saves changed progress and renews the ownership lease. */
  async #save(held: Held, owner: BrokerIdentity | undefined = held.life): Promise<void> {
    const next: Progress = { owner, filters: held.definition.filters, places: held.run.places(), totals: totalsOf(held) }
    const key = this.#progressKey(held.table)
    const askedAtMs = this.#nowMs()
    count(held, askedAtMs)
    const isIdle = owner !== undefined && hasSameTotals(next, held.saved) && askedAtMs - held.savedAtMs < PLACES_MS
    const revision = isIdle
      ? (await this.#parts.progress.read(key))?.revision
      : await this.#parts.progress.save(key, held.revision, next, held.life)
    if (revision === undefined || (isIdle && revision !== held.revision)) await this.#lose(held)
    else {
      held.revision = revision
      held.confirmedAtMs = askedAtMs
      if (isIdle) return
      held.saved = next
      held.savedAtMs = askedAtMs
    }
  }

  async #giveUp(held: Held): Promise<void> {
    await held.run.stop()
    this.#held = undefined
    await this.#save(held, undefined)
  }

  /** Stops a connector that was deleted or acquired by another node. */
  async #lose(held: Held): Promise<void> {
    if (this.#held !== held) return
    this.#held = undefined
    this.#log('info', 'a connector does not run on this node any more')
    await held.run.stop()
  }

  #nowMs(): number {
    return this.#parts.services.ports.clock.monotonic()
  }

  #log(level: 'debug' | 'info', message: string, error?: Error): void {
    this.#parts.services.logger.log(level, message, { connector: this.#name, ...(error && { reason: error.message }) })
  }
}

const hasSameTotals = ({ totals: a }: Progress, { totals: b }: Progress): boolean =>
  a.written === b.written && a.deadLetters === b.deadLetters && a.lost === b.lost

function totalsOf({ run, before }: Held): Totals {
  const { written, deadLetters, lost } = run.figures()
  return { written: before.written + written, deadLetters: before.deadLetters + deadLetters, lost: before.lost + lost }
}

function count(held: Held, atMs: number): void {
  const { written } = held.run.figures()
  if (atMs > held.counted.atMs) held.rate = ((written - held.counted.written) * 1000) / (atMs - held.counted.atMs)
  held.counted = { atMs, written }
}

const merged = (
  later: readonly (readonly [LogId, Position])[],
  known: readonly (readonly [LogId, Position])[],
): readonly (readonly [LogId, Position])[] => [...new Map([...later, ...known])]
