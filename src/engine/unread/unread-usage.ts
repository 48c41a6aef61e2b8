// SPDX-License-Identifier: Apache-2.0
// Estimates from the sample how much of the disk is owed, and to whom.
import { ageOf, hasExpired } from '#base/clock-correction'
import { expiryTime } from '#base/port/clock'
import type { LogId } from '#contract/client/engine-client'
import type { DurableReader } from '#contract/client/retention-holds'
import type { TenantId } from '#contract/record/tenant'
import type { Findings } from '../log/maintenance/log-purger.ts'
import type { UnreadRuns } from '../log/maintenance/unread-runs.ts'
import type { StripeMachine } from '../log/stripe-machine.ts'
import type { HoldSurvey } from './hold-survey.ts'
import type { Holder } from './retention-hold-table.ts'
import type { SampledRun } from './run-sample.ts'

/** The runs of a log that one assessment reads, until it finds one that expires. Publishers go on meanwhile. */
const EXPIRY_READS = 8

/** Bytes of one topic that cannot be deleted. */
export interface Backlog {
  readonly tenant: TenantId
  readonly topic: string
  readonly bytes: number
  /** The bytes are in the partitions of a Kafka topic. */
  readonly isPartitioned: boolean
  readonly holders: readonly Holder[]
}

export class UnreadUsage {
  /** In the logs of topics, including what belongs to tenants without a survey. */
  owedBytes = 0
  /** The part of `owedBytes` that is in log files. */
  owedFileBytes = 0
  /** The part of that which must be relocated before later files can be deleted, by stripe. */
  readonly copyBytes = new Map<LogId, number>()
  /** What segment logs have in the key-value store. */
  relocatedBytes = 0
  /** What can be deleted from the key-value store. */
  inlineHistoryBytes = 0
  readonly findings = new Map<LogId, Findings>()
  readonly backlogs: Backlog[] = []
  /** What only an approximation says is owed, by tenant. */
  readonly unconfirmedBytes = new Map<TenantId, number>()

  /** Records that the survey does not cover yet count like the earlier ones of their topic. */
  async addLog(
    tenant: TenantId,
    machine: StripeMachine,
    runs: readonly SampledRun[],
    survey: HoldSurvey | undefined,
    unread: UnreadRuns,
  ): Promise<void> {
    const { log, clock, archive, stored } = machine
    const nowMs = expiryTime(clock)
    const released: Findings['released'][number][] = []
    let expired: Findings['expired']
    let isAllOwed = true
    let readsLeft = EXPIRY_READS
    for (const [at, run] of runs.entries()) {
      const { topic, bytes, chunk } = run
      const { base, end } = chunk
      const ageMs = ageOf(clock, nowMs, chunk.appendTimeMs)
      const isArchived = archive.has(topic, base, end)
      const isNeeded = !isArchived && (survey === undefined || survey.owedFrom(log, topic, ageMs) < end)
      const isKept = isNeeded && ageMs <= (unread.source.keptMs(topic) ?? Number.NEGATIVE_INFINITY)
      if (isKept && run.expiryMs === undefined && readsLeft-- > 0) run.expiryMs = await unread.expiryOf(chunk, run.topicId)
      if (run.expiryMs) readsLeft = Number.POSITIVE_INFINITY
      const isExpired = isKept && hasExpired(clock, nowMs, run.expiryMs ?? 0)
      if (isExpired) expired = { from: expired?.from ?? runs[at - 1]?.chunk.base ?? 0, to: runs[at + 1]?.chunk.end ?? machine.end }
      const isInFile = (chunk.extent?.count ?? 0) > 0
      if (chunk.extent?.count === 0) this.relocatedBytes += bytes
      isAllOwed &&= isKept && !isExpired
      if (isKept && !isExpired) {
        this.#addOwed(tenant, run, survey?.holdersOf(log, topic, end, ageMs), survey !== undefined)
        if (isInFile) this.owedFileBytes += bytes
        if (isInFile && stored?.prefix.ages !== undefined) this.copyBytes.set(log, (this.copyBytes.get(log) ?? 0) + bytes)
      } else if (!isInFile) {
        this.inlineHistoryBytes += bytes
        const isWanted = isNeeded || survey?.isWanted(log, topic, base, end) === true || survey?.isRecordOwed(log, base, end) === true
        if (isExpired || isArchived || !isWanted) released.push({ base, topic })
      }
    }
    this.findings.set(log, { released, isAllOwed, expired })
  }

  addPartitions(tenant: TenantId, topic: string, bytes: number): void {
    const reader: DurableReader = { kind: 'kafka-topic', name: topic, release: ['kafka-topics', 'update', topic, 'retention.bytes=BYTES'] }
    this.backlogs.push({ tenant, topic, bytes, isPartitioned: true, holders: [{ filter: topic, readers: [reader] }] })
  }

  #addOwed(tenant: TenantId, { topic, bytes }: SampledRun, holders: readonly Holder[] | undefined, isSurveyed: boolean): void {
    this.owedBytes += bytes
    if (holders !== undefined) this.backlogs.push({ tenant, topic, bytes, isPartitioned: false, holders })
    else if (isSurveyed) this.unconfirmedBytes.set(tenant, (this.unconfirmedBytes.get(tenant) ?? 0) + bytes)
  }
}
