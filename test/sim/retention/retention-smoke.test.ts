// SPDX-License-Identifier: Apache-2.0
// RETENTION_SEEDS=100 runs the seeds from 1 to 100. Every fifth seed has a tenant, and every eighth a cluster.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { RetentionSimulation } from './retention-simulation.ts'

const count = Number(process.env['RETENTION_SEEDS'] ?? 0)

for (const seed of count > 0 ? Array.from({ length: count }, (_, at) => at + 1) : [2, 3, 5])
  it(`under changing settings, no message goes earlier than explained, and none stays for ever (seed ${seed})`, async () => {
    await assert.doesNotReject(new RetentionSimulation({ seed }).run())
  })

it('withdrawing a held move to a short-lived archive keeps the earlier messages', () =>
  assert.doesNotReject(new RetentionSimulation({ seed: 156_453_568 }).run()))
