// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ConnectorSupervisor, type SupervisorDeps } from '../../../../src/connector/run/connector-supervisor.ts'
import type { Progress, SavedProgress } from '../../../../src/connector/run/progress-store.ts'

const TABLE = { type: 'republish', filter: 'in', topic: 'out', start: 'earliest' }

test('another node takes over a connector that a live node has given up, but not one that is only changed', async () => {
  let saved: SavedProgress | undefined
  const read = async () => saved
  const save = async (_: string, revision: number, progress: Progress): Promise<number> => {
    saved = { progress, revision: revision + 1, created: 1 }
    return saved.revision
  }
  const store = { logs: () => [] }
  const clock = { monotonic: () => 0, realtime: () => 0, after: () => ({ cancel() {} }) }
  const ports = { clock, random: { stream() {} }, sources: {} }
  const services = { ports, store, logger: { log() {} }, frame: {}, scopes: {}, counters: {} }
  const supervisorOn = (node: number): ConnectorSupervisor => {
    const cluster = { incarnation: () => ({ node, bootEpoch: 1 }), isDead: () => false, acquireDelay: () => 0, supportsFormat9: () => true }
    const deps = { ...cluster, progress: { read, readStale: read, save }, secrets: { environment: {} }, store, services }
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

test('a changed filter keeps the backlog of a log that was created during a pause', async () => {
  const paused = { filters: ['in'], places: [[1, 5]], totals: { written: 0, deadLetters: 0, lost: 0 } }
  const read = async () => ({ progress: paused, revision: 1, created: 1 })
  const saves: Progress[] = []
  const save = async (_name: string, _revision: number, progress: Progress) => void saves.push(progress)
  const logs = [{ id: 1 }, { id: 2 }, { id: 3, topic: 'more' }].map((log) => ({ ...log, storage: 'segment' }))
  const store = { logs: () => logs, extent: () => ({ first: 0, end: 9 }), register: async () => [], deregister() {} }
  const clock = { monotonic: () => 0, realtime: () => 0, after: () => ({ cancel() {} }) }
  const cluster = { incarnation: () => ({ node: 1, bootEpoch: 1 }), acquireDelay: () => 0, supportsFormat9: () => true }
  const services = { ports: { clock }, logger: { log() {} } }
  const deps = { ...cluster, progress: { read, readStale: read, save }, secrets: { environment: {} }, store, services }
  const supervisor = new ConnectorSupervisor('c', deps as unknown as SupervisorDeps)
  supervisor.set({ ...TABLE, filter: ['in', 'more'] })
  await supervisor.reconcile()
  assert.deepEqual(Object.fromEntries(saves[0]?.places ?? []), { 1: 5, 2: 0, 3: 9 })
})
