// SPDX-License-Identifier: Apache-2.0
// Bounded reuse of output buffers.
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { BufferPool } from '#base/binary/buffer-pool'
import { PacketWriter } from '../../../../../src/protocol/mqtt/codec/index.ts'

suite('spare buffers', () => {
  test('a released buffer is reused for exactly one request of similar size', () => {
    const spares = new BufferPool()
    const first = spares.take(5_000)
    assert.equal(first.length, 8_192)
    spares.release(first)
    assert.notEqual(spares.take(8_193), first)
    assert.equal(spares.take(8_192), first)
    assert.notEqual(spares.take(8_192), first)
  })

  test('a large fan-out leaves at most four megabytes pooled', () => {
    const spares = new BufferPool()
    const burst = new Set(Array.from({ length: 200 }, () => spares.take(65_536)))
    for (const buffer of burst) spares.release(buffer)
    const next = Array.from({ length: 200 }, () => spares.take(65_536))
    assert.equal(next.filter((buffer) => burst.has(buffer)).length, 64)
  })

  test('small buffers are reused too, up to a count', () => {
    const spares = new BufferPool()
    const burst = new Set(Array.from({ length: 200 }, () => spares.take(100)))
    for (const buffer of burst) spares.release(buffer)
    assert.equal(Array.from({ length: 200 }, () => spares.take(128)).filter((buffer) => burst.has(buffer)).length, 128)
  })

  test("writers that grow alternately do not overwrite each other's output", () => {
    const spares = new BufferPool()
    const writers = [1, 2, 3].map((mark) => ({ mark, writer: new PacketWriter(spares) }))
    for (let round = 0; round < 300; round++) for (const { mark, writer } of writers) writer.append(Buffer.alloc(mark * 333, mark))
    for (const { mark, writer } of writers) assert.ok(writer.take().equals(Buffer.alloc(300 * mark * 333, mark)))
  })
})
