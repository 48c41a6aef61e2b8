// SPDX-License-Identifier: Apache-2.0
// Serializes the maintenance of stored logs: retention, topic deletion and removal of corrupt records. The scrubber runs concurrently.

import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Metrics } from '#base/port/metrics'
import type { LogId, Position, ReadRequest, StorageType } from '#contract/client/engine-client'
import { createScrubberMetrics, registerCorruptionGauges, registerIndexGauges } from '../engine-metrics.ts'
import { CorruptionRemoval } from '../log/maintenance/corruption-removal.ts'
import { PrefixRelocation } from '../log/maintenance/prefix-relocation.ts'
import { LedgerCache } from '../log/maintenance/run-ledgers.ts'
import { RunRemoval } from '../log/maintenance/run-removal.ts'
import { Scrubber, type ScrubberPorts, type ScrubTargets } from '../log/maintenance/scrubber.ts'
import type { SizeBudget } from '../log/maintenance/size-budget.ts'
import { NO_LIMITS, type TopicLimits, TopicRetention } from '../log/maintenance/topic-retention.ts'
import { type BlockedReader, BlockedReaders } from '../log/read/blocked-readers.ts'
import type { StripeMachine } from '../log/stripe-machine.ts'
import type { StripeMetrics } from '../log/stripe-metrics.ts'
import type { HoldSurveys } from '../unread/hold-surveys.ts'
import { type IndexSizePorts, IndexSizes } from './index-sizes.ts'
import { PrefixProblems } from './prefix-problems.ts'

/** Blocked readers listed in a warning. */
const READERS_SHOWN = 10

/** Dedicated logs whose retention runs concurrently, so that they share the fsyncs of the store. */
const CONCURRENT_ROUNDS = 64

/** One round of the retention of whole logs. */
export interface RetentionRound {
  run(nowMs: number, stopped: () => boolean): Promise<unknown>
}

export interface MaintenancePorts extends ScrubberPorts {
  readonly metrics: Metrics
}

interface MaintainedLog {
  readonly machine: StripeMachine
  readonly topics: TopicRetention
  readonly corruption: CorruptionRemoval
  /** Set for a dedicated log, whose limits are its topic's. Stripes use the shared rounds. */
  readonly round: RetentionRound | undefined
  /** The current limits of the topics in a stripe. */
  readonly limits: () => TopicLimits
}

export class Maintenance {
  readonly scrubber: Scrubber
  readonly indexSizes: IndexSizes
  readonly #stripes: RetentionRound
  readonly #surveys: Pick<HoldSurveys, 'serveRequests'>
  readonly #metricsOf: (storage: StorageType) => StripeMetrics
  /** Stored logs only. */
  readonly #logs = new Map<LogId, MaintainedLog>()
  /** The running relocation of each log. */
  readonly #relocations = new Map<LogId, PrefixRelocation>()
  readonly #blocked: BlockedReaders
  readonly #ledgers: LedgerCache
  readonly #prefixProblems: PrefixProblems
  #last: Promise<unknown> = Promise.resolve()
  #stopping = false

  /** `stripes` applies retention to all stripes. */
  constructor(
    stripes: RetentionRound,
    ports: MaintenancePorts & IndexSizePorts,
    metricsOf: (storage: StorageType) => StripeMetrics,
    targets: ScrubTargets,
    topicCacheBytes: number,
    surveys: Pick<HoldSurveys, 'serveRequests'>,
  ) {
    this.#surveys = surveys
    this.#ledgers = new LedgerCache(topicCacheBytes)
    this.#stripes = stripes
    this.#metricsOf = metricsOf
    this.scrubber = new Scrubber(targets, ports, createScrubberMetrics(ports.metrics))
    this.indexSizes = new IndexSizes(ports, () => Array.from(this.#logs.values(), ({ machine }) => machine))
    this.#blocked = new BlockedReaders(ports.clock)
    this.#prefixProblems = new PrefixProblems(ports.clock, ports.logger)
    registerCorruptionGauges(ports.metrics, {
      blocked: () => this.blocked().length,
      ranges: () => this.scrubber.damaged.length,
      places: () => this.scrubber.otherFindings.length,
    })
    registerIndexGauges(ports.metrics, {
      indexBytes: (storage) => {
        // A gauge cannot wait, so the next scrape gets the result.
        void this.indexSizes.refresh()
        return this.#sum((machine) => (machine.storage === storage ? this.indexSizes.of(machine) : 0))
      },
      batchHits: () => this.#sum(({ entries }) => entries?.hits ?? 0),
      batchMisses: () => this.#sum(({ entries }) => entries?.misses ?? 0),
    })
  }

  /** Adds a log, with its own `round` unless a shared one covers it. Ignores in-memory logs. */
  add(machine: StripeMachine, round?: RetentionRound, limits = () => NO_LIMITS): void {
    if (machine.stored === undefined) return
    const metrics = this.#metricsOf(machine.storage)
    const removal = new RunRemoval(machine, metrics)
    const topics = new TopicRetention(machine, removal, this.#ledgers)
    this.#logs.set(machine.log, { machine, topics, corruption: new CorruptionRemoval(machine, removal, metrics), round, limits })
    machine.stored.prefix.onProblem = (problem, topic) => this.#prefixProblems.report(problem, machine.log, topic)
    this.scrubber.add(machine)
  }

  has(log: LogId): boolean {
    return this.#logs.has(log)
  }

  readonly isStopping = (): boolean => this.#stopping

  /** Resolves when no maintenance is running on the log. */
  async remove(machine: StripeMachine): Promise<void> {
    if (!this.#logs.has(machine.log)) return
    await this.scrubber.forget(machine)
    await this.runExclusive(async () => void this.#logs.delete(machine.log))
  }

  async stop(): Promise<void> {
    this.#stopping = true
    await this.scrubber.stop()
    await this.indexSizes.stop()
    await this.#last
  }

  /** Runs retention on all logs. `copies` first evicts archived records. */
  async retain(nowMs: number, copies?: RetentionRound): Promise<void> {
    await this.runExclusive(async () => {
      await copies?.run(nowMs, this.isStopping)
      await this.#retain([...this.#logs.values()], this.#stripes, nowMs)
    })
    await this.#retainSurveyed(this.#stripes, nowMs)
  }

  /** Runs retention on some logs. `stripes` covers those that have no round of their own. */
  async retainOnly(logs: readonly LogId[], stripes: RetentionRound, nowMs: number): Promise<void> {
    await this.#retainLogs(logs, stripes, nowMs)
    await this.#retainSurveyed(stripes, nowMs)
  }

  /** Continues in the logs that have stopped at records whose readers they did not know. */
  async #retainSurveyed(stripes: RetentionRound, nowMs: number): Promise<void> {
    const logs = await this.#surveys.serveRequests()
    if (logs.length > 0) await this.#retainLogs(logs, stripes, nowMs)
  }

  async #retainLogs(logs: readonly LogId[], stripes: RetentionRound, nowMs: number): Promise<void> {
    const maintained = (): readonly MaintainedLog[] => logs.flatMap((log) => this.#logs.get(log) ?? [])
    await this.step(() => this.#retain(maintained(), stripes, nowMs))
  }

  async #retain(logs: readonly MaintainedLog[], stripes: RetentionRound, nowMs: number): Promise<void> {
    const stopped = this.isStopping
    // Topics come first, so that files they empty are freed in the same round.
    for (const { topics, round, limits } of logs) if (round === undefined) await topics.run(limits(), nowMs, stopped)
    const own = logs.flatMap(({ round }) => round ?? [])
    for (let at = 0; at < own.length; at += CONCURRENT_ROUNDS) {
      const rounds = own.slice(at, at + CONCURRENT_ROUNDS).map((round) => round.run(nowMs, stopped))
      // A failure must not release the lock while other rounds run.
      await Promise.allSettled(rounds)
      await Promise.all(rounds)
    }
    await stripes.run(nowMs, stopped)
  }

  async indexBytes(): Promise<number> {
    await this.indexSizes.refresh()
    return this.#sum((machine) => this.indexSizes.of(machine))
  }

  async budgetOfTopic(log: LogId, topic: string): Promise<SizeBudget | undefined> {
    return await this.#logs.get(log)?.topics.budgetOf(topic)
  }

  removeTopic(log: LogId, topic: string): Promise<void> {
    return this.runExclusive(async () => await this.#logs.get(log)?.topics.removeTopic(topic))
  }

  /** Removes corrupt records in [from, to). Resolves with the known number of records lost. */
  removeCorrupt(log: LogId, from: Position, to: Position): Promise<number> {
    // Lets an operator cancel a relocation, and keeps a repeated command from running two.
    this.#relocations.delete(log)
    return this.runExclusive(async () => {
      const entry = this.#logs.get(log)
      if (entry === undefined) return 0
      const count = await entry.corruption.remove(from, to)
      await this.scrubber.reverify(entry.machine, from, to)
      return count
    })
  }

  /** Relocates the records before `to` to the key-value store. Other maintenance runs between the steps, and a repeated call resumes. */
  async relocate(log: LogId, to: Position, isDiskShort: () => boolean): Promise<void> {
    const entry = this.#logs.get(log)
    if (entry === undefined) return
    const relocation = new PrefixRelocation(entry.machine, to)
    this.#relocations.set(log, relocation)
    try {
      for (let hasMore = true; hasMore; )
        hasMore = await this.runExclusive(async () => {
          if (this.#stopping) throw new PlatformError(ERROR_CODES.stopping, 'the node is stopping; repeat the command after its restart')
          if (this.#relocations.get(log) !== relocation)
            throw new PlatformError(ERROR_CODES.conflict, 'a later command has cancelled the relocation')
          if (isDiskShort()) throw new PlatformError(ERROR_CODES.diskFull, 'there is too little disk space to relocate the messages')
          return this.#logs.get(log) === entry && (await relocation.step())
        })
    } finally {
      if (this.#relocations.get(log) === relocation) this.#relocations.delete(log)
    }
  }

  /** If the read hits corruption, scrubs that position at once and records the blocked reader. */
  watch({ log, from, reader }: Pick<ReadRequest, 'log' | 'from' | 'reader'>, reading: Promise<unknown>): void {
    reading.then(
      () => this.unblock(reader, log),
      (error: unknown) => {
        if (!isPlatformError(error, ERROR_CODES.dataDamaged)) return
        if (reader !== undefined) this.#blocked.record(reader, log, from)
        // Every retry of a missing pack would scan the whole local log.
        if (error.detail['archive'] === undefined) this.scrubber.examine(log, from)
      },
    )
  }

  /** Notes that a reader has been served, here or by another replica. */
  unblock(reader: string | undefined, log: LogId): void {
    if (reader !== undefined) this.#blocked.clear(reader, log)
  }

  /** Readers blocked by corruption, in one log or in all. */
  blocked(log?: LogId): readonly BlockedReader[] {
    return this.#blocked.blockedBy(log === undefined ? this.scrubber.damaged : this.scrubber.corruptRangesOf(log))
  }

  /** Describes each corrupt range, the blocked readers, and the problems of long-lived topics. */
  warnings(): readonly string[] {
    const { damaged: corrupt, otherFindings } = this.scrubber
    const records = corrupt.map(
      ({ log, from, to, topics }) =>
        `log ${log}: records of '${topics.join("', '")}' at positions ${from} to ${to} are corrupt and not served; restore them from a copy, or remove the range or the topic`,
    )
    return [...records, ...otherFindings, ...this.blockedWarnings(), ...this.#prefixProblems.warnings()]
  }

  blockedWarnings(): readonly string[] {
    const blocked = this.blocked()
    const names = blocked.slice(0, READERS_SHOWN).map(({ reader, log, position }) => `${reader} (log ${log} from ${position})`)
    const more = blocked.length > names.length ? ` and ${blocked.length - names.length} more` : ''
    return names.length === 0 ? [] : [`readers wait for corrupt records to be restored or removed: ${names.join(', ')}${more}`]
  }

  #sum(count: (machine: StripeMachine) => number): number {
    let sum = 0
    for (const { machine } of this.#logs.values()) sum += count(machine)
    return sum
  }

  /** Runs one step of a long job exclusively. Skips it, resolving with undefined, during shutdown. */
  step<Result>(work: () => Promise<Result>): Promise<Result | undefined> {
    return this.runExclusive(async () => (this.#stopping ? undefined : await work()))
  }

  /** Serializes work, so that two jobs never modify a chunk concurrently. */
  runExclusive<Result>(work: () => Promise<Result>): Promise<Result> {
    const done = this.#last.then(work)
    this.#last = done.then(
      () => undefined,
      () => undefined,
    )
    return done
  }
}
