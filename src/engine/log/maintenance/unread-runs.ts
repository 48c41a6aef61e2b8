// SPDX-License-Identifier: Apache-2.0
// Decides which runs of a log's chunks its readers still need. Every deletion that the user has not asked for on the topic itself, by the
// default limits or for disk space, asks here first (D-4040).
import { must } from '#base/assert'
import { ageOf, hasExpired } from '#base/clock-correction'
import { isPlatformError } from '#base/error'
import { expiryTime } from '#base/port/clock'
import type { LogId, Position } from '#contract/client/engine-client'
import { RecordCursor } from '#contract/record/record-batch'
import type { Chunk } from '../store/key-layout.ts'
import type { StripeMachine, StripeStore } from '../stripe-machine.ts'

/** What the readers of one tenant needed at the time of a survey. A position of Infinity means that nothing is needed. */
export interface RetentionHolds {
  /** The survey says nothing about records from this position on. */
  knownTo(log: LogId): Position
  /** The first position from which a durable reader is owed the topic's records of this age. */
  owedFrom(log: LogId, topic: string, ageMs: number): Position
  /** The first offset of a partition that a Kafka group is owed. */
  owedOffset(topic: string, index: number): number
  /** Whether a durable reader has yet to acknowledge a record in [from, to). */
  isRecordOwed(log: LogId, from: Position, to: Position): boolean
  /** At most the first position of such a record. */
  firstOwedRecord(log: LogId): Position
  /** Whether a reader that is not durable needs a record of the topic in [from, to). */
  isWanted(log: LogId, topic: string, from: Position, to: Position): boolean
}

export interface UnreadSource {
  /** Undefined without a complete and recent survey. */
  holds(): RetentionHolds | undefined
  /** Notes that a newer survey may release records. */
  requestSurvey(): void
  /** The age up to which the topic's unread messages stay. Undefined if it has `unread = "delete"`. */
  keptMs(topic: string): number | undefined
  /** The bytes that may be relocated before their files are deleted. 0 while the disk has no space for owed records. */
  copyBytesMax(): number
}

/** By topic id. A run in neither list is history, an archived copy, or of a deleted topic. */
export interface RunNeeds {
  /** Never deleted. */
  readonly owed: readonly number[]
  /** Deleted by the default limits, and as the last resort on a low disk. */
  readonly wanted: readonly number[]
  /** False if `owed` has runs only because no survey covers the chunk. */
  readonly isKnown: boolean
}

export class UnreadRuns {
  readonly source: UnreadSource
  readonly #machine: StripeMachine
  readonly #store: StripeStore
  readonly #partition: number | undefined

  /** `partition` is the index of the Kafka partition that the log holds. */
  constructor(machine: StripeMachine, source: UnreadSource, partition?: number) {
    this.source = source
    this.#machine = machine
    this.#store = must(machine.stored, 'only a stored log has runs')
    this.#partition = partition
  }

  /** With `checksExpiry`, the owed runs are read, and those that have expired are not owed. */
  async of(chunk: Chunk, checksExpiry = false): Promise<RunNeeds> {
    const { log, archive, clock } = this.#machine
    const { base, end } = chunk
    const names = await this.#store.dictionary.namesOf(chunk.topicIds)
    const surveyed = this.source.holds()
    const holds = surveyed !== undefined && end <= surveyed.knownTo(log) ? surveyed : undefined
    const ageMs = ageOf(clock, expiryTime(clock), chunk.appendTimeMs)
    const hasOwedRecord = holds?.isRecordOwed(log, base, end) === true
    let owed: number[] = []
    const wanted: number[] = []
    const candidates: number[] = []
    for (const [id, topic] of names) {
      if (archive.has(topic, base, end)) continue
      const isKept = ageMs <= (this.source.keptMs(topic) ?? Number.NEGATIVE_INFINITY)
      if (holds === undefined || this.#owedFrom(holds, topic, ageMs) < end) (isKept ? owed : wanted).push(id)
      else if (hasOwedRecord) (isKept ? candidates : wanted).push(id)
      else if (holds.isWanted(log, topic, base, end)) wanted.push(id)
    }
    if (holds !== undefined && candidates.length > 0) {
      const isInFlight = ({ position, count }: RecordCursor): boolean => holds.isRecordOwed(log, position, position + count)
      const found = names.size === 1 ? candidates : await this.#withRecord(chunk, candidates, isInFlight)
      const isOwed = new Set(found)
      owed.push(...found)
      wanted.push(...candidates.filter((id) => !isOwed.has(id) && holds.isWanted(log, names.get(id) as string, base, end)))
    }
    if (holds !== undefined && checksExpiry && owed.length > 0) {
      const nowMs = expiryTime(clock)
      owed = await this.#withRecord(chunk, owed, ({ expiryMs }) => !hasExpired(clock, nowMs, expiryMs))
    }
    if (owed.length > 0) this.source.requestSurvey()
    return { owed, wanted, isKnown: holds !== undefined || owed.length === 0 }
  }

  /** The latest expiry time in a run; 0 if a record has none. */
  async expiryOf(chunk: Chunk, id: number): Promise<number> {
    let latestMs = 0
    const unlimited = await this.#withRecord(chunk, [id], ({ expiryMs }) => {
      latestMs = Math.max(latestMs, expiryMs)
      return expiryMs === 0
    })
    return unlimited.length > 0 ? 0 : latestMs
  }

  #owedFrom(holds: RetentionHolds, topic: string, ageMs: number): Position {
    const from = holds.owedFrom(this.#machine.log, topic, ageMs)
    return this.#partition === undefined ? from : Math.min(from, holds.owedOffset(topic, this.#partition))
  }

  /** The runs that have a matching record. All of them if the chunk cannot be read. */
  async #withRecord(chunk: Chunk, ids: readonly number[], isMatch: (record: RecordCursor) => boolean): Promise<number[]> {
    const { records, dictionary } = this.#store
    const names = await dictionary.namesOf(ids)
    const pending = new Set(names.values())
    const cursor = new RecordCursor()
    try {
      for (const batch of (await records.ofChunks([chunk], new Set(ids))).flat())
        for (cursor.reset(batch); pending.size > 0 && cursor.next(); ) {
          const topic = batch.topics[cursor.topic] as string
          if (pending.has(topic) && isMatch(cursor)) pending.delete(topic)
        }
    } catch (error) {
      if (!isPlatformError(error)) throw error
      return [...ids]
    }
    return ids.filter((id) => !pending.has(names.get(id) as string))
  }
}
