// SPDX-License-Identifier: Apache-2.0
// Fresh seeds of a cluster whose groups split under faults.
import { it } from 'node:test'
import { FreshSeeds } from '../../fresh-seeds.ts'
import { BrokerSimulation } from './broker-simulation.ts'

const seeds = new FreshSeeds(import.meta.url)

it('every request for a split is met, and every guarantee holds', () =>
  seeds.reach((seed) => new BrokerSimulation({ seed, splits: true, drawsRoles: true }), ['operator.split-data', 'operator.split-offset'], {
    count: 2,
  }))
