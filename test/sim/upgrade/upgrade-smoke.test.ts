// SPDX-License-Identifier: Apache-2.0
// Runs on upgraded installations, whose nodes migrate at their first start.
import { it } from 'node:test'
import { BrokerSimulation } from '../cluster/broker/broker-simulation.ts'
import { composeProduction } from '../composition.ts'
import { FreshSeeds, isSmallCluster } from '../fresh-seeds.ts'
import { Simulation } from '../simulation.ts'
import type { Upgrade } from './installation.ts'

const seeds = new FreshSeeds(import.meta.url)
const FROM_0_2_0 = { createdAtVersion: 10, previousVersion: 10 }

const has = (wanted: Partial<Upgrade>, upgrade: Upgrade | undefined): boolean =>
  upgrade !== undefined && Object.entries(wanted).every(([key, value]) => upgrade[key as keyof Upgrade] === value)

const SINGLE: readonly (readonly [what: string, upgrade: Partial<Upgrade>, probes: readonly string[]])[] = [
  ['from 0.2.0 hands its Sparkplug topics over, and is finalized', { ...FROM_0_2_0, finalizes: 'under load' }, ['handover.completed']],
  ['that came from 0.2.0 through 0.3.0 meets every guarantee', { createdAtVersion: 10, previousVersion: 11 }, []],
  ['from 0.4.0 keeps its rollback across restarts', { createdAtVersion: 12, finalizes: 'never' }, ['upgrade.finalizes-never']],
]

for (const [what, upgrade, probes] of SINGLE)
  it(`a node ${what}`, () =>
    seeds.reach((seed) => new Simulation({ seed, compose: composeProduction, shares: true, drawsInstallation: true }), probes, {
      where: ({ configuration }) => has(upgrade, configuration.upgrade) && configuration.workload.usesSparkplug === true,
    }))

it('a cluster from 0.2.0 hands its Sparkplug topics over, and they keep their order under faults', () =>
  seeds.reach((seed) => new BrokerSimulation({ seed, drawsInstallation: true }), ['handover.completed'], {
    where: ({ configuration }) =>
      isSmallCluster(configuration) && has(FROM_0_2_0, configuration.upgrade) && configuration.workload.usesSparkplug === true,
  }))
