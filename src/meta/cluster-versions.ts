// SPDX-License-Identifier: Apache-2.0
// What an upgrade needs of the root group.
import type { Release } from '#base/compatibility/table'

export interface MemberVersions {
  /** The members whose programs limit the cluster version: all but a minority of founders that have never started. */
  readonly members: readonly number[]
  /** Members that last started on an older program. */
  readonly older: readonly number[]
  /** Members that are still joining. */
  readonly unregistered: readonly number[]
}

export interface ClusterVersions {
  readonly clusterVersion: number
  /** The version of the release that created the installation, or 0 if it recorded none. */
  readonly createdAtVersion: number
  /** The release that can take over again. Undefined once the upgrade is finalized, and in a new installation. */
  readonly rollbackTarget: Release | undefined
  readonly upgradeTimer: {
    elapsedMs(): Promise<number>
    advance(byMs: number): Promise<void>
    reset(): Promise<void>
  }
  /** Raises the cluster version to the floor, if it is below. That needs no registration. */
  raiseToFloor(): Promise<void>
  finalize(): Promise<void>
  memberVersions(): Promise<MemberVersions>
}
