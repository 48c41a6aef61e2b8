// SPDX-License-Identifier: Apache-2.0
// Fixed seeds of the simulation of meta group clients.
import { it } from 'node:test'
import { MetaClientSimulation } from './client-simulation.ts'

for (const seed of [1, 2, 3])
  it(`T21, T22: meta clients ${seed}: proposals keep their order and reads are monotonic through failovers and moves`, () =>
    new MetaClientSimulation(seed).run())
