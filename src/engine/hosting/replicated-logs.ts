// SPDX-License-Identifier: Apache-2.0
// Dynamic logs in a cluster. The first publisher to a topic adds its log to the metadata catalogue. Every node, including the
// requester, becomes a host or a client of the log when it applies that change.

import { must } from '#base/assert'
import { isPlatformError, messageOf, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { CataloguedLog, CatalogueListener, LogDirectory, LogReplication, Redundancy } from '#contract/client/cluster/log-catalogue'
import {
  type AppendOutcome,
  type LogDescription,
  type LogId,
  type PartitionName,
  PROVISIONAL_LOGS,
  type StorageType,
} from '#contract/client/engine-client'
import type { RecordBatch } from '#contract/record/record-batch'
import type { TenantId } from '#contract/record/tenant'
import type { DynamicLogs } from '../catalogue/dynamic-logs.ts'
import { stripeNamed } from '../catalogue/dynamic-stripe.ts'
import { describeNamed, type LogTable } from '../catalogue/log-table.ts'
import { nameOfPartition, sharedLogNamed } from '../catalogue/partition-name.ts'
import type { EngineCluster } from '../cluster/engine-cluster.ts'
import { WaitingAppends } from '../log/append/waiting-appends.ts'
import { qualified, unqualified } from '../log/tenant-name.ts'
import { DedicatedLogLimit } from './dedicated-log-limit.ts'
import type { LogHosting } from './log-hosting.ts'
import type { DynamicLogsPorts } from './standalone-logs.ts'

export interface ReplicatedLogsOptions {
  readonly directory: LogDirectory
  readonly cluster: Pick<EngineCluster, 'replicate' | 'redundancyOf' | 'defaultReplicas'>
  readonly countMax: number
  /** Submits the batches that were queued during creation. */
  readonly append: (log: LogId, batch: RecordBatch, done: (outcome: AppendOutcome) => void) => void
}

/** A log that this node has requested and that is not open yet. */
interface PendingLog {
  /** Provisional. */
  readonly id: LogId
  readonly tenant: TenantId
  readonly storage: StorageType
  /** Catalogue name. */
  readonly name: string
  readonly appends: WaitingAppends
  isInFlight: boolean
}

export class ReplicatedLogs implements DynamicLogs, CatalogueListener {
  readonly #ports: DynamicLogsPorts
  readonly #options: ReplicatedLogsOptions
  readonly #table: LogTable
  readonly #hosting: LogHosting
  readonly #limit: DedicatedLogLimit
  readonly #logs = new Map<LogId, CataloguedLog>()
  /** By storage type and name. */
  readonly #pending = new Map<string, PendingLog>()
  readonly #pendingById = new Map<LogId, PendingLog>()
  #nextProvisional = PROVISIONAL_LOGS
  /** Catalogue requests in flight. The promises never reject. */
  readonly #work = new Set<Promise<void>>()
  #isStopping = false

  constructor(ports: DynamicLogsPorts, options: ReplicatedLogsOptions, table: LogTable, hosting: LogHosting) {
    this.#ports = ports
    this.#options = options
    this.#table = table
    this.#hosting = hosting
    this.#limit = new DedicatedLogLimit(ports, options.countMax)
  }

  setCountMax(countMax: number): void {
    this.#limit.set(countMax)
  }

  async start(): Promise<void> {
    await this.#hosting.start()
    const { logs, nextId } = await this.#options.directory.watch(this)
    this.added(logs)
    await this.#hosting.finishStart(nextId)
    if (logs.length > 0) this.#ports.logger.log('info', 'opened dedicated logs', { logs: logs.length })
  }

  async stop(): Promise<void> {
    this.#isStopping = true
    for (const { appends } of this.#pending.values()) reject(appends, 'stopping')
    await Promise.all([...this.#work, this.#hosting.stop()])
  }

  get waiting(): readonly LogId[] {
    return [...this.#pending.values()].filter(({ isInFlight }) => !isInFlight).map(({ id }) => id)
  }

  /** In-memory logs are local to each node, so their topics always use stripes. */
  obtain(storage: StorageType, name: string): LogId | undefined {
    if (storage === 'memory') return undefined
    const known = this.#knownAs(storage, name)
    if (known !== undefined || this.#isStopping) return known
    const { tenant } = unqualified(name)
    let wanted = 0
    for (const pending of this.#pending.values()) if (pending.tenant === tenant) wanted++
    return this.#limit.admits({ existing: this.#table.limitedCountOf(tenant), wanted }) ? this.#request(storage, name) : undefined
  }

  readonly obtainStripe = (storage: StorageType, name: string): LogId => this.#knownAs(storage, name) ?? this.#request(storage, name)

  createStripe(storage: StorageType, name: string): Promise<LogId> {
    const redundancy = must(stripeNamed(name), 'the name is that of a stripe')
    return this.#createNamed(name, 'the new stripe', () => this.#options.cluster.replicate(redundancy), storage)
  }

  createPartition(tenant: TenantId, partition: PartitionName, replicas: number | undefined): Promise<LogId> {
    const { cluster } = this.#options
    const { topic, index } = partition
    return this.#createNamed(qualified(tenant, nameOfPartition(partition)), `partition ${index} of ${topic}`, () =>
      cluster.replicate(cluster.redundancyOf(tenant, topic, replicas), true),
    )
  }

  createSharedLog(name: string): Promise<LogId> {
    const redundancy = must(sharedLogNamed(name), 'the name is that of a shared log')
    return this.#createNamed(name, 'the partition', () => this.#options.cluster.replicate(redundancy), 'rocksdb')
  }

  createQueueLog(name: string): Promise<LogId> {
    const { cluster } = this.#options
    return this.#createNamed(name, 'the queue', () => cluster.replicate({ replicas: cluster.defaultReplicas }))
  }

  /** `subject` is what needs the log, for error messages. */
  async #createNamed(name: string, subject: string, replicate: () => LogReplication, storage: StorageType = 'segment'): Promise<LogId> {
    if (this.#isStopping) throw new PlatformError(ERROR_CODES.stopping, `cannot create a log for ${subject}: this node is stopping`)
    if (this.#table.idOf(storage, name) === undefined)
      await this.#options.directory.addLog({
        firstId: this.#table.firstDynamicId,
        storage,
        topic: name,
        createdAtMs: this.#ports.clock.realtime(),
        replication: replicate(),
      })
    const log = this.#table.idOf(storage, name)
    if (log !== undefined) await this.#hosting.settled(log)
    if (log === undefined || !this.#logs.has(log)) throw new PlatformError(ERROR_CODES.notReady, `${subject} has no log yet; try again`)
    return log
  }

  redundancyOf(log: LogId): Redundancy | undefined {
    return this.#logs.get(log)?.replication
  }

  wait(log: LogId, batch: RecordBatch, done: (outcome: AppendOutcome) => void): boolean {
    const pending = this.#pendingById.get(log)
    if (pending === undefined) return false
    const reason = this.#isStopping ? 'stopping' : 'busy'
    if (this.#isStopping || !pending.appends.add(batch, done)) queueMicrotask(() => done({ kind: 'rejected', reason }))
    else if (!pending.isInFlight) this.#register(pending)
    return true
  }

  describePending(log: LogId): LogDescription | undefined {
    const pending = this.#pendingById.get(log)
    return pending && describeNamed(log, pending.storage, pending.name)
  }

  abandonAppends(isAffected: (log: LogId) => boolean): void {
    for (const { id, appends } of this.#pending.values()) if (isAffected(id)) reject(appends, 'busy')
  }

  dropPending(tenant: TenantId): void {
    for (const [key, pending] of this.#pending) {
      if (pending.tenant !== tenant) continue
      this.#pending.delete(key)
      this.#pendingById.delete(pending.id)
    }
  }

  async remove(storage: StorageType, name: string): Promise<boolean> {
    const log = this.#logs.get(this.#table.idOf(storage, name) ?? -1)
    if (log === undefined) return false
    await this.#options.directory.removeLog(log)
    await this.#hosting.settled(log.id)
    return true
  }

  added(logs: readonly CataloguedLog[]): void {
    if (this.#isStopping) return
    for (const entry of logs) if (entry.storage !== 'memory' && !this.#logs.has(entry.id)) this.#open(entry)
  }

  removed(id: LogId): void {
    const log = this.#logs.get(id)
    if (log === undefined || this.#isStopping) return
    this.#logs.delete(id)
    this.#hosting.remove(id)
    this.#ports.logger.log('info', 'removed a log', { log: id, storage: log.storage, topic: log.topic })
  }

  #knownAs(storage: StorageType, name: string): LogId | undefined {
    return this.#table.idOf(storage, name) ?? this.#pending.get(keyOf(storage, name))?.id
  }

  #request(storage: StorageType, name: string): LogId {
    const { tenant } = unqualified(name)
    const pending: PendingLog = { id: this.#nextProvisional++, tenant, storage, name, appends: new WaitingAppends(), isInFlight: false }
    this.#pending.set(keyOf(storage, name), pending)
    this.#pendingById.set(pending.id, pending)
    if (!this.#isStopping) this.#register(pending)
    return pending.id
  }

  #open(entry: CataloguedLog): void {
    this.#logs.set(entry.id, entry)
    this.#hosting.add(this.#table.add(entry))
    this.#flushPending(entry)
  }

  /** Submits the batches queued for a new log, in order and ahead of later ones. */
  #flushPending({ id, storage, topic: name }: CataloguedLog): void {
    const pending = this.#pending.get(keyOf(storage, name))
    if (pending === undefined) return
    this.#pending.delete(keyOf(storage, name))
    this.#pendingById.delete(pending.id)
    this.#table.alias(pending.id, id)
    for (const { batch, done } of pending.appends.take()) this.#options.append(id, batch, done)
  }

  /** Adds the log to the catalogue. A failure rejects the queued appends, and the next batch retries. */
  #register(pending: PendingLog): void {
    const { storage, name, appends } = pending
    const { directory, cluster } = this.#options
    const redundancy = stripeNamed(name) ?? cluster.redundancyOf(pending.tenant, unqualified(name).name)
    const createdAtMs = this.#ports.clock.realtime()
    pending.isInFlight = true
    const entry = { firstId: this.#table.firstDynamicId, storage, topic: name, createdAtMs }
    const enter = async (): Promise<unknown> => {
      return await directory.addLog({ ...entry, replication: cluster.replicate(redundancy) })
    }
    const settle = (reason: string): void => {
      pending.isInFlight = false
      if (this.#pendingById.get(pending.id) !== pending) return
      this.#ports.logger.log('warn', 'a log could not be created yet', { storage, name, reason })
      reject(appends, 'busy')
    }
    this.#track(
      enter().then(
        () => settle('it was removed at once'),
        (error: unknown) => {
          if (!isPlatformError(error)) throw error
          settle(messageOf(error))
        },
      ),
    )
  }

  /** Tracks work for `stop`. Any failure other than shutdown crashes the process. */
  #track(work: Promise<void>): void {
    const tracked = work.catch((error: Error) => {
      if (!isPlatformError(error, ERROR_CODES.stopping)) this.#ports.crash(error)
    })
    this.#work.add(tracked)
    void tracked.then(() => this.#work.delete(tracked))
  }
}

const keyOf = (storage: StorageType, name: string): string => `${storage} ${name}`

function reject(appends: WaitingAppends, reason: 'busy' | 'stopping'): void {
  for (const { done } of appends.take()) queueMicrotask(() => done({ kind: 'rejected', reason }))
}
