// SPDX-License-Identifier: Apache-2.0
// A node that hosts no log asks how long a tenant's messages live.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { SizeScope } from '#contract/topic/lifetime'
import { resolverOf } from '../../unit/contract/topic/resolvers.ts'
import { produceShared, SHARED_PARTITION, TenantCluster, write } from './tenant-cluster.ts'

const [BUSY, IDLE] = [7, 8]
const PLACE = { storage: 'segment', model: 'shared' } as const
const payload = 'x'.repeat(5000)
const STEP_MS = 5000
const STEPS = 20

it("a broker gets each limit's lifetime from the engines, for one tenant's messages alone", async () => {
  const cluster = await TenantCluster.start('three engines and a broker')
  for (const node of cluster.serving())
    for (const tenant of [BUSY, IDLE])
      await cluster.as(tenant, node, (view) => {
        view.setTopics(resolverOf([], { maxAge: 0, maxBytes: 1000 * payload.length }))
        view.partitions.setRetentionLookup(() => ({ maxAgeMs: 0, maxBytes: 100 * payload.length }))
      })
  for (let step = 0; step < STEPS; step++) {
    await cluster.as(BUSY, cluster.client, async (view) => {
      await write(view, view.logOf('segment', 'busy'), [{ topic: 'busy', payload }])
      await produceShared(view, payload)
    })
    await cluster.world.runFor(STEP_MS)
  }
  const quota = { bytesMax: 400 * payload.length, dropsOldest: true, usedBytes: 2 * STEPS * payload.length }
  for (const node of cluster.serving()) await cluster.on(node, (engine) => engine.setTenantStorage(new Map([[BUSY, quota]])))

  const stepsUnder = async (scope: SizeScope, tenant = BUSY): Promise<readonly number[]> => {
    const [topic, place] = scope === 'partition' ? ([SHARED_PARTITION.topic, 'partitions'] as const) : (['busy', PLACE] as const)
    const lifetimes = await cluster.as(tenant, cluster.client, (view) => view.lifetimesOf(topic, place, [scope]))
    return lifetimes.map(({ ms }) => ms / STEP_MS)
  }
  for (const [scope, expected] of [
    ['shared', 1000],
    ['partition', 100],
    ['tenant', 200],
  ] as const) {
    const [steps = 0] = await stepsUnder(scope)
    assert.ok(Math.abs(steps - expected) < 0.15 * expected, `${scope}: ${steps} steps`)
    assert.deepEqual(await stepsUnder(scope, IDLE), [])
  }
})
