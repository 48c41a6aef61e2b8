// SPDX-License-Identifier: Apache-2.0
// Which former behaviours apply to topics, and what adopting the defaults deletes.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { ListedBehaviour } from '#base/compatibility/listed-behaviours'
import { loadConfig } from '#base/config/load'
import { TopicResolver } from '#contract/topic/topic-resolver'
import { topicBehaviours } from '#messaging'
import type { TopicState } from '../../../../src/messaging/settings/topic-behaviours.ts'
import { upgradedInstallation } from '../../../installation.ts'
import { policyOf } from '../../contract/topic/generated-settings.ts'

function resolverOf(table: Readonly<Record<string, unknown>>): TopicResolver {
  const outcome = loadConfig({ file: { name: 'config.toml', text: '', table } })
  assert.ok(outcome.kind === 'loaded', JSON.stringify(outcome))
  return new TopicResolver(policyOf(outcome.config, true))
}

const find = (wanted: ListedBehaviour, table: Readonly<Record<string, unknown>>, state: Partial<TopicState> = {}) =>
  topicBehaviours({
    resolver: resolverOf(table),
    partitioned: [],
    views: [],
    rollout: { keys: 'none', isDeclined: false },
    compatibility: upgradedInstallation().compatibility,
    isCluster: false,
    estimator: { describe: async (effects) => effects },
    ...state,
  }).find(({ behaviour }) => behaviour === wanted)

it('only the Kafka topics whose retention falls are affected', async () => {
  const topic = (name: string, more: object = {}) => ({
    name,
    retentionBytes: Number.POSITIVE_INFINITY,
    expires: true,
    replicas: undefined,
    ...more,
  })
  const partitioned = [topic('short'), topic('compacted', { expires: false }), topic('shorter', { retentionMs: 1000 }), topic('long')]
  const table = {
    topic: [
      { filter: 'long', max_age: '90d' },
      { filter: '+', max_age: '1h' },
    ],
  }
  const kept = find('kafkaIgnoresShortMaxAge', table, { partitioned })
  assert.deepEqual(kept?.objects, ["Kafka topic 'short'"])
  const [effect, ...others] = (await kept?.effects?.(true)) ?? []
  assert.deepEqual([effect?.kind, others], ['data-loss', []])
  assert.match(effect?.message ?? '', /^Kafka topic 'short': retention falls from \w+ to 1h/)
})

it('only archives with a max_age are affected, and an adoption makes the eraser scan their packs again', () => {
  const archive = [{ name: 'cold', max_age: '30d' }, { name: 'deep' }].map((row) => ({ ...row, type: 'directory', path: `/${row.name}` }))
  assert.deepEqual(find('packedRecordsOutliveTopic', { archive })?.objects, ["archive 'cold'"])
  assert.deepEqual(find('packedRecordsOutliveTopic', { archive, topic: [{ filter: '#', max_age: '1d' }] })?.objects, [])
  const before = resolverOf({ archive })
  const after = before.without('packedRecordsOutliveTopic')
  assert.equal(after.packedRecordAge('left', 'cold').value, 30 * 86_400_000)
  assert.notDeepEqual(after.packedRecordAgeInputs(), before.packedRecordAgeInputs())
})

it('Sparkplug topics need a step only under a view, and until they have a key', () => {
  const views = [
    { protocol: 'kafka', name: 'all', filter: '#' },
    { protocol: 'kafka', name: 'other', filter: 'plant/#' },
  ] as const
  const objectsWith = (table: Readonly<Record<string, unknown>>, state: Partial<TopicState>) =>
    find('sparkplugInSharedStripes', table, state)?.objects
  assert.equal(objectsWith({}, {}), undefined)
  assert.deepEqual(objectsWith({}, { views }), ["Kafka view 'all'"])
  assert.deepEqual(objectsWith({}, { rollout: { keys: 'explicit', isDeclined: true } }), ["topics 'spBv1.0/#'"])
  assert.equal(objectsWith({}, { views, rollout: { keys: 'all', isDeclined: false } }), undefined)
  assert.equal(objectsWith({ topic: [{ filter: 'spBv1.0/#', order_by: [2, 4] }] }, { views }), undefined)
})
