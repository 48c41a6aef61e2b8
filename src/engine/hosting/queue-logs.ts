// SPDX-License-Identifier: Apache-2.0
// The logs that store queued messages: per tenant, up to `engine.stripes` segment logs with their own files, each created on first use.
// Retention and topic settings do not apply to them (D-1120).

import { PeriodicTask } from '#base/async/periodic-task'
import { isPlatformError, messageOf } from '#base/error'
import type { LogId } from '#contract/client/engine-client'
import type { TenantId } from '#contract/record/tenant'
import type { DynamicLogs } from '../catalogue/dynamic-logs.ts'
import type { LogTable } from '../catalogue/log-table.ts'
import type { BlockingVoters } from '../cluster/blocking-voters.ts'
import type { EngineCluster } from '../cluster/engine-cluster.ts'
import type { EnginePorts } from '../engine-options.ts'
import type { AppendReserve } from '../log/append/append.ts'
import { type DiskState, QueueLogCleaner } from '../log/maintenance/queue-log-cleaner.ts'
import { Retention, UNLIMITED } from '../log/maintenance/retention.ts'
import { SegmentRetention, type SegmentStore } from '../log/maintenance/segment-retention.ts'
import type { Stripe } from '../log/stripe.ts'
import type { StripeMetrics } from '../log/stripe-metrics.ts'
import type { RetentionRound } from '../maintenance/maintenance.ts'
import type { SpaceReclaimer } from '../maintenance/space-reclaimer.ts'

const ROUND_MS = 1_000
/** At the budget, a tenant's queues may still grow to this part of the average tenant's (D-2366). */
const EXEMPT_PART = 1 / 2

export interface QueueLogsDeps {
  readonly table: LogTable
  readonly logs: () => DynamicLogs
  /** Undefined if disk space is not monitored. */
  readonly diskSpace: Pick<SpaceReclaimer, 'state' | 'onAppend' | 'queueBudget'> | undefined
  /** Undefined on a standalone node, as is `cluster`. */
  readonly reserve: AppendReserve | undefined
  readonly cluster: Pick<EngineCluster, 'supportsQueueBudget' | 'blockingVotersOf' | 'hasLaggingPeer'> | undefined
}

interface Replica {
  readonly stripe: Stripe
  readonly files: SegmentStore
  readonly cleaner: QueueLogCleaner
  /** The round in flight. Never rejects. */
  cleaning: Promise<void> | undefined
  /** The state of the disk at the start of the last completed round. */
  cleanedAt: DiskState
  /** Why the last round failed, if it did. */
  failure: string | undefined
  blockers: BlockingVoters
}

/** Observes this node's replicas of queue logs. */
export interface QueueLogListener {
  /** The replica's stored state is loaded. It may lead already. */
  opened(stripe: Stripe): void
  closed(stripe: Stripe): void
}

export class QueueLogs {
  readonly #ports: EnginePorts
  readonly #deps: QueueLogsDeps
  /** Creations in flight, by catalogue name. */
  readonly #creations = new Map<string, Promise<LogId>>()
  readonly #replicas = new Map<LogId, Replica>()
  readonly #listeners: QueueLogListener[] = []
  readonly #rounds: PeriodicTask
  /** The tenants that the budget does not block, as of the last round. */
  #exempt: ReadonlySet<TenantId | undefined> = new Set()
  #isStopping = false

  constructor(ports: EnginePorts, deps: QueueLogsDeps) {
    this.#ports = ports
    this.#deps = deps
    this.#rounds = new PeriodicTask(ports.clock, ROUND_MS, async () => this.#startRounds())
  }

  /** Chooses the log of a new queue, and creates it if necessary. Errors are retriable. */
  async place(uid: number, tenant: TenantId): Promise<LogId> {
    const { table, logs } = this.#deps
    const name = table.queueLogOf(tenant, uid)
    let creation = this.#creations.get(name)
    if (creation === undefined) {
      creation = logs()
        .createQueueLog(name)
        .finally(() => this.#creations.delete(name))
      this.#creations.set(name, creation)
    }
    return await creation
  }

  /** The leader's disk admission for new messages. Settlements and grants need none: they use the space below the limit. */
  tryReserve(log: LogId, bytes: number): boolean {
    const { diskSpace, reserve } = this.#deps
    if (this.#replicas.get(log)?.blockers.full.length !== 0 || this.#diskState() === 'full' || reserve?.tryReserve(bytes) === false)
      return false
    diskSpace?.onAppend(bytes)
    return true
  }

  /** Whether the log may take only dead letters, because the queues of this node or of another voter may not grow (D-1620). */
  isOverBudget(log: LogId): boolean {
    const replica = this.#replicas.get(log)
    if (replica === undefined || this.#deps.cluster?.supportsQueueBudget === false) return false
    const isSpent = replica.blockers.overBudget.length > 0 || this.#budgetReason !== undefined
    return isSpent && !this.#exempt.has(this.#deps.table.tenantOf(log))
  }

  /** Whether the disk of this node or of another voter limits the log's queues. */
  isShortOfSpace(log: LogId): boolean {
    return this.#diskState() !== 'normal' || this.isOverBudget(log) || (this.#replicas.get(log)?.blockers.full.length ?? 0) > 0
  }

  /** The size of the stored messages, which includes settled ones until they are cleaned, and of the files. */
  get usage(): { readonly storedBytes: number; readonly fileBytes: number } {
    const usage = { storedBytes: 0, fileBytes: 0 }
    for (const { stripe, files } of this.#replicas.values()) {
      usage.storedBytes += storedBytesOf(stripe)
      usage.fileBytes += files.pressure().bytes
    }
    return usage
  }

  /** Whether a log has not been cleaned since disk space became low. */
  get mayFreeSpace(): boolean {
    return [...this.#replicas.values()].some(({ cleanedAt }) => cleanedAt === 'normal')
  }

  warnings(): readonly string[] {
    const ofLogs = [...this.#replicas].flatMap(([log, { stripe, failure, blockers }]) => [
      ...(failure === undefined ? [] : [`queue log ${log}: the space of settled messages cannot be reclaimed: ${failure}`]),
      ...(stripe.leading ? blockers.full : []).map(
        (node) => `queue log ${log}: publishers are blocked, because the disk of node ${node} is nearly full`,
      ),
      ...(stripe.leading ? blockers.overBudget : []).map(
        (node) => `queue log ${log}: publishers are blocked, because node ${node} has no more disk space for queues`,
      ),
    ])
    const reason = this.#budgetReason
    return reason === undefined ? ofLogs : [`publishers to queues are blocked: ${reason}; consume or purge the largest queues`, ...ofLogs]
  }

  /** Call before the engine starts. */
  watch(listener: QueueLogListener): void {
    this.#listeners.push(listener)
  }

  /** Returns the replica's part in retention rounds. */
  add(stripe: Stripe, files: SegmentStore, metrics: StripeMetrics): RetentionRound {
    const { machine } = stripe
    const { log } = machine
    const { cluster } = this.#deps
    const hasLaggingPeer = (): boolean => cluster?.hasLaggingPeer(log) === true
    const cleaner = new QueueLogCleaner(machine, { ...this.#ports, files, diskState: this.#diskState, hasLaggingPeer })
    const blockers = this.#blockersOf(log)
    this.#replicas.set(log, { stripe, files, cleaner, cleaning: undefined, cleanedAt: 'normal', failure: undefined, blockers })
    this.#exempt = this.#findExempt()
    if (!this.#rounds.isRunning && !this.#isStopping) this.#rounds.start()
    for (const listener of this.#listeners) listener.opened(stripe)
    // A partial replica drops its records as in any other log.
    const partial = new SegmentRetention(files, new Map([[log, new Retention(machine, UNLIMITED, metrics)]]), () => 0)
    return { run: (nowMs, stopped) => (machine.isPartial ? partial.run(nowMs, stopped) : cleaner.removeTopics()) }
  }

  /** Resolves when the replica is no longer being cleaned. Ignores other kinds of log. */
  async remove(log: LogId): Promise<void> {
    const replica = this.#replicas.get(log)
    if (replica === undefined) return
    this.#replicas.delete(log)
    replica.cleaner.stop()
    for (const listener of this.#listeners) listener.closed(replica.stripe)
    await replica.cleaning
  }

  async stop(): Promise<void> {
    this.#isStopping = true
    this.#rounds.stop()
    for (const { cleaner } of this.#replicas.values()) cleaner.stop()
    await Promise.all([...this.#replicas.values()].map(({ cleaning }) => cleaning))
  }

  get #budgetReason(): string | undefined {
    return this.#deps.diskSpace?.queueBudget.reason
  }

  /** At the budget, settled messages are reclaimed as eagerly as on a low disk. */
  readonly #diskState = (): DiskState => {
    const state = this.#deps.diskSpace?.state ?? 'normal'
    return state === 'normal' && this.#budgetReason !== undefined ? 'low' : state
  }

  #blockersOf(log: LogId): BlockingVoters {
    return this.#deps.cluster?.blockingVotersOf(log) ?? { full: [], overBudget: [] }
  }

  #findExempt(): ReadonlySet<TenantId | undefined> {
    const sizes = new Map<TenantId | undefined, number>()
    let total = 0
    for (const [log, { stripe }] of this.#replicas) {
      const tenant = this.#deps.table.tenantOf(log)
      sizes.set(tenant, (sizes.get(tenant) ?? 0) + storedBytesOf(stripe))
      total += storedBytesOf(stripe)
    }
    return new Set([...sizes].flatMap(([tenant, bytes]) => (bytes < (total / sizes.size) * EXEMPT_PART ? [tenant] : [])))
  }

  #startRounds(): void {
    this.#exempt = this.#findExempt()
    for (const [log, replica] of this.#replicas) {
      replica.blockers = this.#blockersOf(log)
      replica.cleaning ??= this.#clean(replica)
    }
  }

  async #clean(replica: Replica): Promise<void> {
    const state = this.#diskState()
    try {
      await replica.cleaner.clean()
      replica.failure = undefined
    } catch (error) {
      if (!isPlatformError(error)) this.#ports.crash(error as Error)
      replica.failure = messageOf(error)
    }
    replica.cleanedAt = state
    replica.cleaning = undefined
  }
}

const storedBytesOf = ({ machine }: Stripe): number => machine.stored?.writer.totalBytes ?? 0
