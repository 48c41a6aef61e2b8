// SPDX-License-Identifier: Apache-2.0
import { it } from 'node:test'
import { FreshSeeds } from '../fresh-seeds.ts'
import { SettingsSimulation } from './settings-simulation.ts'

const seeds = new FreshSeeds(import.meta.url)

it("one node's shorter retention deletes nothing, and an agreed retention takes effect", () =>
  seeds.pass((seed) => new SettingsSimulation({ seed }), { count: 3 }))
