// SPDX-License-Identifier: Apache-2.0
// xxHash with seed 0: the checksums of LZ4 frames (XXH32) and Zstandard frames (XXH64).

import type { Sliced } from '#base/async/slicer'
import { SLICE_BYTES } from '#base/compression/output'

const [P1, P2, P3, P4, P5] = [0x9e3779b1, 0x85ebca77, 0xc2b2ae3d, 0x27d4eb2f, 0x165667b1]
const [Q1, Q2, Q3, Q4, Q5] = [0x9e3779b185ebca87n, 0xc2b2ae3d27d4eb4fn, 0x165667b19e3779f9n, 0x85ebca77c2b2ae63n, 0x27d4eb2f165667c5n]

const rotate32 = (word: number, bits: number): number => (word << bits) | (word >>> (32 - bits))
const round32 = (lane: number, word: number): number => Math.imul(rotate32(lane + Math.imul(word, P2), 13), P1)

export function* xxh32(bytes: Buffer): Sliced<number> {
  const { length } = bytes
  let [a, b, c, d] = [P1 + P2, P2, 0, -P1]
  let at = 0
  while (at + 16 <= length) {
    a = round32(a, bytes.readInt32LE(at))
    b = round32(b, bytes.readInt32LE(at + 4))
    c = round32(c, bytes.readInt32LE(at + 8))
    d = round32(d, bytes.readInt32LE(at + 12))
    at += 16
    if (at % SLICE_BYTES === 0) yield
  }
  let hash = length + (at === 0 ? P5 : rotate32(a, 1) + rotate32(b, 7) + rotate32(c, 12) + rotate32(d, 18))
  for (; at + 4 <= length; at += 4) hash = Math.imul(rotate32(hash + Math.imul(bytes.readInt32LE(at), P3), 17), P4)
  for (; at < length; at++) hash = Math.imul(rotate32(hash + Math.imul(bytes.readUInt8(at), P5), 11), P1)
  hash = Math.imul(hash ^ (hash >>> 15), P2)
  hash = Math.imul(hash ^ (hash >>> 13), P3)
  return (hash ^ (hash >>> 16)) >>> 0
}

const u64 = (value: bigint): bigint => BigInt.asUintN(64, value)
const rotate64 = (word: bigint, bits: bigint): bigint => u64((word << bits) | (u64(word) >> (64n - bits)))
const round64 = (lane: bigint, word: bigint): bigint => u64(rotate64(u64(lane + word * Q2), 31n) * Q1)

/** The low 32 bits, which are all that Zstandard stores. */
export function* xxh64Low(bytes: Buffer): Sliced<number> {
  const { length } = bytes
  const view = new DataView(bytes.buffer, bytes.byteOffset, length)
  let [a, b, c, d] = [u64(Q1 + Q2), Q2, 0n, u64(-Q1)]
  let at = 0
  while (at + 32 <= length) {
    a = round64(a, view.getBigUint64(at, true))
    b = round64(b, view.getBigUint64(at + 8, true))
    c = round64(c, view.getBigUint64(at + 16, true))
    d = round64(d, view.getBigUint64(at + 24, true))
    at += 32
    if (at % SLICE_BYTES === 0) yield
  }
  const joined = rotate64(a, 1n) + rotate64(b, 7n) + rotate64(c, 12n) + rotate64(d, 18n)
  let hash = BigInt(length) + (at === 0 ? Q5 : [a, b, c, d].reduce((sum, lane) => u64((sum ^ round64(0n, lane)) * Q1 + Q4), joined))
  for (; at + 8 <= length; at += 8) hash = rotate64(hash ^ round64(0n, view.getBigUint64(at, true)), 27n) * Q1 + Q4
  for (; at + 4 <= length; at += 4) hash = rotate64(hash ^ (BigInt(view.getUint32(at, true)) * Q1), 23n) * Q2 + Q3
  for (; at < length; at++) hash = rotate64(hash ^ (BigInt(view.getUint8(at)) * Q5), 11n) * Q1
  hash = u64((hash ^ (u64(hash) >> 33n)) * Q2)
  hash = u64((hash ^ (hash >> 29n)) * Q3)
  return Number(BigInt.asUintN(32, hash ^ (hash >> 32n)))
}
