// SPDX-License-Identifier: Apache-2.0
// Rewrites a corrupt inline chunk of a partition with the records of another replica, whose chunk boundaries may differ. The new value
// shadows the corrupt one; a corrupt block of a RocksDB table stays on the disk.
import { must } from '#base/assert'
import { sleep } from '#base/async/sleep'
import { isPlatformError } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { LogId } from '#contract/client/engine-client'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import type { Chunk } from '../store/key-layout.ts'
import { encodeInline } from '../store/reference.ts'
import type { StripeMachine } from '../stripe-machine.ts'
import type { FullReplica } from './backfill.ts'

/** The first replica to be asked may be behind, or fail on corruption of its own. */
const FETCH_RETRY = { pauseMs: 1_000, totalMs: 3_000 } as const

/** Resolves with whether the chunk was durably rewritten. */
export async function repairInlineChunk(machine: StripeMachine, chunk: Chunk, source: FullReplica, clock: Clock): Promise<boolean> {
  const [topicId, ...otherTopics] = chunk.topicIds
  if (chunk.extent?.count !== 0 || topicId === undefined || otherTopics.length > 0) return false
  const run = await fetchWithRetries(machine.log, chunk, source, clock)
  if (run === undefined) return false
  return await machine.replacement.runExclusive(async () => {
    if (machine.isAbandoned || machine.isPartial) return false
    const { log, writer } = must(machine.stored, 'only a stored log can be corrupt')
    // Retention, compaction or a snapshot may have changed the chunk during the fetch.
    await writer.flush()
    const current = await log.chunkAt(chunk.base)
    if (JSON.stringify(current) !== JSON.stringify(chunk) || machine.isAbandoned) return false
    const key = log.keys.run(topicId, chunk.base)
    writer.add([{ key, value: encodeInline(key, run.recordCount, run.bytes) }], 0)
    await writer.persist()
    return true
  })
}

async function fetchWithRetries(log: LogId, chunk: Chunk, source: FullReplica, clock: Clock): Promise<RecordBatch | undefined> {
  for (const deadlineMs = clock.monotonic() + FETCH_RETRY.totalMs; ; await sleep(clock, FETCH_RETRY.pauseMs)) {
    const run = await fetchRun(log, chunk, source).catch((error: unknown) => {
      if (!isPlatformError(error)) throw error
      return undefined
    })
    if (run !== undefined || clock.monotonic() >= deadlineMs) return run
  }
}

/** Undefined unless the copy has every position and the original size: replicas delete and compact independently. */
async function fetchRun(log: LogId, chunk: Chunk, source: FullReplica): Promise<RecordBatch | undefined> {
  const { base, end, bytes, appendTimeMs } = chunk
  const batches: RecordBatch[] = []
  for (let at = base; at < end; ) {
    const page = await source.readAll(log, at, bytes)
    if (page.next <= at) return undefined
    batches.push(...page.batches)
    at = page.next
  }
  const builder = new RecordBatchBuilder()
  const cursor = new RecordCursor()
  for (const batch of batches) {
    cursor.reset(batch)
    while (cursor.next() && cursor.position < end) {
      if (cursor.position !== base + builder.recordCount) return undefined
      builder.copy(batch, cursor, builder.topic(must(batch.topics[cursor.topic], 'a record has a topic of its batch')), base)
    }
  }
  if (builder.recordCount !== end - base) return undefined
  const run = builder.build()
  run.stamp(base, appendTimeMs, must(batches[0], 'records come in batches').term)
  return run.bytes.length === bytes ? run : undefined
}
