// SPDX-License-Identifier: Apache-2.0
// Watches how much of the disk is owed to readers, and decides who must stop publishing so that the others can go on.
//
// The *room* is the space that would be left for publishers if all history were deleted. Owed records in the files of stripes pin every
// later file, so the room counts them as relocated to the key-value store, where they need headroom for compaction too (D-4042).
import { CoalescedCall } from '#base/async/coalesced-call'
import { waitAtMost } from '#base/async/deadline'
import { poll } from '#base/async/poller'
import { backlogBytesMin, diskLimits, relocationFloor, replicaSlack, reservePartOf } from '#base/disk-limits'
import { isPlatformError, messageOf } from '#base/error'
import type { Timer } from '#base/port/clock'
import type { Disk, DiskSpace } from '#base/port/disk'
import type { Ports } from '#base/port/ports'
import type { ReaderBacklog, RefusedFilter } from '#contract/client/cluster/disk-pressure'
import type { LogId } from '#contract/client/engine-client'
import type { TenantId } from '#contract/record/tenant'
import type { Findings } from '../log/maintenance/log-purger.ts'
import type { UnreadRuns } from '../log/maintenance/unread-runs.ts'
import type { StripeMachine } from '../log/stripe-machine.ts'
import type { HoldSurveys, SurveyNeed } from './hold-surveys.ts'
import { backlogsByReader } from './reader-backlogs.ts'
import { backlogsByFilter, chooseRefusals, type FilterBacklog, keyOf } from './refusals.ts'
import { RunSample } from './run-sample.ts'
import { UnreadUsage } from './unread-usage.ts'

const CHECK_MS = 10_000
const ALARMED_CHECK_MS = 1_000
/** How long an assessment waits for a survey if it has an older one, and if it has none. */
const SURVEY_WAIT_MS = { newer: 100, first: 5_000 } as const
/** Space that is missing for less time, as during a compaction, refuses nobody. */
const STEADY_MS = 5_000
/** An unused sample is freed after this time. */
const SAMPLE_KEPT_MS = 600_000
/** The alarm comes once the largest backlog could not grow by this part, or unread messages take this part of the disk. */
const ALARM_PART = 1 / 2
/** The next assessment comes when this part of the remaining distance to a refusal has been stored. */
const DISTANCE_PART = 1 / 8
/** Minimum fraction of the key-value store to free per compaction. */
export const COMPACTED_FRACTION = 1 / 8

export interface MonitoredLog {
  readonly tenant: TenantId
  readonly machine: StripeMachine
  /** Undefined for a log of shared partitions. */
  readonly unread: UnreadRuns | undefined
}

export interface UnreadMonitorDeps extends Pick<Ports, 'clock' | 'logger' | 'crash'> {
  readonly disk: Pick<Disk, 'space'>
  readonly surveys: HoldSurveys
  readonly isClustered: () => boolean
  /** limits.disk_free_min. */
  readonly freeMinBytes: () => number
  /** The full replicas that hold topics or shared partitions. */
  readonly logs: () => readonly MonitoredLog[]
  /** The independent Kafka partitions that low disk space does not shorten. */
  readonly partitions: () => readonly { readonly tenant: TenantId; readonly topic: string; readonly bytes: number }[]
  readonly tableBytes: () => number
  /** The size of the log files that purging can delete, and of all other log files. */
  readonly fileBytes: () => { readonly purgeable: number; readonly other: number }
  /** Called after an assessment that has found something, and when the refusals end. */
  readonly onAssessed: () => void
}

/** The result of an assessment. */
export interface DiskOutlook {
  readonly owedBytes: number
  /** Negative if relocating the owed records would not leave publishers any space. */
  readonly roomBytes: number
  /** The store could still be compacted after the relocation. Only trying tells whether a room near zero is enough for publishers. */
  readonly mayCopy: boolean
  /** The size of the key-value store, and the free space that publishers need, while the owed records are relocated. */
  readonly tableBytes: number
  readonly floorBytes: number
  /** The free space that was missing only briefly. */
  readonly transientBytes: number
  /** The owed bytes to relocate, by stripe. */
  readonly copyBytes: ReadonlyMap<LogId, number>
  readonly findings: ReadonlyMap<LogId, Findings>
}

interface Assessment {
  readonly outlook: DiskOutlook
  readonly usage: UnreadUsage
  readonly filters: readonly FilterBacklog[]
  readonly refused: readonly RefusedFilter[]
  readonly isAlarming: boolean
  /** Added up when they are first asked for. */
  readers?: readonly ReaderBacklog[]
}

export class UnreadMonitor {
  readonly #deps: UnreadMonitorDeps
  readonly #sample = new RunSample()
  readonly #assessments = new CoalescedCall(() => this.#assessSafely())
  /** Undefined while the disk has ample space even if everything is owed. */
  #last: Assessment | undefined
  /** The space that is free or that the logs and the store take, in the recent assessments. */
  #capacities: readonly { readonly atMs: number; readonly bytes: number }[] = []
  #sizeBytes = 0
  #isForced = false
  #sampledAtMs = 0
  #bytesUntilCheck = Number.POSITIVE_INFINITY
  /** What was stored since the sample was updated, and since the last urgent survey. */
  #unsampledBytes = 0
  #unsurveyedBytes = Number.POSITIVE_INFINITY
  #timer: Timer | undefined
  #isRunning = false

  constructor(deps: UnreadMonitorDeps) {
    this.#deps = deps
  }

  get outlook(): DiskOutlook | undefined {
    return this.#last?.outlook
  }

  get refused(): readonly RefusedFilter[] {
    return this.#last?.refused ?? []
  }

  /** The readers to name in the alarm; undefined if there is no reason for one. */
  get alarmingReaders(): readonly ReaderBacklog[] | undefined {
    return this.#last?.isAlarming === true ? this.#readers : undefined
  }

  get #readers(): readonly ReaderBacklog[] {
    if (this.#last === undefined) return []
    this.#last.readers ??= backlogsByReader(this.#last.usage.backlogs, this.#last.refused)
    return this.#last.readers
  }

  /** See `UnreadSource`. Undefined before the first assessment. */
  get copyBytesMax(): number | undefined {
    if (this.#sizeBytes === 0) return undefined
    return this.outlook?.mayCopy === false ? 0 : backlogBytesMin(this.#sizeBytes)
  }

  start(): void {
    this.#isRunning = true
    this.#check()
  }

  async stop(): Promise<void> {
    this.#isRunning = false
    this.#timer?.cancel()
    await this.#assessments.join()
  }

  /** Accounts for a batch that a local replica has applied. */
  onStored(bytes: number): void {
    this.#unsampledBytes += bytes
    this.#unsurveyedBytes += bytes
    this.#bytesUntilCheck -= bytes
    if (this.#bytesUntilCheck >= 0) return
    this.#bytesUntilCheck = this.#sizeBytes === 0 ? Number.POSITIVE_INFINITY : backlogBytesMin(this.#sizeBytes) / 2
    this.#check()
  }

  /** Assesses the disk however much space it has. */
  assess(): Promise<void> {
    this.#isForced = true
    return this.#assessments.join()
  }

  async readers(): Promise<readonly ReaderBacklog[]> {
    await this.assess()
    return this.#readers
  }

  /** Surveys early if much was stored since the last time. Resolves with whether the surveys cover nearly all records. */
  async hasten(): Promise<boolean> {
    const unsurveyedBytes = this.#unsurveyedBytes
    if (unsurveyedBytes < backlogBytesMin(this.#sizeBytes) / 4) return true
    const { clock, surveys } = this.#deps
    const [tenants, startedAtMs] = [this.#sampledTenants(), clock.monotonic()]
    this.#unsurveyedBytes = 0
    await this.#survey(tenants, 'urgent')
    // A tenant without a survey must not keep the others from being purged.
    const isCurrent = [...tenants].every((tenant) => (surveys.of(tenant)?.startedAtMs ?? startedAtMs) >= startedAtMs)
    if (!isCurrent) this.#unsurveyedBytes += unsurveyedBytes
    return isCurrent
  }

  /** The segment logs whose deleted records take enough of the key-value store for a compaction, which the caller then runs. */
  takeCompactable(isUrgent: boolean): readonly LogId[] {
    const { garbage } = this.#sample
    const bytes = [...garbage.values()].reduce((sum, one) => sum + one, 0)
    const bytesMin = backlogBytesMin(this.#sizeBytes)
    if (bytes < (isUrgent ? bytesMin / 4 : Math.max(bytesMin, this.#deps.tableBytes() * COMPACTED_FRACTION))) return []
    const logs = [...garbage.keys()]
    garbage.clear()
    return logs
  }

  /** The sampled topics of a tenant. */
  topicsOf(tenant: TenantId): readonly string[] {
    return this.#sampled().flatMap(({ log, runs }) => (log.tenant === tenant && log.unread ? runs.map(({ topic }) => topic) : []))
  }

  #check(): void {
    if (this.#isRunning) this.#assessments.join().catch(this.#deps.crash)
  }

  async #assessSafely(): Promise<void> {
    if (!this.#isRunning) return
    const { clock, logger, onAssessed } = this.#deps
    const hadFound = this.#last !== undefined
    try {
      await this.#assess()
    } catch (error) {
      if (!isPlatformError(error)) throw error
      logger.log('debug', `could not measure the unread messages: ${messageOf(error)}`)
    }
    this.#timer?.cancel()
    if (!this.#isRunning) return
    this.#timer = poll(clock, this.#last?.isAlarming === true ? ALARMED_CHECK_MS : CHECK_MS, () => this.#check())
    if (hadFound || this.#last !== undefined) onAssessed()
  }

  async #assess(): Promise<void> {
    const { clock, disk, logs } = this.#deps
    const isForced = this.#isForced
    this.#isForced = false
    if (!isForced && this.#isAmple(await disk.space())) {
      this.#last = undefined
      if (clock.monotonic() > this.#sampledAtMs + SAMPLE_KEPT_MS) this.#sample.clear()
      return
    }
    this.#sampledAtMs = clock.monotonic()
    const machines = logs().map(({ machine }) => machine)
    this.#unsampledBytes = 0
    await this.#sample.update(machines, () => !this.#isRunning)
    await this.#survey(this.#sampledTenants(), 'routine')
    let assessment = await this.#evaluate()
    const doubtful = this.#doubtfulTenants(assessment)
    if (doubtful.size > 0) {
      await this.#survey(doubtful, 'exact')
      assessment = await this.#evaluate()
    }
    this.#last = assessment
    const { outlook, filters, refused } = assessment
    const keys = new Set(refused.map(keyOf))
    const next = filters.find((filter) => !keys.has(keyOf(filter)))
    this.#planCheck(outlook.roomBytes - this.#slackBytes - (next?.bytes ?? 0) * reservePartOf(this.#sizeBytes))
  }

  /** Whether there would be no alarm even if every record were owed to one reader. Needs neither a sample nor a survey. */
  #isAmple(space: DiskSpace): boolean {
    const { logs, partitions, freeMinBytes } = this.#deps
    const bytes = logs().reduce((sum, { machine }) => sum + (machine.stored?.writer.totalBytes ?? 0), 0)
    const allBytes = partitions().reduce((sum, partition) => sum + partition.bytes, bytes)
    const { freeBytes, sizeBytes } = space
    this.#sizeBytes = sizeBytes
    const roomBytes = freeBytes - this.#slackBytes - relocationFloor(sizeBytes, freeMinBytes(), this.#deps.tableBytes() + bytes, bytes)
    const distance = Math.min(roomBytes - allBytes * (reservePartOf(sizeBytes) + ALARM_PART), sizeBytes * ALARM_PART - bytes)
    this.#planCheck(distance)
    // The sample must see relocated records go, so that their space is compacted.
    const hasRelocated = (this.#last?.usage.relocatedBytes ?? 0) >= backlogBytesMin(sizeBytes)
    return (distance > 0 || allBytes < backlogBytesMin(sizeBytes)) && !hasRelocated
  }

  /** The part of the room that publishers cannot rely on. */
  get #slackBytes(): number {
    return this.#deps.isClustered() ? replicaSlack(this.#sizeBytes) : 0
  }

  #planCheck(distanceBytes: number): void {
    this.#bytesUntilCheck = Math.max(backlogBytesMin(this.#sizeBytes) / 2, distanceBytes * DISTANCE_PART)
  }

  #sampled() {
    return this.#deps.logs().map((log) => ({ log, runs: this.#sample.runsOf(log.machine) }))
  }

  #sampledTenants(): ReadonlySet<TenantId> {
    return new Set(this.#sampled().flatMap(({ log, runs }) => (runs.length > 0 && log.unread ? log.tenant : [])))
  }

  async #survey(tenants: ReadonlySet<TenantId>, need: SurveyNeed): Promise<void> {
    const { clock, surveys, crash } = this.#deps
    const hasAll = need === 'routine' && [...tenants].every((tenant) => surveys.of(tenant) !== undefined)
    const surveyAll = async (): Promise<void> => {
      for (const tenant of tenants) await surveys.refresh(tenant, need)
    }
    await waitAtMost(clock, SURVEY_WAIT_MS[hasAll ? 'newer' : 'first'], surveyAll().catch(crash))
  }

  /** The tenants whose publishers may be about to be refused, on the word of old positions or of an approximation. */
  #doubtfulTenants({ outlook, usage, refused }: Assessment): ReadonlySet<TenantId> {
    const known = new Set(this.refused.map(keyOf))
    const added = refused.flatMap((one) => (one.isPartitioned || known.has(keyOf(one)) ? [] : one.tenant))
    const isTight = outlook.roomBytes < outlook.owedBytes * (reservePartOf(this.#sizeBytes) + ALARM_PART)
    const bytesMin = Math.max(backlogBytesMin(this.#sizeBytes), outlook.owedBytes * DISTANCE_PART)
    const unconfirmed = [...usage.unconfirmedBytes].flatMap(([tenant, bytes]) => (isTight && bytes >= bytesMin ? tenant : []))
    return new Set([...added, ...unconfirmed])
  }

  async #evaluate(): Promise<Assessment> {
    const { surveys, partitions, disk, freeMinBytes } = this.#deps
    const usage = new UnreadUsage()
    for (const { log, runs } of this.#sampled()) {
      const { tenant, machine, unread } = log
      if (unread !== undefined) await usage.addLog(tenant, machine, runs, surveys.of(tenant), unread)
      else for (const { topic, bytes } of runs) usage.addPartitions(tenant, topic, bytes)
    }
    for (const { tenant, topic, bytes } of partitions()) usage.addPartitions(tenant, topic, bytes)
    const space = await disk.space()
    const { sizeBytes } = space
    this.#sizeBytes = sizeBytes
    const outlook = this.#outlookOf(usage, space)
    const filters = backlogsByFilter(usage.backlogs)
    // A growing backlog also has what was stored during the assessment, and each byte of it costs up to two of room.
    const lagBytes = Math.min(this.#unsampledBytes, Math.max(0, usage.owedBytes - (this.#last?.usage.owedBytes ?? 0)))
    const limits = {
      roomBytes: outlook.roomBytes - 2 * lagBytes,
      slackBytes: this.#slackBytes,
      reservePart: reservePartOf(sizeBytes),
      backlogBytesMin: backlogBytesMin(sizeBytes),
    }
    const isEnabled = diskLimits(sizeBytes, freeMinBytes()).publishersWaitBelow > 0
    // Unknown is not empty: a tenant's refusals last until a survey ends them.
    const kept = this.refused.filter(({ tenant, isPartitioned }) => !isPartitioned && surveys.of(tenant) === undefined)
    const refused = isEnabled ? [...kept, ...chooseRefusals(filters, limits, this.refused)] : []
    const largest = filters[0]?.bytes ?? 0
    const isNear = largest >= limits.backlogBytesMin && outlook.roomBytes - this.#slackBytes < largest * (limits.reservePart + ALARM_PART)
    return { outlook, usage, filters, refused, isAlarming: refused.length > 0 || isNear || usage.owedBytes >= sizeBytes * ALARM_PART }
  }

  #outlookOf(usage: UnreadUsage, { freeBytes, sizeBytes }: DiskSpace): DiskOutlook {
    const { clock, fileBytes, freeMinBytes } = this.#deps
    const { owedBytes, owedFileBytes, copyBytes, findings } = usage
    const [files, tableBytes, atMs] = [fileBytes(), this.#deps.tableBytes(), clock.monotonic()]
    const capacity = freeBytes + files.purgeable + files.other + tableBytes
    this.#capacities = [...this.#capacities.filter((one) => one.atMs > atMs - STEADY_MS && one.bytes > capacity), { atMs, bytes: capacity }]
    const transientBytes = (this.#capacities[0]?.bytes ?? capacity) - capacity
    const garbageBytes = [...this.#sample.garbage.values()].reduce((sum, bytes) => sum + bytes, 0)
    const deletable = Math.min(usage.inlineHistoryBytes + garbageBytes, Math.max(0, tableBytes - (owedBytes - owedFileBytes)))
    const toCopy = [...copyBytes.values()].reduce((sum, bytes) => sum + bytes, 0)
    const floorOf = (tables: number): number => relocationFloor(sizeBytes, freeMinBytes(), tables, toCopy)
    const freeAtBest = freeBytes + transientBytes + files.purgeable - owedFileBytes + deletable
    const roomBytes = freeAtBest - floorOf(tableBytes - deletable + toCopy)
    const peakBytes = tableBytes + toCopy
    const mayCopy = roomBytes >= -2 * diskLimits(sizeBytes, freeMinBytes()).spareBytes
    return { owedBytes, roomBytes, mayCopy, tableBytes: peakBytes, floorBytes: floorOf(peakBytes), transientBytes, copyBytes, findings }
  }
}
