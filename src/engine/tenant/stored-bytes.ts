// SPDX-License-Identifier: Apache-2.0
// The size of each tenant's logs on this node, as its quota counts it. Reads nothing from the disk.
import type { LogId } from '#contract/client/engine-client'
import type { TenantId } from '#contract/record/tenant'
import type { LogTable } from '../catalogue/log-table.ts'
import { type QueueTable, unsettledOf } from '../log/state/queue-table.ts'
import type { StripeMachine } from '../log/stripe-machine.ts'
import type { MemoryQueues } from '../queue/memory/memory-queues.ts'

/** Stands for the framing and the delivery state of a queued message. */
const QUEUED_OVERHEAD_BYTES = 64

export interface ArchiveUse {
  /** The size of the log's packs, and of its external payloads that are not packed yet. */
  readonly archivedBytes: number
  /** An estimate of the local records that nothing can delete until they are packed. */
  readonly heldBytes: number
}

export class StoredBytes {
  readonly #table: LogTable
  readonly #spilledOf: MemoryQueues['spilledOf']
  /** Summing takes a pass over all queues, so it is repeated only after a change. */
  readonly #queued = new WeakMap<QueueTable, { readonly header: QueueTable['header']; readonly bytes: number }>()

  constructor(table: LogTable, spilledOf: MemoryQueues['spilledOf']) {
    this.#table = table
    this.#spilledOf = spilledOf
  }

  /** Covers the full replicas of stored logs, and what memory queues have spilled. A tenant without any is absent. */
  byTenant(): ReadonlyMap<TenantId, ReadonlyMap<LogId, number>> {
    const tenants = new Map<TenantId, ReadonlyMap<LogId, number>>()
    for (const tenant of this.#table.tenants()) {
      const logs = this.#byLog(tenant)
      if (logs.size > 0) tenants.set(tenant, logs)
    }
    return tenants
  }

  totalOf(tenant: TenantId): number {
    let total = 0
    for (const bytes of this.#byLog(tenant).values()) total += bytes
    return total
  }

  #byLog(tenant: TenantId): ReadonlyMap<LogId, number> {
    const logs = new Map<LogId, number>()
    for (const { machine } of this.#table.replicasOf(tenant)) {
      const { log, stored, isPartial } = machine
      // A new replica is incomplete until it takes over from the feed.
      if (stored === undefined || isPartial || this.#table.remote(log) !== undefined) continue
      const bytes = stored.writer.totalBytes
      if (!this.#table.holdsQueues(log)) logs.set(log, withoutTrimmed(machine, bytes))
      // The queue table also counts the messages that are only in packs.
      else logs.set(log, Math.min(this.#queuedBytes(machine.tables.queues), machine.archive.hasPacks ? bytes : Number.POSITIVE_INFINITY))
    }
    const spilled = this.#spilledOf(tenant)
    return spilled === undefined ? logs : logs.set(...spilled)
  }

  /** Settled messages stay in the log until it is cleaned, so the size comes from the table. */
  #queuedBytes(table: QueueTable): number {
    const known = this.#queued.get(table)
    if (known?.header === table.header) return known.bytes
    let bytes = 0
    for (const queue of table.queues.values()) {
      for (const backlog of queue.progress?.backlogs ?? [])
        bytes += backlog.bytes + backlog.headerBytes + backlog.count * QUEUED_OVERHEAD_BYTES
      if (queue.pages !== undefined)
        for (const { size, headerBytes } of unsettledOf(queue)) bytes += size + headerBytes + QUEUED_OVERHEAD_BYTES
    }
    this.#queued.set(table, { header: table.header, bytes })
    return bytes
  }
}

/** An estimate until the next retention round has removed the trimmed records. */
const withoutTrimmed = ({ start, first, end }: StripeMachine, bytes: number): number =>
  first <= start ? bytes : Math.round((bytes * (end - first)) / (end - start))

/** Undefined for a log without an archive. */
export function archiveUseOf({ archive, tables, stored, start, end, unarchivedFrom }: StripeMachine): ArchiveUse | undefined {
  if (archive.series.length === 0 && archive.wanted.size === 0) return undefined
  const packedTo = archive.series.reduce((to, { progress }) => Math.max(to, progress.end), 0)
  const heldFrom = Math.max(start, unarchivedFrom)
  return {
    archivedBytes: archive.series.reduce((sum, { progress }) => sum + progress.bytes, tables.intake.bytesIn(packedTo, end)),
    heldBytes: heldFrom < end ? Math.round(((stored?.writer.totalBytes ?? 0) * (end - heldFrom)) / (end - start)) : 0,
  }
}
