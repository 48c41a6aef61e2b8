// SPDX-License-Identifier: Apache-2.0
// Which logs a view exposes, and its warnings about the others.

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { must } from '#base/assert'
import type { LogDescription } from '#contract/client/engine-client'
import { TopicResolver } from '#contract/topic/topic-resolver'
import { NodeHashing } from '#runtime'
import { RetentionHoldTable } from '../../../../../src/engine/interest/retention-hold-table.ts'
import { logsOf, type View, viewHolds, viewsOf } from '../../../../../src/protocol/kafka/topic/view.ts'
import { configOf } from './topic-nodes.ts'

function viewOf(filter: string, topics: readonly object[] = [], ...settings: readonly string[]): View {
  const config = configOf(`kafka.topic=${JSON.stringify([{ name: 'v', filter }])}`, `topic=${JSON.stringify(topics)}`, ...settings)
  return must(viewsOf(new NodeHashing(1), config, TopicResolver.ofConfig(config), true)[0], 'there is one view')
}

describe('a view', () => {
  it('keeps its id until it shows other messages or other logs', () => {
    const { id } = viewOf('s/+')
    assert.equal(id, '869188e35f73e4c1eb9932420da2a132')
    assert.equal(viewOf('s/+', [{ filter: 's/#', max_age: '1h' }]).id, id)
    assert.notEqual(viewOf('s/#').id, id)
    assert.notEqual(viewOf('s/+', [{ filter: 's/#', storage: 'rocksdb' }]).id, id)
  })

  it('shows the stripes that the settings of its topics name, and never those in memory', () => {
    assert.deepEqual(viewOf('s/+', [{ filter: '#', storage: 'rocksdb', replicas: 5 }]).stripes, {
      storage: 'rocksdb',
      set: '5',
      replicas: 5,
    })
    assert.deepEqual(viewOf('s/+', [], 'engine.default_storage=memory').stripes, {
      storage: 'segment',
      set: undefined,
      replicas: undefined,
    })
  })

  it('warns of matching topics that are stored elsewhere, and of no others', () => {
    const { warnings } = viewOf('s/+', [
      { filter: 's/a', storage: 'rocksdb' },
      { filter: '+/b', model: 'independent' },
      { filter: 's/c', max_age: '1h' },
      { filter: 'other/#', storage: 'rocksdb' },
      { filter: 's/#', max_age: '2h' },
      { filter: 's/overruled', storage: 'rocksdb' },
    ])
    assert.deepEqual(
      warnings.map((warning) => /match '(.*?)'/.exec(warning)?.[1]),
      ['s/a', '+/b'],
    )
  })

  it('maps stripes created later to their partitions', () => {
    const logs: readonly LogDescription[] = [
      { id: 0, storage: 'rocksdb', model: 'shared' },
      { id: 8, storage: 'segment', model: 'shared' },
      { id: 9, storage: 'segment', model: 'shared' },
      { id: 12, storage: 'segment', model: 'independent', topic: 's/a' },
      { id: 13, storage: 'segment', model: 'shared', set: '5', replicas: 5, index: 1 },
      { id: 14, storage: 'segment', model: 'shared', set: '5@lake', replicas: 5, archive: 'lake', index: 1 },
    ]
    assert.deepEqual(logsOf({ storage: 'segment', set: undefined }, logs), [8, 9])
    assert.deepEqual([...logsOf({ storage: 'segment', set: '5' }, logs)], [undefined, 13])
  })
})

it("an engine holds the messages of a broker's view, also while that broker is silent", async () => {
  const replies = [
    { answers: [{ node: 2, value: ['s/#'] }], missing: [] },
    { answers: [], missing: [2] },
    { answers: [{ node: 2, value: [] }], missing: [] },
  ]
  const report = viewHolds({ share: () => ({ all: async () => replies.shift() }) } as never, configOf)
  const none = Number.POSITIVE_INFINITY
  for (const from of [0, 0, none]) {
    const table = new RetentionHoldTable(new Map([[0, 10]]))
    await report(table)
    assert.deepEqual([table.heldFrom(0, 's/1'), table.heldFrom(0, 'other')], [from, none])
  }
})
