// SPDX-License-Identifier: Apache-2.0
// Access to one meta group, through a replica on this node or through the group's leader.

import type { KvPair } from '#base/port/kv'
import type { TenantId } from '#contract/record/tenant'
import type { AppliedSignal } from '../../applied-signal.ts'
import type { Proposer } from '../proposer.ts'
import type { StateReads } from '../replica-reads.ts'

/** The counters that every node keeps in memory. They are zero except in data groups. */
export interface StateCounters {
  /** The highest session epoch assigned. */
  readonly epoch: number
  /** The retained totals are those of `default`. */
  readonly retainedCount: number
  readonly retainedBytes: number
}

export const ZERO_COUNTERS: StateCounters = Object.freeze({ epoch: 0, retainedCount: 0, retainedBytes: 0 })

/** Asks for up to `count` retained messages that match a wildcard filter, in topic order. */
export interface RetainedSearch {
  readonly tenant: TenantId
  readonly filter: string
  readonly after: string | undefined
  readonly count: number
  readonly nowMs: number
  /** Returns bodies, including expired ones, instead of unexpired heads. Only for filters of the form `prefix/#`. */
  readonly readsBodies: boolean
}

/** A page that is not the last has at least one pair. */
export interface Page {
  readonly pairs: readonly KvPair[]
  readonly isLast: boolean
}

/**
 * A read sees at least the state of every read, proposal and `readIndex` that completed before it began. Any request may fail with
 * notLeader, and then had no effect.
 */
export interface GroupReplica extends Proposer {
  readonly kv: StateReads
  /** Replaced when a counter changes. Covers this node's completed requests, and may lag behind those of other nodes. */
  readonly counters: StateCounters
  searchRetained(search: RetainedSearch): Promise<Page>
}

export interface GroupAccess extends GroupReplica {
  /** Raised by the local replica. Silent while this node has none. */
  readonly signal: AppliedSignal
  /** Whether requests go to another node. */
  readonly isRemote: boolean
  /** Reads the counters afresh. */
  loadCounters(): Promise<void>
}
