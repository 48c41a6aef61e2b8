// SPDX-License-Identifier: Apache-2.0

import { it } from 'node:test'
import { FreshSeeds } from '../fresh-seeds.ts'
import { BandwidthSimulation } from './bandwidth-simulation.ts'
import { ReturnSimulation } from './return-simulation.ts'
import { StallSimulation } from './stall-simulation.ts'

const seeds = new FreshSeeds(import.meta.url)

it('a standalone node keeps serving while its disk crawls', () =>
  seeds.pass((seed) => new StallSimulation({ seed }), { where: ({ configuration }) => configuration.voters === 1 }))

for (const stall of ['hang.store', 'hang.all.idle', 'crawl.files.idle'])
  it(`a node with a stalled disk transfers leadership in time and recovers (${stall})`, () =>
    seeds.reach((seed) => new StallSimulation({ seed }), [`stall.${stall}`], {
      where: ({ configuration, stallProbe }) => configuration.voters > 1 && stallProbe === `stall.${stall}`,
    }))

it('replicas of every kind leave and return while nodes die, and no state outlives its replica', () =>
  seeds.reach(
    (seed) => new ReturnSimulation({ seed }),
    ['stripe', 'partition', 'queue log', 'meta group'].map((kind) => `returned ${kind}`),
  ))

it('a node behind a slow line catches up under load while unready, and all backlogs drain after an overload', () =>
  seeds.reach((seed) => new BandwidthSimulation({ seed }), ['bandwidth.far-behind']))
