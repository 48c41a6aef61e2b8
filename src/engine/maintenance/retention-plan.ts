// SPDX-License-Identifier: Apache-2.0
// Gives one tenant's logs the limits that its resolver states. Its stripes share the cluster's limits, and a dedicated log has its topic's.
// The cluster's limits are defaults, and so spare the records that durable readers are owed.

import type { Mutable } from '#base/mutable'
import type { Clock } from '#base/port/clock'
import type { LogId, StorageType } from '#contract/client/engine-client'
import { type Limit, zeroIfNone } from '#contract/topic/limit'
import type { TopicResolver } from '#contract/topic/topic-resolver'
import { bytesOfPart, dropOldest, type LogPart, OldestRecords } from '../log/maintenance/oldest-records.ts'
import { Retention, type RetentionLimits, UNLIMITED } from '../log/maintenance/retention.ts'
import { SegmentRetention, type SegmentStore } from '../log/maintenance/segment-retention.ts'
import { budgetOfFiles, budgetOfLogs, type SizeBudget } from '../log/maintenance/size-budget.ts'
import { NO_LIMITS, type TopicLimits } from '../log/maintenance/topic-retention.ts'
import type { UnreadRuns } from '../log/maintenance/unread-runs.ts'
import type { KeptPrefix, TopicAges } from '../log/store/kept-prefix.ts'
import type { StateWriter } from '../log/store/state-writer.ts'
import type { StripeMachine } from '../log/stripe-machine.ts'
import type { StripeMetrics } from '../log/stripe-metrics.ts'
import type { RetentionRound } from './maintenance.ts'

/** Relocating records may be slower than publishers are, and must not keep low-disk purging waiting for ever. */
const RELOCATION_MS_MAX = 30_000
/** A topic's size limit removes whole runs, and never the newest. One ordinary run could exceed a limit below this. */
const SMALL_LIMIT_BYTES = 64 * 1024

/** Updated in place; each retention round reads the current values. */
interface DedicatedLimits extends Mutable<RetentionLimits> {
  readonly topic: string
  readonly machine: StripeMachine
  readonly files: SegmentStore | undefined
}

export interface RetentionDeps {
  readonly clock: Pick<Clock, 'monotonic'>
  readonly metricsOf: (storage: StorageType) => StripeMetrics
  readonly unreadOf: (machine: StripeMachine) => UnreadRuns
}

export class RetentionPlan implements RetentionRound {
  /** Size limits then act on records instead of whole files, because a full tenant never finishes its current file. */
  hasExactSizes = false
  readonly #metricsOf: (storage: StorageType) => StripeMetrics
  readonly #clock: RetentionDeps['clock']
  readonly #unreadOf: RetentionDeps['unreadOf']
  #resolver: TopicResolver | undefined
  /** The byte limit covers all stripes of a storage type together. */
  #cluster = UNLIMITED
  #topics = NO_LIMITS
  #ages: TopicAges | undefined
  #expected: TopicResolver | undefined
  #hasShortRuns: StateWriter['hasShortRuns']
  readonly #prefixes = new Map<LogId, { readonly machine: StripeMachine; readonly prefix: KeptPrefix; readonly records: OldestRecords }>()
  /** The limits of each stripe. Their size is limited jointly instead. */
  readonly #ofStripe: Record<'rocksdb' | 'segment', Mutable<RetentionLimits>> = { rocksdb: { ...UNLIMITED }, segment: { ...UNLIMITED } }
  readonly #stripes = { rocksdb: new Map<LogId, Retention>(), segment: new Map<LogId, Retention>() }
  readonly #rocksdbStripes = new Map<LogId, { readonly machine: StripeMachine; readonly records: OldestRecords }>()
  /** Undefined unless the segment stripes share their files. */
  readonly #sharedFiles: SegmentRetention | undefined
  readonly #segments: SegmentStore | undefined
  /** The segment stripes that have files of their own. */
  readonly #ownFiles = new Map<
    LogId,
    { readonly machine: StripeMachine; readonly records: OldestRecords; readonly round: RetentionRound }
  >()
  readonly #dedicated = new Map<LogId, DedicatedLimits>()

  /** Nothing is removed before `setTopics`. */
  constructor(deps: RetentionDeps, segments?: SegmentStore) {
    this.#metricsOf = deps.metricsOf
    this.#clock = deps.clock
    this.#unreadOf = deps.unreadOf
    this.#segments = segments
    this.#sharedFiles = segments && new SegmentRetention(segments, this.#stripes.segment, () => this.#cluster.maxBytes)
  }

  get resolver(): TopicResolver | undefined {
    return this.#resolver
  }

  get topics(): TopicLimits {
    return this.#topics
  }

  /** Whether an independent topic exceeds its size limit in a log that deletes whole files. */
  get hasOversizedTopic(): boolean {
    return [...this.#dedicated.values()].some(
      ({ machine, maxBytes }) => machine.storage === 'segment' && maxBytes > 0 && (machine.stored?.writer.storedBytes ?? 0) > maxBytes,
    )
  }

  setTopics(resolver: TopicResolver): void {
    if (resolver === this.#resolver) return
    this.#resolver = resolver
    this.#cluster = limitsOf(resolver.sharedLimit('maxAge'), resolver.sharedLimit('maxBytes'))
    this.#topics = topicLimitsOf(resolver)
    this.#ages = topicAgesOf(resolver)
    for (const { prefix } of this.#prefixes.values()) prefix.ages = this.#ages
    this.#shortenRuns()
    this.#ofStripe.rocksdb.maxAgeMs = this.#ofStripe.segment.maxAgeMs = this.#cluster.maxAgeMs
    for (const limits of this.#dedicated.values()) this.#resolve(limits)
  }

  /** Has new records stored so that the size limits of these settings can be enforced later. Removes nothing. */
  expectTopics(resolver: TopicResolver): void {
    this.#expected = resolver
    this.#shortenRuns()
  }

  #shortenRuns(): void {
    const isSmall = (bytes: number): boolean => bytes < SMALL_LIMIT_BYTES
    const resolvers = [this.#resolver, this.#expected].flatMap((one) => (one?.valuesOf('maxBytes').some(isSmall) ? one : []))
    const hasSmallLimit = (topic: string): boolean => resolvers.some((resolver) => isSmall(resolver.localSize(topic, 'shared').value))
    this.#hasShortRuns = resolvers.length > 0 ? hasSmallLimit : undefined
    for (const { machine } of this.#prefixes.values()) if (machine.stored) machine.stored.writer.hasShortRuns = this.#hasShortRuns
  }

  /** One round for all stripes. */
  async run(nowMs: number, stopped: () => boolean): Promise<void> {
    for (const type of ['rocksdb', 'segment'] as const) this.#ofStripe[type].isOversized = this.#isOversized(type)
    for (const retention of [...this.#stripes.rocksdb.values()]) await retention.run(nowMs, stopped)
    await this.#limitSize([...this.#rocksdbStripes.values()], stopped)
    const untilMs = this.#clock.monotonic() + RELOCATION_MS_MAX
    await this.#sharedFiles?.run(nowMs, () => stopped() || this.#clock.monotonic() > untilMs)
    const stripes = [...this.#ownFiles.values()]
    await this.#limitSize(stripes, stopped)
    for (const { round } of stripes) await round.run(nowMs, stopped)
    // The kept prefixes have the size limit to themselves, so that neither kind of topic displaces the other (D-2841).
    for (const type of ['rocksdb', 'segment']) {
      const prefixes = [...this.#prefixes.values()].filter(({ machine }) => machine.storage === type)
      await this.#limitSize(prefixes, stopped)
    }
  }

  /** Counts the kept prefixes too, whose unread records are the oldest. */
  #isOversized(storage: StorageType): boolean {
    const machines = this.#stripesOf(storage)
    const sumOf = (part: LogPart): number => machines.reduce((sum, machine) => sum + bytesOfPart(machine, part), 0)
    const fileBytes = storage === 'segment' ? (this.#segments?.pressure().bytes ?? 0) : 0
    return this.#cluster.maxBytes > 0 && sumOf('all') + Math.max(0, fileBytes - sumOf('rest')) > this.#cluster.maxBytes
  }

  async #limitSize(parts: readonly { readonly records: OldestRecords }[], stopped: () => boolean): Promise<void> {
    const logs = parts.map(({ records }) => records)
    const { maxBytes } = this.#cluster
    if (maxBytes > 0) await dropOldest(logs, logs.reduce((sum, { bytes }) => sum + bytes, 0) - maxBytes, stopped)
  }

  /** Adds a stripe, which shares the limits of its storage type. `files` are its own, if it has any. */
  addStripe(machine: StripeMachine, files?: SegmentStore): void {
    const { log, storage } = machine
    if (storage === 'memory' || machine.stored === undefined) return
    const metrics = this.#metricsOf(storage)
    const unread = this.#unreadOf(machine)
    const retention = new Retention(machine, this.#ofStripe[storage], metrics, unread)
    const { prefix } = machine.stored
    prefix.ages = this.#ages
    machine.stored.writer.hasShortRuns = this.#hasShortRuns
    this.#prefixes.set(log, { machine, prefix, records: new OldestRecords(machine, metrics, 'prefix', unread) })
    if (files === undefined) this.#stripes[storage].set(log, retention)
    else {
      const round = new SegmentRetention(files, new Map([[log, retention]]), () => 0)
      this.#ownFiles.set(log, { machine, records: new OldestRecords(machine, metrics, 'rest', unread), round })
    }
    if (storage === 'rocksdb') this.#rocksdbStripes.set(log, { machine, records: new OldestRecords(machine, metrics, 'rest', unread) })
  }

  /** Creates the retention round of a dedicated log, whose files are `segments`. Undefined for an in-memory log. */
  add(machine: StripeMachine, topic: string, segments: SegmentStore | undefined): RetentionRound | undefined {
    if (machine.stored === undefined) return undefined
    const limits: DedicatedLimits = { topic, machine, files: segments, ...UNLIMITED }
    this.#dedicated.set(machine.log, limits)
    this.#resolve(limits)
    const [metrics, unread] = [this.#metricsOf(machine.storage), this.#unreadOf(machine)]
    if (segments === undefined) return new Retention(machine, limits, metrics, unread)
    const recordBytesMax = (): number => (this.hasExactSizes ? limits.maxBytes : 0)
    const byRecord = {
      get maxAgeMs() {
        return limits.maxAgeMs
      },
      get maxBytes() {
        return recordBytesMax()
      },
      get hasOwnSize() {
        return limits.hasOwnSize === true
      },
    }
    const retention = new Retention(machine, byRecord, metrics, unread)
    return new SegmentRetention(segments, new Map([[machine.log, retention]]), () => limits.maxBytes)
  }

  remove(log: LogId): void {
    this.#dedicated.delete(log)
    this.#stripes.segment.delete(log)
    this.#ownFiles.delete(log)
    this.#prefixes.delete(log)
    this.#rocksdbStripes.delete(log)
    this.#stripes.rocksdb.delete(log)
  }

  /** For reports. */
  limitsOf({ log, storage }: StripeMachine): RetentionLimits {
    const dedicated = this.#dedicated.get(log)
    if (dedicated !== undefined) return { maxAgeMs: dedicated.maxAgeMs, maxBytes: dedicated.maxBytes }
    return storage === 'memory' ? UNLIMITED : this.#cluster
  }

  /** The size limit that a stripe is under, with the stripes that share it. The `budgetOf` methods return undefined without a limit. */
  async budgetOfStripes(machine: StripeMachine): Promise<SizeBudget | undefined> {
    const { maxBytes } = this.#cluster
    if (maxBytes === 0) return undefined
    if (machine.storage === 'rocksdb') return await budgetOfLogs(this.#stripesOf('rocksdb'), 'rest', maxBytes)
    const sharing = this.#ownFiles.has(machine.log) ? this.#ownFiles : this.#stripes.segment
    const machines = this.#stripesOf('segment').filter(({ log }) => sharing.has(log))
    const files = this.#ownFiles.has(machine.log) ? undefined : this.#segments
    return await (files === undefined ? budgetOfLogs(machines, 'rest', maxBytes) : budgetOfFiles(machines, files, maxBytes))
  }

  async budgetOfPrefixes(storage: StorageType): Promise<SizeBudget | undefined> {
    const { maxBytes } = this.#cluster
    return maxBytes === 0 ? undefined : await budgetOfLogs(this.#stripesOf(storage), 'prefix', maxBytes)
  }

  async budgetOfDedicated(log: LogId): Promise<SizeBudget | undefined> {
    const limits = this.#dedicated.get(log)
    if (limits === undefined || limits.maxBytes === 0) return undefined
    const { machine, files, maxBytes } = limits
    return await (files === undefined ? budgetOfLogs([machine], 'all', maxBytes) : budgetOfFiles([machine], files, maxBytes))
  }

  #stripesOf(storage: StorageType): readonly StripeMachine[] {
    return [...this.#prefixes.values()].flatMap(({ machine }) => (machine.storage === storage && !machine.isPartial ? machine : []))
  }

  #resolve(limits: DedicatedLimits): void {
    const [resolver, { topic }] = [this.#resolver, limits]
    if (resolver === undefined) return
    const size = resolver.localSize(topic, 'independent')
    const hasOwnSize = resolver.unreadSize(topic, 'independent').value <= size.value
    Object.assign(limits, limitsOf(resolver.localAge(topic, 'independent'), size), { hasOwnSize })
  }
}

const limitsOf = (age: Limit, size: Limit): RetentionLimits => ({ maxAgeMs: zeroIfNone(age.value), maxBytes: zeroIfNone(size.value) })

function topicAgesOf(resolver: TopicResolver): TopicAges {
  const defaultMs = resolver.sharedLimit('maxAge').value
  const defaults = [resolver, ...resolver.holds].map(({ policy }) => policy.inputs.defaults.maxAge)
  const dropsOldest = resolver.policy.inputs.quota?.mode === 'drop-oldest'
  const isSpared = (region: string): boolean =>
    resolver.isLongLived(region) ||
    (!dropsOldest && !Number.isFinite(Math.min(resolver.unreadAge(region, 'shared').value, resolver.size(region, 'shared').value)))
  return {
    defaultMs,
    hasLongLived: [...resolver.valuesOf('maxAge'), ...defaults].some((ageMs) => ageMs > defaultMs),
    allMs: [...new Set([...resolver.archivedAges(), ...resolver.valuesOf('keepLocal'), ...defaults])].sort((a, b) => b - a),
    basis: JSON.stringify([resolver.archivedAgeInputs(), defaultMs]),
    ageMs: (topic) => resolver.age(topic, 'shared').value,
    areSpared: ({ all, exact, wildcards }) => resolver.regionsWithin(all ? ['#'] : [...exact, ...wildcards])?.every(isSpared) === true,
  }
}

/** Leaves out the ages from the stripe's own limit on, and so every archived topic, whose copies archiving evicts. */
function topicLimitsOf(resolver: TopicResolver): TopicLimits {
  const stripeAgeMs = resolver.sharedLimit('maxAge').value
  return {
    agesMs: resolver.valuesOf('maxAge').filter((ageMs) => ageMs < stripeAgeMs),
    limitsBytes: resolver.valuesOf('maxBytes').length > 0,
    maxAgeMs: (topic) => resolver.localAge(topic, 'shared').value,
    maxBytes: (topic) => zeroIfNone(resolver.localSize(topic, 'shared').value),
  }
}
