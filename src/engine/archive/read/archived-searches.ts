// SPDX-License-Identifier: Apache-2.0
// Extends log searches into archives. Each method takes the result of the local search.
import { must } from '#base/assert'
import type { Position } from '#contract/client/engine-client'
import { RecordCursor } from '#contract/record/record-batch'
import type { Pack } from '../../log/archived/pack.ts'
import { PackList } from '../../log/archived/pack-list.ts'
import type { Series } from '../../log/archived/series.ts'
import { FilterSet } from '../../log/read/filter-set.ts'
import { lastOfReads, type Range } from '../../log/search/last-match.ts'
import { CHUNK_SPAN_MS_MAX } from '../../log/store/chunk-builder.ts'
import type { StripeMachine } from '../../log/stripe-machine.ts'
import type { ArchiveContext } from '../archive-context.ts'
import { type ArchivedReads, localFrom, seriesFor } from './archived-reads.ts'

const EVERYTHING = new FilterSet('all')
const READ_BYTES = 1024 * 1024
const NEWEST = Number.POSITIVE_INFINITY

export class ArchivedSearches {
  readonly #context: ArchiveContext
  readonly #reads: ArchivedReads

  constructor(context: ArchiveContext, reads: ArchivedReads) {
    this.#context = context
    this.#reads = reads
  }

  /** As `EngineClient.positionAt`. */
  async positionAt(machine: StripeMachine, timeMs: number, filter: string | undefined, local: Position): Promise<Position> {
    const all = seriesFor(machine, filter === undefined ? EVERYTHING : new FilterSet([filter]), 0)
    // This bound may exceed the end of the series: eviction makes the local search unreliable up to here.
    const to = Math.min(Math.max(machine.start, machine.archive.thinnedTo), machine.end)
    if (all.length === 0 || local > to) return local
    return await machine.replacement.read(async () => {
      // The local search stops at the start of an evicted range, whatever the age of its records.
      const { log } = must(machine.stored, 'a log with archives is stored')
      // The writer of a replica that is catching up may be far behind, and then the tail has records that are in no chunk yet.
      const unwritten = Math.min(to, machine.tail.first)
      // A result from the tail is a batch position, which may lie inside a chunk.
      const [chunk] = await log.chunks(await log.chunkBaseAt(local), to, 1)
      // A packed record may have the time of the first record of its chunk.
      const found = await Promise.all(all.map((series) => this.#positionIn(machine, series, timeMs - CHUNK_SPAN_MS_MAX, to)))
      return Math.min(Math.max(local, chunk?.base ?? unwritten), ...found)
    })
  }

  /** Position after the last record of the range whose topic matches. */
  async lastMatch(machine: StripeMachine, filter: string, range: Range, local: Position | undefined): Promise<Position | undefined> {
    const from = Math.max(range.from, machine.oldest, local ?? 0)
    const to = Math.min(range.to, localFrom(machine, seriesFor(machine, new FilterSet([filter]), from)))
    const read = (at: Position, bytesMax: number, recordsMax: number) =>
      this.#reads.read(machine, { filters: [filter], from: at, bytesMax, recordsMax, asStored: true })
    return (await lastOfReads(read, { from, to })) ?? local
  }

  /** As `PartitionClient.packedAt`. `local` searches the records on the disk. */
  async packedAt(
    machine: StripeMachine,
    timeMs: number,
    from: Position,
    local: (timeMs: number) => Promise<Position | undefined>,
  ): Promise<Position | undefined> {
    const first = Math.max(from, machine.oldest)
    let wantedMs = timeMs
    if (timeMs === NEWEST) {
      wantedMs = -1
      for await (const { series, pack } of this.#evictedPacks(machine, first)) {
        if (pack.from >= first) wantedMs = Math.max(wantedMs, pack.newestPackedMs ?? -1)
        else for await (const { newestMs } of this.#packedIn(machine, series, pack, first)) wantedMs = Math.max(wantedMs, newestMs)
      }
      if (wantedMs < 0 || (await local(wantedMs + 1)) !== undefined) return await local(NEWEST)
    }
    for await (const { series, pack } of this.#evictedPacks(machine, first)) {
      if ((pack.newestPackedMs ?? -1) < wantedMs) continue
      for await (const { position, newestMs } of this.#packedIn(machine, series, pack, first))
        if (newestMs >= wantedMs) return Math.max(position, machine.oldest)
    }
    return await local(timeMs)
  }

  async #positionIn(machine: StripeMachine, series: Series, timeMs: number, to: Position): Promise<Position> {
    const { kv, access, packs } = this.#context
    const list = new PackList(kv, machine)
    await list.upToDate()
    const pack = await list.since(series.id, timeMs, series.progress.start, to)
    if (pack === undefined) return to
    if (pack.oldestMs >= timeMs || pack.from >= to) return pack.from
    return await access.read(machine.log, series, pack, (located) => packs.positionAt(located, timeMs))
  }

  /** Yields the packs that hold evicted records from `first` on. Only for a dedicated log, whose series are consecutive. */
  async *#evictedPacks(machine: StripeMachine, first: Position): AsyncGenerator<{ readonly series: Series; readonly pack: Pack }, void> {
    const list = new PackList(this.#context.kv, machine)
    await list.upToDate()
    for (const series of seriesFor(machine, EVERYTHING, first))
      for await (const pack of list.each(series.id, Math.max(first, series.progress.start))) {
        if (pack.from >= localFrom(machine, [series])) break
        yield { series, pack }
      }
  }

  /** Yields the packed records of a pack that end after `first`. */
  async *#packedIn(
    machine: StripeMachine,
    series: Series,
    pack: Pack,
    first: Position,
  ): AsyncGenerator<{ readonly position: Position; readonly newestMs: number }, void> {
    const { access, packs } = this.#context
    const cursor = new RecordCursor()
    for (let from = Math.max(pack.from, first); from < pack.to; ) {
      const wanted = { filters: EVERYTHING, from, to: pack.to, bytesMax: READ_BYTES, recordsMax: Number.POSITIVE_INFINITY }
      const { batches, next } = await access.read(machine.log, series, pack, (located) => packs.read(located, wanted))
      for (const batch of batches) {
        cursor.reset(batch)
        while (cursor.next()) if (cursor.packed !== undefined) yield { position: cursor.position, newestMs: cursor.packed.newestMs }
      }
      from = next
    }
  }
}
