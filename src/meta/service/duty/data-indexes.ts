// SPDX-License-Identifier: Apache-2.0
// Follows the indexes of all data groups and runs the timer clock, once for all tenants of a node.
import { PeriodicTask } from '#base/async/periodic-task'
import { ignoreFailure } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { ClusterTables } from '#contract/client/cluster/cluster-table'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'
import type { IndexSummary } from '../../codec/index-codec.ts'
import { SteadyClock } from '../../controller/clock/steady-clock.ts'
import type { IndexedGroup } from './indexed-group.ts'
import type { Rows } from './row-changes.ts'

/** Delays are whole seconds, so a new timer is seen before it is due. */
const POLL_MS = 500

export class DataIndexes {
  readonly clock: SteadyClock
  /** The groups that the cluster was created with. */
  readonly initial: readonly IndexedGroup[]
  readonly #clock: Clock
  readonly #groups: IndexedGroup[]
  readonly #tasks: PeriodicTask[]
  readonly #visitors = new Set<(group: IndexedGroup) => void>()
  #starting: Promise<void> | undefined
  #isPolling = false
  #isStopped = false

  constructor(groups: readonly IndexedGroup[], clock: Clock, tables: ClusterTables, leadsRoot: () => boolean) {
    this.#clock = clock
    this.initial = groups
    this.#groups = [...groups]
    this.clock = new SteadyClock(clock, tables)
    const refreshes = groups.map((group) => this.#follow(group))
    this.#tasks = [...refreshes, this.#repeat(() => this.clock.reconcile(), leadsRoot)]
  }

  /** Grows when a split creates a group. */
  get groups(): readonly IndexedGroup[] {
    return this.#groups
  }

  /** Adds a group that a split has created. */
  add(group: IndexedGroup): void {
    const task = this.#follow(group)
    this.#groups.push(group)
    this.#tasks.push(task)
    for (const visit of this.#visitors) visit(group)
    if (this.#isPolling) task.start()
  }

  /** Visits every group, now and when one is added. Returns a function that unsubscribes. */
  visitAll(visit: (group: IndexedGroup) => void): () => void {
    this.#visitors.add(visit)
    for (const group of this.#groups) visit(group)
    return () => void this.#visitors.delete(visit)
  }

  /** Sums a figure of a tenant's summaries over the groups. */
  sum(tenant: TenantId, figure: (summary: Readonly<IndexSummary>) => number): number {
    let sum = 0
    for (const group of this.#groups) sum += figure(group.summaryOf(tenant))
    return sum
  }

  /** Changes after any of these rows has, in any group. */
  versionOf(rows: Rows, tenant: TenantId): string {
    return this.#groups.map((group) => group.versionOf(rows, tenant)).join()
  }

  /** Idempotent. A start that has failed can be repeated. */
  start(): Promise<void> {
    this.#starting ??= this.#start().catch((error: unknown) => {
      this.#starting = undefined
      throw error
    })
    return this.#starting
  }

  stop(): void {
    this.#isStopped = true
    this.#isPolling = false
    for (const part of [...this.#tasks, ...this.#groups]) part.stop()
  }

  /** Resolves when the summaries cover all that was committed before the call. */
  async catchUp(): Promise<void> {
    await Promise.all(this.#groups.map((group) => group.catchUp()))
  }

  #follow(group: IndexedGroup): PeriodicTask {
    return this.#repeat(
      () => group.refresh(),
      () => group.needsPoll,
    )
  }

  #repeat(task: () => Promise<void>, hasWork: () => boolean): PeriodicTask {
    return new PeriodicTask(this.#clock, POLL_MS, () => task().catch(ignoreFailure), hasWork)
  }

  async #start(): Promise<void> {
    await this.catchUp()
    await this.clock.start(Math.max(...this.#groups.map((group) => group.summaryOf(DEFAULT_TENANT).lastDisconnectMs)))
    this.#isPolling = !this.#isStopped
    if (this.#isPolling) for (const task of this.#tasks) task.start()
  }
}
