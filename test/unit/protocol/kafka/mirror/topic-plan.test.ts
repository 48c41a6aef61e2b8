// SPDX-License-Identifier: Apache-2.0
// Which topics a mirror selects, what it does with each, and which configs it copies.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NO_UUID } from '../../../../../src/protocol/kafka/codec/field.ts'
import { KAFKA_ERROR } from '../../../../../src/protocol/kafka/codec/kafka-error.ts'
import { NamePatterns } from '../../../../../src/protocol/kafka/mirror/name-patterns.ts'
import { copiedConfigs, type LocalTopic, planTopic } from '../../../../../src/protocol/kafka/mirror/topic-plan.ts'
import { ignoredConfigs } from '../../../../../src/protocol/kafka/topic/setting/ignored-configs.ts'
import { configOf } from '../topic/topic-nodes.ts'

test('"*" stands for any text, and nothing else is special', () => {
  const names = ['a', 'aa', 'a.b', 'axb', 'ab', 'abab', 'ba']
  const selected = (pattern: string) => names.filter((name) => new NamePatterns([pattern]).matches(name))
  assert.deepEqual(selected('*'), names)
  assert.deepEqual(selected('a.b'), ['a.b'])
  assert.deepEqual(selected('a*a'), ['aa'])
  assert.deepEqual(selected('*b*b'), ['abab'])
  assert.deepEqual(selected('*a'), ['a', 'aa', 'ba'])
  assert.deepEqual(new NamePatterns(['a', 'b*', 'a']).literals, ['a'])
})

test('a mirror writes only into its own copy of the same topic', () => {
  const partitions = [0, 1].map((index) => ({ index, leader: undefined, leaderEpoch: 0 }))
  const source = { name: 't', id: 'first', error: 0, isInternal: false, partitions }
  const copy: LocalTopic = { partitionCount: 2, unfinished: 'read-only', mirror: { name: 'old', sourceId: 'first' } }
  const plan = (changes: Partial<typeof source>, local: LocalTopic | undefined): string => {
    const planned = planTopic('old', { ...source, ...changes }, local)
    return typeof planned === 'string' ? planned : planned.state
  }
  assert.equal(plan({}, undefined), 'create')
  assert.equal(plan({}, { ...copy, partitionCount: 1 }), 'follow')
  assert.equal(plan({ id: NO_UUID }, copy), 'follow')
  assert.equal(plan({ error: KAFKA_ERROR.unknownTopicOrPartition }, { ...copy, unfinished: undefined }), 'promoted')
  assert.equal(plan({}, { partitionCount: 2 }), 'blocked')
  assert.equal(plan({}, { ...copy, mirror: { name: 'other', sourceId: 'first' } }), 'blocked')
  assert.equal(plan({ error: KAFKA_ERROR.topicAuthorizationFailed }, copy), 'blocked')
  assert.equal(plan({ error: KAFKA_ERROR.leaderNotAvailable }, copy), 'retrying')
  assert.equal(plan({ id: 'second' }, copy), 'diverged')
  assert.equal(plan({}, { ...copy, partitionCount: 3 }), 'diverged')
})

test('a copy gets the configs that decide what it keeps, also inherited ones, and the omitted overrides are named', () => {
  const config = configOf()
  const listOf = (values: Record<string, string>, isOverride: boolean) =>
    Object.entries(values).map(([name, value]) => ({ name, value, isOverride }))
  const retention = { 'retention.ms': String(config.engine.retention.maxAge) }
  const inherited = {
    'cleanup.policy': 'compact',
    'segment.ms': '604800000',
    'delete.retention.ms': '86400000',
    preallocate: 'true',
    ...retention,
  }
  const overrides = { 'retention.bytes': '-1', 'min.insync.replicas': '2', 'vendor.key': '1', 'robustmq.model': 'shared' }
  const { settings, omissions } = copiedConfigs([...listOf(inherited, false), ...listOf(overrides, true)], {
    config,
    settings: { 'delete.retention.ms': '5' },
    ignoredOf: (one) => ignoredConfigs(one, 1, config),
  })
  assert.deepEqual(settings, { 'cleanup.policy': 'compact', 'delete.retention.ms': '86400000', 'retention.bytes': '-1', ...retention })
  assert.deepEqual(
    omissions.map((reason) => reason.split(' ')[0]),
    ['min.insync.replicas=2', 'vendor.key=1'],
  )
})
