// SPDX-License-Identifier: Apache-2.0
// Removes topics from the middle of a stored log. A chunk is rewritten in the same atomic write that deletes its runs, so the index is
// always exact and a crash needs no cleanup. A segment log regains the disk space only when the file is deleted.
import { must } from '#base/assert'
import type { KvOperation } from '#base/port/kv'
import type { Position } from '#contract/client/engine-client'
import { FilterSet } from '../read/filter-set.ts'
import { type Chunk, encodeChunk } from '../store/key-layout.ts'
import type { StripeMachine, StripeStore } from '../stripe-machine.ts'
import type { StripeMetrics } from '../stripe-metrics.ts'
import { sharesOf } from '../topic/topic-share.ts'

/** Whether to remove a topic's run from a chunk. */
export type RunPredicate = (chunk: Chunk, topicId: number) => boolean

export class RunRemoval {
  readonly #machine: StripeMachine
  readonly #store: StripeStore
  readonly #metrics: StripeMetrics

  constructor(machine: StripeMachine, metrics: StripeMetrics) {
    this.#machine = machine
    this.#store = must(machine.stored, 'only a log that is stored has runs')
    this.#metrics = metrics
  }

  /** Records from this position on must stay: they may not have reached the store or the retained view. */
  get bound(): Position {
    return Math.min(this.#machine.tail.storedEnd, this.#machine.retainedUpTo)
  }

  /**
   * Removes the topics from the chunks, which must be current. Resolves with the number of records once the removal is durable. Calls
   * for one log must not overlap.
   */
  remove(chunks: readonly Chunk[], topicIds: ReadonlySet<number>): Promise<number> {
    return this.#remove(chunks, (_chunk, id) => topicIds.has(id), false)
  }

  /** Evicts local copies of archived runs, which is no loss to readers. Resolves with the number of runs. */
  removeCopies(chunks: readonly Chunk[], shouldRemove: RunPredicate): Promise<number> {
    return this.#remove(chunks, shouldRemove, true)
  }

  /** Advances the log's start to the first chunk that remains after an eviction. */
  async raiseStart(): Promise<void> {
    const { start, archive } = this.#machine
    const bound = Math.min(this.bound, archive.thinnedTo, this.#machine.unarchivedFrom)
    const next = start >= bound ? start : ((await this.#store.log.chunks(start, bound, 1))[0]?.base ?? bound)
    if (next <= start || this.#machine.isPartial) return
    const isMissed = this.#store.removed.count(new FilterSet('all'), start, next) > 0
    this.#machine.raiseStart(next, isMissed ? next : 0)
    await this.#store.writer.persist()
  }

  async #remove(chunks: readonly Chunk[], shouldRemove: RunPredicate, areCopies: boolean): Promise<number> {
    const { log, writer, dictionary } = this.#store
    const operations: KvOperation[] = []
    let freedBytes = 0
    let count = 0
    let end: Position = 0
    for (const chunk of chunks) {
      const removedIds: number[] = []
      const left: number[] = []
      for (const id of chunk.topicIds) (shouldRemove(chunk, id) ? removedIds : left).push(id)
      if (removedIds.length === 0) continue
      const shares = areCopies && left.length === 0 ? [] : await sharesOf(log, chunk, removedIds)
      const names = await dictionary.namesOf(areCopies ? [] : removedIds)
      let topicBytes = 0
      if (areCopies) count += removedIds.length
      shares.forEach(({ records, bytes }, at) => {
        topicBytes += bytes
        if (areCopies) return
        count += records
        this.#recordLoss(chunk, names.get(must(removedIds[at], 'each topic has a share')), records)
      })
      // Removing the last topic also frees the shared headers and names.
      const chunkBytes = left.length === 0 ? chunk.bytes : Math.min(topicBytes, chunk.bytes)
      for (const id of removedIds) operations.push({ key: log.keys.run(id, chunk.base), value: undefined })
      operations.push({ key: log.keys.chunk(chunk.base), value: rewritten(chunk, left, chunkBytes) })
      this.#store.prefix.shrink(chunk, chunkBytes, operations)
      freedBytes += chunkBytes
      end = chunk.end
    }
    if (operations.length === 0) return 0
    if (areCopies) operations.unshift(this.#machine.archive.markEvicted(end))
    this.#machine.tail.evictStored(end)
    this.#metrics.retentionBytes.add(freedBytes)
    writer.add(operations, freedBytes)
    await writer.persist()
    return count
  }

  #recordLoss({ base, end }: Chunk, topic: string | undefined, records: number): void {
    this.#metrics.retentionRecords.add(records)
    if (topic !== undefined) this.#store.removed.record(base, end, topic, records)
  }
}

/** The chunk with only these topics; undefined when nothing is left of it. */
function rewritten({ end, appendTimeMs, bytes, extent }: Chunk, topicIds: readonly number[], freedBytes: number): Buffer | undefined {
  if (topicIds.length === 0) return undefined
  return encodeChunk(end, appendTimeMs, bytes - freedBytes, topicIds, extent && { ...extent, isTrimmed: true })
}
