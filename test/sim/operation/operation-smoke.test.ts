// SPDX-License-Identifier: Apache-2.0
// Some quick seeds of runs with operations.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import {
  ExternalOperationSimulation,
  GroupOperationSimulation,
  KafkaOperationSimulation,
  OperationSimulation,
  RestoreSimulation,
} from './operation-simulation.ts'

it("a tenant's resent QoS 2 message is stored once after a restore", async () => {
  const probes = await new RestoreSimulation({ seed: 45 }).run()
  assert.ok(probes.has('run.mqtt.acme') && probes.has('operation.restore.image'))
})

it('a topic is deleted and the stripes are split under MQTT clients', async () => {
  const probes = await new OperationSimulation({ seed: 12 }).run()
  assert.ok(probes.has('run.mqtt.acme') && probes.has('operation.deleteTopic') && probes.has('operation.split'))
})

it("a tenant's MQTT subscriber is told each Kafka record's partition, and transactions stay exact across a restore", async () => {
  const probes = await new KafkaOperationSimulation({ seed: 12, drawsInstallation: true }).run()
  assert.ok(probes.has('run.kafka.acme') && probes.has('operation.restore.image'))
})

it("a tenant's share groups and RocketMQ groups get every job across a restore", async () => {
  const probes = await new GroupOperationSimulation({ seed: 12, drawsInstallation: true }).run()
  assert.ok(probes.has('run.groups.acme') && probes.has('operation.restore.image'))
})

it('external topics change their storage, and one is deleted', async () => {
  const probes = await new ExternalOperationSimulation({ seed: 7, drawsInstallation: true }).run()
  assert.ok(probes.has('handover.completed') && probes.has('operation.deleteTopic.done'))
})
