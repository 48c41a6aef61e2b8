// SPDX-License-Identifier: Apache-2.0
// Validation of topic settings, and the retention that they imply.

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { TopicResolver } from '#contract/topic/topic-resolver'
import { KAFKA_ERROR } from '../../../../../../src/protocol/kafka/codec/kafka-error.ts'
import { Refusal } from '../../../../../../src/protocol/kafka/topic/refusal.ts'
import {
  changeSettings,
  retentionOf,
  type SettingChange,
  TOPIC_SETTINGS,
} from '../../../../../../src/protocol/kafka/topic/setting/topic-settings.ts'
import { resolverOf } from '../../../../contract/topic/resolvers.ts'
import { configOf } from '../topic-nodes.ts'

const CONFIG = configOf('engine.retention.max_age=1h')
const setAll = (values: Readonly<Record<string, string>>) =>
  changeSettings(
    {},
    Object.entries(values).map(([name, value]): SettingChange => ({ name, operation: 'set', value })),
    CONFIG,
  )

describe('the settings of a topic', () => {
  it('accept every value that they describe, since topic-copying tools send those back', () => {
    const shown = Object.fromEntries([...TOPIC_SETTINGS].map(([name, { defaultValue }]) => [name, defaultValue(CONFIG)]))
    assert.deepEqual(setAll(shown), shown)
  })

  it('accept values as Kafka does, and normalize them', () => {
    assert.deepEqual(setAll({ 'cleanup.policy': ' compact, delete', preallocate: 'TRUE', 'retention.ms': '9223372036854775807' }), {
      'cleanup.policy': 'compact,delete',
      preallocate: 'true',
      'retention.ms': '9223372036854775807',
    })
  })

  it('print ratios as Java does', () => {
    const ratios = ['.25', '1', '5e-1'].map((value) => Object.values(setAll({ 'min.cleanable.dirty.ratio': value })))
    assert.deepEqual(ratios.flat(), ['0.25', '1.0', '0.5'])
  })

  it('ignore the removal of an unknown name or list item', () => {
    const changes: readonly SettingChange[] = [
      { name: 'colour', operation: 'delete', value: null },
      { name: 'cleanup.policy', operation: 'subtract', value: 'keep' },
    ]
    assert.deepEqual(changeSettings({}, changes, CONFIG), { 'cleanup.policy': 'delete' })
  })

  it('refuse unknown names and bad values', () => {
    const wrong: readonly Readonly<Record<string, string>>[] = [
      { 'retention.hours': '1' },
      { constructor: '1' },
      { 'retention.ms': '-2' },
      { 'retention.ms': '1h' },
      { 'retention.ms': '9223372036854775808' },
      { 'max.message.bytes': '2147483648' },
      { 'cleanup.policy': 'compact,keep' },
      { 'min.cleanable.dirty.ratio': '1.1' },
      { 'compression.gzip.level': '0' },
      { 'leader.replication.throttled.replicas': '0:1,*' },
      { 'min.compaction.lag.ms': '2', 'max.compaction.lag.ms': '1' },
      { 'leader.replication.throttled.replicas': Array.from({ length: 2000 }, (_, at) => `${at}:1`).join() },
    ]
    for (const values of wrong) {
      const outcome = setAll(values)
      assert.ok(outcome instanceof Refusal && outcome.error === KAFKA_ERROR.invalidConfig, Object.keys(values).join())
    }
  })

  it('append to and subtract from the list in force', () => {
    const change = (operation: 'append' | 'subtract', value: string) => [{ name: 'cleanup.policy', operation, value }]
    assert.deepEqual(changeSettings({}, change('append', 'compact'), CONFIG), { 'cleanup.policy': 'delete,compact' })
    assert.deepEqual(changeSettings({ 'cleanup.policy': 'delete,compact' }, change('subtract', 'delete'), CONFIG), {
      'cleanup.policy': 'compact',
    })
    assert.ok(changeSettings({}, [{ name: 'retention.ms', operation: 'append', value: '1' }], CONFIG) instanceof Refusal)
  })

  it('spare unread messages from the default age, and all messages from low disk space, unless unread is "delete"', () => {
    const sparedBy = (own: Readonly<Record<string, string>>, row: object) => {
      const resolver = resolverOf([{ filter: 't', ...row }], { maxAge: 3_600_000 })
      const { sparesUnread, keepsOnLowDisk } = retentionOf({ name: 't', settings: own }, CONFIG, resolver)
      return [sparesUnread, keepsOnLowDisk]
    }
    assert.deepEqual(sparedBy({}, {}), [true, true])
    assert.deepEqual(sparedBy({ 'retention.ms': '3600000' }, {}), [false, true])
    assert.deepEqual(sparedBy({}, { maxAge: 7_200_000 }), [false, true])
    assert.deepEqual(sparedBy({}, { unread: 'delete' }), [false, false])
  })

  it("leave a mirror's records to its source, whatever their age and the disk space", () => {
    const topic = { name: 't', settings: { 'retention.ms': '1', 'retention.bytes': '1' }, unfinished: 'read-only' } as const
    const { maxAgeMs, maxBytes, keepsOnLowDisk } = retentionOf(
      topic,
      CONFIG,
      resolverOf([{ filter: 't', unread: 'delete' }], { maxAge: 1 }),
    )
    assert.deepEqual([maxAgeMs, maxBytes, keepsOnLowDisk], [0, 0, true])
  })

  it('limit age and size only with the policy "delete"', () => {
    const limitsOf = (own: Readonly<Record<string, string>>) => {
      const { maxAgeMs, maxBytes, compaction } = retentionOf({ name: 't', settings: own }, CONFIG, TopicResolver.ofConfig(CONFIG))
      return [maxAgeMs, maxBytes, compaction !== undefined]
    }
    assert.deepEqual(limitsOf({}), [3_600_000, 0, false])
    assert.deepEqual(limitsOf({ 'retention.ms': '-1', 'retention.bytes': '500' }), [0, 500, false])
    assert.deepEqual(limitsOf({ 'retention.ms': '0' }), [1, 0, false])
    assert.deepEqual(limitsOf({ 'cleanup.policy': 'compact', 'retention.ms': '5', 'retention.bytes': '500' }), [0, 0, true])
    assert.deepEqual(limitsOf({ 'cleanup.policy': 'compact,delete', 'retention.ms': '5' }), [5, 0, true])
  })
})
