// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { it } from 'node:test'
import { asOneBuffer } from '#base/binary/gathered'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import type { RecordBatch } from '#contract/record/record-batch'
import { decodeRequest, encodeRequest } from '../../../../src/engine/cluster/append-wire.ts'
import { entryNumberOf, numberedEntry } from '../../../../src/engine/log/append/append-number.ts'

function batchOf(payload: Buffer): RecordBatch {
  const builder = new RecordBatchBuilder()
  builder.append(builder.topic('a/b'), 1, 7, 0, -1, Buffer.alloc(0), payload, 0, payload.length)
  return builder.build()
}

for (const [size, payloadBytes, staysInFrame] of [
  ['small', 100, false],
  ['large', 50_000, true],
] as const)
  it(`a ${size} batch becomes an entry without a change to the frames around its own`, () => {
    const sent = batchOf(randomBytes(payloadBytes))
    const neighbour = Buffer.alloc(40, 0xee)
    const request = asOneBuffer(encodeRequest(3, { boot: 4, number: 6, lowest: 5 }, sent))
    const message = Buffer.alloc(request.length + 2 * neighbour.length, 0xee)
    request.copy(message, neighbour.length)

    const { batch, ...fields } = decodeRequest(message.subarray(neighbour.length, -neighbour.length))
    const { data } = numberedEntry(batch, { node: 2, boot: 4, number: 6 })

    assert.deepEqual(fields, { log: 3, boot: 4, number: 6, lowest: 5 })
    assert.deepEqual([batch.bytes, batch.topics], [sent.bytes, ['a/b']])
    assert.deepEqual(entryNumberOf(data, sent.bytes.length), { node: 2, boot: 4, number: 6 })
    assert.deepEqual([message.subarray(0, neighbour.length), message.subarray(-neighbour.length)], [neighbour, neighbour])
    assert.equal(data.buffer === message.buffer, staysInFrame)
  })
