// SPDX-License-Identifier: Apache-2.0
// Runs each scenario once, on a fresh seed.
import { it } from 'node:test'
import { must } from '#base/assert'
import { FreshSeeds } from '../../../fresh-seeds.ts'
import { ScenarioSimulation } from './scenario-simulation.ts'
import { BROKER_SCENARIOS } from './scenarios.ts'

const seeds = new FreshSeeds(import.meta.url)

for (const scenario of BROKER_SCENARIOS)
  it(`scenario: ${scenario.name}`, () => seeds.pass((seed) => new ScenarioSimulation({ seed, scenario })))

const FOUND: readonly (readonly [seed: number, name: string, what: string])[] = [
  [60_002, 'members of a shared group and its nodes die', 'the end of a stream is noticed after the node has rejoined'],
  [
    11,
    'a broker loses a shared group while its member is being saved, answers the next one, and dies',
    'a saved assignment is not withdrawn',
  ],
  [60_057, 'members of a shared group and its nodes die', 'a node that hung saves assignments that have since gone to other members'],
  [
    1,
    'clients subscribe to a busy topic, and their node dies after the first messages',
    'messages that a new subscription skipped do not arrive later',
  ],
]

for (const [seed, name, what] of FOUND)
  it(`scenario ${seed}: ${what}`, async () => {
    await new ScenarioSimulation({
      seed,
      scenario: must(
        BROKER_SCENARIOS.find((scenario) => scenario.name === name),
        'scenarios keep their names',
      ),
    }).run()
  })
