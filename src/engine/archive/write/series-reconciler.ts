// SPDX-License-Identifier: Apache-2.0
// Reconciles series with the topic settings. A log's leader opens and closes series and drops expired packs.

import { expiryTime } from '#base/port/clock'
import type { Position } from '#contract/client/engine-client'
import type { Pack } from '../../log/archived/pack.ts'
import { PackList } from '../../log/archived/pack-list.ts'
import type { Selection } from '../../log/archived/selection.ts'
import type { Series } from '../../log/archived/series.ts'
import type { Stripe } from '../../log/stripe.ts'
import { type ArchiveContext, expiresByAge } from '../archive-context.ts'
import type { ArchivePlan } from '../archive-plan.ts'
import type { Sweeper } from './sweeper.ts'

/** Packs that one entry drops. */
const DROPPED_MAX = 256
const NO_SELECTIONS: ReadonlyMap<string, Selection> = new Map()

/** Cached expiry state of a series, which avoids store lookups. */
interface Expiry {
  readonly plan: ArchivePlan
  readonly revision: number
  readonly ageMs: number
  readonly oldest: Pack
}

export class SeriesReconciler {
  readonly #context: ArchiveContext
  readonly #sweeper: Sweeper
  readonly #selections = new WeakMap<Stripe, { readonly plan: ArchivePlan; readonly selections: ReadonlyMap<string, Selection> }>()
  readonly #expiries = new WeakMap<Series, Expiry>()

  constructor(context: ArchiveContext, sweeper: Sweeper) {
    this.#context = context
    this.#sweeper = sweeper
  }

  /**
   * Makes a replica retain records for its archives, and returns each archive's selection. A compacted log is archived only if it has
   * packs from before: they are immutable, so the tombstones that delete their values must follow them into the archive (D-1660).
   */
  hold(stripe: Stripe): ReadonlyMap<string, Selection> {
    const { log, stored, archive } = stripe.machine
    const cleanup = this.#context.cleanupOf(log)
    const isArchived = cleanup === 'delete' || (cleanup !== undefined && archive.hasPacks)
    const selections = stored !== undefined && isArchived ? this.#selectionsOf(stripe) : NO_SELECTIONS
    archive.wanted = selections
    return selections
  }

  /** Runs only on the log's leader. Changes nothing while the log's cleanup policy is unknown. */
  async reconcile(stripe: Stripe): Promise<void> {
    const { machine } = stripe
    const table = machine.archive
    if (this.#context.cleanupOf(machine.log) === undefined) return
    const selections = this.hold(stripe)
    const unwanted = table.series.filter(({ archive, progress }) => progress.isOpen && !selections.has(archive))
    for (const { id } of unwanted) await stripe.changeArchive({ kind: 'close', series: id })
    for (const [archive, selection] of selections) {
      if (table.openSeries(archive)?.selection.equals(selection) === true) continue
      const definition = { archive, rules: selection.rules, from: machine.start }
      await stripe.changeArchive({ kind: 'open', series: table.nextSeries, definition })
    }
    for (const series of table.series) if (series.progress.packs > 0) await this.#expire(stripe, series)
  }

  /** Drops an unreadable pack, from any replica. False if the series does not list it. */
  async dropCorrupt(stripe: Stripe, id: number, pack: Pack): Promise<boolean> {
    const series = stripe.machine.archive.get(id)
    if (series === undefined) return false
    const { revision } = series.progress
    const isListed = await new PackList(this.#context.kv, stripe.machine).has(id, pack)
    return isListed && (await this.#drop(stripe, series, revision, [pack], 0))
  }

  /** Unlists packs. The sweeper deletes their objects later. */
  async #drop(stripe: Stripe, series: Series, revision: number, packs: readonly Pack[], start: Position): Promise<boolean> {
    const dropped = packs.map(({ to, bytes, records }) => ({ to, bytes, records }))
    if (!(await stripe.changeArchive({ kind: 'drop', series: series.id, revision, start, packs: dropped }))) return false
    for (const { name } of packs) this.#sweeper.addCandidate(series.archive, name)
    return true
  }

  #selectionsOf(stripe: Stripe): ReadonlyMap<string, Selection> {
    const plan = this.#context.plan()
    let cached = this.#selections.get(stripe)
    if (cached?.plan !== plan) {
      const { topic, holdsQueues } = this.#context.logs.describe(stripe.machine.log) ?? {}
      cached = { plan, selections: holdsQueues ? new Map() : plan.selections(topic) }
      this.#selections.set(stripe, cached)
    }
    return cached.selections
  }

  async #expire(stripe: Stripe, series: Series): Promise<void> {
    const { kv, clock, probe } = this.#context
    const { machine } = stripe
    const plan = this.#context.plan()
    const { revision, start } = series.progress
    const cached = this.#expiries.get(series)
    const ageMs = cached?.plan === plan ? cached.ageMs : plan.longestAgeMs(series.selection, series.archive)
    const isExpired = ({ to, newestMs }: Pack): boolean =>
      to <= machine.tables.trim.position || (expiresByAge(this.#context, machine.log) && newestMs < expiryTime(clock) - ageMs)
    if (cached?.plan === plan && cached.revision === revision && !isExpired(cached.oldest)) return
    const list = new PackList(kv, machine)
    await list.upToDate()
    const packs = await list.after(series.id, start, DROPPED_MAX)
    if (packs[0] !== undefined) this.#expiries.set(series, { plan, revision, ageMs, oldest: packs[0] })
    const kept = packs.findIndex((pack) => !isExpired(pack))
    const expired = kept < 0 ? packs : packs.slice(0, kept)
    const last = expired.at(-1)
    if (last !== undefined && (await this.#drop(stripe, series, revision, expired, last.to))) probe.reached('engine.archive.expired')
  }
}
