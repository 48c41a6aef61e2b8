// SPDX-License-Identifier: Apache-2.0
// What replica placement asks about the logs of all tenants.

import type { Redundancy } from '#contract/client/cluster/log-catalogue'
import type { ChangedFactor } from '#contract/client/cluster/placement-admin'
import type { LogDescription, LogId } from '#contract/client/engine-client'
import { STRIPE_REPLICAS } from '#contract/client/stripe-set'
import type { DynamicLogs } from '../catalogue/dynamic-logs.ts'
import type { LogTable } from '../catalogue/log-table.ts'
import type { EngineClusterOptions } from '../cluster/engine-cluster.ts'
import { tenantOf } from '../log/tenant-name.ts'
import type { RetentionPlans } from '../maintenance/retention-plans.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import type { Partitions } from '../partition/partitions.ts'

export interface PlacementDeps {
  readonly table: LogTable
  readonly logs: Pick<DynamicLogs, 'redundancyOf'>
  readonly partitions: Pick<Partitions, 'replicaSetOf'>
  readonly policies: Pick<PartitionRegistry, 'policyOf'>
  readonly retention: Pick<RetentionPlans, 'hasSettings'>
  /** Undefined on a standalone node. */
  readonly peers: Pick<EngineClusterOptions, 'replicas' | 'routes'> | undefined
}

export class LogPlacement {
  readonly #deps: PlacementDeps

  constructor(deps: PlacementDeps) {
    this.#deps = deps
  }

  describe(log: LogId): LogDescription | undefined {
    return this.#deps.table.describe(log)
  }

  knowsLeader(log: LogId): boolean {
    return this.#deps.partitions.replicaSetOf(log).leader !== undefined
  }

  /** A partition's initial replication factor. Undefined for other logs, and for a partition created on a standalone node. */
  chosenReplicasOf(log: LogId): number | undefined {
    return this.describe(log)?.partition && this.#deps.logs.redundancyOf(log)?.replicas
  }

  /** Known only for a partition that is stored on this node. */
  changedFactorOf(log: LogId): ChangedFactor | undefined {
    return this.#deps.policies.policyOf(log)?.factor
  }

  /** The redundancy that a log should have. Undefined on a standalone node. */
  redundancyOf(log: LogId, chosen = this.chosenReplicasOf(log)): Redundancy | undefined {
    const { peers, logs, partitions } = this.#deps
    if (peers === undefined || !this.#lacksSettings(log)) return peers?.replicas.ofLog(this.describe(log) ?? {}, chosen)
    // The log stays as it is. Its settings may have changed since its creation, and it may have lost a voter.
    const created = logs.redundancyOf(log)?.replicas ?? STRIPE_REPLICAS
    const voters = partitions.replicaSetOf(log).replicas.length || created
    const replicas = chosen ?? (voters === 1 ? 1 : Math.max(created, STRIPE_REPLICAS))
    return { replicas, copies: replicas === 1 && peers.routes.hasOneCopy(log) ? 1 : undefined }
  }

  /** Whether `redundancyOf` is certain enough to remove voters. `isSettled` says so of the cluster's settings. */
  mayShrink(log: LogId, isSettled: boolean): boolean {
    return this.chosenReplicasOf(log) !== undefined || (isSettled && !this.#lacksSettings(log))
  }

  /** Whether the log follows topic settings that this process has not been given. */
  #lacksSettings(log: LogId): boolean {
    const description = this.describe(log)
    return description?.topic !== undefined && !this.#deps.retention.hasSettings(tenantOf(description))
  }
}
