// SPDX-License-Identifier: Apache-2.0
// Checks replica moves: a voter never deletes its replica, a node that returns to a group never falls back to an earlier term, and in
// the end every replica belongs to a member.
import { type GroupStatus, membersOf } from '#raft'
import { GROUP } from '../../../../roles/wiring/group-ids.ts'
import { SimFailure, type World } from '../../world/world.ts'
import type { ClusterNode } from '../cluster-node.ts'
import type { BrokerProgram } from './broker-program.ts'

const POLL_MS = 50

interface SeenReplica {
  /** The last term in which the replica followed a leader as a voter. */
  readonly term: number
  readonly isDeleted: boolean
}

export class PlacementChecker {
  readonly counts = new Map<string, number>()
  readonly #world: World
  readonly #nodes: () => readonly ClusterNode<BrokerProgram>[]
  /** By group: the status with the highest applied index so far, whose configuration is committed. */
  readonly #latest = new Map<number, GroupStatus>()
  /** The last observed state, by node and group. */
  readonly #seen = new Map<number, Map<number, SeenReplica>>()
  /** The groups of independent logs, which end with their topics. */
  readonly #independent = new Set<number>()

  constructor(world: World, nodes: () => readonly ClusterNode<BrokerProgram>[]) {
    this.#world = world
    this.#nodes = nodes
    this.#pollLater()
  }

  /** Describes the replicas that are joining their group, or have left it and still exist. */
  unfinishedMoves(): readonly string[] {
    return this.#replicas().flatMap(({ node, groups }) =>
      groups
        .filter(({ id, conf }) => !membersOf(this.#latest.get(id)?.conf ?? conf).includes(node))
        .map(({ id }) => `node ${node} has a replica of group ${id} without being a member`),
    )
  }

  #replicas(): readonly { readonly node: number; readonly groups: readonly GroupStatus[] }[] {
    return this.#nodes().flatMap(({ id, serving, program }) =>
      serving && program !== undefined ? { node: id, groups: [...program.host.replicas.values()].map((group) => group.status()) } : [],
    )
  }

  #pollLater(): void {
    this.#world.schedule('check', undefined, POLL_MS, () => {
      // A node that is still starting can lead too.
      for (const { program } of this.#nodes())
        for (const group of program?.host.replicas.values() ?? [])
          if (group.applied > (this.#latest.get(group.id)?.applied ?? 0)) this.#latest.set(group.id, group.status())
      for (const { id, serving, program } of this.#nodes()) if (serving && program?.hasLogs) this.#forgetRemovedTopics(id, program)
      for (const { node, groups } of this.#replicas()) this.#check(node, groups)
      this.#pollLater()
    })
  }

  #forgetRemovedTopics(node: number, { engine }: BrokerProgram): void {
    for (const { id, topic } of engine.defaultTenant.logs()) if (topic !== undefined) this.#independent.add(GROUP.log + id)
    for (const group of this.#independent)
      if (engine.defaultTenant.describe(group - GROUP.log) === undefined) this.#seen.get(node)?.delete(group)
  }

  #check(node: number, groups: readonly GroupStatus[]): void {
    const seen = this.#seen.get(node) ?? new Map<number, SeenReplica>()
    this.#seen.set(node, seen)
    for (const [group, { term, isDeleted }] of seen) {
      if (isDeleted || groups.some(({ id }) => id === group)) continue
      if (this.isVoter(node, group)) throw new SimFailure(`node ${node} has deleted its replica of group ${group}, in which it votes`)
      seen.set(group, { term, isDeleted: true })
      this.#count(group < GROUP.log ? 'replicas.deleted.meta' : 'replicas.deleted.log')
    }
    for (const { id, term, leader } of groups) {
      const before = seen.get(id) ?? { term: 0, isDeleted: false }
      if (before.isDeleted) this.#count('replicas.returned')
      if (before.isDeleted && term < before.term)
        throw new SimFailure(`node ${node} returns to group ${id} in term ${term}, after voting in term ${before.term}`)
      seen.set(id, { term: leader !== 0 && this.isVoter(node, id) ? term : before.term, isDeleted: false })
    }
  }

  /** Whether the node votes in the latest committed configuration. */
  isVoter(node: number, group: number): boolean {
    const { voters = [], outgoing = [] } = this.#latest.get(group)?.conf ?? {}
    return voters.includes(node) || outgoing.includes(node)
  }

  #count(name: string): void {
    this.counts.set(name, (this.counts.get(name) ?? 0) + 1)
  }
}
