// SPDX-License-Identifier: Apache-2.0
// A shared cache of verified, decoded pieces. Concurrent requests for a piece share one load.
import type { LoopShare } from '#base/async/loop-share'
import { corruptPack, type Piece } from '../format/pack-directory.ts'
import type { Decoded } from '../format/piece-codec.ts'
import type { PackMetrics } from '../pack-metrics.ts'
import { checksumOf, copyInSteps, runSteps, type Steps } from '../steps.ts'
import type { ExtentCache, PackSource } from './extent-cache.ts'
import { Lru } from './lru.ts'

export type Decode<T> = (bytes: Buffer) => Steps<T>

export class PieceCache {
  readonly #share: LoopShare
  readonly #metrics: PackMetrics
  readonly #extents: ExtentCache
  readonly #decoded: Lru<number, Decoded>
  readonly #inFlight = new Map<number, Promise<Decoded>>()

  constructor(share: LoopShare, metrics: PackMetrics, extents: ExtentCache, bytesMax: number) {
    this.#share = share
    this.#metrics = metrics
    this.#extents = extents
    this.#decoded = new Lru(bytesMax, ({ weightBytes }) => weightBytes)
  }

  get bytes(): number {
    return this.#decoded.weight
  }

  /** Whether the piece is cached or loading. */
  has(source: PackSource, index: number): boolean {
    return this.#decoded.has(source.keyBase + index) || this.#inFlight.has(source.keyBase + index)
  }

  /** Callers must always pass the same `decode` for a piece. Rejects like `PackStore.read`. */
  get<T extends Decoded>(source: PackSource, piece: Piece, decode: Decode<T>): T | Promise<T> {
    const key = source.keyBase + piece.index
    const cached = this.#decoded.get(key) ?? this.#inFlight.get(key)
    if (cached !== undefined) {
      this.#metrics.pieces.memory.add(1)
      return cached as T | Promise<T>
    }
    const loading = this.#load(source, piece, decode).finally(() => this.#inFlight.delete(key))
    this.#inFlight.set(key, loading)
    return loading
  }

  clear(): void {
    this.#decoded.clear()
  }

  async #load<T extends Decoded>(source: PackSource, piece: Piece, decode: Decode<T>): Promise<T> {
    for (;;) {
      const { bytes, from } = await this.#extents.take(source, piece)
      const decoded = bytes && (await runSteps(this.#share, checkAndDecode(bytes, piece, decode)))
      if (decoded !== undefined) {
        this.#metrics.pieces[from].add(1)
        this.#decoded.set(source.keyBase + piece.index, decoded)
        return decoded
      }
      // Makes the retry, and later readers, fetch from the archive again.
      this.#extents.discard(source, piece)
      if (from !== 'disk') throw corruptPack(source.name, `the CRC of ${piece.length} bytes at ${piece.offset} does not match`)
      this.#metrics.cacheFaults.add(1)
    }
  }
}

function* checkAndDecode<T>(bytes: Buffer, { crc }: Piece, decode: Decode<T>): Steps<T | undefined> {
  if ((yield* checksumOf(bytes)) !== crc) return undefined
  if (bytes.length === bytes.buffer.byteLength) return yield* decode(bytes)
  // Copy, because a decoded piece may retain its bytes and would keep the whole extent alive.
  const copy = Buffer.allocUnsafeSlow(bytes.length)
  yield* copyInSteps(bytes, copy, 0)
  return yield* decode(copy)
}
