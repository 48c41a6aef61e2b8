// SPDX-License-Identifier: Apache-2.0
// Classifies a log by id, for offline tools such as restore.

import type { LogId, StorageType } from '#contract/client/engine-client'
import { DEFAULT_TENANT } from '#contract/record/tenant'
import { unqualified } from '../log/tenant-name.ts'
import { isQueueLogName, stripeNamed } from './dynamic-stripe.ts'
import { STORAGE_TYPES } from './log-table.ts'
import { partitionNamed, sharedLogNamed } from './partition-name.ts'

export interface LogKind {
  readonly storage: StorageType
  /** False for a tenant's stripe, which is stored like a dedicated log. */
  readonly isStripe: boolean
  readonly isPartition: boolean
  readonly holdsQueues?: true
}

/** `entry` is the log's catalogue entry, if any. Returns undefined for an unknown log. */
export function kindOfLog(
  log: LogId,
  stripes: number,
  entry: { readonly storage: StorageType; readonly topic: string } | undefined,
): LogKind | undefined {
  const storage = STORAGE_TYPES[Math.floor(log / stripes)]
  if (storage !== undefined) return { storage, isStripe: true, isPartition: false }
  return (
    entry && {
      storage: entry.storage,
      isStripe:
        unqualified(entry.topic).tenant === DEFAULT_TENANT && (stripeNamed(entry.topic) ?? sharedLogNamed(entry.topic)) !== undefined,
      isPartition: partitionNamed(entry.topic) !== undefined,
      ...(isQueueLogName(entry.topic) && { holdsQueues: true }),
    }
  )
}
