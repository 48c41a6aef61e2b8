// SPDX-License-Identifier: Apache-2.0
// Removes the hidden and trimmed records from one pack: drops the pack if nothing else is left, and otherwise replaces it by a copy with
// the same range. The sweeper deletes the old object (D-2652).
import { must } from '#base/assert'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { RecordBatch } from '#contract/record/record-batch'
import type { Pack } from '../../log/archived/pack.ts'
import { PackList } from '../../log/archived/pack-list.ts'
import type { Series } from '../../log/archived/series.ts'
import { FilterSet } from '../../log/read/filter-set.ts'
import type { Stripe } from '../../log/stripe.ts'
import type { StripeMachine } from '../../log/stripe-machine.ts'
import type { ArchiveContext } from '../archive-context.ts'
import { mergeRecords } from '../merge-records.ts'
import { readPackHead } from '../pack/pack-head.ts'
import { type WrittenPack, writePack } from '../pack/pack-writer.ts'
import { formatPackName, newStamp, parsePackName } from '../pack-name.ts'
import type { SeriesReconciler } from '../write/series-reconciler.ts'
import type { Sweeper } from '../write/sweeper.ts'
import { hiddenIn } from './hidden-records.ts'

const PAGE = { filters: new FilterSet('all'), bytesMax: 256 * 1024, recordsMax: Number.POSITIVE_INFINITY } as const

export class PackRewriter {
  readonly #context: ArchiveContext
  readonly #series: SeriesReconciler
  readonly #sweeper: Sweeper

  constructor(context: ArchiveContext, series: SeriesReconciler, sweeper: Sweeper) {
    this.#context = context
    this.#series = series
    this.#sweeper = sweeper
  }

  /** Rejects with notReady if the series has changed meanwhile. */
  async drop(stripe: Stripe, series: Series, pack: Pack): Promise<void> {
    if (!(await this.#series.dropPack(stripe, series.id, pack))) throw outdated(pack)
  }

  /** Rejects with dataDamaged, or with notReady if the archive fails or the series or settings have changed meanwhile. */
  async rewrite(stripe: Stripe, series: Series, old: Pack): Promise<void> {
    const { access, clock, plan } = this.#context
    const { machine } = stripe
    const planned = plan(machine.log)
    const batches = await this.#survivorsOf(machine, series, old)
    if (plan(machine.log) !== planned) throw outdated(old)
    if (batches.length === 0) return await this.drop(stripe, series, old)
    const { head } = await access.read(machine.log, series, old, ({ store, pack }) => readPackHead(store, pack))
    const written = await writePack(clock, head, batches.splice(0))
    if (written.facts.records === old.records) return
    const isReplaced = await this.#series.withoutExpiry(series, () => this.#replace(stripe, series, old, written))
    if (!isReplaced) throw outdated(old)
    this.#context.probe.reached('engine.archive.rewritten')
  }

  async #survivorsOf(machine: StripeMachine, series: Series, pack: Pack): Promise<RecordBatch[]> {
    const { access, packs } = this.#context
    const hidden = hiddenIn(this.#context, machine, series.archive)
    const batches: RecordBatch[] = []
    // A read from inside a packed record returns it whole.
    for (let from = Math.max(pack.from, machine.tables.trim.position); from < pack.to; ) {
      const page = await access.read(machine.log, series, pack, (located) => packs.read(located, { ...PAGE, from, to: pack.to }))
      batches.push(...mergeRecords([page.batches], pack.to, hidden).batches)
      from = page.next
    }
    return batches
  }

  async #replace(stripe: Stripe, series: Series, old: Pack, { parts, facts }: WrittenPack): Promise<boolean> {
    const { access, kv, packs, random } = this.#context
    const { revision } = series.progress
    if (!(await new PackList(kv, stripe.machine).has(series.id, old))) return false
    const name = formatPackName({ ...must(parsePackName(old.name), 'a listed pack has a valid name'), stamp: newStamp(random, revision) })
    const pack: Pack = { name, from: old.from, to: old.to, ...facts }
    try {
      await access.use(series.archive, 'writing', ({ store }) => store.put(name, parts))
      // No replica has local copies any more, so the new object must be where the old one is, also after a reload.
      await access.use(series.archive, 'reading', ({ store }) => Promise.all([old, pack].map((one) => packs.confirm({ store, pack: one }))))
      return await stripe.changeArchive({
        kind: 'replace',
        series: series.id,
        revision,
        old: { bytes: old.bytes, records: old.records },
        pack,
      })
    } finally {
      await this.#sweeper.addCandidates(series.archive, [old.name, name])
    }
  }
}

const outdated = ({ name }: Pack): PlatformError =>
  new PlatformError(ERROR_CODES.notReady, `the erasure of ${name} was overtaken by a change`)
