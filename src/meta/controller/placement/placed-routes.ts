// SPDX-License-Identifier: Apache-2.0
// Implements GroupRoutes on the placement table.
//
// A node that lags in the root group may see a replica's release after the group has taken it back, and must not delete the entries that
// it has acknowledged since. A running replica is therefore given up only if a linearizable read shows it unlisted, and its log has not
// advanced since before that read.
import { must } from '#base/assert'
import { PeriodicTask } from '#base/async/periodic-task'
import type { Component } from '#base/component'
import { ignoreFailure } from '#base/error'
import { isBrokerNode } from '#base/node-kind'
import type { Clock } from '#base/port/clock'
import type { NodeId } from '#base/port/peer-transport'
import type { Founders, GroupRoutes, ReplicaStart } from '#contract/client/cluster/group-routes'
import type { NodeProfiles } from '../node-profiles.ts'
import { hostsIn } from './assignment.ts'
import { rotationOf } from './before-placement.ts'
import type { PlacementTable } from './placement-table.ts'

const CONFIRM_INTERVAL_MS = 100

/** Returns a value that changes whenever the log of the local replica advances, or undefined if no replica is running. */
type ProgressOf = (group: number) => string | undefined

export class PlacedRoutes implements GroupRoutes {
  readonly #self: NodeId
  readonly #foundersOf: (group: number) => Founders
  readonly #listeners: ((group: number | undefined) => void)[] = []
  /** The replicas that this node was told to run, and those of them whose release awaits confirmation. */
  readonly #hosted = new Map<number, ReplicaStart>()
  readonly #unlisted = new Set<number>()
  /** The progress of unlisted replicas before the read that confirmed their release. */
  readonly #releasedAt = new Map<number, string | undefined>()
  #progressOf: ProgressOf = () => undefined
  #confirmations: PeriodicTask | undefined
  /** Undefined until loaded. */
  #source: { readonly table: PlacementTable; readonly nodes: NodeProfiles } | undefined

  /** `foundersOf` gives the initial membership of a group that is created with the cluster. */
  constructor(self: NodeId, foundersOf: (group: number) => Founders) {
    this.#self = self
    this.#foundersOf = foundersOf
  }

  /** Returns the component that loads the routes. The tables come from the meta service, which itself needs the routes. */
  follow(table: PlacementTable, nodes: NodeProfiles, clock: Clock, progressOf: ProgressOf): Component {
    this.#progressOf = progressOf
    this.#confirmations = new PeriodicTask(clock, CONFIRM_INTERVAL_MS, () => this.#confirmReleases(table).catch(ignoreFailure))
    const start = async (): Promise<void> => {
      await nodes.load(() => this.#notify(undefined))
      await table.load(
        (group) => this.#notify(group),
        (group) => this.#forget(group),
      )
      this.#source = { table, nodes }
      this.#notify(undefined)
    }
    const stop = async (): Promise<void> => {
      this.#confirmations?.stop()
      this.#confirmations = undefined
    }
    return { name: 'routes', start, stop }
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

  hasOneCopy(group: number): boolean {
    return this.#source?.table.assignmentOf(group)?.copies === 1
  }

  replicaOf(group: number, founders = this.#foundersOf(group)): ReplicaStart | undefined {
    const assignment = must(this.#source, 'the routes are loaded before replicas are opened').table.assignmentOf(group)
    if (assignment === undefined) return this.isPlaced && isBrokerNode(this.#self) ? undefined : founders
    if (!hostsIn(assignment).includes(this.#self)) return this.#untilReleased(group)
    const joined = assignment.joined.find(({ node }) => node === this.#self)
    const start = joined === undefined ? founders : { voters: [], learners: [], votesFrom: joined.index, term: joined.term }
    this.#hosted.set(group, start)
    this.#unlisted.delete(group)
    this.#releasedAt.delete(group)
    return start
  }

  watch(changed: (group: number | undefined) => void): void {
    this.#listeners.push(changed)
  }

  #untilReleased(group: number): ReplicaStart | undefined {
    const start = this.#hosted.get(group)
    if (start === undefined) return undefined
    if (this.#releasedAt.has(group)) {
      const progress = this.#progressOf(group)
      if (progress === undefined) this.#forget(group)
      if (progress === undefined || progress === this.#releasedAt.get(group)) return undefined
    }
    this.#unlisted.add(group)
    if (this.#confirmations?.isRunning === false) this.#confirmations.start()
    return start
  }

  async #confirmReleases(table: PlacementTable): Promise<void> {
    const before = Array.from(this.#unlisted, (group) => ({ group, progress: this.#progressOf(group) }))
    await table.upToDate()
    for (const { group, progress } of before) {
      if (!this.#unlisted.delete(group)) continue
      this.#releasedAt.set(group, progress)
      this.#notify(group)
    }
    if (this.#unlisted.size === 0) this.#confirmations?.stop()
  }

  #forget(group: number): void {
    this.#hosted.delete(group)
    this.#releasedAt.delete(group)
  }

  #notify(group: number | undefined): void {
    if (group !== undefined && this.#source?.table.groups.has(group) === false) this.#forget(group)
    if (this.#source !== undefined) for (const listener of this.#listeners) listener(group)
  }
}
