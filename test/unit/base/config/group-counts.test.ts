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

describe('cluster-wide group counts', () => {
  it('are adopted when unset, and report their source', () => {
    const loaded = withGroupCounts(load('engine.stripes=2'), OF_CLUSTER, 'the cluster')
    assert.deepEqual([...groupCountsOf(loaded.config).values()], [4, 3, 2])
    assert.deepEqual(loaded.settings.get('meta.data_groups'), { value: 3, source: { kind: 'stored', name: 'the cluster' } })
    assert.deepEqual(findCountMismatch(groupCountsOf(loaded.config), OF_CLUSTER), { path: 'engine.stripes', own: 2, others: 16 })
  })

  it('other stored settings are not adopted', () => {
    const before = load()
    assert.equal(withGroupCounts(before, new Map([['node_id', 7]]), 'the data').config.nodeId, before.config.nodeId)
  })

  it('a node without logs ignores the log count', () => {
    const meta = load('roles=meta', 'meta_addrs=1=127.0.0.1:1')
    assert.equal(findCountMismatch(groupCountsOf(meta.config), new Map([['engine.stripes', 16]])), undefined)
  })

  it('a reload that omits them changes nothing, and one that sets them reports that new data is required', () => {
    const running = withGroupCounts(load(), OF_CLUSTER, 'the data')
    assert.deepEqual(planReload(running, load()).fixed, [])
    assert.equal(planReload(running, load()).outcome.kind, 'loaded')
    assert.deepEqual(planReload(running, load('engine.stripes=2')).fixed, ['engine.stripes'])
  })
})
