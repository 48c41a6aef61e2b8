// SPDX-License-Identifier: Apache-2.0
// A cut: views of many Raft groups that their hosts open at nearly the same time, and hold until the backup has read them.
import { PeriodicTask } from '#base/async/periodic-task'
import { groupBy } from '#base/collection/group-by'
import { ignoreFailure } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { GroupId, NodeId } from '#raft'
import type { GroupSource } from './group-exporter.ts'
import { HOLD_MS } from './held-views.ts'

export interface Host {
  readonly node: NodeId
  readonly source: GroupSource
}

export class Cut {
  readonly id: string
  readonly #holders = new Map<GroupId, Host>()
  /** Every host that was asked, since a call that failed may still have opened views. */
  readonly #hosts = new Map<NodeId, Host>()
  readonly #renewal: PeriodicTask

  constructor(clock: Clock, id: string) {
    this.id = id
    this.#renewal = new PeriodicTask(clock, HOLD_MS / 4, () => this.#onAllHosts((source) => source.hold(id, [])))
    this.#renewal.start()
  }

  has(group: GroupId): boolean {
    return this.#holders.has(group)
  }

  /** Leaves out the groups that their host cannot serve. */
  async hold(byHost: ReadonlyMap<Host, readonly GroupId[]>): Promise<void> {
    const holdAt = async ([host, groups]: readonly [Host, readonly GroupId[]]): Promise<void> => {
      if (!this.#hosts.has(host.node)) this.#hosts.set(host.node, host)
      for (const group of (await host.source.hold(this.id, groups).catch(ignoreFailure)) ?? []) this.#holders.set(group, host)
    }
    await Promise.all(Array.from(byHost, holdAt))
  }

  /** The held ones of these groups. */
  byHost(groups: readonly GroupId[]): ReadonlyMap<Host, readonly GroupId[]> {
    return groupBy(
      groups.filter((group) => this.has(group)),
      (group) => this.#holders.get(group) as Host,
    )
  }

  /** Closes the views that have not been read. Those of an unreachable host expire. */
  async release(): Promise<void> {
    this.#renewal.stop()
    this.#holders.clear()
    await this.#onAllHosts((source) => source.release(this.id))
    this.#hosts.clear()
  }

  async #onAllHosts(call: (source: GroupSource) => Promise<unknown>): Promise<void> {
    await Promise.all(Array.from(this.#hosts.values(), ({ source }) => call(source).catch(ignoreFailure)))
  }
}
