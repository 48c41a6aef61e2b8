// SPDX-License-Identifier: Apache-2.0
// What an engine reports to the cluster about its disk space.
import type { TenantId } from '../../record/tenant.ts'
import type { DurableReader } from '../retention-holds.ts'

/** Bound one node's announcement. */
export const REFUSED_FILTERS_MAX = 64
export const REFUSED_FILTER_CHARS_MAX = 256

/** Topics that may store nothing more, because their unread messages fill a disk. */
export interface RefusedFilter {
  readonly tenant: TenantId
  readonly filter: string
  /** The filter is the name of a Kafka topic. Other filters concern the messages of the other protocols. */
  readonly isPartitioned: boolean
}

export interface DiskPressure {
  /** The node can only get more space by dropping messages that a reader wants. */
  readonly isShort: boolean
  /** The node's queues may not grow. */
  readonly blocksQueues: boolean
  readonly refused: readonly RefusedFilter[]
}

/** An estimate of what one reader holds on a node's disk. Readers may hold the same bytes. */
export interface ReaderBacklog extends Omit<DurableReader, 'maxAgeMs'> {
  readonly tenant: TenantId
  readonly bytes: number
  readonly filters: readonly string[]
  /** Whether publishers to some of these topics are refused. */
  readonly isRefusing: boolean
}
