// SPDX-License-Identifier: Apache-2.0
// Runs each scenario once, on a fixed seed.
import { it } from 'node:test'
import { must } from '#base/assert'
import { ScenarioSimulation } from './scenario-simulation.ts'
import { BROKER_SCENARIOS } from './scenarios.ts'

for (const scenario of BROKER_SCENARIOS)
  it(`scenario: ${scenario.name}`, async () => {
    await new ScenarioSimulation({ seed: 2, scenario }).run()
  })

const FOUND: readonly (readonly [seed: number, name: string, what: string])[] = [
  [60_002, 'members of a shared group and its nodes die', 'the end of a stream is noticed when the node has joined anew'],
  [10, 'a broker loses a shared group while its member is being saved, answers the next one, and dies', 'what is saved is not withdrawn'],
  [60_057, 'members of a shared group and its nodes die', 'a node that hung saves late what others have been given'],
  [
    1,
    'clients subscribe to a busy topic, and their node dies after the first messages',
    'what a new subscription passed over does not come later',
  ],
]

for (const [seed, name, what] of FOUND)
  it(`scenario ${seed}: ${what}`, async () => {
    await new ScenarioSimulation({
      seed,
      scenario: must(
        BROKER_SCENARIOS.find((scenario) => scenario.name === name),
        'stories keep their names',
      ),
    }).run()
  })
