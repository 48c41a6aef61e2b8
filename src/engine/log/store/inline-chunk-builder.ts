// SPDX-License-Identifier: Apache-2.0
// Builds chunks of a segment log that hold their records themselves, as inline references (reference.ts), and so need no Raft entry.
import type { KvOperation } from '#base/port/kv'
import { RecordBatch } from '#contract/record/record-batch'
import { ChunkBuilder, type ChunkWriter } from './chunk-builder.ts'
import { decodeChunk, encodeChunk, isChunkKey, isRunKey, type LogKeys } from './key-layout.ts'
import { encodeInline } from './reference.ts'

/** The entry index is a placeholder: inline chunks precede everything in the Raft log. */
const NO_ENTRIES = Object.freeze({ first: 1, count: 0, isTrimmed: true })

export class InlineChunkBuilder extends ChunkBuilder {
  override close(keys: LogKeys, operations: KvOperation[]): ReturnType<ChunkWriter['close']> {
    const plain: KvOperation[] = []
    const closed = super.close(keys, plain)
    for (const { key, value } of plain) operations.push({ key, value: value && inlineValueOf(key, value) })
    return closed
  }
}

function inlineValueOf(key: Buffer, value: Buffer): Buffer {
  if (isRunKey(key)) return encodeInline(key, RecordBatch.parseVerified(value).recordCount, value)
  if (!isChunkKey(key)) return value
  const { end, appendTimeMs, bytes, topicIds } = decodeChunk(key, value, false)
  return encodeChunk(end, appendTimeMs, bytes, topicIds, NO_ENTRIES)
}
