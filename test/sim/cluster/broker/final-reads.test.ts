// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { FinalChecks } from '../../final-checks.ts'
import { FreshSeeds } from '../../fresh-seeds.ts'
import type { BrokerConfiguration } from './broker-configuration.ts'
import { BrokerSimulation } from './broker-simulation.ts'

const seeds = new FreshSeeds(import.meta.url)
const STALL_MS = 20_000

const briefAndCalm = (drawn: BrokerConfiguration): BrokerConfiguration => ({
  ...drawn,
  ...{ voters: 3, brokers: 0, votersServe: true, moves: false, faults: {} },
  workload: { ...drawn.workload, durationMs: 500, delayedRatio: 0 },
})

it('the final readers wait for a node whose slow disk outlasts the faults', (t) =>
  seeds.each(async (seed) => {
    const simulation = new BrokerSimulation({ seed, adapt: briefAndCalm })
    const { world, cluster } = simulation
    const slow = cluster.nodes()[0] ?? assert.fail()
    const { awaitDeliveries, checkKept } = FinalChecks.prototype
    t.mock.method(FinalChecks.prototype, 'awaitDeliveries', async function (this: FinalChecks) {
      await awaitDeliveries.call(this)
      slow.stallDisk({ scope: 'all', syncMs: undefined }, STALL_MS)
      assert.ok(await world.reaches(STALL_MS, 100, () => slow.unready.length > 0))
    })
    const reads = t.mock.method(FinalChecks.prototype, 'checkKept', function (this: FinalChecks, ...all: Parameters<typeof checkKept>) {
      assert.deepEqual(slow.unready, [])
      return checkKept.apply(this, all)
    })
    await simulation.run()
    assert.equal(reads.mock.callCount(), 1)
  }))
