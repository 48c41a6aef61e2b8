// SPDX-License-Identifier: Apache-2.0
// Follows one partition of the source. The next fetch overlaps the previous write. After any interruption the partition starts again
// from its last batch, which it compares with the source's before it writes anything.
import { Backoff } from '#base/async/backoff'
import type { Clock } from '#base/port/clock'
import type { Position } from '#contract/client/engine-client'
import type { BrokerAddress } from '#contract/client/kafka-gateway'
import type { MirrorHost, PartitionStatus } from '#contract/client/kafka-mirror'
import { kafkaErrorOf, outage } from '../client/client-error.ts'
import type { FetchedPartition, FetchPosition, PartitionFetch } from '../client/fetch-committed.ts'
import { KAFKA_ERROR } from '../codec/kafka-error.ts'
import { type CommittedRange, rangeOf } from '../copy/copied-records.ts'
import type { PartitionWriter } from '../copy/partition-writer.ts'
import { BATCH_AT } from '../record/kafka-batch.ts'
import type { LogTail } from './log-tail.ts'
import { BLOCKED_MS, divergence, type Problem, problemOf, RETRY_BACKOFF } from './problem.ts'

export interface PartitionMirrorDeps {
  readonly clock: Pick<Clock, 'monotonic' | 'realtime'>
  readonly host: Pick<MirrorHost, 'fillsDisk' | 'onStored' | 'onLost'>
  readonly writer: Pick<PartitionWriter, 'end' | 'append'>
  readTail(): Promise<LogTail | undefined>
  firstDifference(tail: LogTail, fetched: CommittedRange): Promise<Position | undefined>
  sourceOffset(bound: 'earliest' | 'latest'): Promise<Position>
  /** Stores the divergence, because the source may later delete the evidence. */
  saveDivergence(): Promise<void>
  /** The partition may have another leader now. */
  onFailed(): void
}

/** One uninterrupted run of fetches. */
interface Cursor {
  offset: Position
  /** Set until the fetches have passed the end of the copy. */
  tail: LogTail | undefined
}

export interface MirrorPosition extends FetchPosition {
  readonly cursor: Cursor
  readonly owner: PartitionMirror
}

export class PartitionMirror {
  readonly topic: string
  readonly partition: number
  /** The end offset of the copy. */
  end: Position | undefined
  sourceEnd: Position | undefined
  /** The monotonic time at which `sourceEnd` was first seen. */
  sourceEndAtMs = 0
  /** The wall-clock time since which the copy has been behind. */
  behindSinceMs: number | undefined
  problem: Problem | undefined
  readonly #deps: PartitionMirrorDeps
  readonly #backoff = new Backoff(RETRY_BACKOFF)
  #source: { readonly leader: BrokerAddress; readonly leaderEpoch: number; readonly topicId: string } | undefined
  #cursor: Cursor | undefined
  /** Runs the writer's calls one at a time. */
  #queue: Promise<void> = Promise.resolve()
  #queued = 0
  #retryAtMs = 0
  #sourceStart: Position = 0
  /** The source's start that the copy was last trimmed to. */
  #followedStart: Position = 0
  /** The next cursor begins here at the earliest, because the source has deleted what comes before. */
  #skipTo: Position = 0
  /** Tells records that expire uncopied from a source that has never begun at 0. */
  #hasFollowed = false
  #isHalted = false

  constructor(topic: string, partition: number, deps: PartitionMirrorDeps, hasDiverged: boolean) {
    this.topic = topic
    this.partition = partition
    this.#deps = deps
    if (hasDiverged) this.problem = divergence(this.#subject, 'the source has lost records that were copied')
  }

  /** Undefined while there is nothing to fetch from. */
  get leader(): BrokerAddress | undefined {
    return this.#isHalted || this.problem?.state === 'diverged' ? undefined : this.#source?.leader
  }

  get lag(): number | undefined {
    const { end, sourceEnd } = this
    return end === undefined || sourceEnd === undefined ? undefined : Math.max(0, sourceEnd - Math.max(end, this.#sourceStart))
  }

  /** The copy is known to equal the source up to `sourceEnd`. */
  get isLevel(): boolean {
    return this.#hasFollowed && this.problem === undefined && this.end === this.sourceEnd
  }

  /** The partition will soon have a position. */
  get isOpening(): boolean {
    return this.#cursor === undefined && (this.#queued > 0 || this.#deps.clock.monotonic() >= this.#retryAtMs)
  }

  get status(): PartitionStatus {
    const { topic, partition, end, sourceEnd, lag, problem } = this
    const state = problem?.state ?? (this.#hasFollowed ? 'copying' : 'starting')
    return { topic, partition, state, end, sourceEnd, lag, problem: problem?.reason }
  }

  get #subject(): string {
    return `partition ${this.partition} of '${this.topic}'`
  }

  /** Undefined stops the fetches. */
  setSource(source: { readonly leader: BrokerAddress; readonly leaderEpoch: number; readonly topicId: string } | undefined): void {
    if (source?.leader !== this.#source?.leader || source?.leaderEpoch !== this.#source?.leaderEpoch) this.restart()
    this.#source = source
  }

  observe(sourceStart: Position, sourceEnd: Position): void {
    if (sourceEnd !== this.sourceEnd) this.sourceEndAtMs = this.#deps.clock.monotonic()
    this.sourceEnd = sourceEnd
    this.#sourceStart = sourceStart
    this.#noteLag()
  }

  /** Where to fetch from now. Undefined while the partition waits for a retry, or finds its end. */
  position(): MirrorPosition | undefined {
    const cursor = this.#cursor
    if (this.#source === undefined || this.leader === undefined) return undefined
    if (cursor !== undefined)
      return { topic: this.topic, topicId: this.#source.topicId, partition: this.partition, offset: cursor.offset, cursor, owner: this }
    if (this.#queued === 0 && this.#deps.clock.monotonic() >= this.#retryAtMs) this.#enqueue(() => this.#openCursor())
    return undefined
  }

  /** Resolves when the next fetch may be sent. `settled` tells when the records are stored. */
  async accept(result: PartitionFetch<MirrorPosition>): Promise<void> {
    if (result.position.cursor !== this.#cursor) return
    if (result.kind === 'fetched') await this.#take(result).catch((error: unknown) => this.fail(error))
    else if (kafkaErrorOf(result.error) !== KAFKA_ERROR.offsetOutOfRange) this.fail(result.error)
    else this.#restartAfter(() => this.#explainOutOfRange(result.position.offset))
  }

  settled(): Promise<void> {
    return this.#queue
  }

  /** Discards the fetch in flight, and compares the copy with the source again. */
  restart(): void {
    this.#cursor = undefined
  }

  fail(error: unknown): void {
    const problem = problemOf(error)
    this.restart()
    if (this.problem?.state === 'diverged') return
    this.problem = problem
    this.#retryAtMs = this.#deps.clock.monotonic() + (problem.state === 'blocked' ? BLOCKED_MS : this.#backoff.next())
    if (problem.state === 'retrying') this.#deps.onFailed()
  }

  wake(): void {
    this.#retryAtMs = 0
  }

  /** Resolves once no write is in flight, and none will follow until `resume`. */
  async halt(): Promise<void> {
    this.#isHalted = true
    this.restart()
    await this.#queue
  }

  resume(): void {
    this.#isHalted = false
  }

  async #openCursor(): Promise<void> {
    const end = await this.#deps.writer.end()
    this.end = end
    const tail = await this.#deps.readTail()
    const offset = Math.max(tail?.batch.base ?? end, this.#skipTo)
    this.#skipTo = 0
    if (!this.#isHalted) this.#cursor = { offset, tail: offset < end ? tail : undefined }
  }

  async #take({ position, batches, nextOffset, logStartOffset, highWatermark }: FetchedPartition<MirrorPosition>): Promise<void> {
    const { cursor, offset } = position
    const range = rangeOf(offset, batches, nextOffset)
    this.observe(logStartOffset, highWatermark)
    // Other partitions have filled the response. The source's start can lie inside a batch, where the copy must not end.
    if (range.to === offset && offset > (this.end ?? 0) && offset < highWatermark) return
    const { tail } = cursor
    if (tail !== undefined) {
      const difference = await this.#deps.firstDifference(tail, range)
      if (cursor !== this.#cursor) return
      if (difference !== undefined) return this.#restartAfter(() => this.#diverge(`the source has other records at offset ${difference}`))
      if (highWatermark < tail.end) return this.#restartAfter(() => this.#checkSourceEnd())
      if (range.to >= tail.end) cursor.tail = undefined
    }
    cursor.offset = range.to
    if (cursor.tail === undefined) this.#enqueue(() => this.#write(position, range, logStartOffset))
  }

  async #write({ cursor, offset }: MirrorPosition, range: CommittedRange, sourceStart: Position): Promise<void> {
    if (cursor !== this.#cursor) return
    const { writer, host } = this.#deps
    const before = this.end ?? 0
    if (range.to > before && host.fillsDisk(this.topic)) {
      // Following the source's start frees space.
      await writer.append(rangeOf(before, [], before), Math.min(sourceStart, before))
      throw outage(`the records of '${this.topic}' fill the disk (robustmq ctl unread list)`)
    }
    if (range.to > before || sourceStart > this.#followedStart) await writer.append(range, sourceStart)
    this.#followedStart = sourceStart
    this.end = Math.max(before, range.to)
    if (offset > before && (before > 0 || this.#hasFollowed))
      host.onLost(offset - before, `the source deleted the offsets ${before} to ${offset - 1} of ${this.#subject} before they were copied`)
    const stored = range.batches.filter(({ end }) => end > before)
    if (stored.length > 0)
      host.onStored(
        stored.reduce((sum, { bytes }) => sum + bytes.readInt32BE(BATCH_AT.count), 0),
        stored.reduce((sum, { bytes }) => sum + bytes.length, 0),
      )
    this.#hasFollowed = true
    this.#noteLag()
    if (cursor !== this.#cursor) return
    this.problem = undefined
    this.#backoff.reset()
  }

  async #explainOutOfRange(offset: Position): Promise<void> {
    const start = await this.#deps.sourceOffset('earliest')
    if (start > offset) this.#skipTo = start
    else await this.#checkSourceEnd()
  }

  /** A new leader's high watermark can lag in a Fetch, but ListOffsets fails until it has caught up (KIP-207). */
  async #checkSourceEnd(): Promise<void> {
    const sourceEnd = await this.#deps.sourceOffset('latest')
    if (sourceEnd >= (this.end ?? 0)) throw outage(`the leader of ${this.#subject} is behind`)
    this.observe(this.#sourceStart, sourceEnd)
    await this.#diverge(`the source ends at offset ${sourceEnd}, and the copy at ${this.end}`)
  }

  async #diverge(cause: string): Promise<void> {
    await this.#deps.saveDivergence()
    this.problem = divergence(this.#subject, cause)
  }

  #noteLag(): void {
    this.behindSinceMs = this.lag ? (this.behindSinceMs ?? this.#deps.clock.realtime()) : undefined
  }

  #restartAfter(step: () => Promise<void>): void {
    this.restart()
    this.#enqueue(step)
  }

  #enqueue(step: () => Promise<void>): void {
    this.#queued++
    this.#queue = this.#queue
      .then(step)
      .catch((error: unknown) => this.fail(error))
      .finally(() => this.#queued--)
  }
}
