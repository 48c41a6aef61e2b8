// SPDX-License-Identifier: Apache-2.0
// Dependencies shared by the archiving components.

import type { Ports } from '#base/port/ports'
import type { LogDescription, LogId } from '#contract/client/engine-client'
import type { Archives } from '#contract/client/pack-store'
import type { PartitionRetentionPolicy } from '#contract/client/partition-client'
import type { Stripe } from '../log/stripe.ts'
import type { Allowances } from './allowances.ts'
import type { ArchiveAccess } from './archive-access.ts'
import type { ArchivePlan } from './archive-plan.ts'
import type { PackReads } from './pack/pack-reads.ts'

/** The logs of a node. */
export interface ArchivedLogs {
  readonly all: readonly Stripe[]
  get(log: LogId): Stripe | undefined
  describe(log: LogId): LogDescription | undefined
}

/** How a log loses records, named like Kafka's `cleanup.policy`. With 'compact' alone, the last value of a key never expires. */
export type CleanupPolicy = 'delete' | 'compact' | 'compact,delete'

export interface ArchiveContext extends Pick<Ports, 'kv' | 'clock' | 'logger' | 'random' | 'probe'> {
  readonly archives: Archives
  readonly access: ArchiveAccess
  readonly packs: PackReads
  readonly logs: ArchivedLogs
  readonly allowances: Allowances
  /** Undefined while the settings of the log's tenant, or of a partition's topic, are not known, and for a queue log. */
  readonly cleanupOf: (log: LogId) => CleanupPolicy | undefined
  /** Undefined for a log that is no partition. */
  readonly policyOf: (log: LogId) => PartitionRetentionPolicy | undefined
  /** The current plan of the log's tenant. Its identity changes whenever the settings change. */
  readonly plan: (log: LogId) => ArchivePlan
  /** False while the log's tenant does not run on this node, and once the replica is gone. */
  readonly hasPlan: (log: LogId) => boolean
  /** This cluster's object name prefix. Rejects while the meta service is unavailable. */
  readonly owner: () => Promise<string>
  /** Records from before this time expire only with their pack once their topic has left the archive. 0 in most installations. */
  readonly wholePacksBeforeMs: () => number
  readonly isStopping: () => boolean
}

/** Whether the age limits of `[[topic]]` and `[[archive]]` apply to a log's archived records. */
export const expiresByAge = ({ cleanupOf }: ArchiveContext, log: LogId): boolean => (cleanupOf(log) ?? 'compact') !== 'compact'

/** Whether a log has external records or may get some. Its packs are then the primary copy. */
export function isExternal({ logs, plan }: Pick<ArchiveContext, 'logs' | 'plan'>, log: LogId): boolean {
  const { archive, topic } = logs.describe(log) ?? {}
  if (archive !== undefined || (logs.get(log)?.machine.tables.intake.end ?? 0) > 0) return true
  return topic !== undefined && plan(log).topics.resolve(topic).externalArchive !== undefined
}

/**
 * The Kafka retention of an external partition, which applies to its packs. Undefined for any other log, including a partition that is
 * local now and has an archive: its retention applies to the local copies alone.
 */
export function externalRetentionOf(context: ArchiveContext, log: LogId): PartitionRetentionPolicy | undefined {
  const policy = context.policyOf(log)
  if (policy === undefined || !isExternal(context, log)) return undefined
  const settings = context.plan(log).topics.resolve(context.logs.describe(log)?.topic ?? '')
  return settings.own('archive') === settings.externalArchive ? policy : undefined
}
