// SPDX-License-Identifier: Apache-2.0
// Fresh seeds of runs with operations.
import { it } from 'node:test'
import { FreshSeeds } from '../fresh-seeds.ts'
import {
  ExternalOperationSimulation,
  GroupOperationSimulation,
  KafkaOperationSimulation,
  OperationSimulation,
  RestoreSimulation,
} from './operation-simulation.ts'
import type { OperationName } from './operations.ts'

const seeds = new FreshSeeds(import.meta.url)

const restoresTenantImage = ({ configuration }: OperationSimulation): boolean =>
  configuration.tenant !== undefined && configuration.backup === 'image'

const isMqtt = ({ configuration }: OperationSimulation): boolean => configuration.workload === 'mqtt'

/** One node is the quickest to run. */
const singleNodeRuns = ({ configuration, cluster }: OperationSimulation, ...names: readonly OperationName[]): boolean =>
  cluster.configuration.voters === 1 && names.every((name) => configuration.operations.includes(name))

it("a tenant's resent QoS 2 message is stored once after a restore", () =>
  seeds.reach((seed) => new RestoreSimulation({ seed }), ['run.mqtt.acme', 'operation.restore.image'], {
    where: (run) => isMqtt(run) && restoresTenantImage(run),
  }))

it('a topic is deleted and the stripes are split under MQTT clients', () =>
  seeds.reach((seed) => new OperationSimulation({ seed }), ['run.mqtt.acme', 'operation.deleteTopic', 'operation.split'], {
    where: (run) => isMqtt(run) && run.configuration.tenant !== undefined && singleNodeRuns(run, 'deleteTopic', 'split'),
  }))

it("a tenant's MQTT subscriber is told each Kafka record's partition, and transactions stay exact across a restore", () =>
  seeds.reach((seed) => new KafkaOperationSimulation({ seed, drawsInstallation: true }), ['run.kafka.acme', 'operation.restore.image'], {
    where: restoresTenantImage,
  }))

it("a tenant's share groups and RocketMQ groups get every job across a restore", () =>
  seeds.reach((seed) => new GroupOperationSimulation({ seed, drawsInstallation: true }), ['run.groups.acme', 'operation.restore.image'], {
    where: restoresTenantImage,
  }))

it('external topics change their storage, and one is deleted', () =>
  seeds.reach(
    (seed) => new ExternalOperationSimulation({ seed, drawsInstallation: true }),
    ['handover.completed', 'operation.deleteTopic.done'],
    {
      where: (run) => singleNodeRuns(run, 'changeStorage', 'deleteTopic'),
    },
  ))
