// SPDX-License-Identifier: Apache-2.0
// The stage before the append, on the broker that received the messages. A batch for an external log waits here until its payloads are
// in the archive, and is then appended with pointers in their place (D-2001).
//
// Uploads overlap and may finish in any order, so each log's batches wait in a queue and leave it from the front. A batch that fails
// takes all later ones of its log with it, because they must not be stored before the publisher's retry.

import { waitAtMost } from '#base/async/deadline'
import { BACKPRESSURE_BYTES } from '#base/async/write-budget'
import type { AppendOutcome, EngineClient, LogDescription, LogId } from '#contract/client/engine-client'
import type { LogIntake } from '#contract/client/log-intake'
import { externalPayloadsOf } from '#contract/record/external-record'
import type { RecordBatch } from '#contract/record/record-batch'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'
import { type AppendDone, deferCallback } from '../log/append/append.ts'
import { qualified, tenantOf } from '../log/tenant-name.ts'
import type { ExternalTopics } from './external-topics.ts'
import { createIntakeMetrics, type IntakeMetrics } from './intake-metrics.ts'
import { IntakeWriter, type WaitingBatch, type WriterDeps } from './intake-writer.ts'
import type { IntakePorts } from './upload.ts'
import { WaitingSequences } from './waiting-sequences.ts'

export interface IntakeDeps extends WriterDeps {
  readonly topics: Pick<ExternalTopics, 'archiveOfLog'>
  /** Also describes a log that has only a provisional id. */
  readonly describe: (log: LogId) => Omit<LogDescription, 'id'> | undefined
  /** The append that follows this stage. */
  readonly append: EngineClient['append']
}

/** A partition's id, or a name that is the same for a log's provisional and final id. */
type QueueKey = LogId | string

interface Entry extends WaitingBatch {
  readonly tenant: TenantId
  readonly done: AppendDone
  /** The batch to append, once its payloads are stored. */
  ready: RecordBatch | undefined
  isRejected: boolean
}

/** How long a stopping node waits for its last uploads. */
const DRAIN_MS = 3_000
const BUSY: AppendOutcome = { kind: 'rejected', reason: 'busy' }
const STOPPING: AppendOutcome = { kind: 'rejected', reason: 'stopping' }

export class Intake {
  readonly #ports: IntakePorts
  readonly #deps: IntakeDeps
  readonly #metrics: IntakeMetrics
  /** By tenant and archive. */
  readonly #writers = new Map<TenantId, Map<string, IntakeWriter>>()
  /** The writers of other tenants than the default one that have unanswered batches. They share one budget equally. */
  readonly #busy = new Set<IntakeWriter>()
  /** No queue is empty. */
  readonly #queues = new Map<QueueKey, Entry[]>()
  readonly #sequences = new WaitingSequences()
  #unanswered = 0
  #onDrained: (() => void) | undefined
  #isStopped = false

  constructor(ports: IntakePorts, deps: IntakeDeps) {
    this.#ports = ports
    this.#deps = deps
    this.#metrics = createIntakeMetrics(ports.metrics, () => this.#writersOf().reduce((sum, { bytes }) => sum + bytes, 0))
  }

  /** Undefined for a log that keeps its payloads. */
  of(log: LogId): LogIntake | undefined {
    return this.#writerOf(this.#deps.describe(log))
  }

  /** Like `EngineClient.append`. Batches of other logs pass straight through. */
  append(log: LogId, batch: RecordBatch, done: AppendDone): void {
    const description = this.#deps.describe(log)
    const writer = this.#writerOf(description)
    const problem = writer?.refusal
    if (description === undefined || (writer === undefined && !this.#hasQueue(log, description))) this.#deps.append(log, batch, done)
    else if (this.#isStopped) deferCallback(done, STOPPING)
    else if (writer?.isOverLimit === true) deferCallback(done, BUSY)
    else if (problem !== undefined && externalPayloadsOf(batch).length > 0)
      deferCallback(done, { kind: 'rejected', reason: 'busy', problem })
    else this.#enqueue(description, writer, log, batch, done)
  }

  /** Runs an operation on publisher sequences behind the waiting batches that have them. Without `sequence`, all of a publisher's count. */
  afterSequences<Result>(
    tenant: TenantId,
    publishers: readonly number[],
    sequence: number | undefined,
    operation: () => Promise<Result>,
  ): Promise<Result> {
    if (!this.#writers.has(tenant)) return operation()
    for (const writer of this.#writersOf(tenant)) writer.collect()
    const waits = publishers.flatMap((publisher) => this.#sequences.settled(publisher, sequence) ?? [])
    return waits.length === 0 ? operation() : Promise.all(waits).then(operation)
  }

  /** Rejects every batch that has not been passed on, including those that publishers still hold open. By default, of all tenants. */
  abandon(tenant?: TenantId, outcome = BUSY): void {
    for (const writer of this.#writersOf(tenant)) writer.collect()
    for (const [key, [first]] of [...this.#queues]) if (tenant === undefined || first?.tenant === tenant) this.#reject(key, 0, outcome)
  }

  /** Ends the uploads of a tenant that has stopped. */
  close(tenant: TenantId): void {
    this.abandon(tenant, STOPPING)
    for (const writer of this.#writersOf(tenant)) writer.stop()
    this.#writers.delete(tenant)
  }

  /** Rejects the batches of these logs that have not been passed on. */
  abandonIn(logs: readonly LogDescription[]): void {
    for (const log of logs) this.#reject(keyOf(log.id, log), 0, BUSY)
  }

  /** Uploads what has accumulated, and waits briefly for the outcomes. Undefined if there is nothing to wait for. */
  drain(): Promise<void> | undefined {
    for (const writer of this.#writersOf()) writer.flush()
    if (this.#unanswered === 0) return undefined
    const drained = new Promise<void>((resolve) => {
      this.#onDrained = resolve
    })
    return waitAtMost(this.#ports.clock, DRAIN_MS, drained)
  }

  stop(): void {
    this.#isStopped = true
    this.abandon(undefined, STOPPING)
    for (const writer of this.#writersOf()) writer.stop()
  }

  /** One sentence for each archive that does not accept uploads. */
  failures(): readonly string[] {
    return [...new Set(this.#writersOf().flatMap(({ problem }) => problem ?? []))]
  }

  /** One sentence for each archive that does not keep up with its publishers. */
  warnings(): readonly string[] {
    return this.#writersOf().flatMap(({ slowness }) => slowness ?? [])
  }

  /** Covers all tenants if `tenant` is undefined. */
  #writersOf(tenant?: TenantId): readonly IntakeWriter[] {
    const tenants = tenant === undefined ? [...this.#writers.values()] : [this.#writers.get(tenant)]
    return tenants.flatMap((writers) => [...(writers?.values() ?? [])])
  }

  #writerOf(description: Omit<LogDescription, 'id'> | undefined): IntakeWriter | undefined {
    if (description === undefined || description.storage === 'memory') return undefined
    const archive = this.#deps.topics.archiveOfLog(description)
    if (archive === undefined) return undefined
    const tenant = tenantOf(description)
    const writer = this.#writers.get(tenant)?.get(archive) ?? this.#addWriter(tenant, archive)
    writer.touch()
    return writer
  }

  #addWriter(tenant: TenantId, archive: string): IntakeWriter {
    const budgetBytes = (): number => BACKPRESSURE_BYTES / (tenant === DEFAULT_TENANT ? 1 : Math.max(1, this.#busy.size))
    const writer = new IntakeWriter(this.#ports, this.#deps, this.#metrics, { tenant, archive, budgetBytes })
    this.#writers.set(tenant, (this.#writers.get(tenant) ?? new Map()).set(archive, writer))
    return writer
  }

  #charge(tenant: TenantId, writer: IntakeWriter, bytes: number): void {
    writer.bytes += bytes
    if (writer.bytes === 0) this.#busy.delete(writer)
    else if (tenant !== DEFAULT_TENANT) this.#busy.add(writer)
  }

  /** True for a topic that has just ceased to be external, while its earlier batches wait. */
  #hasQueue(log: LogId, description: Omit<LogDescription, 'id'>): boolean {
    return this.#queues.size > 0 && this.#queues.has(keyOf(log, description))
  }

  #enqueue(
    description: Omit<LogDescription, 'id'>,
    writer: IntakeWriter | undefined,
    log: LogId,
    batch: RecordBatch,
    done: AppendDone,
  ): void {
    const [key, tenant] = [keyOf(log, description), tenantOf(description)]
    const { appendTimeoutMs, bytes: encoded } = batch
    const bytes = encoded.length
    const settleSequences = batch.hasSequences ? this.#sequences.add(batch) : undefined
    const entry: Entry = {
      log,
      tenant,
      deadlineMs: appendTimeoutMs === 0 ? Number.POSITIVE_INFINITY : this.#ports.clock.monotonic() + appendTimeoutMs,
      ready: undefined,
      isRejected: false,
      done: (outcome) => {
        if (writer !== undefined) this.#charge(tenant, writer, -bytes)
        settleSequences?.()
        done(outcome)
        if (entry.isRejected) writer?.cancelUnwanted()
        if (--this.#unanswered === 0) this.#onDrained?.()
      },
      uploaded: (withPointers) => {
        entry.ready = withPointers
        this.#release(key)
      },
      failed: () => this.#reject(key, this.#queues.get(key)?.indexOf(entry) ?? -1, BUSY),
    }
    this.#unanswered++
    const queue = this.#queues.get(key)
    if (queue === undefined) this.#queues.set(key, [entry])
    else queue.push(entry)
    if (writer === undefined) entry.uploaded(batch)
    else {
      this.#charge(tenant, writer, bytes)
      writer.add(batch, entry)
    }
  }

  /** Passes on the batches at the front of a queue that are ready. */
  #release(key: QueueKey): void {
    const nowMs = this.#ports.clock.monotonic()
    for (let queue = this.#queues.get(key); queue?.[0]?.ready !== undefined; queue = this.#queues.get(key)) {
      const { log, done, deadlineMs, ready } = queue[0]
      // The producer was told of a timeout, and may have moved on to another transaction.
      if (deadlineMs <= nowMs) {
        this.#reject(key, 0, BUSY)
        return
      }
      queue.shift()
      if (queue.length === 0) this.#queues.delete(key)
      if (Number.isFinite(deadlineMs)) ready.appendTimeoutMs = Math.ceil(deadlineMs - nowMs)
      this.#deps.append(log, ready, (outcome) => {
        if (outcome.kind === 'unknown') this.#reject(key, 0, BUSY)
        else if (outcome.kind === 'rejected' && outcome.reason === 'busy') this.#reject(key, 0, outcome)
        done(outcome)
      })
    }
  }

  /** Rejects a queue's batches from index `from` on. */
  #reject(key: QueueKey, from: number, outcome: AppendOutcome): void {
    const queue = this.#queues.get(key)
    if (queue === undefined || from < 0) return
    if (from === 0) this.#queues.delete(key)
    for (const entry of queue.splice(from)) {
      entry.isRejected = true
      this.#metrics.rejectedBatches.add(1)
      deferCallback(entry.done, outcome)
    }
  }
}

function keyOf(log: LogId, { tenant = DEFAULT_TENANT, storage, topic, partition, set, index }: Omit<LogDescription, 'id'>): QueueKey {
  if (partition !== undefined) return log
  if (topic !== undefined) return qualified(tenant, `topic ${storage} ${topic}`)
  return set === undefined ? log : qualified(tenant, `stripe ${storage} ${set} ${index}`)
}
