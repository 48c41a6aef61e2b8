// SPDX-License-Identifier: Apache-2.0
// Splits a byte stream into size-prefixed frames, copying out of borrowed chunks. Buffers grow with the bytes received, never to a
// merely declared size.
import { FramePool } from './frame-pool.ts'

const SIZE_BYTES = 4
/** Small frames share a buffer of up to this size, to avoid an object for each. */
const JOINED_BYTES_MAX = 4096
/** Capacity steps of a partial frame's buffer: 4 KiB, 128 KiB, 4 MiB. */
const CAPACITY = { bytesFirst: 4096, growth: 32 } as const
const EMPTY: Buffer = Buffer.alloc(0)

export class FrameDecoder {
  readonly #memory: FramePool
  /** Whole frames with their sizes: one in a buffer, or several small ones. */
  readonly #complete: Buffer[] = []
  /** The partial frame, of which `#openBytes` have arrived. */
  #open = EMPTY
  #openBytes = 0
  #bytes = 0

  constructor(memory = new FramePool()) {
    this.#memory = memory
  }

  /** Received, and not taken yet. */
  get bytes(): number {
    return this.#bytes
  }

  /** The size that the next frame announces; undefined before that has come. */
  get nextSize(): number | undefined {
    return this.#bytes < SIZE_BYTES ? undefined : (this.#complete[0] ?? this.#open).readInt32BE(0)
  }

  /** The API key of the next frame, once the frame is complete. */
  get nextKey(): number | undefined {
    const first = this.#complete[0]
    if (first === undefined) return undefined
    return first.readInt32BE(0) < 2 ? -1 : first.readInt16BE(SIZE_BYTES)
  }

  /** What has arrived of the next frame, without its size. Later frames may follow. */
  peek(): Buffer {
    return (this.#complete[0] ?? this.#open.subarray(0, this.#openBytes)).subarray(SIZE_BYTES)
  }

  /** Keeps nothing of the chunk. */
  add(chunk: Buffer): void {
    this.#bytes += chunk.length
    for (let at = 0; at < chunk.length; ) {
      const end = this.#openBytes === 0 ? endOfSmallFrames(chunk, at) : at
      if (end > at) this.#addComplete(Buffer.from(chunk.subarray(at, end)))
      at = end > at ? end : this.#fill(chunk, at)
    }
  }

  /** Removes the next frame, which must be complete, and strips its size. The caller may recycle it. */
  take(): Buffer {
    const first = this.#complete[0] as Buffer
    const length = lengthAt(first, 0)
    if (length === first.length) this.#complete.shift()
    else this.#complete[0] = first.subarray(length)
    this.#bytes -= length
    return first.subarray(SIZE_BYTES, length)
  }

  /** A copy of the bytes that were not taken yet. */
  rest(): Buffer {
    return Buffer.concat([...this.#complete, this.#open.subarray(0, this.#openBytes)])
  }

  clear(): void {
    this.#complete.length = 0
    this.#open = EMPTY
    this.#bytes = this.#openBytes = 0
  }

  /** Copies bytes into the partial frame or its size prefix. Returns the new offset in the chunk. */
  #fill(chunk: Buffer, at: number): number {
    const had = this.#openBytes
    let length = SIZE_BYTES
    if (had >= SIZE_BYTES) length = lengthAt(this.#open, 0)
    else if (had === 0 && at + SIZE_BYTES <= chunk.length) length = lengthAt(chunk, at)
    const end = Math.min(chunk.length, at + length - had)
    this.#openBytes += end - at
    if (this.#openBytes > this.#open.length) this.#grow(had, Math.min(length, capacityFor(this.#openBytes)))
    chunk.copy(this.#open, had, at, end)
    if (this.#openBytes < SIZE_BYTES || this.#openBytes < lengthAt(this.#open, 0)) return end
    this.#addComplete(this.#open)
    this.#open = EMPTY
    this.#openBytes = 0
    return end
  }

  #grow(usedBytes: number, length: number): void {
    const before = this.#open
    this.#open = this.#memory.take(length)
    if (usedBytes === 0) return
    before.copy(this.#open, 0, 0, usedBytes)
    this.#memory.recycle(before)
  }

  #addComplete(frames: Buffer): void {
    const last = this.#complete.at(-1)
    if (last === undefined || last.length + frames.length > JOINED_BYTES_MAX) this.#complete.push(frames)
    else this.#complete[this.#complete.length - 1] = Buffer.concat([last, frames])
  }
}

/** Frame length including the prefix. A frame with a negative size never completes. */
const lengthAt = (bytes: Buffer, at: number): number => SIZE_BYTES + bytes.readUInt32BE(at)

/** The end of the run of complete frames that fits one shared buffer. */
function endOfSmallFrames(chunk: Buffer, start: number): number {
  const limit = Math.min(chunk.length, start + JOINED_BYTES_MAX)
  let end = start
  while (end + SIZE_BYTES <= limit && end + lengthAt(chunk, end) <= limit) end += lengthAt(chunk, end)
  return end
}

function capacityFor(bytes: number): number {
  let capacity: number = CAPACITY.bytesFirst
  while (capacity < bytes) capacity *= CAPACITY.growth
  return capacity
}
