// SPDX-License-Identifier: Apache-2.0
// The rows of the placement table, and their transitions.
//
//   group id -> Assignment        '.state' -> PlacementState

import type { NodeId } from '#base/port/peer-transport'
import type { LogAssignment } from '#contract/client/cluster/placement-admin'
import type { PlacedGroup, ReplicaSet } from './balancer.ts'

/** A point in a group's Raft log. */
export interface LogPoint {
  readonly term: number
  readonly index: number
}

export interface Assignment extends PlacedGroup, Pick<LogAssignment, 'factorRevision'> {
  /** Set for an initial stripe, of which meta-only nodes learn from this row. */
  readonly pool?: string
  /** The end of the log when a replica was last released for deletion. */
  readonly released: LogPoint
  /** The hosts that were added later, with `released` at that time: any of them may have deleted an earlier replica. */
  readonly joined: readonly (LogPoint & { readonly node: NodeId })[]
  /** What cancelling a manual reassignment restores. The group's leader clears it when the move is complete. */
  readonly original?: (ReplicaSet & { readonly isPinned: boolean; readonly replicas?: number }) | undefined
}

export interface PlacementState {
  /** A restored or recovered cluster has a new id, and must not obey the assignments that it inherits. */
  readonly clusterId: string
  /** False until every log that existed before placement began has a row. */
  readonly isAdopted: boolean
}

export type PlacementRow = Assignment | PlacementState

const LOG_START: LogPoint = Object.freeze({ term: 0, index: 0 })

/** Runs for every log in every round, and V8 is slow to add properties after a spread. */
export const firstAssignment = (group: PlacedGroup): Assignment => ({ released: LOG_START, joined: [], ...group })

export const hostsIn = ({ voters, learners, leaving }: Omit<PlacedGroup, 'id' | 'replicas'>): readonly NodeId[] => [
  ...voters,
  ...learners,
  ...leaving,
]

/** Hosts outside the new replica set stay listed until the group's leader releases them. */
export function reassigned(before: Assignment, { voters, learners }: ReplicaSet): Assignment {
  const listed = hostsIn(before)
  const wanted = [...voters, ...learners]
  const added = wanted.filter((node) => !listed.includes(node)).map((node) => ({ node, ...before.released }))
  return { ...before, voters, learners, leaving: listed.filter((node) => !wanted.includes(node)), joined: [...before.joined, ...added] }
}

/** Unlists leaving nodes whose removal from the group was committed before `released`. */
export const withoutHosts = (before: Assignment, nodes: readonly NodeId[], released: LogPoint): Assignment => ({
  ...before,
  leaving: before.leaving.filter((node) => !nodes.includes(node)),
  joined: before.joined.filter(({ node }) => !nodes.includes(node)),
  released,
})

export function readRow(value: unknown): PlacementRow | undefined {
  const { clusterId, isAdopted, id, replicas, voters, learners, leaving, released, joined } = (value ?? {}) as Record<string, unknown>
  if (typeof clusterId === 'string') return { clusterId, isAdopted: isAdopted === true }
  const hasLists = [[id, replicas], voters, learners, leaving].every((list) => Array.isArray(list) && list.every(Number.isInteger))
  return hasLists && Array.isArray(joined) && [released, ...joined].every(isLogPoint) ? (value as Assignment) : undefined
}

function isLogPoint(value: unknown): boolean {
  const { term, index } = (value ?? {}) as Record<string, unknown>
  return Number.isInteger(term) && Number.isInteger(index)
}
