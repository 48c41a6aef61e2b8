// SPDX-License-Identifier: Apache-2.0
// What finalizing an upgrade needs of the root group.
import type { Release } from '#base/compatibility/table'

export interface MemberVersions {
  /** The members whose programs limit the cluster version: all but a minority of founders that have never started. */
  readonly members: readonly number[]
  /** Members that last started on an older program. */
  readonly older: readonly number[]
  /** Members that are still joining. */
  readonly unregistered: readonly number[]
}

/** The stored names of the former behaviours that have ended. */
export interface AdoptionStore {
  /** Resolves when this node knows every adoption from before the call. */
  upToDate(): Promise<void>
  /** Idempotent. Resolves when this node knows the adoption. */
  add(name: string): Promise<void>
}

export interface ClusterVersions {
  readonly adoptions: AdoptionStore
  readonly clusterVersion: number
  /** The release that the installation ran before this one. Undefined once the upgrade is finalized, and in a new installation. */
  readonly rollbackTarget: Release | undefined
  readonly upgradeTimer: {
    elapsedMs(): Promise<number>
    advance(byMs: number): Promise<void>
    reset(): Promise<void>
  }
  finalize(): Promise<void>
  memberVersions(): Promise<MemberVersions>
}
