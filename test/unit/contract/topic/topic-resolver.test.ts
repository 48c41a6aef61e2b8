// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TopicResolver } from '#contract/topic/topic-resolver'
import { resolverOf } from './resolvers.ts'

test('an age that exceeds retention.ms only during a hold names that hold', () => {
  const archives = [{ name: 'lake' }]
  const before = resolverOf([{ filter: 'orders', archive: 'lake', maxAge: 40_000 }], {}, archives)
  const current = resolverOf([{ filter: 'orders', maxAge: 18_000 }], {}, archives)
  const held = new TopicResolver(current.policy, [{ id: 'topics-1', policy: before.policy }])
  const ageIn = (resolver: TopicResolver, retentionMs: number) => {
    const { value, heldBy } = resolver.age('orders', { retentionMs })
    return [value, heldBy]
  }

  assert.deepEqual(ageIn(held, 8_000), [18_000, 'topics-1'])
  assert.deepEqual(ageIn(current, 8_000), [8_000, undefined])
  assert.deepEqual(ageIn(held, 30_000), [18_000, undefined])
})
