// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { findCountMismatch, groupCountsOf, withGroupCounts } from '#base/config/group-counts'
import { type LoadedConfig, loadConfig } from '#base/config/load'
import { planReload } from '#base/config/reload'

function load(...settings: readonly string[]): LoadedConfig {
  const outcome = loadConfig({ settings })
  assert.equal(outcome.kind, 'loaded')
  return outcome as LoadedConfig
}

const OF_CLUSTER = new Map([
  ['meta.offset_groups', 4],
  ['meta.data_groups', 3],
  ['engine.stripes', 16],
])

describe('numbers that all nodes share', () => {
  it('are taken where nobody has set them, and say where they are from', () => {
    const loaded = withGroupCounts(load('engine.stripes=2'), OF_CLUSTER, 'the cluster')
    assert.deepEqual([...groupCountsOf(loaded.config).values()], [4, 3, 2])
    assert.deepEqual(loaded.settings.get('meta.data_groups'), { value: 3, source: { kind: 'stored', name: 'the cluster' } })
    assert.deepEqual(findCountMismatch(groupCountsOf(loaded.config), OF_CLUSTER), { path: 'engine.stripes', own: 2, others: 16 })
  })

  it('other settings of the data are not taken', () => {
    const before = load()
    assert.equal(withGroupCounts(before, new Map([['node_id', 7]]), 'the data').config.nodeId, before.config.nodeId)
  })

  it('a node without logs does not mind how many there are', () => {
    const meta = load('roles=meta', 'meta_addrs=1=127.0.0.1:1')
    assert.equal(findCountMismatch(groupCountsOf(meta.config), new Map([['engine.stripes', 16]])), undefined)
  })

  it('a configuration that is read again and does not name them changes nothing; one that does is told that it has to wait for other data', () => {
    const running = withGroupCounts(load(), OF_CLUSTER, 'the data')
    assert.deepEqual(planReload(running, load()).fixed, [])
    assert.equal(planReload(running, load()).outcome.kind, 'loaded')
    assert.deepEqual(planReload(running, load('engine.stripes=2')).fixed, ['engine.stripes'])
  })
})
