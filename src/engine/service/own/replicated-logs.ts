// SPDX-License-Identifier: Apache-2.0
// Dynamic logs in a cluster. The first publisher to a topic adds its log to the metadata catalogue. Every node, including the
// requester, opens a replica when it applies that change. Data is deleted only after the log is removed from the catalogue.
import { isPlatformError, messageOf, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { CataloguedLog, LogDirectory, LogFollower } from '#contract/client/cluster/log-catalogue'
import { type AppendOutcome, type LogId, type PartitionName, PROVISIONAL_LOGS, type StorageType } from '#contract/client/engine-client'
import type { RecordBatch } from '#contract/record/record-batch'
import type { EngineCluster } from '../../cluster/engine-cluster.ts'
import { WaitingAppends } from '../../log/append/waiting-appends.ts'
import type { Stripe } from '../../log/stripe.ts'
import type { LogTable } from '../log-table.ts'
import { nameOfPartition } from '../partition/partition-name.ts'
import { STRIPE_REPLICAS } from '../replica-counts.ts'
import type { IndependentLogsPorts } from './independent-logs.ts'
import { stripeNamed } from './late-stripe.ts'
import { LogsOnDisk } from './logs-on-disk.ts'
import { OwnLogLimit } from './own-log-limit.ts'
import type { LogCare, LogGroups, OwnLogs } from './own-logs.ts'

export interface ReplicatedLogsOptions {
  readonly directory: LogDirectory
  readonly cluster: Pick<EngineCluster, 'add' | 'remove' | 'replicate' | 'inherited' | 'replicasOf' | 'requirePartitions'>
  readonly countMax: number
  /** Submits the batches that were queued during creation. */
  readonly append: (log: LogId, batch: RecordBatch, done: (outcome: AppendOutcome) => void) => void
}

interface ReplicatedLog {
  readonly stripe: Stripe
  readonly entry: CataloguedLog
  /** The opening or removal in flight. Rejects if the log cannot be opened. */
  work: Promise<void>
  isGone: boolean
}

/** A log that this node has requested and that is not open yet. */
interface WantedLog {
  /** Provisional. */
  readonly id: LogId
  readonly storage: StorageType
  /** Catalogue name. */
  readonly name: string
  readonly appends: WaitingAppends
  isUnderWay: boolean
}

export class ReplicatedLogs implements OwnLogs, LogFollower {
  readonly #ports: IndependentLogsPorts
  readonly #options: ReplicatedLogsOptions
  readonly #groups: LogGroups
  readonly #table: LogTable
  readonly #care: LogCare
  readonly #limit: OwnLogLimit
  readonly #onDisk: LogsOnDisk
  readonly #logs = new Map<LogId, ReplicatedLog>()
  /** By storage type and name. */
  readonly #wanted = new Map<string, WantedLog>()
  readonly #wantedById = new Map<LogId, WantedLog>()
  #nextProvisional = PROVISIONAL_LOGS
  /** Work in flight. The promises never reject. */
  readonly #work = new Set<Promise<void>>()
  #isStopping = false

  constructor(ports: IndependentLogsPorts, options: ReplicatedLogsOptions, groups: LogGroups, table: LogTable, care: LogCare) {
    this.#ports = ports
    this.#options = options
    this.#groups = groups
    this.#table = table
    this.#care = care
    this.#limit = new OwnLogLimit(ports, options.countMax)
    this.#onDisk = new LogsOnDisk(ports, groups)
  }

  setCountMax(countMax: number): void {
    this.#limit.set(countMax)
  }

  async start(): Promise<void> {
    const { logs, nextId } = await this.#options.directory.follow(this)
    const onDisk = await this.#onDisk.list(this.#table.firstIndependent)
    this.added(logs)
    await Promise.all([...this.#logs.values()].map(({ work }) => work))
    const known = new Set(logs.map(({ id }) => id))
    for (const log of onDisk) if (!known.has(log) && !this.#logs.has(log)) await this.#onDisk.finishRemoval({ log, nextId })
    if (logs.length > 0) this.#ports.logger.log('info', 'opened dedicated logs', { logs: logs.length })
  }

  async stop(): Promise<void> {
    this.#isStopping = true
    for (const { appends } of this.#wanted.values()) reject(appends, 'stopping')
    await Promise.all(this.#work)
  }

  get waiting(): readonly LogId[] {
    return [...this.#wanted.values()].filter(({ isUnderWay }) => !isUnderWay).map(({ id }) => id)
  }

  /** In-memory logs are local to each node, so their topics always use stripes. */
  obtain(storage: StorageType, topic: string): LogId | undefined {
    if (storage === 'memory') return undefined
    const known = this.#knownAs(storage, topic)
    if (known !== undefined || this.#isStopping) return known
    if (!this.#limit.admits({ existing: this.#logs.size - this.#table.partitionCount, wanted: this.#wanted.size })) return undefined
    return this.#want(storage, topic)
  }

  share(storage: StorageType, topic: string): LogId {
    const usual = this.#table.sharedOf(storage, topic).machine.log
    const replicas = this.#options.cluster.replicasOf(topic)
    if (storage === 'memory' || replicas === STRIPE_REPLICAS) return usual
    const name = this.#table.lateStripeOf(topic, replicas)
    return this.#knownAs(storage, name) ?? (this.#isStopping ? usual : this.#want(storage, name))
  }

  async createPartition(partition: PartitionName, replicas: number | undefined): Promise<LogId> {
    const { directory, cluster } = this.#options
    const { topic, index } = partition
    if (this.#isStopping) throw new PlatformError(ERROR_CODES.stopping, `cannot create a log for ${topic}: this node is stopping`)
    if (this.#table.partitionOf(partition) === undefined) {
      cluster.requirePartitions()
      await directory.enter({
        firstId: this.#table.firstIndependent,
        storage: 'segment',
        topic: nameOfPartition(partition),
        createdAtMs: this.#ports.clock.realtime(),
        replication: cluster.replicate(replicas ?? cluster.replicasOf(topic), true),
      })
    }
    const log = this.#logs.get(this.#table.partitionOf(partition) ?? -1)
    await log?.work
    if (log === undefined || log.isGone)
      throw new PlatformError(ERROR_CODES.notReady, `partition ${index} of ${topic} has no log yet; try again`)
    return log.entry.id
  }

  replicasOf(log: LogId): number | undefined {
    return this.#logs.get(log)?.entry.replication?.replicas
  }

  wait(log: LogId, batch: RecordBatch, done: (outcome: AppendOutcome) => void): boolean {
    const wanted = this.#wantedById.get(log)
    if (wanted === undefined) return false
    const reason = this.#isStopping ? 'stopping' : 'busy'
    if (this.#isStopping || !wanted.appends.add(batch, done)) queueMicrotask(() => done({ kind: 'rejected', reason }))
    else if (!wanted.isUnderWay) this.#enter(wanted)
    return true
  }

  abandonAppends(): void {
    for (const { appends } of this.#wanted.values()) reject(appends, 'busy')
  }

  async remove(storage: StorageType, name: string): Promise<boolean> {
    const log = this.#logs.get(this.#table.named(storage, name)?.machine.log ?? -1)
    if (log === undefined) return false
    await this.#options.directory.strike(log.entry)
    await log.work
    return true
  }

  added(logs: readonly CataloguedLog[]): void {
    if (this.#isStopping) return
    for (const entry of logs) if (entry.storage !== 'memory' && !this.#logs.has(entry.id)) this.#begin(entry)
  }

  removed(id: LogId): void {
    const log = this.#logs.get(id)
    if (log === undefined || this.#isStopping) return
    const { stripe, entry } = log
    log.isGone = true
    this.#logs.delete(id)
    this.#table.remove(id)
    stripe.abandon()
    this.#options.cluster.remove(id)
    const closed = this.#care.closed(stripe)
    log.work = this.#track(
      Promise.all([log.work, closed]).then(async () => {
        await this.#onDisk.discard(id, stripe)
        this.#ports.logger.log('info', 'removed a log', { log: id, storage: entry.storage, topic: entry.topic })
      }),
    )
  }

  #knownAs(storage: StorageType, name: string): LogId | undefined {
    return this.#table.named(storage, name)?.machine.log ?? this.#wanted.get(keyOf(storage, name))?.id
  }

  #want(storage: StorageType, name: string): LogId {
    const wanted: WantedLog = { id: this.#nextProvisional++, storage, name, appends: new WaitingAppends(), isUnderWay: false }
    this.#wanted.set(keyOf(storage, name), wanted)
    this.#wantedById.set(wanted.id, wanted)
    this.#enter(wanted)
    return wanted.id
  }

  #begin(entry: CataloguedLog): void {
    const { id, storage, topic: name, replication } = entry
    const isStripe = stripeNamed(name) !== undefined
    const stripe = this.#care.create(id, storage)
    const members = replication ?? this.#options.cluster.inherited()
    const { proposer, replica, entries, segments, leading } = this.#groups.open(id, storage, stripe.machine, { members, isStripe })
    stripe.connect(proposer, entries, true)
    if (replica !== undefined) this.#options.cluster.add(id, replica)
    this.#table.add(stripe, name)
    this.#care.begins(stripe)
    const log: ReplicatedLog = { stripe, entry, work: Promise.resolve(), isGone: false }
    this.#logs.set(id, log)
    log.work = this.#track(leading.then(() => void (log.isGone || this.#care.opened(stripe, segments))))
    this.#serve(entry)
  }

  /** Submits the batches queued for a new log, in order and ahead of later ones. */
  #serve({ id, storage, topic: name }: CataloguedLog): void {
    const wanted = this.#wanted.get(keyOf(storage, name))
    if (wanted === undefined) return
    this.#wanted.delete(keyOf(storage, name))
    this.#wantedById.delete(wanted.id)
    this.#table.alias(wanted.id, id)
    for (const { batch, done } of wanted.appends.take()) this.#options.append(id, batch, done)
  }

  /** Adds the log to the catalogue. A failure rejects the queued appends, and the next batch retries. */
  #enter(wanted: WantedLog): void {
    const { storage, name, appends } = wanted
    const { directory, cluster } = this.#options
    const replicas = stripeNamed(name)?.replicas ?? cluster.replicasOf(name)
    const createdAtMs = this.#ports.clock.realtime()
    wanted.isUnderWay = true
    const entry = { firstId: this.#table.firstIndependent, storage, topic: name, createdAtMs }
    const enter = async (): Promise<unknown> => await directory.enter({ ...entry, replication: cluster.replicate(replicas) })
    const over = (reason: string): void => {
      wanted.isUnderWay = false
      if (this.#wantedById.get(wanted.id) !== wanted) return
      this.#ports.logger.log('warn', 'a log could not be created yet', { storage, name, reason })
      reject(appends, 'busy')
    }
    void this.#track(
      enter().then(
        () => over('it was removed at once'),
        (error: unknown) => {
          if (!isPlatformError(error)) throw error
          over(messageOf(error))
        },
      ),
    )
  }

  /** Tracks work for `stop`. Any failure other than shutdown crashes the process. */
  #track(work: Promise<void>): Promise<void> {
    const tracked = work.catch((error: Error) => {
      if (!isPlatformError(error, ERROR_CODES.stopping)) this.#ports.crash(error)
    })
    this.#work.add(tracked)
    void tracked.then(() => this.#work.delete(tracked))
    return work
  }
}

const keyOf = (storage: StorageType, name: string): string => `${storage} ${name}`

function reject(appends: WaitingAppends, reason: 'busy' | 'stopping'): void {
  for (const { done } of appends.take()) queueMicrotask(() => done({ kind: 'rejected', reason }))
}
