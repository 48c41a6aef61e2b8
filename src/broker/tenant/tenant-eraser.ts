// SPDX-License-Identifier: Apache-2.0
// Erases the data of deleted tenants. One node does that, once no node runs the tenant any more; otherwise a node that was cut off
// could store more afterwards. Progress is the remaining data itself, so any node can continue after a crash.
import { PeriodicTask } from '#base/async/periodic-task'
import type { Component } from '#base/component'
import { isPlatformError } from '#base/error'
import type { Logger } from '#base/port/logger'
import type { Ports } from '#base/port/ports'
import type { ClusterQueries, ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import type { Tenant } from '#contract/client/tenant-directory'
import type { TenantId } from '#contract/record/tenant'
import type { TenantTable } from './tenant-table.ts'

export interface EraserDeps {
  readonly table: TenantTable
  readonly nodes: ClusterQueries
  readonly isResponsible: () => boolean
  /** Whether the cluster has fenced the node, whose clients are then disconnected. */
  readonly isDown: (node: number) => boolean
  readonly runsHere: (id: TenantId) => boolean
  /** Each deletes a bounded amount, and resolves with whether nothing is left. */
  readonly steps: readonly ((id: TenantId) => Promise<boolean>)[]
}

type Queries = { readonly runs: (id: TenantId) => Promise<boolean> }

const POLL_MS = 1_000
/** Bounds one tenant's share of a round. */
const ROUND_MS = 5_000
/** A write that was in flight when an instance stopped can still land, so erasing is repeated for this long. */
const SETTLE_MS = 5_000

export class TenantEraser implements Component {
  readonly name = 'tenant eraser'
  readonly #ports: Pick<Ports, 'clock' | 'crash'>
  readonly #logger: Logger
  readonly #deps: EraserDeps
  readonly #query: ClusterQueryClient<Queries>
  readonly #steps: EraserDeps['steps'][number][]
  readonly #deleting = new Set<TenantId>()
  /** When each was first found empty. */
  readonly #emptySinceMs = new Map<TenantId, number>()
  readonly #rounds: PeriodicTask
  #isStarted = false

  constructor(ports: Pick<Ports, 'clock' | 'logger' | 'crash'>, deps: EraserDeps) {
    const { table, nodes, runsHere } = deps
    this.#ports = ports
    this.#logger = ports.logger.scope('tenant')
    this.#deps = deps
    this.#steps = [...deps.steps]
    this.#query = nodes.share('tenants', {
      runs: async (id: TenantId) => {
        await table.upToDate()
        return runsHere(id)
      },
    })
    this.#rounds = new PeriodicTask(ports.clock, POLL_MS, () => this.#round().catch(ports.crash))
    table.watch((id) => this.#note(id))
  }

  /** Adds a step, which runs after the others. */
  addStep(step: EraserDeps['steps'][number]): void {
    this.#steps.push(step)
  }

  async start(): Promise<void> {
    this.#isStarted = true
    for (const { id } of this.#deps.table.all()) this.#note(id)
  }

  async stop(): Promise<void> {
    this.#isStarted = false
    this.#rounds.stop()
  }

  #note(id: TenantId): void {
    if (this.#deps.table.numbered(id)?.state === 'deleting') this.#deleting.add(id)
    else for (const known of [this.#deleting, this.#emptySinceMs]) known.delete(id)
    if (this.#isStarted && this.#deleting.size > 0 && !this.#rounds.isRunning) this.#rounds.start()
  }

  async #round(): Promise<void> {
    for (const id of [...this.#deleting]) {
      const tenant = this.#deps.table.numbered(id)
      if (tenant === undefined || !this.#isStarted || !this.#deps.isResponsible()) continue
      try {
        await this.#erase(tenant)
      } catch (error) {
        if (!isPlatformError(error)) throw error
        this.#logger.log('debug', 'erasing a tenant was interrupted', { tenant: tenant.name, reason: error.message })
      }
    }
    if (this.#deleting.size === 0) this.#rounds.stop()
  }

  /** The space is freed while a node is down, but the row stays until that node has confirmed too. */
  async #erase({ id, name }: Tenant): Promise<void> {
    const { table, isDown } = this.#deps
    const { clock } = this.#ports
    const { answers, missing } = await this.#query.all('runs', [id])
    if (answers.some(({ value }) => value) || !missing.every(isDown)) return
    const startMs = clock.monotonic()
    const deadlineMs = startMs + ROUND_MS
    for (const step of this.#steps) while (!(await step(id))) if (!this.#isStarted || clock.monotonic() >= deadlineMs) return
    const emptySinceMs = this.#emptySinceMs.get(id) ?? clock.monotonic()
    this.#emptySinceMs.set(id, emptySinceMs)
    if (missing.length === 0 && startMs - emptySinceMs >= SETTLE_MS && (await table.finishDeletion(id)))
      this.#logger.log('info', 'erased a deleted tenant', { tenant: name })
  }
}
