// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { SettingsSimulation } from './settings-simulation.ts'

for (const seed of [1, 2, 3])
  it(`a node whose file keeps less deletes nothing, and an agreed retention acts (seed ${seed})`, async () => {
    await assert.doesNotReject(new SettingsSimulation({ seed }).run())
  })
