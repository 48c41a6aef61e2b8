// SPDX-License-Identifier: Apache-2.0
// Reads a log whose older records are archived. Before the local start, only packs are read. From there to `thinnedTo`, a record may
// be local, archived or both, so the sources are merged. Everything later is local.
//
// A local pointer that a pack covers is replaced by the pack's record, wherever it lies.
//
// Local records are read first and packs afterwards: a record that leaves the disk in between is in a pack by then.

import { must } from '#base/assert'
import type { KeyReadRequest, Position, ReadRequest, ReadResult } from '#contract/client/engine-client'
import { type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import type { Pack } from '../../log/archived/pack.ts'
import { PackList } from '../../log/archived/pack-list.ts'
import { type PackedPointers, packedPointersIn } from '../../log/archived/packed-pointers.ts'
import type { Series, SeriesProgress } from '../../log/archived/series.ts'
import { FilterSet } from '../../log/read/filter-set.ts'
import { hasPointers } from '../../log/read/payloads.ts'
import { RecordSelection } from '../../log/read/record-selection.ts'
import type { Unpacker } from '../../log/read/unpacker.ts'
import type { StripeMachine } from '../../log/stripe-machine.ts'
import { withoutAborted } from '../../log/transaction/aborted-index.ts'
import type { ArchiveContext } from '../archive-context.ts'
import { hiddenIn } from '../erase/hidden-records.ts'
import { mergeRecords } from '../merge-records.ts'
import type { Page, PageRequest } from '../pack/pack-reads.ts'

/** Packs to prefetch beyond the current one. */
const PACKS_AHEAD = 16
const RECENT_MAX = 4
const ALL = Number.POSITIVE_INFINITY

type Request = Omit<ReadRequest, 'log'>

/** The series that a reader with these filters needs from `from` on. Empty if all its records are local. */
export function seriesFor(machine: StripeMachine, filters: FilterSet, from: Position): readonly Series[] {
  if (from >= Math.max(machine.start, machine.archive.thinnedTo)) return []
  return machine.archive.series.filter(
    ({ progress, selection }) => progress.packs > 0 && progress.end > from && selection.mayMatch(filters),
  )
}

/** The position from which every record of these series is also local. */
export const localFrom = (machine: StripeMachine, all: readonly Series[]): Position =>
  Math.min(Math.max(machine.start, machine.archive.thinnedTo), Math.max(0, ...all.map(({ progress }) => progress.end)), machine.end)

/** Methods reject with notReady while a needed archive is failing, or with dataDamaged. */
export class ArchivedReads {
  readonly #context: ArchiveContext
  readonly #unpacker: Unpacker
  /** Recent pack lookups, newest first. Keyed by the progress object, which every change to the series replaces. */
  readonly #recent = new WeakMap<SeriesProgress, readonly { readonly from: Position; readonly packs: readonly Pack[] }[]>()

  constructor(context: ArchiveContext, unpacker: Unpacker) {
    this.#context = context
    this.#unpacker = unpacker
  }

  async read(machine: StripeMachine, request: Request, filters = new FilterSet(request.filters)): Promise<ReadResult> {
    const { from } = request
    if (!isArchived(machine, filters, from)) {
      const result = await machine.catchUp.read(request, filters)
      if (isComplete(machine, filters, from, result)) return withoutFalseLoss(machine, filters, from, result)
    }
    return withoutFalseLoss(machine, filters, from, await machine.replacement.read(() => this.#readMerged(machine, filters, request)))
  }

  /** Packs have no key index, so this scans the topic's records. */
  async readKey(machine: StripeMachine, request: Omit<KeyReadRequest, 'log'>, isIndexed: boolean): Promise<ReadResult> {
    const { topic, key, from, bytesMax } = request
    const filters = new FilterSet([topic])
    if (!isArchived(machine, filters, from)) {
      const result = await machine.keyReads.read(request, isIndexed)
      if (isComplete(machine, filters, from, result)) return result
    }
    const result = await this.read(machine, { filters: [topic], from, bytesMax })
    const selection = new RecordSelection()
    return { ...result, batches: result.batches.flatMap((batch) => selection.select([batch], { filters, key, from, to: ALL }, ALL) ?? []) }
  }

  async fetch(machine: StripeMachine, positions: readonly Position[]): Promise<readonly RecordBatch[]> {
    const stored = await machine.catchUp.fetch(positions)
    const packed = packedPointersIn(machine.tables, stored)
    const local = packed?.rest ?? stored
    const { all, to } = neededSeries(machine, EVERYTHING, positions[0] ?? ALL, packed)
    if (all.length === 0) return local
    const found = positionsIn(local)
    const missing = positions.filter((position) => position < to && !found.has(position))
    const lists = await machine.replacement.read(() => Promise.all(all.map((series) => this.#fetchPacked(machine, series, missing))))
    return mergeRecords([local, ...lists], ALL, hiddenIn(this.#context, machine)).batches
  }

  async #readMerged(machine: StripeMachine, filters: FilterSet, request: Request): Promise<ReadResult> {
    const { from, asStored = false } = request
    const limits = { bytesMax: Math.max(request.bytesMax, 1), recordsMax: Math.max(request.recordsMax ?? ALL, 1) }
    machine.requireLocal(from)
    const { start } = machine
    const known = seriesFor(machine, filters, from)
    const first = Math.max(from, Math.min(start, ...known.map(({ progress }) => progress.start)))
    const stored =
      first < start
        ? undefined
        : await machine.catchUp.read({ ...request, ...limits, from: first, asStored: asStored || 'stable' }, filters)
    const packed = packedPointersIn(machine.tables, stored?.batches ?? [])
    const local = stored && packed ? { ...stored, batches: packed.rest } : stored
    if (packed !== undefined) this.#context.probe.reached('engine.external.packed-pointers')
    const aborted = local?.aborted ?? []
    const { all, to: neededTo } = neededSeries(machine, filters, from, packed)
    const to = Math.max(first, Math.min(neededTo, local?.next ?? start))
    const wanted = { filters, from: first, to, ...limits }
    const pages = first === to ? [] : await Promise.all(all.map((series) => this.readSeries(machine, series, wanted)))
    const end = Math.min(to, ...pages.map(({ next }) => next))
    const found = [...(local === undefined ? [] : [local]), ...pages].filter(({ batches }) => batches.length > 0)
    const hidden = hiddenIn(this.#context, machine)
    const isPlain = found.length <= 1 && found.every(({ batches, next }) => next <= end && !batches.some((batch) => hidden(batch)))
    const lists = found.map(({ batches }) => batches)
    const merged = isPlain ? { batches: lists[0] ?? [], leftOut: 0 } : mergeRecords(lists, end, hidden)
    const isPacked = !asStored && merged.batches.some(({ hasPacked }) => hasPacked)
    const committed = isPacked ? withoutAborted(merged.batches, aborted, end) : merged.batches
    const { batches, next = end } =
      isPacked && !committed.some(hasPointers)
        ? await this.#unpacker.page(machine.log, committed, first, { ...limits, withHistory: request.withHistory })
        : { batches: committed, next: end }
    const expired = packed?.expired.filter((position) => position >= first && position < next).length ?? 0
    const removed = merged.leftOut + expired + removedUnarchived(machine, filters, first, next)
    this.#context.probe.reached(local === undefined ? 'engine.archive.read' : 'engine.archive.read-merged')
    return {
      batches,
      next,
      atEnd: next >= (asStored === true ? machine.end : machine.stableEnd),
      ...(asStored === 'stable' && aborted.length > 0 && { aborted }),
      ...lossBefore(machine, filters, known, from, first),
      ...(removed > 0 && { removed }),
    }
  }

  /** Reads a page from the first pack that ends after `wanted.from`. */
  async readSeries(machine: StripeMachine, series: Series, wanted: PageRequest): Promise<Page> {
    const { access, archives, packs } = this.#context
    const [pack, ...later] = await this.#packsAfter(machine, series, Math.max(wanted.from, series.progress.start))
    if (pack === undefined || pack.from >= wanted.to) return { batches: [], next: wanted.to }
    const within = { ...wanted, from: Math.max(wanted.from, pack.from), to: Math.min(wanted.to, pack.to) }
    const reading = access.read(machine.log, series, pack, (located) => packs.read(located, within))
    const store = archives.get(series.archive)?.store
    const neededTo = localFrom(machine, [series])
    if (store !== undefined) for (const next of later) if (next.from < neededTo) packs.prefetch({ store, pack: next }, wanted.filters)
    const page = await reading
    return page.next < pack.to ? page : { batches: page.batches, next: Math.min(wanted.to, later[0]?.from ?? wanted.to) }
  }

  /** The first listed pack that ends after the position. */
  async packAfter(machine: StripeMachine, series: Series, position: Position): Promise<Pack | undefined> {
    return (await this.#packsAfter(machine, series, Math.max(position, series.progress.start)))[0]
  }

  /** Caches the lookup, because reading one pack takes hundreds of pages. */
  async #packsAfter(machine: StripeMachine, { id, progress }: Series, position: Position): Promise<readonly Pack[]> {
    const recent = this.#recent.get(progress) ?? []
    const known = recent.find(({ from, packs }) => from <= position && position < (packs[0]?.to ?? ALL))
    if (known !== undefined) return known.packs
    const list = new PackList(this.#context.kv, machine)
    await list.upToDate()
    const packs = await list.after(id, position, 1 + PACKS_AHEAD)
    this.#recent.set(progress, [{ from: position, packs }, ...recent.slice(0, RECENT_MAX - 1)])
    return packs
  }

  /** The messages that a series has at these positions. */
  async #fetchPacked(machine: StripeMachine, series: Series, positions: readonly Position[]): Promise<readonly RecordBatch[]> {
    const { kv, access, packs } = this.#context
    const list = new PackList(kv, machine)
    // A pointer is dropped as soon as its pack is applied, which is before the store lists the pack.
    await list.upToDate()
    const batches: RecordBatch[] = []
    for (let left = positions.filter((position) => position >= series.progress.start); left[0] !== undefined; ) {
      const [pack] = await list.after(series.id, left[0], 1)
      if (pack === undefined) break
      const within = left.filter((position) => position >= pack.from && position < pack.to)
      left = left.filter((position) => position >= pack.to)
      if (within.length === 0) continue
      for (const batch of await access.read(machine.log, series, pack, (located) => packs.fetch(located, within)))
        batches.push(...(batch.hasPacked ? await this.#unpacker.pick(machine.log, batch, new Set(within)) : [batch]))
    }
    return batches
  }
}

const EVERYTHING = new FilterSet('all')

const isArchived = (machine: StripeMachine, filters: FilterSet, from: Position): boolean =>
  from < localFrom(machine, seriesFor(machine, filters, from))

/** Whether the result of a local read needs nothing from packs. */
const isComplete = (machine: StripeMachine, filters: FilterSet, from: Position, { batches }: ReadResult): boolean =>
  !isArchived(machine, filters, from) && packedPointersIn(machine.tables, batches) === undefined

/** The series to read from `from` on, and up to where: those with evicted records, and those that cover local pointers. */
function neededSeries(
  machine: StripeMachine,
  filters: FilterSet,
  from: Position,
  packed: PackedPointers | undefined,
): { readonly all: readonly Series[]; readonly to: Position } {
  const evicted = seriesFor(machine, filters, from)
  const to = Math.max(localFrom(machine, evicted), packed?.to ?? 0)
  return { all: [...new Set([...evicted, ...(packed?.series ?? [])])], to }
}

/**
 * Clears a false loss report. A restarted replica does not know which topics were trimmed from its log and reports a loss to every
 * reader, but archived topics have lost nothing.
 */
function withoutFalseLoss({ archive }: StripeMachine, filters: FilterSet, from: Position, result: ReadResult): ReadResult {
  if (result.from <= from || !archive.keeps(filters, from, result.from)) return result
  const { lost: _, ...rest } = result
  return { ...rest, from }
}

/** Counts the known retention losses of matching topics that are not archived. */
function removedUnarchived({ stored, archive }: StripeMachine, filters: FilterSet, from: Position, to: Position): number {
  const others = { matches: (topic: string) => filters.matches(topic) && !archive.includes(topic) }
  return must(stored, 'a log with archives is stored').removed.count(others, from, to)
}

/** The reader's loss in [from, first). For expired packs only the position range is known. */
function lossBefore(
  machine: StripeMachine,
  filters: FilterSet,
  all: readonly Series[],
  from: Position,
  first: Position,
): Pick<ReadResult, 'from' | 'lost'> {
  const hasExpired = all.some((series) => series.progress.start > Math.max(from, series.from))
  return hasExpired ? { from: first } : machine.catchUp.lossBefore(filters, from, first)
}

function positionsIn(batches: readonly RecordBatch[]): ReadonlySet<Position> {
  const positions = new Set<Position>()
  const cursor = new RecordCursor()
  for (const batch of batches) {
    cursor.reset(batch)
    while (cursor.next()) for (let at = 0; at < cursor.count; at++) positions.add(cursor.position + at)
  }
  return positions
}
