// SPDX-License-Identifier: Apache-2.0
// A Bloom filter of a pack's topics, which rules out most absent topics without reading a column.
import { fnv1a } from '#base/binary/fnv'

const BITS_PER_TOPIC = 16
const BYTES_MIN = 32
/**
 * Every reader fetches the filter with the directory, so it must be smaller than the column it may save. The false positive rate at
 * 100,000 topics is 1 in 12.
 */
const BYTES_MAX = 64 * 1024
const PROBES_MAX = 8

export class TopicBloom {
  readonly bits: Buffer
  readonly probes: number

  constructor(bits: Buffer, probes: number) {
    this.bits = bits
    this.probes = probes
  }

  static sizedFor(topicCount: number): TopicBloom {
    const bytes = Math.max(BYTES_MIN, Math.min(BYTES_MAX, (topicCount * BITS_PER_TOPIC) / 8))
    const best = Math.round(((8 * bytes) / topicCount) * Math.LN2)
    return new TopicBloom(Buffer.alloc(bytes), Math.max(1, Math.min(PROBES_MAX, best)))
  }

  add(topic: string): void {
    const hash = fnv1a(topic)
    for (let probe = 0; probe < this.probes; probe++) {
      const bit = this.#bit(hash, probe)
      this.bits[bit >>> 3] = (this.bits[bit >>> 3] as number) | (1 << (bit & 7))
    }
  }

  mayHave(topic: string): boolean {
    const hash = fnv1a(topic)
    for (let probe = 0; probe < this.probes; probe++) {
      const bit = this.#bit(hash, probe)
      if (((this.bits[bit >>> 3] as number) & (1 << (bit & 7))) === 0) return false
    }
    return true
  }

  /** Part of the format, as `fnv1a` is. Mixes as the last step of MurmurHash3 does. */
  #bit(hash: number, probe: number): number {
    let mixed = (hash + Math.imul(probe, 0x9e3779b9)) | 0
    mixed = Math.imul(mixed ^ (mixed >>> 16), 0x85ebca6b)
    mixed = Math.imul(mixed ^ (mixed >>> 13), 0xc2b2ae35)
    return ((mixed ^ (mixed >>> 16)) >>> 1) % (8 * this.bits.length)
  }
}
