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
