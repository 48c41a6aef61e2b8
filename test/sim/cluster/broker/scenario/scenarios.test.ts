// SPDX-License-Identifier: Apache-2.0
// Runs each scenario once, on a fresh seed.
import { it } from 'node:test'
import { FreshSeeds } from '../../../fresh-seeds.ts'
import { ScenarioSimulation } from './scenario-simulation.ts'
import { BROKER_SCENARIOS } from './scenarios.ts'

const seeds = new FreshSeeds(import.meta.url)

for (const scenario of BROKER_SCENARIOS)
  it(`scenario: ${scenario.name}`, () => seeds.pass((seed) => new ScenarioSimulation({ seed, scenario })))
