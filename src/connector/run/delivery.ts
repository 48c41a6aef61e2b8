// SPDX-License-Identifier: Apache-2.0
// Delivers batches to the target, however long it takes: retries during an outage, waits while the configuration is wrong, and isolates poison records.
// Nothing is dropped: a record is finished when it is written or dead-lettered.
import type { Clock } from '#base/port/clock'
import type { Random } from '#base/port/random'
import { RecordError } from '../sink/record-error.ts'
import type { MarkedScope, Refusal, Sink, WriteOutcome } from '../sink/sink.ts'
import type { ConnectorStatus } from './connector-status.ts'
import type { DeadLetters } from './dead-letters.ts'
import { PoisonEvidence } from './poison-evidence.ts'
import { BLOCKED_MS, classifyThrown, RetryWaits } from './retry-waits.ts'
import type { StoredRecord } from './stored-record.ts'

/** After this many consecutive rejections, the configuration is presumed wrong rather than the records. */
const REFUSED_MAX = 100
/** A quota may be raised during a pause. */
const QUOTA_RECHECK_MS = 1_000
/** A suspect record is retried this often before other records are compared with it, so that brief errors reorder nothing. */
const GRACE_RETRIES = 3
/** New probes between two attempts of a suspect record. Limits the load on a failing target. */
const PROBES_MAX = 16
/** Between attempts of a suspect record while other records succeed. */
const STRIKE_MS = 250

/** The records queued behind those being delivered, in order. */
export type Backlog = () => readonly StoredRecord[]

/** The state of isolating one suspect record. */
interface Isolation {
  failures: number
  /** Consecutive rounds in which no other record succeeded. */
  idleRounds: number
  /** Probes that have failed since one succeeded. */
  readonly tried: Set<StoredRecord>
  probesMax: number
}

export interface DeliveryDeps {
  readonly clock: Clock
  readonly random: Pick<Random, 'range'>
  readonly sink: Sink
  readonly deadLetters: Pick<DeadLetters, 'add'>
  readonly status: ConnectorStatus
  /** False while another node may have taken the connector over. */
  readonly mayWrite: () => boolean
  /** Records in a second; Infinity for no limit. */
  readonly rate: number
  /** Applies the tenant's delivery rate. */
  readonly scope: Pick<MarkedScope, 'sent' | 'deliveryWaitMs'> | undefined
  /** Called once the records are written or dead-lettered. */
  readonly finished: (records: readonly StoredRecord[]) => void
}

export class Delivery {
  readonly #deps: DeliveryDeps
  readonly #waits: RetryWaits
  /** Not cut short by other lanes' successes: a suspect record must fail over time. */
  readonly #isolationWaits: RetryWaits
  readonly #evidence: PoisonEvidence
  /** Successful probes. They stay queued and are skipped in their turn, unless an earlier record of their key was written after them. */
  readonly #writtenAhead = new Set<StoredRecord>()
  /** When the rate allows the next record. */
  #nextMs = 0
  /** Records dead-lettered since the last successful write or resume. */
  #refused = 0
  #hasWritten = false
  #isRateLifted = false

  constructor(deps: DeliveryDeps) {
    this.#deps = deps
    this.#waits = new RetryWaits(deps.clock, deps.random)
    this.#isolationWaits = new RetryWaits(deps.clock, deps.random)
    this.#evidence = new PoisonEvidence(deps.clock)
  }

  get #isStopped(): boolean {
    return this.#waits.isStopped
  }

  /** Runs pending retries now. */
  wake(): void {
    this.#refused = 0
    this.#waits.wake()
    this.#isolationWaits.wake()
  }

  /** Lets the last records before a stop exceed `rate`. */
  liftRate(): void {
    this.#isRateLifted = true
    this.#waits.wake()
  }

  /** Lets in-flight writes finish and cancels retries. */
  stop(): void {
    this.#refused = 0
    this.#waits.stop()
    this.#isolationWaits.stop()
  }

  /** Checks connectivity while there are no records. Resolves on success, at the first write or when stopped. Never rejects. */
  async reach(): Promise<void> {
    const { sink, status, mayWrite } = this.#deps
    if (sink.reach === undefined) return
    for (let attempt = 0; (await this.#waits.until(mayWrite)) && !this.#hasWritten; attempt++) {
      const outcome = await sink.reach().catch(classifyThrown)
      // The outcome of a write takes precedence.
      if (this.#hasWritten || outcome.kind === 'stopped') return
      if (outcome.kind === 'done' || outcome.kind === 'refused') {
        status.succeeded()
        return
      }
      await this.#wait(outcome, attempt)
    }
  }

  /** Resolves when the records are finished, or when it was stopped. Never rejects. */
  async deliver(batch: readonly StoredRecord[], backlog: Backlog = () => []): Promise<void> {
    if (this.#isStopped) return
    if (this.#writtenAhead.size === 0 || !batch.some((record) => this.#writtenAhead.has(record))) await this.#send(batch, backlog)
    else if (batch.every((record) => this.#writtenAhead.has(record))) {
      for (const record of batch) this.#writtenAhead.delete(record)
      this.#deps.finished(batch)
    } else await this.#bisect(batch, backlog)
  }

  /** Dead-letters records that have a `failure`, without sending them. */
  reject(records: readonly StoredRecord[]): Promise<void> {
    return this.#settle(
      records,
      records.map(({ failure = '' }, index) => ({ index, reason: failure, isUnsent: true })),
    )
  }

  async #send(batch: readonly StoredRecord[], backlog: Backlog): Promise<void> {
    let records = batch
    let isolation: Isolation | undefined
    for (let attempt = 0; records.length <= (this.#deps.sink.recordsMax ?? records.length); attempt++) {
      if (!(await this.#admitted(records))) return
      const outcome = await this.#write(records, this.#writtenAhead)
      switch (outcome.kind) {
        case 'stopped':
          return
        case 'done':
          if ((outcome.refused ?? []).filter(({ isUnsent }) => isUnsent).length < records.length) this.#deps.status.succeeded()
          return await this.#settle(records, outcome.refused)
        case 'refused':
          if (records.length > 1) return await this.#bisect(records, backlog)
          this.#deps.status.succeeded()
          return await this.#settle(records, [{ index: 0, reason: outcome.reason }])
        case 'suspect':
          if (records.length > 1) return await this.#bisect(records, backlog)
          isolation ??= { failures: 0, idleRounds: 0, tried: new Set(), probesMax: 2 }
          if (await this.#isolate(records[0] as StoredRecord, outcome.reason, backlog(), isolation)) return
          break
        case 'blocked':
        case 'retry':
          if (outcome.kind === 'retry' && outcome.taken !== undefined) {
            await this.#settle(records.slice(0, outcome.taken.count), outcome.taken.refused)
            records = records.slice(outcome.taken.count)
            attempt = 0
          }
          await this.#wait(outcome, attempt)
          break
      }
    }
    await this.#bisect(records, backlog)
  }

  /** Handles one failure of a suspect record. True when the record is a dead letter now, false when it is to be tried again. */
  async #isolate(record: StoredRecord, reason: string, backlog: readonly StoredRecord[], isolation: Isolation): Promise<boolean> {
    const { status } = this.#deps
    const evidence = this.#evidence
    const waits = this.#isolationWaits
    const isInGrace = ++isolation.failures <= GRACE_RETRIES
    const isStrike = evidence.failed(record, isInGrace)
    const last = backlog.at(-1)
    const isExhausted = last === undefined || this.#writtenAhead.has(last)
    if (evidence.isPoison(record, isExhausted)) {
      evidence.rememberPoison(reason)
      status.succeeded()
      this.#refused = 0
      await this.#settle([record], [{ index: 0, reason }])
      return true
    }
    // A familiar error needs the same evidence but no pauses, or a steady trickle of poison records would stall the lane.
    const isFamiliar = evidence.isFamiliar(reason)
    if (!isFamiliar || isolation.idleRounds > 0) status.failed('retrying', reason)
    if (isInGrace) {
      if (!isFamiliar) await waits.backOff(isolation.failures - 1)
    } else if ((await this.#probe(record, backlog, isolation)) || isStrike) {
      isolation.idleRounds = 0
      if (!isFamiliar) await waits.sleep(STRIKE_MS)
    } else {
      // The next record to arrive may settle the question, so it should not wait long.
      await waits.backOff(isExhausted ? Math.min(isolation.idleRounds, GRACE_RETRIES) : isolation.idleRounds)
      isolation.idleRounds++
    }
    return false
  }

  /** Writes later records singly until one succeeds, and returns whether one did. */
  async #probe(suspect: StoredRecord, backlog: readonly StoredRecord[], isolation: Isolation): Promise<boolean> {
    const { tried } = isolation
    const unwritten = backlog.filter((record) => !this.#writtenAhead.has(record))
    if (unwritten.every((record) => tried.has(record))) tried.clear()
    const probes = probeOrder(suspect, unwritten).filter((record) => !tried.has(record))
    for (const probe of probes.slice(0, isolation.probesMax)) {
      if (!(await this.#admitted([probe]))) return false
      const outcome = await this.#write([probe], backlog.slice(backlog.indexOf(probe)))
      if (outcome.kind === 'retry') return false
      if (writtenOf([probe], outcome).length > 0) {
        this.#writtenAhead.add(probe)
        // The next round repeats the failed probes, so a run of poison records collects its strikes together.
        isolation.probesMax = tried.size + PROBES_MAX
        tried.clear()
        return true
      }
      if (outcome.kind === 'suspect') this.#evidence.failed(probe)
      tried.add(probe)
    }
    isolation.probesMax = Math.min(PROBES_MAX, isolation.probesMax * 2)
    return false
  }

  /** Reports the failure and waits until the next attempt. */
  async #wait(outcome: Extract<WriteOutcome, { readonly kind: 'suspect' | 'blocked' | 'retry' }>, attempt: number): Promise<void> {
    const isBlocked = outcome.kind === 'blocked'
    this.#deps.status.failed(isBlocked ? 'blocked' : 'retrying', outcome.reason)
    if (isBlocked) await this.#waits.sleep(BLOCKED_MS)
    else if (outcome.kind === 'suspect' || outcome.afterMs === undefined) await this.#waits.backOff(attempt)
    else await this.#waits.sleep(outcome.afterMs)
  }

  /** False when it was stopped before the records could be written. */
  async #admitted(records: readonly StoredRecord[]): Promise<boolean> {
    const { clock, mayWrite, rate, scope } = this.#deps
    const count = records.length
    while (!this.#isStopped && scope !== undefined && scope.deliveryWaitMs > 0)
      await this.#waits.sleep(Math.min(scope.deliveryWaitMs, QUOTA_RECHECK_MS))
    scope?.sent(
      count,
      records.reduce((sum, { payload }) => sum + payload.length, 0),
      records.reduce((sum, { headers, payload }) => sum + headers.length + payload.length, 0),
    )
    if (rate !== Number.POSITIVE_INFINITY) {
      const nowMs = clock.monotonic()
      const atMs = Math.max(nowMs, this.#nextMs)
      this.#nextMs = atMs + (count * 1000) / rate
      while (!this.#isStopped && !this.#isRateLifted && clock.monotonic() < atMs) await this.#waits.sleep(atMs - clock.monotonic())
    }
    return await this.#waits.until(mayWrite)
  }

  /** `later`: records that must end up behind these if they share a key. */
  async #write(records: readonly StoredRecord[], later: Iterable<StoredRecord>): Promise<WriteOutcome> {
    this.#hasWritten = true
    const sequence = this.#evidence.beginWrite()
    let outcome: WriteOutcome
    try {
      outcome = await this.#deps.sink.write(records)
    } catch (error) {
      return outcomeOfThrow(error, records.length)
    }
    const written = writtenOf(records, outcome)
    if (written.length === 0) return outcome
    this.#evidence.succeeded(sequence, written)
    this.#refused = 0
    if (outcome.kind === 'done') this.#waits.wake()
    if (this.#writtenAhead.size > 0) {
      const keys = new Set(written.map(({ keyHash }) => keyHash))
      for (const record of later) if (keys.has(record.keyHash)) this.#writtenAhead.delete(record)
    }
    return outcome
  }

  /** The first half is finished before the second begins: both may have records of one key. */
  async #bisect(records: readonly StoredRecord[], backlog: Backlog): Promise<void> {
    const half = records.length >> 1
    const second = records.slice(half)
    await this.deliver(records.slice(0, half), () => second.concat(backlog()))
    await this.deliver(second, backlog)
  }

  async #settle(records: readonly StoredRecord[], refused: readonly Refusal[] = []): Promise<void> {
    for (const refusal of refused) {
      const record = records[refusal.index]
      if (record === undefined) continue
      if (refusal.isSkipped === true) record.isSkipped = true
      else if (!(await this.#deadLetter(record, refusal))) return
    }
    this.#deps.finished(records)
  }

  /** Returns false when delivery stopped before the dead letter was stored. */
  async #deadLetter(record: StoredRecord, { reason, isUnsent }: Refusal): Promise<boolean> {
    // Replayed and unsent records say nothing new about the target.
    const isNew = record.origin.isReplay !== true && isUnsent !== true
    while (isNew && this.#refused >= REFUSED_MAX && !this.#isStopped) {
      this.#deps.status.failed('blocked', `the target has refused ${this.#refused} messages and taken none: ${reason}`)
      await this.#waits.sleep(BLOCKED_MS)
    }
    if (isNew) this.#refused++
    for (let attempt = 0; !this.#isStopped; attempt++) {
      if (await this.#deps.deadLetters.add(record, reason)) {
        record.isRefused = true
        this.#evidence.forget(record)
        return true
      }
      await this.#waits.backOff(attempt)
    }
    return false
  }
}

/** The records that the target has stored. */
function writtenOf(records: readonly StoredRecord[], outcome: WriteOutcome): readonly StoredRecord[] {
  if (outcome.kind !== 'done' && outcome.kind !== 'retry') return []
  const { count = 0, refused = [] } = outcome.kind === 'done' ? { count: records.length, refused: outcome.refused } : (outcome.taken ?? {})
  if (count === records.length && refused.length === 0) return records
  const indexes = new Set(refused.map(({ index }) => index))
  return records.filter((_, index) => index < count && !indexes.has(index))
}

function outcomeOfThrow(error: unknown, count: number): WriteOutcome {
  if (error instanceof RecordError) {
    const reason = error.message
    return count > 1 ? { kind: 'refused', reason } : { kind: 'done', refused: [{ index: 0, reason, isUnsent: true }] }
  }
  // Encoders throw these, whereas networks and disks do not.
  const mayBeOfRecord = [TypeError, RangeError, URIError, SyntaxError].some((type) => error instanceof type)
  return mayBeOfRecord ? { kind: 'suspect', reason: classifyThrown(error).reason } : classifyThrown(error)
}

/** Records that overtake no record of their own key come first. */
function probeOrder(suspect: StoredRecord, records: readonly StoredRecord[]): readonly StoredRecord[] {
  const keys = new Set([suspect.keyHash])
  const heads: StoredRecord[] = []
  const others: StoredRecord[] = []
  for (const record of records) {
    const group = keys.has(record.keyHash) ? others : heads
    group.push(record)
    keys.add(record.keyHash)
  }
  return heads.concat(others)
}
