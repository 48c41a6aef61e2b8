// SPDX-License-Identifier: Apache-2.0
// Every simulation, under the name of its command-line flag.
import { runArchives, runLongHistory } from './archive/archive-main.ts'
import { type BrokerArguments, runBrokerClusters } from './cluster/broker/broker-main.ts'
import { runClusters, runTopologies } from './cluster/cluster-main.ts'
import { runMetaClients } from './cluster/meta/client/client-simulation.ts'
import { runMetaClusters } from './cluster/meta/meta-main.ts'
import { runEngines } from './engine/engine-main.ts'
import { ExternalSimulation } from './external/external-simulation.ts'
import { GroupSimulation } from './group/group-simulation.ts'
import { KafkaSimulation, SharedKafkaSimulation } from './kafka/kafka-simulation.ts'
import { LinkSimulation } from './link/link-simulation.ts'
import { HandoverSimulation, OperationSimulation, RestoreSimulation } from './operation/operation-simulation.ts'
import { PartitionSimulation } from './partition/partition-simulation.ts'
import { QueueSimulation } from './queue/queue-simulation.ts'
import { BandwidthSimulation } from './replica/bandwidth-simulation.ts'
import { ReturnSimulation } from './replica/return-simulation.ts'
import { StallSimulation } from './replica/stall-simulation.ts'
import { RetentionSimulation } from './retention/retention-simulation.ts'
import { seedRunner } from './seed-runner.ts'
import { SettingsSimulation } from './settings/settings-simulation.ts'
import { runSingle, type SingleArguments } from './single-main.ts'
import { StripeSplitSimulation } from './stripe-split/stripe-split-simulation.ts'

export type Arguments = SingleArguments & BrokerArguments

interface Entry {
  /** Without a flag, the simulation gets one in this many seeds, and at least one. Undefined if it runs only when named. */
  readonly share: number | undefined
  /** Resolves with the exit code. */
  run(given: Arguments, name: string): Promise<number>
}

export const SIMULATIONS = {
  single: { share: 1, run: runSingle },
  engine: { share: 3, run: runEngines },
  topologies: { share: Number.MAX_SAFE_INTEGER, run: runTopologies },
  cluster: { share: 1, run: runClusters },
  meta: { share: 3, run: runMetaClusters },
  'meta-clients': { share: 3, run: runMetaClients },
  brokers: { share: 5, run: (given) => runBrokerClusters(given) },
  splits: { share: 12, run: (given) => runBrokerClusters(given, { splits: true }) },
  scaling: { share: 12, run: (given) => runBrokerClusters(given, { scales: true }) },
  archive: { share: 12, run: runArchives },
  history: { share: undefined, run: runLongHistory },
  partitions: { share: 12, run: seedRunner(PartitionSimulation) },
  settings: { share: 12, run: seedRunner(SettingsSimulation) },
  retention: { share: 12, run: seedRunner(RetentionSimulation) },
  stalls: { share: 12, run: seedRunner(StallSimulation) },
  returns: { share: 12, run: seedRunner(ReturnSimulation) },
  bandwidth: { share: 12, run: seedRunner(BandwidthSimulation) },
  queues: { share: 12, run: seedRunner(QueueSimulation) },
  kafka: { share: 12, run: seedRunner(KafkaSimulation) },
  shared: { share: 12, run: seedRunner(SharedKafkaSimulation) },
  groups: { share: 12, run: seedRunner(GroupSimulation) },
  external: { share: 12, run: seedRunner(ExternalSimulation) },
  links: { share: 12, run: seedRunner(LinkSimulation) },
  'stripe-splits': { share: 12, run: seedRunner(StripeSplitSimulation) },
  restores: { share: 5, run: seedRunner(RestoreSimulation) },
  handovers: { share: 12, run: seedRunner(HandoverSimulation) },
  operations: { share: 3, run: seedRunner(OperationSimulation) },
} satisfies Record<string, Entry>

export type SimulationName = keyof typeof SIMULATIONS
