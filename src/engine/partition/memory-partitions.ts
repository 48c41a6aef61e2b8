// SPDX-License-Identifier: Apache-2.0
// The partitions that only this process has, in memory. Each is a log without a Raft group, whose records count towards
// `engine.memory_bytes`. Its id is local to the process, so the log is in no catalogue and feeds no subscriber (D-4460).

import { must } from '#base/assert'
import { SLICE_ITEMS, type Sliced, Slicer } from '#base/async/slicer'
import { ageCutoff } from '#base/clock-correction'
import type { LogId, PartitionName, Position } from '#contract/client/engine-client'
import type { MemoryPartition, PartitionRetentionPolicy } from '#contract/client/partition-client'
import { RecordCursor } from '#contract/record/record-batch'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'
import type { LogTable } from '../catalogue/log-table.ts'
import { MemoryProposer } from '../log/memory-proposer.ts'
import { Stripe } from '../log/stripe.ts'
import type { StripeDeps, StripeMachine } from '../log/stripe-machine.ts'
import { FIRST_MEMORY_PARTITION } from '../log/tenant-name.ts'
import type { LogGrowth } from './log-growth.ts'
import type { PartitionRegistry } from './partition-registry.ts'

export interface MemoryPartitionsDeps {
  readonly table: LogTable
  readonly growth: LogGrowth
  /** The dependencies of the node's in-memory logs. */
  readonly stripes: StripeDeps
  readonly policies: Pick<PartitionRegistry, 'policyFor'>
}

interface OpenLog {
  readonly tenant: TenantId
  readonly machine: StripeMachine
  readonly policy: () => PartitionRetentionPolicy | undefined
}

export class MemoryPartitions {
  readonly #deps: MemoryPartitionsDeps
  readonly #stripeDeps: StripeDeps
  readonly #slicer: Slicer
  readonly #logs = new Map<LogId, OpenLog>()
  #nextLog = FIRST_MEMORY_PARTITION

  constructor(deps: MemoryPartitionsDeps) {
    this.#deps = deps
    this.#stripeDeps = { ...deps.stripes, listener: { onCommitted: (log) => deps.growth.notify(log) } }
    this.#slicer = new Slicer(deps.stripes.ports.clock)
  }

  has(log: LogId): boolean {
    return this.#logs.has(log)
  }

  async open(tenant: TenantId, partition: PartitionName, start: Position): Promise<MemoryPartition> {
    const { table, policies, stripes } = this.#deps
    const log = this.#nextLog++
    const stripe = new Stripe(log, 'memory', this.#stripeDeps)
    const proposer = new MemoryProposer(stripe.machine, stripes.ports.crash, stripes.ports.clock.fastPath)
    stripe.connect(proposer)
    proposer.lead()
    await stripe.startAt(start)
    const owner = tenant === DEFAULT_TENANT ? {} : { tenant }
    table.addUnlisted({ id: log, storage: 'memory', model: 'independent', topic: partition.topic, partition, ...owner }, stripe)
    this.#logs.set(log, { tenant, machine: stripe.machine, policy: () => policies.policyFor(tenant, partition) })
    return { log, close: () => this.#close(stripe) }
  }

  bytesOf(log: LogId): number | undefined {
    return this.#logs.get(log)?.machine.tail.sizeBytes
  }

  /** The number of records in the partitions of the selected tenants. */
  countRecords(isSelected: (tenant: TenantId) => boolean): number {
    let count = 0
    for (const { tenant, machine } of this.#logs.values()) if (isSelected(tenant)) count += machine.end - machine.first
    return count
  }

  /** Frees the batches that are trimmed, or beyond the age or size limit of their partition. */
  retain(nowMs: number): void {
    for (const { machine, policy } of this.#logs.values()) {
      const { maxAgeMs = 0, maxBytes = 0 } = policy() ?? {}
      const cutoffMs = maxAgeMs === 0 ? 0 : ageCutoff(machine.clock, nowMs, maxAgeMs)
      // A limit of one byte keeps nothing.
      const isSurplus = (laterBytes: number): boolean => maxBytes === 1 || (maxBytes > 0 && laterBytes >= maxBytes)
      machine.tail.evictWhile(
        ({ batch, end }, laterBytes) => end <= machine.first || batch.appendTimeMs < cutoffMs || isSurplus(laterBytes),
      )
    }
  }

  /** Implements `PartitionClient.packedAt` by a scan. */
  async packedAt(log: LogId, timeMs: number, from: Position = 0): Promise<Position | undefined> {
    return await this.#slicer.run(searchByTime(must(this.#logs.get(log), 'only an open partition is searched').machine, timeMs, from))
  }

  async #close(stripe: Stripe): Promise<Position> {
    const { machine } = stripe
    stripe.close('removed')
    this.#deps.growth.notify(machine.log)
    this.#deps.table.removeUnlisted(machine.log)
    this.#logs.delete(machine.log)
    await stripe.drained()
    stripe.abandon()
    machine.tail.abandon()
    return machine.end
  }
}

/** Advances by position, because evictions shift the tail's indexes during a pause. */
function* searchByTime(machine: StripeMachine, timeMs: number, from: Position): Sliced<Position | undefined> {
  const { tail, end } = machine
  const cursor = new RecordCursor()
  let newest: { readonly position: Position; readonly timeMs: number } | undefined
  for (let at = from, count = 1; at < end; count++) {
    const entry = tail.entry(tail.locate(Math.max(at, machine.first)))
    if (entry === undefined) break
    cursor.reset(entry.batch)
    cursor.next()
    const found = { position: Math.max(entry.base, machine.first), timeMs: cursor.packed?.newestMs ?? -1 }
    if (found.timeMs >= timeMs) return found.position
    if (found.timeMs > (newest?.timeMs ?? -1)) newest = found
    at = entry.end
    if (count % SLICE_ITEMS === 0) yield
  }
  return timeMs === Number.POSITIVE_INFINITY ? newest?.position : undefined
}
