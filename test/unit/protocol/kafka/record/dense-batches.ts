// SPDX-License-Identifier: Apache-2.0
// Small compressed batches that expand to a great deal of work.
import { gzipSync } from 'node:zlib'
import { writeVarint } from '#base/binary/varint'
import { CODEC } from '../../../../../src/protocol/kafka/record/compression/decompress.ts'
import { compressed } from './sent-batch.ts'

export const gzipped = (batch: Buffer): Buffer => compressed(batch, CODEC.gzip, gzipSync)

/** One record that consists of `blocks` times 65,536 empty headers, as Zstandard run-length blocks. `batch` gives the header. */
export function emptyHeaders(batch: Buffer, blocks: number): Buffer {
  const varint = (value: number): Buffer => {
    const bytes = Buffer.alloc(10)
    return bytes.subarray(0, writeVarint(bytes, 2 * value, 0))
  }
  const fields = Buffer.concat([Buffer.alloc(5), varint(blocks * 65_536)])
  const start = Buffer.concat([varint(fields.length + blocks * 131_072), fields])
  const frame = [
    Buffer.from('28b52ffd0058', 'hex'),
    Buffer.of(start.length << 3, 0, 0),
    start,
    Buffer.from(`${'02001000'.repeat(blocks)}010000`, 'hex'),
  ]
  return compressed(batch, CODEC.zstd, () => Buffer.concat(frame))
}
