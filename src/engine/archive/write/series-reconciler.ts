// SPDX-License-Identifier: Apache-2.0
// Reconciles series with the topic settings. A log's leader opens and closes series and drops expired packs.

import { summarize } from '#base/alarms'
import { ageCutoff } from '#base/clock-correction'
import { expiryTime } from '#base/port/clock'
import type { Position } from '#contract/client/engine-client'
import { archiveIdOf } from '#contract/record/external-record'
import type { Pack } from '../../log/archived/pack.ts'
import { PackList } from '../../log/archived/pack-list.ts'
import { ALL_OTHERS, Selection } from '../../log/archived/selection.ts'
import type { Series } from '../../log/archived/series.ts'
import type { Stripe } from '../../log/stripe.ts'
import type { StripeMachine } from '../../log/stripe-machine.ts'
import { type ArchiveContext, expiresByAge, externalRetentionOf } from '../archive-context.ts'
import type { ArchivePlan } from '../archive-plan.ts'
import type { Sweeper } from './sweeper.ts'

/** Packs that one entry drops. */
export const DROPPED_MAX = 256
const NO_SELECTIONS: ReadonlyMap<string, Selection> = new Map()
/** The size limit of a partition that keeps no record. */
const KEEPS_NOTHING = 1
const ARCHIVED_HISTORY =
  'the oldest messages were archived earlier, and retention does not delete those. Set retention.ms and retention.bytes to -1, or remove those messages with DeleteRecords or max_age'

/** A log's selections under one plan. */
interface Planned {
  readonly plan: ArchivePlan
  readonly selections: ReadonlyMap<string, Selection>
  /** Replaces `selections` while there are unreleased pointers before `until`. */
  readonly interim: ReadonlyMap<string, Selection> | undefined
  readonly until: Position
}

/** Cached expiry state of a series, which avoids store lookups. */
interface Expiry {
  readonly plan: ArchivePlan
  readonly revision: number
  readonly ageMs: number
  readonly oldest: Pack
}

/** `ALL_OTHERS` also tells the series of external records from those that were archived from a local topic. */
const externalSelections = (archive: string, filters: readonly string[]): ReadonlyMap<string, Selection> =>
  new Map([[archive, new Selection([...[...new Set(filters)].sort().map((filter) => ({ filter, isTaken: true })), ALL_OTHERS])]])

const oldestWithPacks = ({ archive }: StripeMachine): Series | undefined => archive.series.find(({ progress }) => progress.packs > 0)

/** A hold continues an external series. Its packs would otherwise count as archived history, and suspend Kafka's retention for good. */
function externalStoreOf({ archive }: StripeMachine, { topics }: ArchivePlan, topic: string): string | undefined {
  const settings = topics.resolve(topic)
  const held = settings.own('archive') === undefined ? topics.archiveOf(topic) : undefined
  return held !== undefined && archive.openSeries(held)?.selection.takesAll ? held : settings.externalArchive
}

/** Estimates the size of the records that follow the packs of a topic which is local again. */
function localOnlyBytes({ archive, stored, start, end }: StripeMachine): number {
  const from = Math.max(start, archive.localOnlyFrom)
  return from < end ? ((stored?.writer.storedBytes ?? 0) * (end - from)) / (end - start) : 0
}

function open(stripe: Stripe, archive: string, { rules }: Selection): Promise<boolean> {
  const { archive: table, start } = stripe.machine
  return stripe.changeArchive({ kind: 'open', series: table.nextSeries, definition: { archive, rules, from: start } })
}

export class SeriesReconciler {
  readonly #context: ArchiveContext
  readonly #sweeper: Sweeper
  readonly #selections = new WeakMap<Stripe, Planned>()
  readonly #expiries = new WeakMap<Series, Expiry>()
  readonly #paused = new Set<Series>()

  constructor(context: ArchiveContext, sweeper: Sweeper) {
    this.#context = context
    this.#sweeper = sweeper
  }

  /**
   * Makes a replica retain records for its archives, and returns each archive's selection. A compacted log is archived only if it has
   * packs from before: they are immutable, so the tombstones that delete their values must follow them into the archive (D-1660).
   */
  hold(stripe: Stripe): ReadonlyMap<string, Selection> {
    const { log, stored, archive, tables } = stripe.machine
    if (!this.#context.hasPlan(log)) return archive.wanted
    const cleanup = this.#context.cleanupOf(log)
    const isArchived = cleanup === 'delete' || (cleanup !== undefined && (archive.hasPacks || tables.intake.spans.length > 0))
    const selections = stored !== undefined && isArchived ? this.#selectionsOf(stripe) : NO_SELECTIONS
    archive.wanted = selections
    return selections
  }

  /** Runs only on the log's leader. Changes nothing while the log's cleanup policy is unknown, except to finish opening series. */
  async reconcile(stripe: Stripe): Promise<void> {
    const { machine } = stripe
    const table = machine.archive
    if (table.awaitsAdoption) return
    if (this.#context.cleanupOf(machine.log) === undefined) {
      // A tenant may be suspended just after its first write, whose pointers must still be packed.
      for (const [archive, selection] of table.wanted) if (table.openSeries(archive) === undefined) await open(stripe, archive, selection)
      return
    }
    const selections = this.hold(stripe)
    const unwanted = table.series.filter(({ archive, progress }) => progress.isOpen && !selections.has(archive))
    for (const { id } of unwanted) await stripe.changeArchive({ kind: 'close', series: id })
    for (const [archive, selection] of selections)
      if (table.openSeries(archive)?.selection.equals(selection) !== true) await open(stripe, archive, selection)
    for (const series of table.series) if (series.progress.packs > 0 && !this.#paused.has(series)) await this.#expire(stripe, series)
  }

  /** Postpones expiry during `work`, which depends on the series' revision. A busy log changes that faster than a pack is uploaded. */
  async withoutExpiry<Result>(series: Series, work: () => Promise<Result>): Promise<Result> {
    this.#paused.add(series)
    try {
      return await work()
    } finally {
      this.#paused.delete(series)
    }
  }

  warnings(): readonly string[] {
    const problem = summarize(this.#suspendedTopics().map((topic) => `the retention of ${topic} is suspended`))
    return problem === undefined ? [] : [`${problem}: ${ARCHIVED_HISTORY}`]
  }

  /** Describes the Kafka topics whose retention waits behind archived packs. Warnings are public, so they name nothing of a tenant. */
  #suspendedTopics(): readonly string[] {
    const { logs, policyOf, cleanupOf } = this.#context
    const topics = new Set<string>()
    for (const { machine } of logs.all) {
      const { log, archive, end } = machine
      const oldest = oldestWithPacks(machine)
      if (oldest === undefined) continue
      const external = externalRetentionOf(this.#context, log)
      const isSuspended = external === undefined ? archive.localOnlyFrom < end && cleanupOf(log) === 'delete' : !oldest.selection.takesAll
      if (!isSuspended) continue
      const { maxAgeMs = 0, maxBytes = 0 } = external ?? policyOf(log) ?? {}
      const { tenant, topic } = logs.describe(log) ?? {}
      if (maxAgeMs > 0 || maxBytes > 0)
        topics.add(tenant === undefined ? `the Kafka topic '${topic}'` : `a tenant's Kafka topic in log ${log}`)
    }
    return [...topics]
  }

  /** Drops an unreadable or erased pack, from any replica. False if the series does not list it. */
  async dropPack(stripe: Stripe, id: number, pack: Pack): Promise<boolean> {
    const series = stripe.machine.archive.get(id)
    if (series === undefined) return false
    const { revision } = series.progress
    const isListed = await new PackList(this.#context.kv, stripe.machine).has(id, pack)
    return isListed && (await this.drop(stripe, series, revision, [pack], 0))
  }

  /** Unlists packs. The sweeper deletes their objects later. */
  async drop(stripe: Stripe, series: Series, revision: number, packs: readonly Pack[], start: Position): Promise<boolean> {
    const dropped = packs.map(({ to, bytes, records }) => ({ to, bytes, records }))
    if (!(await stripe.changeArchive({ kind: 'drop', series: series.id, revision, start, packs: dropped }))) return false
    const names = packs.map(({ name }) => name)
    await this.#sweeper.addCandidates(series.archive, names)
    return true
  }

  #selectionsOf(stripe: Stripe): ReadonlyMap<string, Selection> {
    const { machine } = stripe
    const { intake } = machine.tables
    const plan = this.#context.plan(machine.log)
    let planned = this.#selections.get(stripe)
    if (planned?.plan !== plan) {
      planned = this.#plan(machine, plan)
      this.#selections.set(stripe, planned)
    }
    if (planned.interim !== undefined && intake.unreleasedFrom < planned.until) return planned.interim
    return planned.selections.size === 0 && intake.spans.length > 0 ? this.#lastSelections(machine) : planned.selections
  }

  /**
   * An external stripe packs all its records into its own archive, whatever the settings say now. The named rules only decide when packs
   * expire, so a removed rule stays until the records that it routed here are packed (D-2021).
   */
  #plan(machine: StripeMachine, plan: ArchivePlan): Planned {
    const { topic, holdsQueues, holdsPartitions, archive } = this.#context.logs.describe(machine.log) ?? {}
    const isExempt = holdsQueues || holdsPartitions
    const store = topic === undefined || isExempt ? undefined : externalStoreOf(machine, plan, topic)
    if (store !== undefined && topic !== undefined)
      return { plan, selections: externalSelections(store, [topic]), interim: undefined, until: 0 }
    if (archive === undefined || topic !== undefined)
      return { plan, selections: isExempt ? NO_SELECTIONS : plan.selections(topic), interim: undefined, until: 0 }
    const filters = plan.externalFilters(archive)
    const earlier = machine.archive.openSeries(archive)?.selection.filters ?? []
    const interim = externalSelections(archive, [...filters, ...earlier])
    return { plan, selections: externalSelections(archive, filters), interim, until: machine.end }
  }

  /** A topic that has lost its archive still packs its last pointers, next to their objects. */
  #lastSelections({ log, tables }: StripeMachine): ReadonlyMap<string, Selection> {
    const { archives, logs } = this.#context
    const topic = logs.describe(log)?.topic
    const archive = archives.all().find(({ name }) => archiveIdOf(name) === tables.intake.spans.at(-1)?.archive)
    if (topic === undefined || archive === undefined) return NO_SELECTIONS
    return externalSelections(archive.name, [topic])
  }

  /**
   * The number of leading packs that exceed an external partition's retention. Only its oldest series loses packs, and not if they were
   * archived while the topic was local: the retention then meant the local copies alone, and is typically far shorter than the history.
   */
  #excessOf(machine: StripeMachine, series: Series, packs: readonly Pack[]): number {
    const policy = externalRetentionOf(this.#context, machine.log)
    if (policy === undefined || oldestWithPacks(machine) !== series || !series.selection.takesAll) return 0
    const { maxAgeMs, maxBytes } = policy
    const expiredBeforeMs = maxAgeMs > 0 ? ageCutoff(this.#context.clock, expiryTime(this.#context.clock), maxAgeMs) : 0
    const packedTo = machine.archive.series.reduce((end, { progress }) => Math.max(end, progress.end), 0)
    const unpackedBytes = machine.tables.intake.bytesIn(packedTo, machine.end) + localOnlyBytes(machine)
    let leftBytes = machine.archive.series.reduce((sum, { progress }) => sum + progress.bytes, unpackedBytes)
    let count = 0
    for (const { newestMs, bytes } of packs) {
      leftBytes -= bytes
      if (newestMs >= expiredBeforeMs && maxBytes !== KEEPS_NOTHING && (maxBytes === 0 || leftBytes < maxBytes)) break
      count++
    }
    return count
  }

  /** How long a partition that has left its archive keeps its local copies, which its packs must not precede (see `archivedAge`). */
  #copiesAgeMs({ log }: StripeMachine): number {
    const { logs, plan, policyOf } = this.#context
    const [policy, topic] = [policyOf(log), logs.describe(log)?.topic]
    if (policy === undefined || topic === undefined || plan(log).topics.resolve(topic).own('archive') !== undefined) return 0
    return policy.maxAgeMs || Number.POSITIVE_INFINITY
  }

  async #expire(stripe: Stripe, series: Series): Promise<void> {
    const { kv, clock, probe } = this.#context
    const { machine } = stripe
    const plan = this.#context.plan(machine.log)
    const { revision, start } = series.progress
    const cached = this.#expiries.get(series)
    const ageMs = cached?.plan === plan ? cached.ageMs : plan.longestAgeMs(series.selection, series.archive)
    // The archives of a partition's series can have different limits.
    const isOldest = this.#context.policyOf(machine.log) === undefined || oldestWithPacks(machine) === series
    const copiesAgeMs = this.#copiesAgeMs(machine)
    const isOld = ({ to, newestMs }: Pack): boolean =>
      newestMs < ageCutoff(clock, expiryTime(clock), to > machine.start ? Math.max(ageMs, copiesAgeMs) : ageMs)
    const isExpired = (pack: Pack): boolean =>
      pack.to <= machine.tables.trim.position || (isOldest && expiresByAge(this.#context, machine.log) && isOld(pack))
    const isKept = (pack: Pack): boolean => !isExpired(pack) && this.#excessOf(machine, series, [pack]) === 0
    if (cached?.plan === plan && cached.revision === revision && isKept(cached.oldest)) return
    const list = new PackList(kv, machine)
    await list.upToDate()
    const packs = await list.after(series.id, start, DROPPED_MAX)
    if (packs[0] !== undefined) this.#expiries.set(series, { plan, revision, ageMs, oldest: packs[0] })
    const excess = packs[this.#excessOf(machine, series, packs) - 1]
    if (excess !== undefined && excess.to > machine.tables.trim.position) await stripe.trim(excess.to)
    const kept = packs.findIndex((pack) => !isExpired(pack))
    const expired = kept < 0 ? packs : packs.slice(0, kept)
    const last = expired.at(-1)
    if (last !== undefined && (await this.drop(stripe, series, revision, expired, last.to))) probe.reached('engine.archive.expired')
  }
}
