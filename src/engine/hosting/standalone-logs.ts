// SPDX-License-Identifier: Apache-2.0
// Dynamic logs on a standalone node, created on first use and reopened at startup. The metadata catalogue is authoritative: a log
// accepts no writes before it is listed, and its data is deleted only after it is unlisted. Startup completes any interrupted step.

import { must } from '#base/assert'
import { isPlatformError, messageOf, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { Kv } from '#base/port/kv'
import type { Probe } from '#base/port/probe'
import type { CataloguedLog } from '#contract/client/cluster/log-catalogue'
import type { LogId, PartitionName, StorageType } from '#contract/client/engine-client'
import type { LogCatalogueClient } from '#contract/client/meta-client'
import type { TenantId } from '#contract/record/tenant'
import { type DynamicLogs, type LogGroups, type LogLifecycle, layoutOf } from '../catalogue/dynamic-logs.ts'
import type { LogTable } from '../catalogue/log-table.ts'
import { nameOfPartition } from '../catalogue/partition-name.ts'
import type { Stripe } from '../log/stripe.ts'
import { qualified, unqualified } from '../log/tenant-name.ts'
import { DedicatedLogLimit, type DedicatedLogLimitPorts } from './dedicated-log-limit.ts'
import { LogsOnDisk } from './logs-on-disk.ts'

export interface DynamicLogsPorts extends DedicatedLogLimitPorts {
  readonly kv: Kv
  readonly clock: Clock
  readonly probe: Probe
  readonly crash: (reason: Error) => void
}

interface StandaloneLog {
  readonly stripe: Stripe
  readonly entry: CataloguedLog
  isCatalogued: boolean
  /** The log may already have been removed from the catalogue. */
  isRemoving: boolean
  /** The creation or removal in flight. Never rejects. */
  work: Promise<void> | undefined
}

export class StandaloneLogs implements DynamicLogs {
  readonly #ports: DynamicLogsPorts
  readonly #meta: LogCatalogueClient
  readonly #groups: LogGroups
  readonly #table: LogTable
  readonly #lifecycle: LogLifecycle
  readonly #limit: DedicatedLogLimit
  readonly #onDisk: LogsOnDisk
  readonly #logs = new Map<LogId, StandaloneLog>()
  /** Creations and removals in flight. */
  readonly #work = new Set<Promise<void>>()
  #nextId: LogId
  #stopping = false

  constructor(
    ports: DynamicLogsPorts,
    meta: LogCatalogueClient,
    groups: LogGroups,
    table: LogTable,
    lifecycle: LogLifecycle,
    countMax: number,
  ) {
    this.#ports = ports
    this.#meta = meta
    this.#groups = groups
    this.#table = table
    this.#lifecycle = lifecycle
    this.#limit = new DedicatedLogLimit(ports, countMax)
    this.#onDisk = new LogsOnDisk(ports, groups)
    this.#nextId = table.firstDynamicId
  }

  setCountMax(countMax: number): void {
    this.#limit.set(countMax)
  }

  async start(): Promise<void> {
    const { logs, nextId } = await this.#meta.logs()
    const onDisk = new Set(await this.#onDisk.list(this.#table.firstDynamicId))
    this.#nextId = [...onDisk].reduce((next, log) => Math.max(next, log + 1), Math.max(this.#nextId, nextId))
    const opening: Promise<void>[] = []
    for (const entry of logs) {
      const log = this.#add(entry)
      log.isCatalogued = true
      opening.push(this.#open(log))
      onDisk.delete(entry.id)
    }
    await Promise.all(opening)
    for (const log of onDisk) await this.#onDisk.finishRemoval({ log, nextId })
    if (logs.length > 0) this.#ports.logger.log('info', 'opened dedicated logs', { logs: logs.length })
  }

  obtain(storage: StorageType, name: string): LogId | undefined {
    const existing = this.#table.named(storage, name)?.machine.log
    if (existing !== undefined || this.#stopping) return existing
    if (!this.#limit.admits({ existing: this.#table.limitedCountOf(unqualified(name).tenant) })) return undefined
    return this.#addNew(storage, name)
  }

  readonly obtainStripe = (storage: StorageType, name: string): LogId => this.#table.idOf(storage, name) ?? this.#addNew(storage, name)

  createStripe(storage: StorageType, name: string): Promise<LogId> {
    return this.#createNamed(name, 'the new stripe', storage)
  }

  createPartition(tenant: TenantId, partition: PartitionName): Promise<LogId> {
    return this.#createNamed(qualified(tenant, nameOfPartition(partition)), `partition ${partition.index} of ${partition.topic}`)
  }

  createSharedLog(name: string): Promise<LogId> {
    return this.#createNamed(name, 'the partition', 'rocksdb')
  }

  createQueueLog(name: string): Promise<LogId> {
    return this.#createNamed(name, 'the queue')
  }

  /** `subject` is what needs the log, for error messages. */
  async #createNamed(name: string, subject: string, storage: StorageType = 'segment'): Promise<LogId> {
    if (this.#stopping) throw new PlatformError(ERROR_CODES.stopping, `cannot create a log for ${subject}: this node is stopping`)
    const log =
      this.#logs.get(this.#table.idOf(storage, name) ?? -1) ??
      this.#add({ id: this.#nextId++, storage, topic: name, createdAtMs: this.#ports.clock.realtime() })
    if (log.stripe.isHeld) this.#create(log)
    await log.work
    if (log.stripe.isHeld || !this.#logs.has(log.entry.id))
      throw new PlatformError(ERROR_CODES.notReady, `${subject} has no log yet; try again`)
    return log.entry.id
  }

  redundancyOf(): undefined {}

  /** A standalone node uses no provisional ids. */
  wait(): boolean {
    return false
  }

  async remove(storage: StorageType, name: string): Promise<boolean> {
    const log = this.#logs.get(this.#table.named(storage, name)?.machine.log ?? -1)
    if (log === undefined) return false
    while (log.work !== undefined) await log.work
    if (this.#table.named(storage, name) !== log.stripe) return true
    await this.#track(log, this.#remove(log))
    return true
  }

  async stop(): Promise<void> {
    this.#stopping = true
    await Promise.all(this.#work)
  }

  get waiting(): readonly LogId[] {
    return [...this.#logs.values()].filter(({ stripe, work }) => stripe.isHeld && work === undefined).map(({ entry }) => entry.id)
  }

  #addNew(storage: StorageType, name: string): LogId {
    const log = this.#add({ id: this.#nextId++, storage, topic: name, createdAtMs: this.#ports.clock.realtime() })
    this.#create(log)
    return log.entry.id
  }

  #add(entry: CataloguedLog): StandaloneLog {
    const stripe = this.#lifecycle.create(this.#table.add(entry))
    const log: StandaloneLog = { stripe, entry, isCatalogued: false, isRemoving: false, work: undefined }
    stripe.hold(() => this.#create(log))
    this.#logs.set(entry.id, log)
    this.#table.setReplica(entry.id, stripe)
    return log
  }

  /** Starts creating the log unless that is in flight. A failure rejects the queued appends, and the next batch retries. */
  #create(log: StandaloneLog): void {
    if (log.work !== undefined || this.#stopping) return
    this.#track(log, this.#open(log)).catch((error: unknown) => {
      if (!isPlatformError(error)) {
        this.#ports.crash(error as Error)
        return
      }
      const { id, storage, topic } = log.entry
      this.#ports.logger.log('warn', 'a log could not be created yet', { log: id, storage, topic, reason: messageOf(error) })
      log.stripe.rejectWaiting('busy')
    })
  }

  #track(log: StandaloneLog, work: Promise<void>): Promise<void> {
    const settle = (): void => {
      log.work = undefined
      this.#work.delete(tracked)
    }
    const tracked = work.then(settle, settle)
    log.work = tracked
    this.#work.add(tracked)
    return work
  }

  async #open(log: StandaloneLog): Promise<void> {
    const { stripe, entry } = log
    if (!log.isCatalogued) {
      const creation = await this.#meta.createLog(entry)
      if (creation.kind !== 'created') {
        this.#ports.logger.log('warn', 'log creation aborted: its id is not free', { log: entry.id, topic: entry.topic })
        await this.#unregister(log)
        return
      }
      log.isCatalogued = true
    }
    if (this.#stopping) throw new PlatformError(ERROR_CODES.stopping, `log ${entry.id} is not opened: this node is stopping`)
    const layout = layoutOf(must(this.#table.describe(entry.id), 'a log that is opened is in the table'))
    const { proposer, entries, segments, leading } = this.#groups.open(entry.id, entry.storage, stripe.machine, undefined, layout)
    stripe.connect(proposer, entries)
    await leading
    this.#lifecycle.opened(stripe, segments)
    this.#lifecycle.starting(stripe.machine.log)
    stripe.serve()
  }

  async #remove(log: StandaloneLog): Promise<void> {
    const { stripe, entry } = log
    if (!log.isRemoving) stripe.close('busy')
    log.isRemoving = true
    await stripe.drained()
    if (!(await this.#unlist(entry))) {
      log.isRemoving = false
      stripe.reopen()
      throw new PlatformError(
        ERROR_CODES.notReady,
        `log ${entry.id} of ${entry.topic} could not be removed now and is as it was; try again`,
      )
    }
    await this.#unregister(log)
    await this.#onDisk.discard(entry.id, stripe)
    this.#ports.logger.log('info', 'removed a log', { log: entry.id, storage: entry.storage, topic: entry.topic })
  }

  /** Unregisters the log, so that its topic gets a new one. Resolves when only its Raft group is still active. */
  async #unregister({ stripe, entry }: StandaloneLog): Promise<void> {
    this.#logs.delete(entry.id)
    this.#table.remove(entry.id)
    stripe.abandon()
    this.#lifecycle.removed(entry.id)
    await this.#lifecycle.closed(stripe)
  }

  /**
   * False if the log is still in the catalogue. Rejects if the outcome is unknown; the log then refuses appends until a retry settles
   * it.
   */
  async #unlist(entry: CataloguedLog): Promise<boolean> {
    try {
      await this.#meta.removeLog(entry)
      return true
    } catch (error) {
      if (!isPlatformError(error)) throw error
      const { logs } = await this.#meta.logs()
      return logs.every(({ id }) => id !== entry.id)
    }
  }
}
