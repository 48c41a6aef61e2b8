// SPDX-License-Identifier: Apache-2.0
// Tracks the brokers and engines that are serving, and assigns each data group's duties (wills, session expiry, delayed messages) to one node.
//
// A node records its incarnation in a cluster table once it has started, and counts as serving until that incarnation is fenced or the node leaves. Every node
// derives the assignment from this replicated state, so failover needs no messages of its own. While replicas differ, two nodes may act for one group, as two
// leaders may: the logs deduplicate by sequence, and session writes are fenced by epoch (D-036).

import { PeriodicTask } from '#base/async/periodic-task'
import type { Component } from '#base/component'
import { ignoreFailure } from '#base/error'
import { hasLogs } from '#base/node-kind'
import type { Clock } from '#base/port/clock'
import type { NodeId } from '#base/port/peer-transport'
import { rendezvousOwner } from '#base/rendezvous'
import type { ClusterLiveness } from '#contract/client/cluster/cluster-liveness'
import type { ClusterRoster, ServingRole } from '#contract/client/cluster/cluster-roster'
import type { ClusterTable, ClusterTables } from '#contract/client/cluster/cluster-table'

const ROUND_MS = 1_000

export interface RosterView {
  readonly self: NodeId
  readonly liveness: Pick<ClusterLiveness, 'incarnation' | 'isFenced'>
  readonly members: () => readonly NodeId[]
  readonly rolesOf: (node: NodeId) => readonly string[]
  /** Whether this node leads the root metadata group. */
  readonly leads: () => boolean
}

export interface DutyGroup {
  readonly id: number
  readonly isLeader: boolean
  /** 0 while no leader is known. */
  readonly leader: NodeId
}

export class Roster implements Component, ClusterRoster {
  readonly name = 'roster'
  readonly #view: RosterView
  /** The boot epoch under which each node last served, by node id. */
  readonly #epochs: ClusterTable<number>
  readonly #rounds: PeriodicTask

  /** Must start after the node's broker and engine. */
  constructor(clock: Clock, tables: ClusterTables, view: RosterView) {
    this.#view = view
    this.#epochs = tables.table('roster', (value) => (typeof value === 'number' ? value : undefined))
    this.#rounds = new PeriodicTask(clock, ROUND_MS, () => this.#update().catch(ignoreFailure))
  }

  async start(): Promise<void> {
    await this.#epochs.watch(() => undefined)
    await this.#update().catch(ignoreFailure)
    this.#rounds.start()
  }

  async stop(): Promise<void> {
    this.#rounds.stop()
  }

  hasRole(node: NodeId, role: ServingRole): boolean {
    return this.#view.rolesOf(node).includes(role)
  }

  members(role: ServingRole): readonly NodeId[] {
    return this.#view
      .members()
      .filter((node) => this.hasRole(node, role))
      .sort((a, b) => a - b)
  }

  serving(role: ServingRole): readonly NodeId[] {
    return this.members(role).filter((node) => this.#epochs.entries.has(String(node)) && !this.isDown(node))
  }

  isDown(node: NodeId): boolean {
    const bootEpoch = this.#epochs.entries.get(String(node))
    return bootEpoch !== undefined && this.#view.liveness.isFenced({ node, bootEpoch })
  }

  /** Whether this node has the group's duties. A leader that can publish keeps them; those of a meta-only leader go to a serving broker. */
  hasDutiesOf({ id, isLeader, leader }: DutyGroup): boolean {
    const { self, rolesOf } = this.#view
    if (leader === 0 || hasLogs(rolesOf(leader))) return isLeader
    const brokers = this.serving('broker')
    return brokers.length > 0 && rendezvousOwner(brokers, String(id)) === self
  }

  /** Records the current incarnation, which changes when a fenced node registers again. The leader also removes former members. */
  async #update(): Promise<void> {
    const { self, liveness, members, rolesOf, leads } = this.#view
    const { bootEpoch } = liveness.incarnation
    const isServing = hasLogs(rolesOf(self)) && members().includes(self)
    if (isServing && this.#epochs.entries.get(String(self)) !== bootEpoch) await this.#epochs.put(String(self), bootEpoch)
    if (!leads()) return
    for (const name of [...this.#epochs.entries.keys()]) if (!members().includes(Number(name))) await this.#epochs.remove(name)
  }
}
