// SPDX-License-Identifier: Apache-2.0
// Gives the packs of a lost log to its successor (D-2654). An empty log takes no records until it knows whether it is one. A successor
// then resumes at the end of the last pack, so the packs keep their positions, and lists them as closed series.

import { summarize } from '#base/alarms'
import { groupBy } from '#base/collection/group-by'
import { slicesOf } from '#base/collection/slices'
import type { LogId, StorageType } from '#contract/client/engine-client'
import { listAllObjects } from '#contract/client/pack-listing'
import type { TenantId } from '#contract/record/tenant'
import { STALE } from '../../external/intake-epochs.ts'
import type { SelectionRule } from '../../log/archived/selection.ts'
import type { Stripe } from '../../log/stripe.ts'
import { unqualified } from '../../log/tenant-name.ts'
import type { ArchiveContext } from '../archive-context.ts'
import { readPackHead } from '../pack/pack-head.ts'
import { logPrefixOf, parsePackName, revisionOf } from '../pack-name.ts'
import { followChain, type ListedPack } from '../restore/pack-chain.ts'
import { type LostLog, type LostLogs, withPredecessors } from './lost-logs.ts'

const PACKS_PER_ENTRY = 256
/** Subscribers read a new log from its beginning. Those that are connected get this long to pass the old positions while they are empty. */
const SUBSCRIBER_LEAD_MS = 10_000
const REVIEW_MS = 60_000

export interface LogCatalogue {
  /** Logs with lower ids exist from the start, and cannot be discarded. */
  readonly firstDynamicId: () => LogId
  readonly idOf: (storage: StorageType, name: string) => LogId | undefined
  readonly createSuccessor: (lost: LostLog) => Promise<unknown>
}

export interface AdoptionDeps {
  readonly lost: LostLogs
  readonly catalogue: LogCatalogue
  readonly removedLogs: () => Promise<(log: LogId) => boolean>
  readonly startJob: (name: string, work: () => Promise<void>) => void
  /** Called when packs may have become orphans. */
  readonly onReleased: () => void
}

type FoundPack = ListedPack & { readonly archive: string }

export class Adoption {
  readonly #context: ArchiveContext
  readonly #deps: AdoptionDeps
  /** Monotonic. */
  readonly #resumedAtMs = new WeakMap<Stripe, number>()
  #reviewedAtMs = Number.NEGATIVE_INFINITY
  #warning: string | undefined

  constructor(context: ArchiveContext, deps: AdoptionDeps) {
    this.#context = context
    this.#deps = deps
  }

  warnings(): readonly string[] {
    return this.#warning === undefined ? [] : [this.#warning]
  }

  onLogOpened(stripe: Stripe): void {
    const { log, end, stored, archive } = stripe.machine
    if (end > 0 || stored === undefined || log < this.#deps.catalogue.firstDynamicId() || this.#context.archives.all().length === 0) return
    archive.awaitsAdoption = true
    this.#deps.startJob(`admit ${log}`, async () => this.#admit(stripe, await this.#deps.lost.all(STALE)))
  }

  /** Cached rows are enough to start work. To admit a log takes those of the local replica, where a row precedes its successor. */
  async round(isCoordinator: boolean): Promise<void> {
    const { archives, logs, owner } = this.#context
    const { lost, startJob } = this.#deps
    const waiting = logs.all.filter(({ machine }) => machine.archive.awaitsAdoption)
    // A node without archives would find no packs, and so declare them orphans.
    const all = archives.all().length === 0 ? new Map<LogId, LostLog>() : await (waiting.length > 0 ? lost.all(STALE) : lost.cached())
    for (const stripe of waiting) this.#admit(stripe, all)
    const problems: string[] = []
    for (const row of all.values()) {
      const stripe = logs.get(this.#adopterOf(row) ?? -1)
      if (stripe?.leading) startJob(`adopt ${row.id}`, () => this.#adopt(stripe, row.id))
      if (row.state === 'stranded')
        problems.push(
          `the packs of the discarded log ${row.id} ('${row.name}') are kept but not served, because its successor could not adopt them: delete the objects under ${folderOf(await owner(), row)} when you no longer need them`,
        )
    }
    this.#warning = summarize(problems)
    if (isCoordinator && all.size > 0) startJob('review lost logs', () => this.#review(all))
  }

  /** Gives up the packs of a deleted tenant's lost logs, which must get no successors. */
  async forgetTenant(tenant: TenantId): Promise<void> {
    const { lost, onReleased } = this.#deps
    for (const { id, name } of (await lost.all()).values()) {
      if (unqualified(name).tenant !== tenant) continue
      await lost.forget(id)
      onReleased()
    }
  }

  /** The log that has yet to adopt the packs, if it exists. */
  #adopterOf({ id, storage, name, state, successor }: LostLog): LogId | undefined {
    if (state !== 'waiting') return state === 'adopting' ? successor : undefined
    const current = this.#deps.catalogue.idOf(storage, name)
    return current !== undefined && current > id ? current : undefined
  }

  #admit({ machine }: Stripe, all: ReadonlyMap<LogId, LostLog>): void {
    if (machine.end > 0 || ![...all.values()].some((row) => this.#adopterOf(row) === machine.log)) machine.archive.awaitsAdoption = false
  }

  /** Creates the successors that no client has asked for yet, and forgets the logs that have no packs or whose topic was deleted. */
  async #review(stale: ReadonlyMap<LogId, LostLog>): Promise<void> {
    const { lost, catalogue, removedLogs, onReleased } = this.#deps
    const { clock } = this.#context
    const needsSuccessor = ({ state, storage, name }: LostLog): boolean =>
      state === 'waiting' && catalogue.idOf(storage, name) === undefined
    if (clock.monotonic() - this.#reviewedAtMs < REVIEW_MS && ![...stale.values()].some(needsSuccessor)) return
    const isRemoved = await removedLogs()
    const isDeleted = ({ successor }: LostLog, rows: ReadonlyMap<LogId, LostLog>): boolean =>
      successor !== undefined && isRemoved(successor) && !rows.has(successor)
    let isDue = [...stale.values()].some((row) => isDeleted(row, stale) || needsSuccessor(row))
    for (const row of stale.values()) isDue ||= row.state === 'stranded' && !(await this.#hasPacks(withPredecessors(stale, row)))
    const all = isDue ? await lost.all() : new Map<LogId, LostLog>()
    for (const row of all.values()) {
      const isUnserved = row.state === 'stranded' || (needsSuccessor(row) && isRemoved(row.id))
      if (isDeleted(row, all) || (isUnserved && !(await this.#hasPacks(withPredecessors(all, row))))) await lost.forget(row.id)
      else if (isUnserved && needsSuccessor(row)) await catalogue.createSuccessor(row)
      if (isDeleted(row, all)) onReleased()
    }
    this.#reviewedAtMs = clock.monotonic()
  }

  /** Every step can be repeated, by this leader or the next. */
  async #adopt(stripe: Stripe, id: LogId): Promise<void> {
    const { clock, logs, logger } = this.#context
    const { lost } = this.#deps
    const { machine } = stripe
    if (clock.monotonic() - (this.#resumedAtMs.get(stripe) ?? Number.NEGATIVE_INFINITY) < SUBSCRIBER_LEAD_MS) return
    const all = await lost.all()
    const row = all.get(id)
    if (row === undefined || this.#adopterOf(row) !== machine.log) return
    const sources = withPredecessors(all, row)
    const packs = await this.#packsOf(sources)
    if (packs.length === 0) return await lost.forget(id)
    if (row.state === 'waiting') {
      const isUnused = machine.archive.awaitsAdoption && machine.end === 0 && machine.archive.nextSeries === 0 && !stripe.lastInFlight
      const isTaken = [...all.values()].some((other) => other.id < id && this.#adopterOf(other) === machine.log)
      const state = isUnused && !isTaken ? 'adopting' : 'stranded'
      await lost.save({ ...row, state, successor: machine.log })
      if (state === 'stranded') return
    }
    const resume = { kind: 'resume', end: maxOf(packs, ({ to }) => to), nextSeries: maxOf(packs, ({ series }) => series) + 1 } as const
    // Without its archives, a node may have accepted batches in the middle of an adoption.
    if (machine.end > 0 && machine.start < resume.end) return await lost.save({ ...row, state: 'stranded', successor: machine.log })
    // A Kafka consumer would reset its offset if it found the old positions empty, so a partition lists its packs first.
    if (machine.end === 0 && logs.describe(machine.log)?.partition === undefined) {
      await stripe.changeArchive(resume)
      this.#resumedAtMs.set(stripe, clock.monotonic())
      return
    }
    for (const ofSeries of groupBy(packs, ({ series }) => series).values()) await this.#list(stripe, ofSeries)
    if (machine.end === 0) await stripe.changeArchive(resume)
    for (const source of sources) await lost.save({ successor: machine.log, ...source, state: 'adopted' })
    logger.log('info', 'a log has adopted the packs of a discarded log', { log: machine.log, discarded: id, end: resume.end })
  }

  async #list(stripe: Stripe, objects: readonly FoundPack[]): Promise<void> {
    const { access, logger } = this.#context
    const { archive, series } = objects[0] as FoundPack
    const chain = await access.use(archive, 'reading', ({ store }) => followChain(objects, 0, (object) => readPackHead(store, object)))
    for (const reason of chain.damage) logger.log('error', 'a pack of a discarded log is corrupt', { archive, reason })
    const definition = { archive, rules: chain.head?.selection as readonly SelectionRule[], from: chain.packs[0]?.from ?? 0 }
    const revision = maxOf(objects, revisionOf) + 1
    for (const packs of slicesOf(chain.packs, PACKS_PER_ENTRY))
      await stripe.changeArchive({ kind: 'adopt', series, definition, revision, packs })
  }

  async #hasPacks(sources: readonly LostLog[]): Promise<boolean> {
    return (await this.#packsOf(sources, 1)).length > 0
  }

  /** Stops listing a log's packs once `countMax` are found. */
  async #packsOf(sources: readonly LostLog[], countMax = Number.POSITIVE_INFINITY): Promise<readonly FoundPack[]> {
    const { access, archives } = this.#context
    const owner = await this.#context.owner()
    const packs: FoundPack[] = []
    for (const { name: archive } of archives.all())
      for (const source of sources)
        await access.use(archive, 'reading', async ({ store }) => {
          for await (const object of listAllObjects(store, folderOf(owner, source))) {
            const parsed = parsePackName(object.name)
            if (parsed !== undefined && packs.push({ ...parsed, ...object, archive }) >= countMax) return
          }
        })
    return packs
  }
}

const folderOf = (owner: string, { id, name }: LostLog): string => logPrefixOf({ owner, tenant: unqualified(name).tenant, log: id })

const maxOf = (packs: readonly FoundPack[], numberOf: (pack: FoundPack) => number): number =>
  packs.reduce((max, pack) => Math.max(max, numberOf(pack)), 0)
