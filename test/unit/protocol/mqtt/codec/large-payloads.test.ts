// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LARGE_PAYLOAD_BYTES_MIN, LargePayloads, QueuedPayloads } from '../../../../../src/protocol/mqtt/codec/index.ts'

const SIZE = LARGE_PAYLOAD_BYTES_MIN
const image = (): Buffer => Buffer.alloc(SIZE, 'image')

test('equal payloads share one buffer until it has left the last queue', () => {
  const all = new LargePayloads()
  const [one, other] = [new QueuedPayloads(all), new QueuedPayloads(all)]
  const first = Buffer.concat([Buffer.from('head'), image()]).subarray(4)
  assert.equal(one.add(first, SIZE), first)
  assert.equal(other.add(image(), SIZE), first)
  one.releaseUpTo(SIZE)
  other.releaseUpTo(SIZE - 1)
  assert.equal(one.add(image(), 2 * SIZE), first)
  for (const queue of [one, other]) queue.releaseUpTo(2 * SIZE)
  const later = image()
  assert.equal(one.add(later, 3 * SIZE), later)
})

test('a payload that differs from an earlier one in a single byte, or in its length, keeps its own bytes', () => {
  const queue = new QueuedPayloads(new LargePayloads())
  const others = [0, SIZE >> 1, SIZE - 1].map((at) => image().fill('!', at, at + 1))
  for (const other of [...others, Buffer.concat([image(), image()])]) {
    assert.ok(queue.add(image(), 1).equals(image()))
    assert.ok(queue.add(other, 1).equals(other))
  }
})

test('a small part of a large batch is copied once, so that a slow client does not keep the batch', () => {
  const queue = new QueuedPayloads(new LargePayloads())
  const part = Buffer.alloc(10 * SIZE, 'batch').subarray(SIZE, 2 * SIZE)
  const shared = queue.add(part, SIZE)
  assert.ok(shared.equals(part))
  assert.equal(shared.buffer.byteLength, SIZE)
  assert.equal(queue.add(part, 2 * SIZE), shared)
})
