// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { SettingsSimulation } from './settings-simulation.ts'

for (const seed of [1, 2, 3])
  it(`one node's shorter retention deletes nothing, and an agreed retention takes effect (seed ${seed})`, async () => {
    await assert.doesNotReject(new SettingsSimulation({ seed }).run())
  })
