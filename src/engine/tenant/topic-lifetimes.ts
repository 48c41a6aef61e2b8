// SPDX-License-Identifier: Apache-2.0
// Asks a log's leader how long each size limit lets a topic's messages live there. The leader answers, because a limit covers the
// replicas of one node.
import { arrayOf, isString } from '#base/text/json-shape'
import type { ScopedLifetime, SizeScope } from '#contract/topic/lifetime'
import type { LogQueries, LogQuery } from '../catalogue/log-queries.ts'
import type { LogTable } from '../catalogue/log-table.ts'
import { lifetimeUnder, type SizeBudget } from '../log/maintenance/size-budget.ts'
import type { Stripe } from '../log/stripe.ts'
import type { StripeMachine } from '../log/stripe-machine.ts'
import { tenantOf } from '../log/tenant-name.ts'
import type { Maintenance } from '../maintenance/maintenance.ts'
import type { RetentionPlans } from '../maintenance/retention-plans.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import type { SharedPartitions } from '../partition/shared/shared-partitions.ts'
import type { StorageQuotas } from './storage-quotas.ts'

export interface LifetimeDeps {
  readonly table: LogTable
  readonly retention: RetentionPlans
  readonly maintenance: Maintenance
  readonly partitions: PartitionRegistry
  readonly sharedPartitions: SharedPartitions
  readonly quotas: StorageQuotas
}

export type LifetimeQuery = LogQuery<[topic: string, scopes: readonly SizeScope[]], readonly ScopedLifetime[]>

export function defineLifetimeQuery(queries: LogQueries, deps: LifetimeDeps): LifetimeQuery {
  const measure = async ({ machine }: Stripe, topic: string, scopes: readonly SizeScope[]): Promise<readonly ScopedLifetime[]> => {
    const lifetimes: ScopedLifetime[] = []
    // An external log has only pointers, whose size no limit counts.
    if (machine.stored === undefined || machine.tables.intake.end > 0) return lifetimes
    machine.requireLocal(machine.start)
    for (const scope of scopes)
      for (const budget of await budgetsOf(deps, machine, topic, scope)) {
        const lifetime = budget && lifetimeUnder(budget)
        if (lifetime !== undefined) lifetimes.push({ ...lifetime, scope })
      }
    return lifetimes
  }
  return queries.define('topicLifetimes', [isString, arrayOf(isString)], measure, 'toLeader')
}

async function budgetsOf(
  { table, retention, maintenance, partitions, sharedPartitions, quotas }: LifetimeDeps,
  machine: StripeMachine,
  topic: string,
  scope: SizeScope,
): Promise<readonly (SizeBudget | undefined)[]> {
  const { log } = machine
  const description = table.describe(log)
  if (description === undefined || !retention.hasSettings(tenantOf(description))) return []
  const plan = retention.of(tenantOf(description))
  switch (scope) {
    case 'topic':
      return [await (description.topic === undefined ? maintenance.budgetOfTopic(log, topic) : plan.budgetOfDedicated(log))]
    case 'shared':
      return [await plan.budgetOfStripes(machine)]
    case 'kept':
      return [await plan.budgetOfPrefixes(machine.storage)]
    case 'partition':
      return description.holdsPartitions ? await sharedPartitions.budgetsOf(log, topic) : [await partitions.retentionOf(log)?.budget()]
    case 'tenant':
      return [await quotas.budgetOf(tenantOf(description))]
    default:
      return []
  }
}
