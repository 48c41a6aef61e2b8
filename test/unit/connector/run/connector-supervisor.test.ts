// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PROVISIONAL_LOGS } from '#contract/client/engine-client'
import { ConnectorSupervisor, type SupervisorDeps } from '../../../../src/connector/run/connector-supervisor.ts'
import {
  NO_TOTALS,
  type Progress,
  ProgressStore,
  rewindProgress,
  type SavedProgress,
} from '../../../../src/connector/run/progress-store.ts'
import { SinkRun } from '../../../../src/connector/run/sink-run.ts'
import { RemoteConnection } from '../../../../src/connector/source/mqtt/remote-connection.ts'
import { createMetaNode } from '../../meta/meta-node.ts'

const HOLDS = { sync: async () => {}, keeps: () => true }
const TABLE = { type: 'republish', filter: 'in', topic: 'out', start: 'earliest' }

const storeOf = (read: () => Promise<{ readonly progress: object } | undefined>, save: unknown) => ({
  read,
  readStale: read,
  presenceOf: async () => (await read())?.progress,
  save,
})

test('another node takes over a connector that a live node has given up, but not one that is only changed', async () => {
  let saved: SavedProgress | undefined
  const read = async () => saved
  const save = async (_: string, revision: number, progress: Progress): Promise<number> => {
    saved = { progress, revision: revision + 1, created: 1 }
    return saved.revision
  }
  const store = { logs: () => [], confirm: async () => new Map() }
  const clock = { monotonic: () => 0, realtime: () => 0, after: () => ({ cancel() {} }) }
  const ports = { clock, random: { stream() {} }, sources: {} }
  const services = { ports, store, logger: { log() {} }, frame: {}, scopes: {}, counters: {} }
  const supervisorOn = (node: number): ConnectorSupervisor => {
    const cluster = {
      incarnation: () => ({ node, bootEpoch: 1 }),
      isDead: () => false,
      acquireDelay: () => 0,
      epochBase: () => 0,
      announceReader: async () => {},
    }
    const deps = { ...cluster, holds: HOLDS, progress: storeOf(read, save), secrets: { environment: {} }, store, services }
    return new ConnectorSupervisor('c', deps as unknown as SupervisorDeps)
  }
  const [first, second] = [supervisorOn(1), supervisorOn(2)]
  const runningWith = async (ofFirst: typeof TABLE | undefined): Promise<readonly boolean[]> => {
    first.set(ofFirst)
    second.set(TABLE)
    await first.reconcile()
    await second.reconcile()
    return [first.isRunning, second.isRunning]
  }

  assert.deepEqual(await runningWith(TABLE), [true, false])
  assert.deepEqual(await runningWith({ ...TABLE, topic: 'other' }), [true, false])
  assert.deepEqual(await runningWith(undefined), [false, true])
})

test('a connector that runs elsewhere costs no read, and is taken over when its owner dies', async (t) => {
  const { service, idle } = await createMetaNode()
  const [owner, self] = [
    { node: 2, bootEpoch: 1 },
    { node: 1, bootEpoch: 1 },
  ]
  const progress = new ProgressStore(service.kv)
  const world = { isDead: false }
  const saved = { owner, filters: ['in'], places: [], totals: NO_TOTALS }
  await progress.save('c', 0, saved, owner)
  const store = { logs: () => [], confirm: async () => new Map() }
  const deps = { progress, store, isDead: () => world.isDead }
  const { supervisor } = await takeOver(TABLE, undefined, deps)
  const reads = [t.mock.method(service.kv, 'get').mock, t.mock.method(service.kv, 'range').mock]
  await supervisor.reconcile()
  assert.deepEqual([supervisor.isRunning, ...reads.map((read) => read.callCount())], [false, 0, 0])
  world.isDead = true
  await supervisor.reconcile()
  await idle()
  assert.deepEqual([supervisor.isRunning, (await progress.presenceOf('c'))?.owner], [true, self])
})

/** Takes over a connector, and resolves with the offsets that it claims. Without `revision`, the claim fails and nothing runs. */
async function takeOver(table: Record<string, unknown>, progress: object | undefined, given: Record<string, unknown>, revision?: number) {
  const read = async () => progress && { progress, revision: 1, created: 1 }
  const saves: Progress[] = []
  const save = async (_name: string, _revision: number, next: Progress) => {
    saves.push(next)
    return revision
  }
  const clock = { monotonic: () => 0, realtime: () => 0, endOfTurn() {}, after: () => ({ cancel() {} }) }
  const ports = { clock, random: { stream() {} }, sources: {} }
  const services = { logger: { log() {} }, ...given, ports, frame: {}, scopes: { connector: { refusal() {} } }, counters: {} }
  const cluster = {
    incarnation: () => ({ node: 1, bootEpoch: 1 }),
    acquireDelay: () => 0,
    epochBase: () => 0,
    announceReader: async () => {},
  }
  const deps = { ...cluster, holds: HOLDS, progress: storeOf(read, save), secrets: { environment: {} }, services, ...given }
  const supervisor = new ConnectorSupervisor('c', deps as unknown as SupervisorDeps)
  supervisor.set(table as never)
  await supervisor.reconcile()
  return { supervisor, places: Object.fromEntries(saves[0]?.places ?? []) }
}

const acquire = async (...args: Parameters<typeof takeOver>) => (await takeOver(...args)).places

test('a replay uses an edit that no reconciliation has applied yet', async (t) => {
  const store = { logs: () => [], confirm: async () => new Map() }
  const { supervisor } = await takeOver(TABLE, undefined, { store }, 1)
  const replayedWith: unknown[] = []
  t.mock.method(SinkRun.prototype, 'replay', async () => replayedWith.push(supervisor.definition?.filters))
  supervisor.set({ ...TABLE, filter: 'edited' })
  await supervisor.replay(undefined)
  assert.deepEqual(replayedWith, [['edited']])
})

test('a changed filter keeps the backlog of a log that was created during a pause', async () => {
  const logs = [{ id: 1 }, { id: 2 }, { id: 3, topic: 'more' }].map((log) => ({ ...log, storage: 'segment' }))
  const confirm = async (asked: number[]) => new Map(asked.map((log) => [log, { kind: 'current', first: 0, end: 9 }]))
  const store = { logs: () => logs, logsOf: () => logs, extent: () => ({ first: 0, end: 9 }), confirm }
  const places = await acquire({ ...TABLE, filter: ['in', 'more'] }, { filters: ['in'], places: [[1, 5]] }, { store })
  assert.deepEqual(places, { 1: 5, 2: 0, 3: 9 })
})

test('an audit export starts over in a stream that a recovery has lost', async () => {
  const [lost, kept] = [PROVISIONAL_LOGS - 1, PROVISIONAL_LOGS - 2]
  const progress = { filters: ['$audit'], places: [lost, kept].map((log) => [log, 7]) }
  const audit = { extents: async () => [2, 7].map((end) => ({ first: 0, end })) }
  assert.deepEqual(await acquire({ type: 'file', filter: '$audit', file: 'audit.jsonl' }, progress, { audit }), { [lost]: 0, [kept]: 7 })
})

test('a restored source has a higher epoch than a newer copy of a log can know', async (context) => {
  context.mock.method(RemoteConnection.prototype, 'receive', (open: Parameters<RemoteConnection['receive']>[0]) => {
    void open({ settled() {} }).release(1)
    return new Promise<never>(() => {})
  })
  const epoch = await new Promise((resolve) => {
    const store = { release: async (...given: unknown[]) => resolve(given[3]) }
    void acquire({ type: 'mqtt-source', url: 'mqtt://remote.invalid', filter: 'in' }, undefined, { store, epochBase: () => 1000 }, 5)
  })
  assert.equal(epoch, 1005)
})

test('every save sets hasCurrentDefaults, but rewinding for a restore leaves a record to the migration', async () => {
  const { service } = await createMetaNode()
  const key = Buffer.from('connector/c')
  const value = Buffer.from(JSON.stringify({ version: 1, filters: ['in'], places: [[1, 5]], totals: NO_TOTALS }))
  const flagIn = (stored: Buffer | undefined): unknown => JSON.parse(String(stored)).hasCurrentDefaults
  await service.kv.put(key, value)
  await takeOver(TABLE, undefined, { progress: new ProgressStore(service.kv), store: { logs: () => [] } })
  const saved = (await service.kv.get(key)).item?.value as Buffer
  const rewound = [value, saved].map((stored) => rewindProgress({ key, value: stored }, () => 0))
  assert.deepEqual([saved, ...rewound].map(flagIn), [true, undefined, true])
})
