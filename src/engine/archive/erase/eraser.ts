// SPDX-License-Identifier: Apache-2.0
// Finds the packs that hold deleted or expired records but cannot expire as a whole, in the logs that this node leads (D-2652).
//
// A series has one scan for deletions and one for each age limit. A scan only moves forward, and starts again when the deletions or the
// limits change. The scan for the shortest limit starts the others as it meets their topics. A pack is thus visited once per limit.

import { ageCutoff } from '#base/clock-correction'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { expiryTime } from '#base/port/clock'
import type { Position } from '#contract/client/engine-client'
import type { Archive } from '#contract/client/pack-store'
import type { Pack } from '../../log/archived/pack.ts'
import { PackList } from '../../log/archived/pack-list.ts'
import type { ErasureScan, Series } from '../../log/archived/series.ts'
import { FilterSet } from '../../log/read/filter-set.ts'
import type { Stripe } from '../../log/stripe.ts'
import { type ArchiveContext, expiresByAge } from '../archive-context.ts'
import { digestOf } from '../archive-plan.ts'
import { parsePackName } from '../pack-name.ts'
import { hiddenIn, limitingArchive } from './hidden-records.ts'
import type { PackRewriter } from './pack-rewriter.ts'

const EVERYTHING = new FilterSet('all')

/** One run over one series. */
interface Pass {
  readonly stripe: Stripe
  readonly series: Series
  /** The scan for deletions comes first. */
  readonly scans: Scan[]
  readonly stopped: () => boolean
  /** Why a rewrite has failed. The pass then only drops whole packs, which frees a full store without a write. */
  failure?: Error
}

interface Scan extends ErasureScan {
  to: Position
}

export class Eraser {
  readonly #context: ArchiveContext
  readonly #rewriter: PackRewriter
  /** By archive, monotonic. */
  readonly #lastRunMs = new Map<string, number>()

  constructor(context: ArchiveContext, rewriter: PackRewriter) {
    this.#context = context
    this.#rewriter = rewriter
  }

  /** Erases once in each `delete_after`, so that a run of deletions shares its rewrites. Calls for one archive must not overlap. */
  async run({ name, deleteAfterMs }: Archive): Promise<void> {
    const { clock, logs } = this.#context
    const startedMs = clock.monotonic()
    if (startedMs - (this.#lastRunMs.get(name) ?? Number.NEGATIVE_INFINITY) < deleteAfterMs) return
    let failure: Error | undefined
    for (const stripe of [...logs.all])
      for (const series of stripe.machine.archive.series) {
        if (!stripe.leading || series.archive !== name || series.progress.packs === 0) continue
        await this.#erase(stripe, series).catch((error: unknown) => {
          if (stripe.machine.isAbandoned) return
          if (!isPlatformError(error)) throw error
          failure = error
        })
      }
    if (failure !== undefined) throw failure
    this.#lastRunMs.set(name, startedMs)
  }

  async #erase(stripe: Stripe, series: Series): Promise<void> {
    const { isStopping, plan } = this.#context
    const { machine } = stripe
    const { ageBasis } = plan(machine.log)
    if (ageBasis === undefined) return
    const known = series.progress.scans ?? []
    const scans = known.filter(({ ageMs, basis }) => ageMs === undefined || basis === ageBasis).map((scan) => ({ ...scan }))
    const stopped = (): boolean =>
      isStopping() ||
      !stripe.leading ||
      machine.isAbandoned ||
      machine.archive.get(series.id) !== series ||
      plan(machine.log).ageBasis !== ageBasis
    const pass: Pass = { stripe, series, scans, stopped }
    try {
      await this.#eraseDeleted(pass)
      if (expiresByAge(this.#context, machine.log)) await this.#eraseExpired(pass, ageBasis)
      if (pass.failure !== undefined) throw pass.failure
    } finally {
      if (!stopped() && JSON.stringify(scans) !== JSON.stringify(known))
        await stripe.changeArchive({ kind: 'scanned', series: series.id, scans })
    }
  }

  async #eraseDeleted(pass: Pass): Promise<void> {
    const { stripe, series, scans } = pass
    const { archive, tables } = stripe.machine
    const { start } = series.progress
    const deleted = new Map([...archive.hidden].filter(([topic, before]) => before > start && series.selection.includes(topic)))
    const trim = tables.trim.position
    const end = [...deleted.values()].reduce((last, before) => Math.max(last, before), trim)
    if (end <= start) return
    const basis = digestOf([trim, [...deleted].sort()])
    const [earlier] = scans[0]?.ageMs === undefined ? scans.splice(0, 1) : []
    const scan = earlier?.basis === basis ? earlier : { basis, to: 0 }
    scans.unshift(scan)
    const filters = new FilterSet([...deleted.keys()])
    const visit = async (pack: Pack): Promise<void> => {
      // A pack that is trimmed whole expires.
      if (pack.to <= trim) return
      const topics = await this.#topicsOf(pass, pack, filters)
      if (pack.from < trim || topics.some((topic) => pack.from < (deleted.get(topic) ?? 0))) await this.#clean(pass, pack)
    }
    await this.#advance(pass, scan, ({ from }) => from < end, visit)
  }

  async #eraseExpired(pass: Pass, basis: string): Promise<void> {
    const { clock, logs } = this.#context
    const { stripe, series, scans } = pass
    const plan = this.#context.plan(stripe.machine.log)
    const wholeAgeMs = plan.longestAgeMs(series.selection, series.archive)
    const addScan = (ageMs: number): void => {
      if (ageMs < wholeAgeMs && !scans.some((scan) => scan.ageMs === ageMs)) scans.push({ basis, ageMs, to: 0 })
    }
    const only = logs.describe(stripe.machine.log)?.topic
    addScan(only === undefined ? plan.shortestAgeMs : plan.maxAgeMs(only, series.archive))
    const visit = async (pack: Pack): Promise<void> => {
      const archive = limitingArchive(this.#context, series.archive, pack.newestMs)
      const agesMs = [...new Set((await this.#topicsOf(pass, pack, EVERYTHING)).map((topic) => plan.maxAgeMs(topic, archive)))]
      for (const ageMs of agesMs) addScan(ageMs)
      if (agesMs.some((ageMs) => isOlder(pack, ageMs))) await this.#clean(pass, pack)
    }
    const isOlder = ({ newestMs }: Pack, ageMs: number): boolean => newestMs < ageCutoff(clock, expiryTime(clock), ageMs)
    for (const scan of scans) {
      const { ageMs } = scan
      if (ageMs !== undefined) await this.#advance(pass, scan, (pack) => isOlder(pack, ageMs), visit)
    }
  }

  /** A corrupt pack has a warning, and does not keep later ones from being erased. The scan stays before it. */
  async #advance(pass: Pass, scan: Scan, isDue: (pack: Pack) => boolean, visit: (pack: Pack) => Promise<void>): Promise<void> {
    const { stripe, series, stopped } = pass
    const list = new PackList(this.#context.kv, stripe.machine)
    const owner = await this.#context.owner()
    let isComplete = true
    await list.upToDate()
    for await (const pack of list.each(series.id, Math.max(scan.to, series.progress.start))) {
      if (stopped() || !isDue(pack)) return
      try {
        // A restored cluster could not delete the original of an inherited pack.
        if (parsePackName(pack.name)?.owner === owner) await visit(pack)
      } catch (error) {
        if (!isPlatformError(error, ERROR_CODES.dataDamaged)) throw error
        isComplete = false
      }
      if (isComplete && pass.failure === undefined) scan.to = pack.to
    }
  }

  async #clean(pass: Pass, pack: Pack): Promise<void> {
    const { stripe, series } = pass
    const topics = await this.#topicsOf(pass, pack, EVERYTHING)
    const hiddenBefore = hiddenIn(this.#context, stripe.machine, series.archive)({ topics, appendTimeMs: pack.newestMs })
    if (hiddenBefore?.every((position) => position >= pack.to)) await this.#rewriter.drop(stripe, series, pack)
    else if (pass.failure === undefined)
      await this.#rewriter.rewrite(stripe, series, pack).catch((error: unknown) => {
        if (!isPlatformError(error, ERROR_CODES.notReady)) throw error
        pass.failure = error
      })
  }

  #topicsOf({ stripe, series }: Pass, pack: Pack, filters: FilterSet): Promise<readonly string[]> {
    const { access, packs } = this.#context
    return access.read(stripe.machine.log, series, pack, (located) => packs.topics(located, filters))
  }
}
