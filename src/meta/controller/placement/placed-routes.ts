// SPDX-License-Identifier: Apache-2.0
// Implements GroupRoutes on the placement table.
import { must } from '#base/assert'
import type { Component } from '#base/component'
import { isBrokerNode } from '#base/node-kind'
import type { NodeId } from '#base/port/peer-transport'
import type { Founders, GroupRoutes, ReplicaStart } from '#contract/client/cluster/group-routes'
import type { NodeProfiles } from '../node-profiles.ts'
import { hostsIn } from './assignment.ts'
import { rotationOf } from './before-placement.ts'
import type { PlacementTable } from './placement-table.ts'

export class PlacedRoutes implements GroupRoutes {
  readonly #self: NodeId
  readonly #foundersOf: (group: number) => Founders
  readonly #listeners: ((group: number | undefined) => void)[] = []
  /** Undefined until loaded. */
  #source: { readonly table: PlacementTable; readonly nodes: NodeProfiles } | undefined

  /** `foundersOf` gives the initial membership of a group that is created with the cluster. */
  constructor(self: NodeId, foundersOf: (group: number) => Founders) {
    this.#self = self
    this.#foundersOf = foundersOf
  }

  /** Returns the component that loads the routes. The tables come from the meta service, which itself needs the routes. */
  follow(table: PlacementTable, nodes: NodeProfiles): Component {
    const start = async (): Promise<void> => {
      await nodes.load(() => this.#notify(undefined))
      await table.load((group) => this.#notify(group))
      this.#source = { table, nodes }
      this.#notify(undefined)
    }
    return { name: 'routes', start, stop: async () => {} }
  }

  get isPlaced(): boolean {
    return this.#source?.table.state !== undefined
  }

  hostsOf(group: number): readonly NodeId[] {
    const known = this.#source?.table.groups.get(group)
    if (this.#source === undefined || known === undefined) return []
    const assignment = this.#source.table.assignmentOf(group)
    return assignment === undefined ? rotationOf(known, this.#source.nodes) : hostsIn(assignment)
  }

  replicaOf(group: number, founders = this.#foundersOf(group)): ReplicaStart | undefined {
    const assignment = must(this.#source, 'the routes are loaded before replicas are opened').table.assignmentOf(group)
    if (assignment === undefined) return this.isPlaced && isBrokerNode(this.#self) ? undefined : founders
    if (!hostsIn(assignment).includes(this.#self)) return undefined
    const joined = assignment.joined.find(({ node }) => node === this.#self)
    return joined === undefined ? founders : { voters: [], learners: [], votesFrom: joined.index, term: joined.term }
  }

  watch(changed: (group: number | undefined) => void): void {
    this.#listeners.push(changed)
  }

  #notify(group: number | undefined): void {
    if (this.#source !== undefined) for (const listener of this.#listeners) listener(group)
  }
}
