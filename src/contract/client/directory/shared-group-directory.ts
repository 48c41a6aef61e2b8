// SPDX-License-Identifier: Apache-2.0
// The admin view of shared subscriptions.
import type { LogBacklog } from './session-directory.ts'

export interface SharedGroup {
  /** '$share/GROUP/FILTER' */
  readonly name: string
  readonly group: string
  readonly filter: string
  /** Counts of online and offline members. */
  readonly connected: number
  readonly away: number
  /** Dispatched but unacknowledged QoS 1 and 2 messages. */
  readonly inFlight: number
  /** Messages not yet dispatched, by log. */
  readonly backlog: readonly LogBacklog[]
}

export interface SharedGroupPage {
  /** Sorted by name. */
  readonly groups: readonly SharedGroup[]
  /** The `after` value for the next page; undefined on the last. */
  readonly next: string | undefined
  /** Groups on all pages. */
  readonly total: number
  /** Unresponsive nodes; the groups that they dispatch are omitted. */
  readonly missing?: readonly number[]
}

export interface SharedGroupDirectory {
  page(after: string | undefined, limit: number): Promise<SharedGroupPage>
}
