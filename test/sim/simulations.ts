// SPDX-License-Identifier: Apache-2.0
// Every simulation, under the name of its command-line flag. A process loads only the simulations that it runs.
import type { BrokerArguments } from './cluster/broker/broker-main.ts'
import { seedRunner } from './seed-runner.ts'
import type { SingleArguments } from './single-main.ts'

export type Arguments = SingleArguments & BrokerArguments

/** Resolves with the exit code. */
export type Runner = (given: Arguments, name: string) => Promise<number>

interface Entry {
  /** Without a flag, the simulation gets one in this many seeds, and at least one. Undefined if it runs only when named. */
  readonly share: number | undefined
  load(): Promise<Runner>
}

async function brokerRunner(variant?: { splits?: boolean; scales?: boolean }): Promise<Runner> {
  const { runBrokerClusters } = await import('./cluster/broker/broker-main.ts')
  return (given) => runBrokerClusters(given, variant)
}

const operated = () => import('./operation/operation-simulation.ts')

export const SIMULATIONS = {
  single: { share: 1, load: async () => (await import('./single-main.ts')).runSingle },
  engine: { share: 3, load: async () => (await import('./engine/engine-main.ts')).runEngines },
  topologies: { share: Number.MAX_SAFE_INTEGER, load: async () => (await import('./cluster/cluster-main.ts')).runTopologies },
  cluster: { share: 1, load: async () => (await import('./cluster/cluster-main.ts')).runClusters },
  meta: { share: 3, load: async () => (await import('./cluster/meta/meta-main.ts')).runMetaClusters },
  'meta-clients': { share: 3, load: async () => (await import('./cluster/meta/client/client-simulation.ts')).runMetaClients },
  brokers: { share: 5, load: () => brokerRunner() },
  splits: { share: 12, load: () => brokerRunner({ splits: true }) },
  scaling: { share: 12, load: () => brokerRunner({ scales: true }) },
  archive: { share: 12, load: async () => (await import('./archive/archive-main.ts')).runArchives },
  history: { share: undefined, load: async () => (await import('./archive/archive-main.ts')).runLongHistory },
  partitions: { share: 12, load: async () => seedRunner((await import('./partition/partition-simulation.ts')).PartitionSimulation) },
  settings: { share: 12, load: async () => seedRunner((await import('./settings/settings-simulation.ts')).SettingsSimulation) },
  retention: { share: 12, load: async () => seedRunner((await import('./retention/retention-simulation.ts')).RetentionSimulation) },
  unread: { share: 6, load: async () => seedRunner((await import('./retention/unread/unread-simulation.ts')).UnreadSimulation) },
  previews: { share: 12, load: async () => seedRunner((await import('./preview/preview-simulation.ts')).PreviewSimulation) },
  stalls: { share: 12, load: async () => seedRunner((await import('./replica/stall-simulation.ts')).StallSimulation) },
  returns: { share: 12, load: async () => seedRunner((await import('./replica/return-simulation.ts')).ReturnSimulation) },
  bandwidth: { share: 12, load: async () => seedRunner((await import('./replica/bandwidth-simulation.ts')).BandwidthSimulation) },
  queues: { share: 12, load: async () => seedRunner((await import('./queue/queue-simulation.ts')).QueueSimulation) },
  'memory-queues': { share: 12, load: async () => seedRunner((await import('./queue/memory-simulation.ts')).MemoryQueueSimulation) },
  kafka: { share: 12, load: async () => seedRunner((await import('./kafka/kafka-simulation.ts')).KafkaSimulation) },
  shared: { share: 12, load: async () => seedRunner((await import('./kafka/kafka-simulation.ts')).SharedKafkaSimulation) },
  'memory-topics': { share: 12, load: async () => seedRunner((await import('./kafka/memory-simulation.ts')).MemoryTopicSimulation) },
  groups: { share: 12, load: async () => seedRunner((await import('./group/group-simulation.ts')).GroupSimulation) },
  external: { share: 12, load: async () => seedRunner((await import('./external/external-simulation.ts')).ExternalSimulation) },
  links: { share: 12, load: async () => seedRunner((await import('./link/link-simulation.ts')).LinkSimulation) },
  'stripe-splits': {
    share: 12,
    load: async () => seedRunner((await import('./stripe-split/stripe-split-simulation.ts')).StripeSplitSimulation),
  },
  restores: { share: 5, load: async () => seedRunner((await operated()).RestoreSimulation) },
  handovers: { share: 12, load: async () => seedRunner((await operated()).HandoverSimulation) },
  operations: { share: 3, load: async () => seedRunner((await operated()).MixedOperationSimulation) },
  'kafka-operations': { share: 12, load: async () => seedRunner((await operated()).KafkaOperationSimulation) },
  'group-operations': { share: 12, load: async () => seedRunner((await operated()).GroupOperationSimulation) },
  'external-operations': { share: 12, load: async () => seedRunner((await operated()).ExternalOperationSimulation) },
  'tenant-archives': { share: 12, load: async () => seedRunner((await operated()).TenantArchiveSimulation) },
  points: { share: 5, load: async () => seedRunner((await import('./points/point-simulation.ts')).PointSimulation) },
} satisfies Record<string, Entry>

export type SimulationName = keyof typeof SIMULATIONS
