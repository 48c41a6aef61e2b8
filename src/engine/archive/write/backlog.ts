// SPDX-License-Identifier: Apache-2.0
// What waits for the next pack of a series, as the index of the log tells it: no record is read. Each chunk is looked at once, and none after a pack is full.
import { must } from '#base/assert'
import type { Position } from '#contract/client/engine-client'
import type { Series } from '../../log/archived/series.ts'
import type { Chunk } from '../../log/store/key-layout.ts'
import type { StripeMachine } from '../../log/stripe-machine.ts'
import { sharesOf } from '../../log/topic/topic-share.ts'

const CHUNKS_STEP = 64
/** Records that wait keep all later ones on the disk, whatever their topics: no more than so many times the bytes of a pack. */
const HELD_PACKS = 8
/** A pack has the positions of its records as distances, which have 31 bits. */
const POSITIONS_MAX = 2 ** 30

/** The position before which earlier series have the records of a topic, or an operator has removed them; Infinity for a topic that the series does not take. */
export function packedBefore({ archive, tables }: StripeMachine, series: Series, topic: string): Position {
  if (!series.selection.takes(topic)) return Number.POSITIVE_INFINITY
  let before = tables.topicDeletions.pending.get(topic) ?? 0
  for (const earlier of archive.series)
    if (earlier.id < series.id && earlier.from <= series.from && earlier.progress.end > before && earlier.selection.takes(topic))
      before = earlier.progress.end
  return before
}

export class Backlog {
  /** Where the series ended when this was begun. */
  readonly from: Position
  /** Where the first chunk begins that has something for the series, and its append time; undefined while there is none. */
  first: { readonly position: Position; readonly timeMs: number } | undefined
  /** Everything before it has been looked at. */
  to: Position
  /** Of the records that wait. */
  bytes = 0
  /** Of all records that were looked at. */
  lookedBytes = 0
  readonly #machine: StripeMachine
  readonly #series: Series
  /** Of all records from `first` on. */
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

  /** Looks at what has been stored since. One call at a time. */
  async update(packBytes: number, stopped: () => boolean): Promise<void> {
    const { log } = must(this.#machine.stored, 'a log with archives is stored')
    const end = this.#machine.tail.storedEnd
    while (this.to < end && !this.isFull(packBytes) && !stopped()) {
      const chunks = await log.chunks(await log.chunkBaseAt(this.to), end, CHUNKS_STEP)
      for (const chunk of chunks) if (!this.isFull(packBytes)) await this.#count(chunk)
      if (chunks.length < CHUNKS_STEP && !this.isFull(packBytes)) this.to = Math.max(this.to, end)
    }
  }

  async #count(chunk: Chunk): Promise<void> {
    const { log, dictionary } = must(this.#machine.stored, 'a log with archives is stored')
    const ids = chunk.topicIds.filter((id) => {
      const topic = dictionary.byId(id)
      return topic !== undefined && packedBefore(this.#machine, this.#series, topic.name) < chunk.end
    })
    if (ids.length > 0) {
      const shares = ids.length === chunk.topicIds.length ? [chunk] : await sharesOf(log, chunk, ids)
      this.first ??= { position: Math.max(chunk.base, this.to), timeMs: chunk.appendTimeMs }
      for (const { bytes } of shares) this.bytes += bytes
    }
    if (this.first !== undefined) this.#heldBytes += chunk.bytes
    this.lookedBytes += chunk.bytes
    this.to = chunk.end
  }
}
