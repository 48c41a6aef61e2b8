// SPDX-License-Identifier: Apache-2.0
// What the parts that look after archives have in common.
import type { Ports } from '#base/port/ports'
import type { LogDescription, LogId } from '#contract/client/engine-client'
import type { Archives } from '#contract/client/pack-store'
import type { Stripe } from '../log/stripe.ts'
import type { ArchiveAccess } from './archive-access.ts'
import type { ArchivePlan } from './archive-plan.ts'
import type { PackReads } from './pack/pack-reads.ts'

/** The logs of a node. */
export interface ArchivedLogs {
  readonly all: readonly Stripe[]
  get(log: LogId): Stripe | undefined
  describe(log: LogId): LogDescription | undefined
}

export interface ArchiveContext extends Pick<Ports, 'kv' | 'clock' | 'logger' | 'random' | 'probe'> {
  readonly archives: Archives
  readonly access: ArchiveAccess
  readonly packs: PackReads
  readonly logs: ArchivedLogs
  /** In force now. Another object whenever the settings have changed. */
  readonly plan: () => ArchivePlan
  /** What the names of this cluster's objects begin with. Rejects while the metadata can't be asked. */
  readonly owner: () => Promise<string>
  readonly isStopping: () => boolean
}
