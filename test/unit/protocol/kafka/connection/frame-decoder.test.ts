// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { FrameDecoder } from '../../../../../src/protocol/kafka/connection/frame-decoder.ts'
import { FramePool } from '../../../../../src/protocol/kafka/connection/frame-pool.ts'

const bodyOf = (length: number, seed: number): Buffer => createHash('shake128', { outputLength: length }).update(`${seed}`).digest()

function sizeOf(size: number): Buffer {
  const bytes = Buffer.alloc(4)
  bytes.writeInt32BE(size)
  return bytes
}

class WatchedMemory extends FramePool {
  readonly lengths: number[] = []

  override take(length: number): Buffer {
    this.lengths.push(length)
    return super.take(length)
  }
}

test('frames are decoded intact at any chunk boundary, even though buffers are overwritten after use', () => {
  const sizes = [0, 1, 14, 4091, 4092, 4093, 20, 8188, 8192, 66_000, 66_100, 0, 0, 30, 140_000, 9000, 2]
  const bodies = sizes.map(bodyOf)
  const stream = Buffer.concat(bodies.flatMap((body) => [sizeOf(body.length), body]))
  const memory = new FramePool()
  for (const [chunkBytes, chunksAtOnce] of [
    [3, 1],
    [7, 5000],
    [4096, 1],
    [65_536, 1],
    [65_536, 3],
    [stream.length, 1],
  ] as const) {
    const frames = new FrameDecoder(memory)
    const borrowed = Buffer.alloc(chunkBytes)
    const taken: Buffer[] = []
    for (let at = 0; at < stream.length; ) {
      for (let left = chunksAtOnce; left > 0 && at < stream.length; left--, at += chunkBytes)
        frames.add(borrowed.subarray(0, stream.copy(borrowed, 0, at, at + chunkBytes)))
      borrowed.fill(0xee)
      while (frames.nextKey !== undefined) {
        assert.equal(frames.nextSize, sizes[taken.length])
        const frame = frames.take()
        taken.push(Buffer.from(frame))
        memory.recycle(frame.fill(0xdd))
      }
    }
    assert.ok(taken.length === bodies.length && taken.every((frame, at) => frame.equals(bodies[at] as Buffer)), `chunks of ${chunkBytes}`)
    assert.equal(frames.bytes, 0)
  }
})

test('a declared size alone allocates little memory, and a negative size never yields a frame', () => {
  for (const size of [0x7fff_ffff, -1, -4]) {
    const memory = new WatchedMemory()
    const frames = new FrameDecoder(memory)
    frames.add(sizeOf(size))
    frames.add(Buffer.alloc(100_000))
    assert.deepEqual([frames.nextSize, frames.nextKey, memory.lengths], [size, undefined, [4096, 128 * 1024]])
  }
})

test("a frame's buffer is reused only after release, and only once", () => {
  const memory = new FramePool()
  const first = memory.take(66_000)
  const giveBack = memory.lend(first.subarray(4))
  assert.notEqual(memory.take(66_000).buffer, first.buffer)
  giveBack()
  giveBack()
  assert.notEqual(memory.take(20_000).buffer, first.buffer, 'a small frame would hold much more than is counted for it')
  assert.equal(memory.take(67_000).buffer, first.buffer)
  assert.notEqual(memory.take(67_000).buffer, first.buffer)
})

test('the buffer pool holds at most 8 MiB', () => {
  const memory = new FramePool()
  const takeMany = (): Buffer[] => Array.from({ length: 12 }, () => memory.take(1024 * 1024))
  const used = takeMany()
  for (const bytes of used) memory.recycle(bytes)
  assert.equal(takeMany().filter(({ buffer }) => used.some((bytes) => bytes.buffer === buffer)).length, 7)
})
