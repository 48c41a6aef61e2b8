// SPDX-License-Identifier: Apache-2.0
// Implements GroupRoutes from the local replica of the root metadata group.
import { must } from '#base/assert'
import { PeriodicTask } from '#base/async/periodic-task'
import type { Component } from '#base/component'
import { isBrokerNode } from '#base/node-kind'
import type { Clock } from '#base/port/clock'
import type { NodeId } from '#base/port/peer-transport'
import type { Founders, GroupRoutes, ReplicaStart } from '#contract/client/cluster/group-routes'
import { PLACEMENT_SINCE } from '../../program-version.ts'

/** Whether broker-only nodes are clients of the logs. */
const PLACES_LOGS: boolean = true

const ROUND_MS = 100

/** Whether broker-only nodes are clients of the data and offset groups. */
const PLACES_META_GROUPS: boolean = false

export interface PlacedRoutesOptions {
  readonly self: NodeId
  readonly isLog: (group: number) => boolean
  /** The initial membership of a group that is created with the cluster. */
  readonly foundersOf: (group: number) => Founders
}

export interface RouteSource {
  load(): Promise<void>
  clusterVersion(): Promise<number>
  hostsOf(group: number): readonly NodeId[]
  /** Changes whenever the hosts may have. */
  fingerprint(): string
}

export class PlacedRoutes implements GroupRoutes {
  readonly #options: PlacedRoutesOptions
  readonly #listeners: ((group: number | undefined) => void)[] = []
  #source: RouteSource | undefined
  #isPlaced = false

  constructor(options: PlacedRoutesOptions) {
    this.#options = options
  }

  /** Returns the component that loads the routes and keeps them current. */
  follow(clock: Clock, source: RouteSource): Component {
    let known = ''
    const refresh = async (): Promise<void> => {
      this.#isPlaced ||= (await source.clusterVersion()) >= PLACEMENT_SINCE
      const current = `${this.#isPlaced} ${source.fingerprint()}`
      if (current === known) return
      known = current
      this.#source = source
      for (const listener of this.#listeners) listener(undefined)
    }
    const rounds = new PeriodicTask(clock, ROUND_MS, refresh)
    const start = async (): Promise<void> => {
      await source.load()
      await refresh()
      rounds.start()
    }
    return { name: 'routes', start, stop: async () => rounds.stop() }
  }

  get isPlaced(): boolean {
    return this.#isPlaced
  }

  /** Whether broker-only nodes replicate the group. */
  includesBrokers(group: number): boolean {
    return !(this.#isPlaced && (this.#options.isLog(group) ? PLACES_LOGS : PLACES_META_GROUPS))
  }

  hostsOf(group: number): readonly NodeId[] {
    return this.#source?.hostsOf(group) ?? []
  }

  replicaOf(group: number, founders?: Founders): ReplicaStart | undefined {
    must(this.#source, 'the routes are loaded before replicas are opened')
    const { self, foundersOf } = this.#options
    return isBrokerNode(self) && !this.includesBrokers(group) ? undefined : (founders ?? foundersOf(group))
  }

  watch(changed: (group: number | undefined) => void): void {
    this.#listeners.push(changed)
  }
}
