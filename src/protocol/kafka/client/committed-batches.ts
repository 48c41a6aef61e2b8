// SPDX-License-Identifier: Apache-2.0
// Splits the records of a read_committed Fetch response into batches, and removes what a consumer must not see.
//
// The broker returns the batches of aborted transactions too, and lists the producer and first offset of each such transaction. From
// that offset on, the producer's transactional batches are aborted until its next control batch.
import {
  attributesOf,
  BATCH_AT,
  BATCH_ATTRIBUTE,
  checksumOf,
  isControl,
  KAFKA_HEADER_BYTES,
  KAFKA_MAGIC,
  readInt64,
} from '../record/kafka-batch.ts'
import { blocked } from './client-error.ts'

export interface AbortedTransaction {
  readonly producer: number
  readonly firstOffset: number
}

export interface CommittedBatches {
  /** Whole batches with a valid CRC and at least one record. The first may begin before the fetch offset. */
  readonly batches: readonly Buffer[]
  /** Where the next fetch begins: after the removed batches too. */
  readonly nextOffset: number
}

/** Stops before an unreadable batch. Throws a blocking error that names `subject` only if nothing precedes that batch. */
export function committedBatches(
  records: Buffer,
  aborted: readonly AbortedTransaction[],
  fetchOffset: number,
  subject: string,
): CommittedBatches {
  // Brokers list transactions in the order of their markers.
  const upcoming = aborted.toSorted((a, b) => b.firstOffset - a.firstOffset)
  const abortingProducers = new Set<number>()
  const batches: Buffer[] = []
  let nextOffset = fetchOffset
  for (const batch of wholeBatches(records)) {
    const defect = defectOf(batch)
    if (defect !== undefined && nextOffset > fetchOffset) break
    if (defect !== undefined) throw blocked(`${subject}: the batch at offset ${fetchOffset} ${defect}`)
    const lastOffset = readInt64(batch, BATCH_AT.baseOffset) + batch.readInt32BE(BATCH_AT.lastOffsetDelta)
    for (let next = upcoming.at(-1); next !== undefined && next.firstOffset <= lastOffset; next = upcoming.at(-1)) {
      abortingProducers.add(next.producer)
      upcoming.pop()
    }
    const producer = readInt64(batch, BATCH_AT.producer)
    const isAborted = (attributesOf(batch) & BATCH_ATTRIBUTE.transactional) !== 0 && abortingProducers.has(producer)
    if (isControl(batch)) abortingProducers.delete(producer)
    else if (!isAborted && lastOffset >= nextOffset && batch.readInt32BE(BATCH_AT.count) > 0) batches.push(batch)
    nextOffset = Math.max(nextOffset, lastOffset + 1)
  }
  return { batches, nextOffset }
}

/** A response may end in the middle of a batch, at the byte limit. */
function* wholeBatches(records: Buffer): Generator<Buffer> {
  for (let at = 0; at + BATCH_AT.leaderEpoch <= records.length; ) {
    const end = at + BATCH_AT.leaderEpoch + Math.max(0, records.readInt32BE(at + BATCH_AT.length))
    if (end > records.length) return
    yield records.subarray(at, end)
    at = end
  }
}

function defectOf(batch: Buffer): string | undefined {
  const magic = batch[BATCH_AT.magic]
  if (magic !== undefined && magic !== KAFKA_MAGIC) return `has record format ${magic}, and only format 2 (Kafka 0.11) is supported`
  if (batch.length < KAFKA_HEADER_BYTES) return 'is shorter than its header'
  return checksumOf(batch) === batch.readUInt32BE(BATCH_AT.crc) ? undefined : 'has a bad CRC'
}
