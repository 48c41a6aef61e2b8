// SPDX-License-Identifier: Apache-2.0
// The open views of a node, at most one per tenant, and the in-memory log that lives as long as each.

import { assert } from '#base/assert'
import type { LogDescription, LogId } from '#contract/client/engine-client'
import { DEFAULT_TENANT, TENANT_ID_MAX, type TenantId } from '#contract/record/tenant'
import type { LogTable } from '../catalogue/log-table.ts'
import { BackupHolds } from '../handover/backup-holds.ts'
import { MemoryProposer } from '../log/memory-proposer.ts'
import type { Stripe } from '../log/stripe.ts'
import { memoryLogOf } from '../log/tenant-name.ts'
import type { QueueService } from '../queue/queue-service.ts'
import { type NodeLogs, TenantView } from './tenant-view.ts'

export class TenantViews {
  readonly default: TenantView
  readonly backupHolds: BackupHolds
  readonly #node: NodeLogs
  readonly #table: LogTable
  readonly #createMemoryLog: (description: LogDescription) => Stripe
  readonly #views = new Map<TenantId, TenantView>()
  /** The queue clients of closed views, until their leases have ended. */
  readonly #closingQueues = new Set<QueueService>()

  constructor(node: Omit<NodeLogs, 'backupHolds'>, createMemoryLog: (description: LogDescription) => Stripe) {
    this.backupHolds = new BackupHolds(node.ports.clock, () => [...this.all()].some(({ handover }) => handover.boundaries.isPaused))
    this.#node = { ...node, backupHolds: this.backupHolds }
    this.#table = node.table
    this.#createMemoryLog = createMemoryLog
    this.default = new TenantView(DEFAULT_TENANT, this.#node)
    this.#views.set(DEFAULT_TENANT, this.default)
  }

  all(): Iterable<TenantView> {
    return this.#views.values()
  }

  get(tenant: TenantId | undefined): TenantView | undefined {
    if (tenant === DEFAULT_TENANT) return this.default
    return tenant === undefined ? undefined : this.#views.get(tenant)
  }

  /** The open view of a log's tenant. */
  of(log: LogId): TenantView | undefined {
    return this.get(this.#table.tenantOf(log))
  }

  open(tenant: TenantId): TenantView {
    assert(Number.isInteger(tenant) && tenant > DEFAULT_TENANT && tenant <= TENANT_ID_MAX, 'a tenant has a number in range')
    assert(!this.#views.has(tenant), 'a tenant has one view at a time')
    const view = new TenantView(tenant, this.#node)
    this.#views.set(tenant, view)
    view.untilClosed(() => () => {
      this.#views.delete(tenant)
      this.#closeQueues(view.queues)
    })
    view.untilClosed(() => this.#openMemoryLog(tenant))
    return view
  }

  stop(): void {
    for (const { handover, pendingStarts, rangeQueues, queues } of this.#views.values()) {
      handover.appends.abandon()
      pendingStarts.stop()
      rangeQueues.stop()
      queues.stop()
    }
    for (const queues of this.#closingQueues) queues.stop()
  }

  /** Returns the function that removes the log. */
  #openMemoryLog(tenant: TenantId): () => void {
    const { crash, clock } = this.#node.ports
    const log = memoryLogOf(tenant)
    const stripe = this.#createMemoryLog(this.#table.addMemoryLog(tenant))
    const proposer = new MemoryProposer(stripe.machine, crash, clock.fastPath)
    this.#table.setReplica(log, stripe)
    stripe.connect(proposer)
    proposer.lead()
    return () => {
      this.#table.remove(log)
      stripe.close('stopping')
      void stripe.drained().then(() => {
        stripe.abandon()
        stripe.machine.tail.abandon()
      })
    }
  }

  #closeQueues(queues: QueueService): void {
    this.#closingQueues.add(queues)
    void queues.close().then(() => this.#closingQueues.delete(queues))
  }
}
