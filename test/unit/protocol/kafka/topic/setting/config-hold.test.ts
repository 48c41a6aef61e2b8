// SPDX-License-Identifier: Apache-2.0
// Removed topic configs keep their messages until the removal is confirmed.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Clock } from '#base/port/clock'
import { TopicResolver } from '#contract/topic/topic-resolver'
import { ConfigEffects } from '../../../../../../src/protocol/kafka/topic/setting/config-effects.ts'
import { withSettings } from '../../../../../../src/protocol/kafka/topic/setting/config-hold.ts'
import { retentionOf, type TopicOverrides } from '../../../../../../src/protocol/kafka/topic/setting/topic-settings.ts'
import type { TopicEntry } from '../../../../../../src/protocol/kafka/topic/topic-index.ts'
import { configOf } from '../topic-nodes.ts'

const HOUR = 3_600_000
const DAY = 24 * HOUR
const MONTH = { 'retention.ms': String(30 * DAY) }
const COMPACT = { 'cleanup.policy': 'compact' }

function topicWith(settings: TopicOverrides, config = configOf()) {
  let nowMs = DAY
  let entry: TopicEntry = { id: '1', partitionCount: 1, settings }
  const clock = { realtime: () => nowMs } as Clock
  const resolver = TopicResolver.ofConfig(config)
  const current = () => ({ ...entry, name: 't' })
  return {
    pass(ms: number): void {
      nowMs += ms
    },
    policy: () => retentionOf(current(), config, resolver),
    replace(next: TopicOverrides): readonly string[] {
      const before = current()
      entry = withSettings(entry, next, clock, config)
      return new ConfigEffects(config, resolver).ofChange(before, current()).map(({ kind, isHeld }) => (isHeld ? 'held' : kind))
    },
  }
}

for (const [settings, heldAgeMs] of [
  [MONTH, 30 * DAY],
  [COMPACT, 0],
] as const) {
  test(`a dropped ${Object.keys(settings).join()} is held once, however often the request is repeated`, () => {
    const topic = topicWith(settings)
    assert.deepEqual(topic.replace({ 'segment.ms': '5' }), ['held'])
    topic.pass(400 * DAY)
    assert.deepEqual([topic.replace({ 'segment.ms': '5' }), topic.policy().maxAgeMs], [[], heldAgeMs])
  })

  test(`a purge acts at once while ${Object.keys(settings).join()} is held, and ends at once`, () => {
    const topic = topicWith(settings)
    topic.replace({})
    assert.deepEqual([topic.replace({ 'retention.ms': '1000' }), topic.policy().maxAgeMs], [['data-loss'], 1000])
    assert.deepEqual([topic.replace({}), topic.policy().maxAgeMs], [[], 7 * DAY])
  })
}

test('restating retention.ms does not release a dropped cleanup.policy', () => {
  const topic = topicWith({ ...COMPACT, 'retention.ms': '1000' })
  assert.deepEqual([topic.replace({ 'retention.ms': '1000' }), topic.policy().maxAgeMs], [['held'], 0])
})

test('a dropped compaction lag is held', () => {
  const topic = topicWith({ ...COMPACT, 'min.compaction.lag.ms': String(DAY) })
  assert.deepEqual([topic.replace(COMPACT), topic.policy().compaction?.lagMinMs], [['held'], DAY])
})
