// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { mayHaveOneCopy, withFormerOneCopy } from '#contract/topic/one-copy'
import { TopicResolver } from '#contract/topic/topic-resolver'
import { resolverOf } from './resolvers.ts'

const FILTERS = ['cheap/a', 'plant/a', 'plant/#', '+/a']
const CHEAP = resolverOf([{ filter: 'cheap/#', replicas: 1, copies: 1 }])
const concerned = (topics: TopicResolver): readonly string[] => FILTERS.filter((filter) => mayHaveOneCopy(topics, filter))

test('a filter may have one copy if any of its topics has', () => {
  assert.deepEqual(concerned(CHEAP), ['cheap/a', '+/a'])
  assert.deepEqual(concerned(resolverOf([{ filter: 'plant/#', copies: 3 }], { replicas: 1, copies: 1 })), ['cheap/a', '+/a'])
})

test('topics that have lost the setting are remembered', () => {
  const { policy } = resolverOf()
  assert.deepEqual(concerned(new TopicResolver(policy)), [])
  assert.deepEqual(concerned(new TopicResolver(policy, [], withFormerOneCopy([], CHEAP.policy, policy))), ['cheap/a', '+/a'])
})
