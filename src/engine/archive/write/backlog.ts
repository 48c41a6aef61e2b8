// SPDX-License-Identifier: Apache-2.0
// Measures the unarchived records of a series from the log's index, without reading them. Each chunk is scanned once, and scanning
// stops at a full pack.
import { must } from '#base/assert'
import type { Position } from '#contract/client/engine-client'
import type { Series } from '../../log/archived/series.ts'
import type { Chunk } from '../../log/store/key-layout.ts'
import type { StripeMachine } from '../../log/stripe-machine.ts'
import { sharesOf } from '../../log/topic/topic-share.ts'

const CHUNKS_STEP = 64
/** Unarchived records pin all later records on disk. A pack is due once the pinned bytes reach this many pack sizes. */
const HELD_PACKS = 8
/** Packs store positions as 31-bit deltas. */
const POSITIONS_MAX = 2 ** 30

/** A topic's records before this position are already archived or deleted. Infinity if the series excludes the topic. */
export function packedBefore({ archive, tables }: StripeMachine, series: Series, topic: string): Position {
  if (!series.selection.includes(topic)) return Number.POSITIVE_INFINITY
  let before = Math.max(tables.topicDeletions.pending.get(topic) ?? 0, tables.intake.releasedTo)
  for (const earlier of archive.series)
    if (earlier.id < series.id && earlier.from <= series.from && earlier.progress.end > before && earlier.selection.includes(topic))
      before = earlier.progress.end
  return before
}

export class Backlog {
  /** End of the series when the scan started. */
  readonly from: Position
  /** Start and append time of the first chunk with records for the series, if any. */
  first: { readonly position: Position; readonly timeMs: number } | undefined
  /** End of the scanned range. */
  to: Position
  /** Size of the records to archive, with their external payloads. */
  bytes = 0
  scannedBytes = 0
  readonly #machine: StripeMachine
  readonly #series: Series
  /** Size of all records from `first` on. */
  #heldBytes = 0

  constructor(machine: StripeMachine, series: Series) {
    this.#machine = machine
    this.#series = series
    this.from = this.to = series.progress.end
  }

  isFull(packBytes: number): boolean {
    const positions = this.to - (this.first?.position ?? this.to)
    return this.bytes >= packBytes || this.#heldBytes >= HELD_PACKS * packBytes || positions >= POSITIONS_MAX
  }

  /** Scans newly stored chunks. Calls must not overlap. */
  async update(packBytes: number, stopped: () => boolean): Promise<void> {
    const { log } = must(this.#machine.stored, 'a log with archives is stored')
    const end = this.#machine.storedStableEnd
    while (this.to < end && !this.isFull(packBytes) && !stopped()) {
      const chunks = await log.chunks(await log.chunkBaseAt(this.to), end, CHUNKS_STEP)
      for (const chunk of chunks) if (!this.isFull(packBytes)) await this.#count(chunk, end)
      if (chunks.length < CHUNKS_STEP && !this.isFull(packBytes)) this.to = Math.max(this.to, end)
    }
  }

  async #count(chunk: Chunk, end: Position): Promise<void> {
    const { log, dictionary } = must(this.#machine.stored, 'a log with archives is stored')
    const names = await dictionary.namesOf(chunk.topicIds)
    const ids = chunk.topicIds.filter((id) => {
      const topic = names.get(id)
      return topic !== undefined && packedBefore(this.#machine, this.#series, topic) < chunk.end
    })
    if (ids.length > 0) {
      const shares = ids.length === chunk.topicIds.length ? [chunk] : await sharesOf(log, chunk, ids)
      this.first ??= { position: Math.max(chunk.base, this.to), timeMs: chunk.appendTimeMs }
      for (const { bytes } of shares) this.bytes += bytes
      this.bytes += this.#machine.tables.intake.bytesIn(Math.max(chunk.base, this.to), Math.min(chunk.end, end))
    }
    if (this.first !== undefined) this.#heldBytes += chunk.bytes
    this.scannedBytes += chunk.bytes
    this.to = Math.min(chunk.end, end)
  }
}
