// SPDX-License-Identifier: Apache-2.0
// Reads the records behind leases.
import { hasExpired } from '#base/clock-correction'
import { expiryTime } from '#base/port/clock'
import type { LogId, Position } from '#contract/client/engine-client'
import { RecordCursor } from '#contract/record/record-batch'
import type { RocketmqContext } from '../context.ts'
import type { StoredRecord } from '../message.ts'
import { isRetryTopic, originalOf } from './retry-topic.ts'

/** `positions` ascend. Records that have expired or were removed are left out. A dead letter that was sent back reads as its original. */
export async function fetchRecords(
  { engine, ports }: RocketmqContext,
  log: LogId,
  positions: readonly Position[],
): Promise<ReadonlyMap<Position, StoredRecord>> {
  const records = new Map<Position, StoredRecord>()
  const nowMs = expiryTime(ports.clock)
  const cursor = new RecordCursor()
  for (const batch of await engine.fetch(log, positions))
    for (cursor.reset(batch); cursor.next(); ) {
      const { position, expiryMs } = cursor
      if (hasExpired(ports.clock, nowMs, expiryMs)) continue
      const topic = batch.topics[cursor.topic] as string
      const headers = batch.bytes.subarray(cursor.headersStart, cursor.headersEnd)
      const original = isRetryTopic(topic) ? originalOf(headers) : undefined
      records.set(position, {
        topic: original?.topic ?? topic,
        log,
        position,
        storedMs: batch.appendTimeMs,
        headers: original?.headers ?? headers,
        payload: batch.bytes.subarray(cursor.payloadStart, cursor.end),
      })
    }
  return records
}
