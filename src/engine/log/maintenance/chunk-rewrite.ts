// SPDX-License-Identifier: Apache-2.0
// Removes topics from a chunk. In a segment log, the remaining records are relocated from the Raft log to the key-value store.
import { must } from '#base/assert'
import type { KvOperation } from '#base/port/kv'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { RecordCursor } from '#contract/record/record-batch'
import { type Chunk, encodeChunk } from '../store/key-layout.ts'
import { encodeInline } from '../store/reference.ts'
import type { StripeStore } from '../stripe-machine.ts'
import { sharesOf } from '../topic/topic-share.ts'

/** The initial capacity for a relocated run. A chunk may have thousands. */
const RUN_BYTES = 512

/** Adds the operations that keep only the topics in `left`, and resolves with the chunk's new size. */
export async function rewriteChunk(store: StripeStore, chunk: Chunk, left: readonly number[], operations: KvOperation[]): Promise<number> {
  const { keys } = store.log
  const staying = new Set(left)
  for (const id of chunk.topicIds) if (!staying.has(id)) operations.push({ key: keys.run(id, chunk.base), value: undefined })
  if (left.length === 0) {
    operations.push({ key: keys.chunk(chunk.base), value: undefined })
    store.prefix.shrink(chunk, chunk.bytes, operations)
    return 0
  }
  const { extent } = chunk
  const isMoving = extent !== undefined && extent.count > 0
  const bytes = isMoving ? await relocate(store, chunk, left, operations) : await bytesOfTopics(store, chunk, left)
  const moved = extent && { ...extent, count: 0, isTrimmed: true }
  operations.push({ key: keys.chunk(chunk.base), value: encodeChunk(chunk.end, chunk.appendTimeMs, bytes, left, moved) })
  store.prefix.shrink(chunk, chunk.bytes - bytes, operations)
  return bytes
}

/** The size of these topics' records in a chunk. */
export async function bytesOfTopics({ log }: StripeStore, chunk: Chunk, topicIds: readonly number[]): Promise<number> {
  const shares = await sharesOf(log, chunk, topicIds)
  return Math.min(
    chunk.bytes,
    shares.reduce((sum, { bytes }) => sum + bytes, 0),
  )
}

/** Puts the records of these topics into the store. */
async function relocate(
  { log, records, dictionary }: StripeStore,
  chunk: Chunk,
  topicIds: readonly number[],
  operations: KvOperation[],
): Promise<number> {
  const sets = await records.ofChunks([chunk], new Set(topicIds))
  const names = await dictionary.namesOf(topicIds)
  const builders = new Map<string | undefined, RecordBatchBuilder>()
  for (const name of names.values()) {
    const builder = new RecordBatchBuilder(RUN_BYTES)
    builder.topic(name)
    builders.set(name, builder)
  }
  const cursor = new RecordCursor()
  for (const batch of sets.flat())
    for (cursor.reset(batch); cursor.next(); ) builders.get(batch.topics[cursor.topic])?.copy(batch, cursor, 0, chunk.base)
  let bytes = 0
  for (const id of topicIds) {
    const builder = must(builders.get(names.get(id)), 'a held topic is in the dictionary')
    const count = builder.recordCount
    const run = builder.build()
    run.stamp(chunk.base, chunk.appendTimeMs, sets[0]?.[0]?.term ?? 0)
    const key = log.keys.run(id, chunk.base)
    operations.push({ key, value: encodeInline(key, count, run.bytes) })
    bytes += run.bytes.length
  }
  return bytes
}
