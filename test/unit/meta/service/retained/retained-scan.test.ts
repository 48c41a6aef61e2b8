// SPDX-License-Identifier: Apache-2.0
// A scan of retained messages skips only key ranges that cannot match.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { matches } from '#base/topic-filter'
import { GroupKeys } from '../../../../../src/meta/codec/key.ts'
import { nextCandidate, scanSubtree } from '../../../../../src/meta/service/retained/retained-scan.ts'

const LEVELS = ['', '$', 'a', 'a\u0001', 'b', 'é']

const combined = (levels: readonly string[], depth: number): readonly string[][] =>
  depth === 0 ? [[]] : combined(levels, depth - 1).flatMap((above) => levels.map((level) => [...above, level]))

const keyOf = (levels: readonly string[]): Buffer => Buffer.from(levels.join('\0'))

const TOPICS = [1, 2, 3].flatMap((depth) => combined(LEVELS, depth)).filter((levels) => levels.join('/') !== '')
const FILTERS = [1, 2, 3].flatMap((depth) => combined(['a', 'b', '+'], depth)).flatMap((levels) => [levels, [...levels, '#']])

it('over all filters and topics of up to three levels: a seek goes forward, and never past a match', () => {
  const keys = TOPICS.map((levels) => ({ levels, topic: levels.join('/'), key: keyOf(levels) })).sort((a, b) =>
    Buffer.compare(a.key, b.key),
  )
  for (const filter of FILTERS) {
    const text = filter.join('/')
    const matching = keys.filter(({ topic }) => matches(text, topic))
    for (const { levels, topic, key } of keys) {
      if (matches(text, topic)) continue
      const next = nextCandidate(filter, levels)
      const seek = next === undefined ? undefined : Buffer.concat([keyOf(next.levels), Buffer.from(next.pastChildren ? [1] : [])])
      if (seek !== undefined) assert.ok(Buffer.compare(seek, key) > 0, `${text} at ${topic} goes forward`)
      // Without a literal prefix the range of the scan holds all topics; with one, those before it are not looked at.
      if (filter[0] !== '+' && Buffer.compare(key, keyOf(filter.slice(0, 1))) < 0) continue
      const following = matching.find((other) => Buffer.compare(other.key, key) > 0)
      if (following === undefined) continue
      assert.ok(seek !== undefined && Buffer.compare(seek, following.key) <= 0, `${text} at ${topic} reaches ${following.topic}`)
    }
  }
})

it('an inner wildcard costs two seeks for each first level, whatever lies below', () => {
  const filter = ['+', 'x', '#']
  assert.deepEqual(nextCandidate(filter, ['site1', 'a', 'deep']), { levels: ['site1', 'x'], pastChildren: false })
  assert.deepEqual(nextCandidate(filter, ['site1', 'z']), { levels: ['site1'], pastChildren: true })
})

it('a page reads no more large messages than fit in it', async () => {
  const keys = new GroupKeys(1)
  const pairs = Array.from({ length: 100 }, (_, at) => ({ key: keys.retainedBody('default', `t/${at + 100}`), value: Buffer.alloc(1000) }))
  for (const [bytes, readMax] of [
    [500, 1],
    [3500, 4],
  ] as const) {
    let read = 0
    const next = async (count: number) => {
      read += count
      return pairs.slice(read - count, read)
    }
    const topics: string[] = []
    const kv = { iterate: () => ({ next, close: async () => undefined }) }
    await scanSubtree(kv, keys, 'default', 't/#', undefined, { count: 50, bytes }, (topic) => void topics.push(topic))
    assert.ok(read <= readMax, `${read} were read for ${bytes} bytes`)
    assert.equal(topics.length, read)
  }
})
