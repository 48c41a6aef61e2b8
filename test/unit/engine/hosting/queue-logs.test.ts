// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DEFAULT_TENANT } from '#contract/record/tenant'
import { EngineNode } from '../engine-node.ts'

test('queues share one hidden log per stripe, which is exempt from the limit on dedicated logs', async () => {
  const { engine } = await EngineNode.start({ stripes: 2, independentLogsMax: 1 })
  const [logs, subscribed] = [engine.defaultTenant.logs(), await engine.defaultTenant.register('#')]
  const placed = await Promise.all(Array.from({ length: 20 }, (_, uid) => engine.queueLogs.place(uid + 1, DEFAULT_TENANT)))
  assert.deepEqual([...new Set(placed)], [6, 7])
  assert.deepEqual(engine.defaultTenant.logs(), logs)
  assert.deepEqual(await engine.defaultTenant.register('#'), subscribed)
  assert.equal(engine.defaultTenant.logOf('segment', 'a', 'independent'), 8)
})
