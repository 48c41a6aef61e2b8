// SPDX-License-Identifier: Apache-2.0
// Cluster tables: when a change is visible to its writer and to watchers.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import type { Component } from '#base/component'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { ClusterTable } from '#contract/client/cluster/cluster-table'
import { createMetaNode } from '../../meta-node.ts'

interface Ban {
  readonly until: number
}

const BAN = Buffer.from('{"version":1,"entry":{"until":1}}')

const readBan = (value: unknown): Ban | undefined => (typeof (value as Ban | null)?.until === 'number' ? (value as Ban) : undefined)

async function setUp() {
  const { service } = await createMetaNode()
  const table: ClusterTable<Ban> = service.tables.table('bans', readBan)
  const notified: string[] = []
  const follow = (): Promise<void> => table.watch((changed) => void notified.push([...changed].sort().join(' ')))
  return { service, table, notified, follow }
}

describe('a table of the cluster', () => {
  it('applies a change before resolving, and notifies only of actual changes', async () => {
    const { table, notified, follow } = await setUp()
    await table.put('before', { until: 1 })
    await follow()
    await table.put('meter/1', { until: 2 })
    assert.deepEqual(table.entries.get('meter/1'), { until: 2 })
    await table.put('meter/1', { until: 3 })
    assert.equal(await table.remove('before'), true)
    assert.equal(await table.remove('before'), false)
    assert.deepEqual([...table.entries], [['meter/1', { until: 3 }]])
    assert.deepEqual(notified, ['before', 'meter/1', 'meter/1', 'before'])
  })

  it('adds a name once, however many try', async () => {
    const { table, follow } = await setUp()
    await follow()
    const outcomes = await Promise.all([1, 2, 3].map((until) => table.add('x', { until })))
    assert.deepEqual(outcomes, [true, false, false])
    assert.deepEqual(table.entries.get('x'), { until: 1 })
  })

  it('waits for nothing when there was nothing to change, whatever has changed elsewhere', async () => {
    const { service, table, follow } = await setUp()
    await table.put('x', { until: 1 })
    await follow()
    await service.kv.put(Buffer.from('elsewhere'), Buffer.from(''))
    assert.equal(await table.remove('missing'), false)
    assert.equal(await table.add('x', { until: 2 }), false)
  })

  it('waits for a leader, unless the node is stopping', async () => {
    const { service, metadata, clock } = await createMetaNode()
    const table = service.tables.table('bans', readBan)
    metadata.readIndex = () => Promise.reject(new PlatformError(ERROR_CODES.notLeader, 'there is no leader'))
    const waiting: Component = { name: 'bans', start: () => table.watch(() => undefined), stop: async () => undefined }
    service.awaitLeadersDuringStart([waiting])
    const start = waiting.start()
    await turn()
    waiting.interrupt?.()
    for (const timer of clock.timers.splice(0)) timer.fire()
    await assert.rejects(start, { code: ERROR_CODES.notLeader })
  })

  it('loads all pages when it is followed', async () => {
    const { table, follow, notified } = await setUp()
    const names = Array.from({ length: 1_500 }, (_, at) => `n${at}`)
    await Promise.all(names.map((name) => table.put(name, { until: 0 })))
    await follow()
    assert.equal(table.entries.size, names.length)
    assert.equal(notified[0]?.split(' ').length, names.length)
  })

  it('reports the changes that a failed reload had already read', async (context) => {
    const { service, clock, idle } = await createMetaNode()
    const table = service.tables.table('bans', readBan)
    const range = context.mock.method(service.kv, 'range')
    const compacted = async () => {
      await Promise.all(Array.from({ length: 1_001 }, (_, at) => service.kv.put(Buffer.from(`table/bans/${at}`), BAN)))
      range.mock.mockImplementationOnce(() => Promise.reject(new PlatformError(ERROR_CODES.notLeader, 'there is no leader')), 2)
      return { kind: 'compacted', firstRevision: 1 }
    }
    context.mock.method(service.kv, 'watch').mock.mockImplementationOnce(() => ({ next: compacted, close: () => undefined }) as never)
    const reported: string[] = []
    await table.watch((changed) => void reported.push(...changed))
    while (range.mock.callCount() < 3) await idle()
    for (const timer of clock.timers.splice(0)) if (!timer.cancelled) timer.fire()
    await table.refresh('1000')
    assert.equal(reported.length, 1_001)
  })

  it('skips unreadable entries, and loads them once they are fixed', async () => {
    const { service, table, follow } = await setUp()
    await service.kv.put(Buffer.from('table/bans/odd'), Buffer.from('{"version":2,"entry":{"until":1}}'))
    await follow()
    assert.equal(table.entries.size, 0)
    await table.put('odd', { until: 5 })
    assert.deepEqual([...table.entries], [['odd', { until: 5 }]])
  })
})
