// SPDX-License-Identifier: Apache-2.0
// The ids and partitions of views on several brokers, while settings, logs and the stripe count change.

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { must } from '#base/assert'
import { Compatibility } from '#base/compatibility/compatibility'
import { VERSION_FLOOR } from '#base/compatibility/releases'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { LogDescription, LogId } from '#contract/client/engine-client'
import { Placements, planOf } from '#contract/topic/placement'
import { TopicResolver } from '#contract/topic/topic-resolver'
import { ViewRegistry } from '#messaging'
import { CryptoRandom, NodeHashing } from '#runtime'
import { moveEffects } from '../../../../../src/messaging/view/view-placement.ts'
import { KvTables } from '../../../../../src/meta/service/kv/kv-table.ts'
import { KafkaViews } from '../../../../../src/protocol/kafka/topic/view/kafka-views.ts'
import { HandClock } from '../../../hand-clock.ts'
import { createMetaNode } from '../../../meta/meta-node.ts'
import { configOf, SILENT } from './topic-nodes.ts'

const VIEW = { protocol: 'kafka', name: 'v', filter: 's/+' } as const
const IN_FILE = configOf('kafka.topic=[{"name":"v","filter":"s/+"}]')
const RELEASED_ID = '869188e35f73e4c1eb9932420da2a132'
const ROCKSDB = { filter: 's/#', storage: 'rocksdb' }

const resolverOf = (...rows: readonly object[]) => TopicResolver.ofConfig(configOf(`topic=${JSON.stringify(rows)}`))

/** An upgraded cluster with one stripe: log 0 is rocksdb, and log 2 is segment. */
async function cluster() {
  const { service, clock } = await createMetaNode()
  let logs: readonly LogDescription[] = (['rocksdb', 'memory', 'segment'] as const).map((storage, id) => ({ id, storage, model: 'shared' }))
  const compatibility = new Compatibility({ clusterVersion: VERSION_FLOOR, createdAtVersion: 0, topicHashing: 'name' })
  const lineage = { initialCount: 1, count: 1, addUnorderedReaders: () => {}, afterCountChange: () => {} }
  const [matching, failing] = [new Set<LogId>(), new Set<LogId>()]
  const store = { lineage, logs: () => logs, confirm: async () => new Map(logs.map(({ id }) => [id, { kind: 'current', end: 9 }])) }
  const endOfMatching = async (log: LogId) => {
    if (failing.has(log)) throw new PlatformError(ERROR_CODES.notReady, 'no leader')
    return matching.has(log) ? 1 : undefined
  }
  const broker = async (config = IN_FILE, resolver = resolverOf()) => {
    const tables = new KvTables(service.kv, clock, SILENT)
    const registry = new ViewRegistry(config, { tables }, { forceDurable: () => {} }, new CryptoRandom())
    const ports = { clock: new HandClock(), logger: SILENT, hashing: new NodeHashing(1) }
    const context = { ports, tables, compatibility, config: () => config, liveness: {}, partitions: { endOfMatching } }
    const views = new KafkaViews({ ...context, shared: { messaging: { store, views: registry } } } as never, () => {})
    views.setResolver(resolver)
    await registry.start()
    await views.start()
    const shown = async () => {
      await views.complete()
      await views.upToDate()
      const { id, partitionCount } = must(views.topicOf('v'), 'the view exists')
      return { id, logs: Array.from({ length: partitionCount }, (_, index) => views.logOf({ name: 'v', id }, index)) }
    }
    return { registry, views, shown }
  }
  const addLog = (log: Partial<LogDescription>): void => {
    logs = [...logs, { id: logs.length, storage: 'segment', model: 'shared', ...log }]
  }
  const layoutCount = async (): Promise<number> => {
    const table = new KvTables(service.kv, clock, SILENT).table('kafka-view-layouts', (value) => value)
    await table.watch(() => {})
    return table.entries.size
  }
  return { lineage, matching, failing, broker, addLog, layoutCount }
}

it('a view keeps its id and partitions through a move, a move back, a split and a restart', async () => {
  const { broker, lineage, addLog } = await cluster()
  const { views, shown } = await broker()
  views.setResolver(resolverOf(ROCKSDB))
  assert.deepEqual(await shown(), { id: RELEASED_ID, logs: [2, 0] })

  views.setResolver(resolverOf())
  addLog({ storage: 'rocksdb', index: 1 })
  addLog({ index: 1 })
  lineage.count = 2
  assert.deepEqual(await shown(), { id: RELEASED_ID, logs: [2, 0, 4, 3] })
  assert.deepEqual(await (await broker(IN_FILE, resolverOf(ROCKSDB))).shown(), await shown())
})

it('brokers that see different settings agree on the numbering, before the logs exist', async () => {
  const { broker, addLog } = await cluster()
  const [one, other] = [await broker(), await broker()]
  one.views.setResolver(resolverOf({ filter: 's/a', replicas: 5 }, { filter: 'other/#', storage: 'rocksdb' }))
  other.views.setResolver(resolverOf({ filter: '+/b', replicas: 1, copies: 1 }, { filter: 's/c', storage: 'memory' }))
  await Promise.all([one.shown(), other.shown()])
  assert.deepEqual((await one.shown()).logs, [2, undefined, undefined])

  addLog({ set: '1x1', index: 0 })
  addLog({ set: '5', index: 0 })
  assert.deepEqual(await one.shown(), await other.shown())
  assert.deepEqual((await one.shown()).logs.toSorted(), [2, 3, 4])
})

it('a view gains matching independent logs, and stripes with earlier messages as soon as each answers', async () => {
  const { broker, addLog, matching, failing } = await cluster()
  for (const topic of ['s/a', 'other']) addLog({ model: 'independent', topic })
  for (const set of ['5', '1']) addLog({ set, index: 0 })
  matching.add(0).add(5)
  failing.add(0)
  const { shown } = await broker()
  assert.deepEqual((await shown()).logs.toSorted(), [2, 3, 5])
  failing.clear()
  assert.deepEqual((await shown()).logs.slice(3), [0])
})

it('a view that is taken over from the file keeps its id, and a recreated one does not', async () => {
  const { broker, layoutCount } = await cluster()
  const { registry, shown } = await broker()
  await assert.rejects(registry.create({ ...VIEW, filter: '#' }), /exists already in \[\[kafka.topic/)
  await assert.rejects(registry.remove(VIEW), /is in the configuration/)
  await registry.create(VIEW)
  registry.setConfig(configOf('kafka.topic=[{"name":"v","filter":"#"}]'))
  assert.match(registry.warnings().join(), /has no effect/)
  registry.setConfig(configOf())
  const ids = new Set([(await shown()).id])
  assert.deepEqual([...ids], [RELEASED_ID])

  for (let round = 0; round < 3; round++) {
    await registry.remove(VIEW)
    await registry.create(VIEW)
    ids.add((await shown()).id)
  }
  assert.deepEqual([ids.size, await layoutCount()], [4, 2])
})

it('a preview names only the views whose topics change logs', () => {
  const placementsOf = (...rows: readonly object[]) =>
    new Placements(planOf(resolverOf(...rows).policy, { isCluster: true, movesSparkplug: false }))
  const kindsOf = (row: object) => moveEffects([VIEW], placementsOf(), placementsOf(row)).map(({ kind }) => kind)
  for (const row of [ROCKSDB, { filter: '+/a', replicas: 5 }, { filter: 's/a', model: 'independent' }])
    assert.deepEqual(kindsOf(row), ['order-changes'])
  for (const row of [
    { ...ROCKSDB, filter: 'other/#' },
    { ...ROCKSDB, storage: 'memory' },
    { filter: '#', max_age: '1h' },
  ])
    assert.deepEqual(kindsOf(row), [])
})
