// SPDX-License-Identifier: Apache-2.0
// Logs, feeds and remote reads pass external records around as pointers. Only the node that serves a client resolves them (D-2010).
import type { Position } from '#contract/client/engine-client'
import { payloadLengthAt } from '#contract/record/external-record'
import { type RecordBatch, RecordCursor } from '#contract/record/record-batch'

/** Replaces the pointers of batches by their payloads. A batch without pointers is returned itself. */
export interface Payloads {
  /** Undefined unless all payloads are in memory. */
  cached(batch: RecordBatch): RecordBatch | undefined
  /**
   * The caller bounds the size of the payloads. Rejects with notReady while the archive fails, with dataDamaged if an object is missing
   * or corrupt, and with stopping.
   */
  resolve(batches: readonly RecordBatch[]): Promise<RecordBatch[]>
}

export const hasPointers = (batch: RecordBatch): boolean => batch.hasPointers

/** The size of a batch once its pointers are resolved. */
export function payloadBytesOf(batch: RecordBatch): number {
  let bytes = batch.bytes.length
  if (!batch.hasPointers) return bytes
  const record = new RecordCursor()
  for (record.reset(batch); record.next(); ) bytes += payloadLengthAt(batch, record) - (record.end - record.payloadStart)
  return bytes
}

/** The position of the first record beyond these limits, which count resolved bytes; undefined if there is none. */
export function positionAfter(
  batches: readonly RecordBatch[],
  bytesMax: number,
  recordsMax = Number.POSITIVE_INFINITY,
): Position | undefined {
  const record = new RecordCursor()
  let bytes = 0
  let records = 0
  for (const batch of batches)
    for (record.reset(batch); record.next(); ) {
      if (bytes >= bytesMax || records >= recordsMax) return record.position
      bytes += record.payloadStart - record.start + payloadLengthAt(batch, record)
      records += record.count
    }
  return undefined
}
