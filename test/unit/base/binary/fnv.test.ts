// SPDX-License-Identifier: Apache-2.0
// Known results of FNV-1a, and of the Bloom filter that packs store.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { fnv1a } from '#base/binary/fnv'
import { TopicBloom } from '../../../../src/engine/archive/pack/format/topic-bloom.ts'

const TOPICS = ['a', 'foobar', 'plant/Gerät/温度/😀']

it('ASCII has the published hashes, and other text those of its UTF-16 code units', () =>
  assert.deepEqual(['', ...TOPICS].map(fnv1a), [0x811c9dc5 | 0, 0xe40c292c | 0, 0xbf9cf968 | 0, 0x62fa0675]))

it("a pack's filter has the bits that release 0.4.0 wrote", () => {
  const bloom = TopicBloom.sizedFor(TOPICS.length)
  for (const topic of TOPICS) bloom.add(topic)
  assert.equal(bloom.bits.toString('hex'), '2680000030008201000100000142080002000000800800804400010202010000')
})
