// SPDX-License-Identifier: Apache-2.0
// Which members of the cluster run a broker or an engine, as the local replica of the metadata knows it.

export type ServingRole = 'broker' | 'engine'

export interface ClusterRoster {
  hasRole(node: number, role: ServingRole): boolean
  /** All members with the role, in ascending order. */
  members(role: ServingRole): readonly number[]
  /** The members with the role that have finished starting and are not fenced, in ascending order. */
  serving(role: ServingRole): readonly number[]
  /** Whether the member has served and is fenced now. */
  isDown(node: number): boolean
}
