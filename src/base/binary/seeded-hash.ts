// SPDX-License-Identifier: Apache-2.0
// A 128-bit hash for tables that store hashes in place of keys. An unpredictable seed keeps clients from choosing keys that collide.

/** Absorbs the zero-padded bytes with two HalfSipHash rounds per word and eight final rounds. The four state words are the hash. */
export function seededHash(bytes: Buffer, start: number, end: number, seed: number, hash: Uint32Array): void {
  let a = seed
  let b = end - start
  let c = 0x6c79_6765
  let d = 0x7465_6462
  for (let at = start, last = end + 4 * 4; at < last; at += 4) {
    const word = at + 4 <= end ? bytes.readInt32LE(at) : at < end ? bytes.readUIntLE(at, end - at) : 0
    d ^= word
    for (let round = 0; round < 2; round++) {
      a = (a + b) | 0
      b = rotated(b, 5) ^ a
      c = (c + d) | 0
      d = rotated(d, 8) ^ c
      a = (rotated(a, 16) + d) | 0
      d = rotated(d, 7) ^ a
      c = (c + b) | 0
      b = rotated(b, 13) ^ c
      c = rotated(c, 16)
    }
    a ^= word
  }
  hash[0] = a
  hash[1] = b
  hash[2] = c
  hash[3] = d
}

const rotated = (word: number, bits: number): number => (word << bits) | (word >>> (32 - bits))
