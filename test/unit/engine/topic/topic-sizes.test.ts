// SPDX-License-Identifier: Apache-2.0
// The totals and the ranking of topics that are spread over logs, against a plain sum.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import fc from 'fast-check'
import { LARGEST_TOPICS_MAX, type TopicSizes } from '#contract/client/directory/topic-directory'
import { sumTopics } from '../../../../src/engine/topic/topic-sizes.ts'

const byBytes = (a: string, b: string): number => Buffer.from(a).compare(Buffer.from(b))
/** The last two sort differently in UTF-8 and in UTF-16. */
const NAME = fc.string({ unit: fc.constantFrom('a', 'b', '/', '-', '\uff5e', '😀'), minLength: 1, maxLength: 4 })
const LOG = fc.uniqueArray(fc.tuple(NAME, fc.integer({ min: 1, max: 1e6 })), { selector: ([name]) => name, maxLength: 200, size: 'max' })

it('every topic is counted once with all its logs, whatever the size of the pages', async () => {
  const property = fc.asyncProperty(fc.array(LOG, { maxLength: 5 }), fc.integer({ min: 1, max: 40 }), async (logs, pageSize) => {
    const query = async (log: number, _filter: string, from: string) => {
      const rest = (logs[log] ?? []).filter(([name]) => byBytes(name, from) >= 0).sort(([a], [b]) => byBytes(a, b))
      const sizes = rest.slice(0, pageSize).map(([topic, bytes]) => ({ topic, bytes, messages: 1, isEstimate: false }))
      return { sizes, next: rest[pageSize]?.[0] }
    }
    let result: TopicSizes | undefined
    const ids = logs.map((_, id) => ({ id }))
    for await (result of sumTopics(ids, query, ''));
    const { topicCount = 0, messages = 0, largest = [] } = result ?? {}

    const expected = new Map<string, number>()
    for (const [name, bytes] of logs.flat()) expected.set(name, (expected.get(name) ?? 0) + bytes)
    assert.deepEqual([topicCount, messages], [expected.size, logs.flat().length])
    assert.deepEqual(
      largest.map(({ bytes }) => bytes),
      [...expected.values()].sort((a, b) => b - a).slice(0, LARGEST_TOPICS_MAX),
    )
    for (const { topic, bytes } of largest) assert.equal(bytes, expected.get(topic))
  })
  await fc.assert(property, { seed: 1, numRuns: 40 })
})
