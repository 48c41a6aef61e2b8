// SPDX-License-Identifier: Apache-2.0
// Layout and encoding of the batch header; `record-batch` defines the format.
import { setUint16, setUint32 } from '#base/binary/bytes'
import { ATTRIBUTE, hasKey } from './record-fields.ts'

export interface BatchContent {
  /** Union of the records' attributes. */
  readonly attributes: number
  readonly qosMax: number
  readonly topicCount: number
  /** Positions that the records take. */
  readonly recordCount: number
}

export const BATCH_MAGIC = 0x524d5142 // 'RMQB'
export const BATCH_VERSION = 1
/** Added to the version of a batch that may have such records, so that programs that would misread it refuse it. */
export const VERSION_STEP = { packed: 1, external: 2, mark: 4 } as const
export const BATCH_VERSION_MAX = BATCH_VERSION + VERSION_STEP.packed + VERSION_STEP.external + VERSION_STEP.mark
export const BATCH_HEADER_BYTES = 48

/** Field offsets. The CRC covers everything from `checked` on. */
export const AT = {
  magic: 0,
  length: 4,
  crc: 8,
  basePosition: 12,
  appendTime: 20,
  term: 28,
  checked: 36,
  version: 36,
  flags: 37,
  topicCount: 38,
  recordCount: 40,
  recordsLength: 44,
} as const

/** Flags summarize the records, so that most batches need no scan. */
export const BATCH_FLAG = {
  retained: 0x01,
  sequences: 0x02,
  keys: 0x04,
  forwarded: 0x08,
  qosShift: 4,
  beforeWill: 0x40,
  followsForwarded: 0x80,
} as const

/** `attributes` is the union of the records' attributes. */
export const versionOf = (attributes: number): number =>
  BATCH_VERSION +
  (attributes & ATTRIBUTE.packed ? VERSION_STEP.packed : 0) +
  (attributes & ATTRIBUTE.external ? VERSION_STEP.external : 0) +
  (attributes & ATTRIBUTE.mark ? VERSION_STEP.mark : 0)

/** Writes the header into the complete batch `bytes`, zeroing the CRC and the leader's fields. */
export function writeBatchHeader(bytes: Buffer, content: BatchContent, recordsEnd: number, followsForwarded = false): void {
  const { attributes } = content
  setUint32(bytes, AT.magic, BATCH_MAGIC)
  setUint32(bytes, AT.length, bytes.length)
  for (let at = AT.crc; at < AT.checked; at += 4) setUint32(bytes, at, 0)
  bytes[AT.version] = versionOf(attributes)
  bytes[AT.flags] =
    (attributes & ATTRIBUTE.retain ? BATCH_FLAG.retained : 0) |
    (attributes & ATTRIBUTE.sequence ? BATCH_FLAG.sequences : 0) |
    (hasKey(attributes) ? BATCH_FLAG.keys : 0) |
    (attributes & ATTRIBUTE.beforeWill ? BATCH_FLAG.beforeWill : 0) |
    (followsForwarded ? BATCH_FLAG.followsForwarded : 0) |
    (content.qosMax << BATCH_FLAG.qosShift)
  setUint16(bytes, AT.topicCount, content.topicCount)
  setUint32(bytes, AT.recordCount, content.recordCount)
  setUint32(bytes, AT.recordsLength, recordsEnd - BATCH_HEADER_BYTES)
}
