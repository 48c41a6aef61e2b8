// SPDX-License-Identifier: Apache-2.0
// What range queues know about the records of their log: positions, sizes and the properties to dispatch by, but no payloads.
import { crc32c } from '#base/binary/crc32c'
import type { Position, ReadResult } from '#contract/client/engine-client'
import type { DispatchProperties, Range } from '#contract/client/range-queue-client'
import { decodeMessageProperties } from '#contract/record/message-properties'
import { isMarker } from '#contract/record/packed-record'
import { RecordCursor } from '#contract/record/record-batch'

/** A record to deliver. A packed record takes several positions. */
export interface Span extends Range {
  readonly bytes: number
  readonly tag?: string | undefined
  /** The hash of the ordering key. Keys that collide are merely ordered together. */
  readonly key?: number | undefined
}

export interface ScanRequest {
  readonly filter: string
  readonly from: Position
  readonly isReadCommitted: boolean
  readonly properties: DispatchProperties | undefined
}

/** All records to deliver from the requested position up to `next`. */
export interface ScanResult {
  readonly spans: readonly Span[]
  readonly next: Position
  /** Set if retention has deleted matching records from the requested position up to this one. */
  readonly expiredTo?: Position | undefined
}

export interface RecordSource {
  /** The last stable offset, or the end of the log. */
  endOf(isReadCommitted: boolean): Position
}

/** A limit has acted on a queue: on its attempts, its unsettled records, the waiting messages of an ordering key, or its log's retention. */
export interface LimitNotice {
  readonly kind: 'discarded' | 'unsettled' | 'parked' | 'expired'
  readonly fields: Readonly<Record<string, string | number | undefined>>
}

/** Converts an `asStored` read, leaving out markers, aborted records and the positions before `first`. */
export function spansOf({ batches, aborted = [] }: ReadResult, first: Position): Span[] {
  const spans: Span[] = []
  const cursor = new RecordCursor()
  for (const batch of batches)
    for (cursor.reset(batch); cursor.next(); ) {
      const { position, count, packed } = cursor
      const isAborted =
        packed?.transaction === 'data' &&
        aborted.some((one) => one.producer === packed.producer && one.first <= position && position < one.last)
      if (isAborted || isMarker(packed) || position + count <= first) continue
      spans.push({ from: Math.max(position, first), to: position + count, bytes: cursor.end - cursor.payloadStart })
    }
  return spans
}

/** Converts a read of unpacked messages, leaving out the positions before `first`. */
export function messageSpansOf({ batches }: ReadResult, first: Position, properties: DispatchProperties): Span[] {
  const spans: Span[] = []
  const cursor = new RecordCursor()
  for (const batch of batches)
    for (cursor.reset(batch); cursor.next(); ) {
      const { position, headersStart, headersEnd, payloadStart, end } = cursor
      if (position < first) continue
      const { userProperties } = decodeMessageProperties(batch.bytes.subarray(headersStart, headersEnd))
      const tag = userProperties?.find(([name]) => name === properties.tag)?.[1]
      const key = userProperties?.find(([name]) => name === properties.orderingKey)?.[1]
      const bytes = headersEnd - headersStart + end - payloadStart
      spans.push({ from: position, to: position + 1, bytes, tag, key: key ? crc32c(Buffer.from(key)) : undefined })
    }
  return spans
}
