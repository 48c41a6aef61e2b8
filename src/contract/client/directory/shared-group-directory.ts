// SPDX-License-Identifier: Apache-2.0
// Shared groups, for those who operate the brokers.
import type { LogBacklog } from './session-directory.ts'

export interface SharedGroup {
  /** '$share/GROUP/FILTER' */
  readonly name: string
  readonly group: string
  readonly filter: string
  /** Members whose client is connected, and those whose client is away. */
  readonly connected: number
  readonly away: number
  /** Messages of QoS 1 and 2 that were given to a member and are not finished. */
  readonly inFlight: number
  /** Logs in which something waits that was given to nobody yet. */
  readonly backlog: readonly LogBacklog[]
}

export interface SharedGroupPage {
  /** By name. */
  readonly groups: readonly SharedGroup[]
  /** Name behind which the next page begins; undefined on the last one. */
  readonly next: string | undefined
  /** Groups on all pages. */
  readonly total: number
  /** Nodes that did not answer: groups that they hand out are not here. */
  readonly missing?: readonly number[]
}

export interface SharedGroupDirectory {
  page(after: string | undefined, limit: number): Promise<SharedGroupPage>
}
