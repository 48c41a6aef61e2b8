// SPDX-License-Identifier: Apache-2.0
// Topic-to-log routing (D3): the first matching policy overrides the cluster default, and changes apply immediately.

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { TopicRow } from '#base/config/topic-table'
import type { LogId, StorageModel, StorageType } from '#contract/client/engine-client'
import type { TopicDefaults } from '#contract/topic/policy-inputs'
import type { Shard } from '../../../../src/messaging/directory/shard.ts'
import { ShardRouter } from '../../../../src/messaging/directory/shard-router.ts'
import { resolverOf } from '../../contract/topic/resolvers.ts'

const DURABLE = 1
const MEMORY = 2
const STORE = { logOf: (storage: 'rocksdb' | 'memory' | 'segment') => (storage === 'memory' ? MEMORY : DURABLE) }
const CLUSTER: Partial<TopicDefaults> = { storage: 'rocksdb', model: 'shared', offline: true, storeQos0: false }

const router = (topics: readonly TopicRow[], cluster = CLUSTER): ShardRouter =>
  new ShardRouter(STORE as unknown as ConstructorParameters<typeof ShardRouter>[0], resolverOf(topics, cluster))

const byQos = (shard: Shard): readonly LogId[] => [0, 1, 2].map((qos) => shard.logFor(qos))

describe('shard router', () => {
  it('a topic with offline = false among stored ones passes through memory; its retained messages are stored (D10)', () => {
    const shards = router([{ filter: 'dropped/#', offline: false }])
    assert.deepEqual(byQos(shards.shard('kept')), [MEMORY, DURABLE, DURABLE])
    assert.deepEqual(byQos(shards.shard('dropped/a')), [MEMORY, MEMORY, MEMORY])
    assert.equal(shards.shard('dropped/a').retained, DURABLE)
  })

  it('a topic can be stored where the cluster stores nothing, QoS 0 too', () => {
    const shards = router([{ filter: 'kept', offline: true, storeQos0: true }], { ...CLUSTER, offline: false })
    assert.deepEqual(byQos(shards.shard('kept')), [DURABLE, DURABLE, DURABLE])
    assert.deepEqual(byQos(shards.shard('other')), [MEMORY, MEMORY, MEMORY])
  })

  it('only the first matching policy applies, and its unset fields use the cluster defaults', () => {
    const shards = router([
      { filter: 'a/+', storeQos0: true },
      { filter: 'a/#', offline: false, storage: 'memory' },
    ])
    assert.deepEqual(byQos(shards.shard('a/b')), [DURABLE, DURABLE, DURABLE])
    assert.deepEqual(byQos(shards.shard('a/b/c')), [MEMORY, MEMORY, MEMORY])
    assert.equal(shards.shard('a/b/c').retained, MEMORY)
  })

  it('new policies apply immediately, also to the shard objects that publishers have cached', () => {
    const shards = router([])
    const kept = shards.shard('a')
    assert.deepEqual(byQos(kept), [MEMORY, DURABLE, DURABLE])
    shards.setTopics(resolverOf([{ filter: 'a', offline: false }]))
    assert.deepEqual(byQos(kept), [MEMORY, MEMORY, MEMORY])
    assert.equal(shards.shard('a'), kept)
    shards.setTopics(resolverOf([{ filter: 'a', storage: 'memory' }]))
    assert.equal(kept.retained, MEMORY)
  })

  it('topics marked for full storage are stored at every QoS, regardless of their settings', () => {
    const shards = router([{ filter: 'a', offline: false, storage: 'memory' }], { ...CLUSTER, offline: false })
    const kept = shards.shard('a')
    assert.deepEqual(byQos(kept), [MEMORY, MEMORY, MEMORY])
    shards.forceDurable('one reader', ['a', 'c'])
    shards.forceDurable('another', ['b/#'])
    shards.forceDurable('one reader', ['a'])
    assert.deepEqual(byQos(kept).includes(MEMORY), false)
    assert.deepEqual(byQos(shards.shard('b/c')), [DURABLE, DURABLE, DURABLE])
    assert.deepEqual(byQos(shards.shard('c')), [MEMORY, MEMORY, MEMORY])
  })

  it('a dedicated log is created only to store a message, not for a denied publish or unstored QoS 0', () => {
    const asked: string[] = []
    const store = {
      logOf: (storage: StorageType, topic: string, model: StorageModel = 'shared') => asked.push(`${storage} ${model} ${topic}`) - 1,
    }
    const shards = new ShardRouter(
      store,
      resolverOf([{ filter: 'many/#', model: 'shared', storage: 'segment' }], { ...CLUSTER, model: 'independent' }),
    )
    const own = shards.shard('own')
    assert.equal(own.messageExpiryMs, undefined)
    assert.deepEqual(asked, [])
    own.logFor(0)
    assert.deepEqual(asked, ['memory shared own'])
    assert.equal(own.logFor(1), own.retained)
    shards.shard('many/a').logFor(2)
    assert.deepEqual(asked.slice(1), ['rocksdb independent own', 'segment shared many/a'])
  })

  it('a shard keeps its log, and gets another when that is removed or the model changes', () => {
    let logs = 0
    const shards = new ShardRouter({ logOf: () => logs++ }, resolverOf())
    const shard = shards.shard('a')
    assert.deepEqual([shard.logFor(1), shard.logFor(2), shard.retained], [0, 0, 0])
    shards.invalidate()
    assert.deepEqual([shard.logFor(1), shard.retained], [1, 1])
    shards.setTopics(resolverOf([{ filter: 'a', model: 'independent' }]))
    assert.equal(shard.logFor(1), 2)
  })
})
