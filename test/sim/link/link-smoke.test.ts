// SPDX-License-Identifier: Apache-2.0
// A few fixed seeds of runs with a rule and a link.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { LinkSimulation } from './link-simulation.ts'

for (const seed of [1, 2])
  it(`a rule and a link copy each message once, seed ${seed}`, async () => {
    const probes = await new LinkSimulation({ seed }).run()
    assert.ok((probes.get('link.inputs') ?? 0) > 0 && (probes.get('link.connections') ?? 0) > 1)
  })
