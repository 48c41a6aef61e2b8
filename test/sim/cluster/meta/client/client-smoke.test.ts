// SPDX-License-Identifier: Apache-2.0
// Fresh seeds of the simulation of meta group clients.
import { it } from 'node:test'
import { FreshSeeds } from '../../../fresh-seeds.ts'
import { MetaClientSimulation } from './client-simulation.ts'

const seeds = new FreshSeeds(import.meta.url)

it('T21, T22: proposals of meta clients keep their order and reads are monotonic through failovers and moves', () =>
  seeds.pass((seed) => new MetaClientSimulation(seed), { count: 3 }))
