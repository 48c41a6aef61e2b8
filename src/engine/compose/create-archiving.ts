// SPDX-License-Identifier: Apache-2.0
// Connects archiving to the engine's logs, catalogue and scrubber.

import type { LogId, StorageType } from '#contract/client/engine-client'
import type { TopicResolver } from '#contract/topic/topic-resolver'
import type { Allowances } from '../archive/allowances.ts'
import { type ArchiveOptions, Archiving, type ArchivingPorts } from '../archive/archiving.ts'
import type { LostLog } from '../archive/lost/lost-logs.ts'
import type { QueuePolicies } from '../archive/queue/queue-packing.ts'
import type { DynamicLogs } from '../catalogue/dynamic-logs.ts'
import { isQueueLogName, stripeNamed } from '../catalogue/dynamic-stripe.ts'
import type { LogTable } from '../catalogue/log-table.ts'
import { partitionNamed } from '../catalogue/partition-name.ts'
import type { EngineCluster } from '../cluster/engine-cluster.ts'
import type { EngineMeta } from '../engine-options.ts'
import type { ExternalStores } from '../external/external-stores.ts'
import type { Payloads } from '../log/read/payloads.ts'
import type { Unpacker } from '../log/read/unpacker.ts'
import type { StripeMetrics } from '../log/stripe-metrics.ts'
import { unqualified } from '../log/tenant-name.ts'
import type { Maintenance } from '../maintenance/maintenance.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'

export interface ArchivingWiring {
  readonly table: LogTable
  readonly topics: TopicResolver
  readonly logs: () => DynamicLogs
  readonly meta: EngineMeta
  readonly partitions: PartitionRegistry
  readonly queues: QueuePolicies
  readonly unpacker: Unpacker
  readonly payloads: Payloads
  readonly stores: ExternalStores
  readonly allowances: Allowances
  readonly metricsOf: (storage: StorageType) => StripeMetrics
}

export function createArchiving(
  ports: ArchivingPorts,
  options: ArchiveOptions,
  deps: ArchivingWiring,
  { scrubber }: Maintenance,
  cluster: () => EngineCluster | undefined,
): Archiving {
  const { table, meta, partitions, unpacker, payloads, stores, metricsOf } = deps
  return new Archiving({ ...ports, logger: ports.logger.scope('archive') }, options, {
    logs: table,
    topics: deps.topics,
    catalogue: {
      firstDynamicId: () => table.firstDynamicId,
      idOf: (storage, name) => table.idOf(storage, name),
      createSuccessor: (lost) => createSuccessor(deps.logs(), lost),
    },
    queues: deps.queues,
    unpacker,
    stores,
    allowances: deps.allowances,
    payloads: { resolve: (batches) => payloads.resolve(batches), verify: (archive) => stores.verified(archive) },
    policyOf: (log) => partitions.policyOf(log),
    onCorruption: (log, from) => scrubber.examine(log, from),
    catchUp: async (log) => cluster()?.requireCaughtUp([log]),
    metricsOf: ({ storage }) => metricsOf(storage),
    cleanupOf: (log) => {
      if (table.holdsQueues(log)) return undefined
      if (table.describe(log)?.partition === undefined) return 'delete'
      const policy = partitions.policyOf(log)
      if (policy?.compaction === undefined) return policy && 'delete'
      return policy.maxAgeMs > 0 || policy.maxBytes > 0 ? 'compact,delete' : 'compact'
    },
    removedLogs: async () => {
      const { logs, nextId } = await meta.logs()
      const known = new Set(logs.map(({ id }) => id))
      return (log) => log >= table.firstDynamicId && log < nextId && !known.has(log)
    },
  })
}

async function createSuccessor(logs: DynamicLogs, { storage, name, replicas }: LostLog): Promise<LogId | undefined> {
  if (isQueueLogName(name)) return await logs.createQueueLog(name)
  const partition = partitionNamed(name)
  if (partition !== undefined) return await logs.createPartition(unqualified(name).tenant, partition, replicas)
  return stripeNamed(name) === undefined ? logs.obtain(storage, name) : await logs.createStripe(storage, name)
}
