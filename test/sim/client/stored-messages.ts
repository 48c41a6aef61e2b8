// SPDX-License-Identifier: Apache-2.0
// Reads what one node has stored, through its engine.
import { groupBy } from '#base/collection/group-by'
import { PageReader } from '#contract/client/page-reader'
import type { MessagingEngine } from '#engine'

/** The payloads of each topic, in order. */
export type Stored = ReadonlyMap<string, readonly string[]>

/** Replay offsets give each topic's order across its logs. */
export async function readAll(engine: MessagingEngine, filters: readonly string[]): Promise<Stored> {
  const records: { topic: string; payload: string; offset: number }[] = []
  const logs = engine.logs().flatMap(({ id, storage }) => (storage === 'memory' ? [] : id))
  await engine.partitions.catchUp(logs)
  for (const log of logs)
    for (let from = 0, atEnd = false; !atEnd; ) {
      const page = await engine.read({ log, from, filters, bytesMax: 1 << 20 })
      for (const reader = new PageReader(page.batches); reader.next(from); ) {
        const payload = reader.batch.bytes.toString('utf8', reader.record.payloadStart, reader.record.end)
        records.push({ topic: reader.topic, payload, offset: engine.lineage.boundaries.offsetOf(log, reader.record.position) })
      }
      ;({ next: from, atEnd } = page)
    }
  const byTopic = groupBy(
    records.sort((a, b) => a.offset - b.offset),
    ({ topic }) => topic,
  )
  return new Map(Array.from(byTopic, ([topic, ofTopic]) => [topic, ofTopic.map(({ payload }) => payload)]))
}
