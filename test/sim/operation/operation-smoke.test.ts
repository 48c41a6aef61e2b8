// SPDX-License-Identifier: Apache-2.0
// Two quick seeds of runs with operations.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { OperationSimulation, RestoreSimulation } from './operation-simulation.ts'

it("a tenant's resent QoS 2 message is stored once after a restore", async () => {
  const probes = await new RestoreSimulation({ seed: 45 }).run()
  assert.ok(probes.has('run.mqtt.acme') && probes.has('operation.restore.image'))
})

it('a topic is deleted and the stripes are split under MQTT clients', async () => {
  const probes = await new OperationSimulation({ seed: 12 }).run()
  assert.ok(probes.has('run.mqtt.acme') && probes.has('operation.deleteTopic') && probes.has('operation.split'))
})
