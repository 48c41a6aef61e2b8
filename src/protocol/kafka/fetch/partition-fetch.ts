// SPDX-License-Identifier: Apache-2.0
// The progress of one Fetch request on one partition.

import type { LoopShare } from '#base/async/loop-share'
import type { Clock } from '#base/port/clock'
import { abortedLookup } from '#contract/client/aborted-lookup'
import type { AbortedTransaction, LogId, Position } from '#contract/client/engine-client'
import type { PartitionOffsets } from '#contract/client/partition-client'
import { KAFKA_ERROR, type KafkaError } from '../codec/kafka-error.ts'
import { BATCH_AT, isControl, NONE, readInt64, writeInt64 } from '../record/kafka-batch.ts'
import type { ServedBatch } from '../record/view-batches.ts'
import type { KafkaTopic, KafkaTopics } from '../topic/topic.ts'
import type { PartitionEnds } from './partition-ends.ts'
import type { Page, PartitionReader, ReadOptions } from './partition-reader.ts'

export interface PartitionReadDeps {
  readonly clock: Pick<Clock, 'monotonic'>
  readonly topics: Pick<KafkaTopics, 'logOf'>
  readonly ends: PartitionEnds
  readonly reader: PartitionReader
  /** Yields to the event loop, which cached reads would otherwise never do. */
  readonly share: LoopShare
}

/** The byte budget shared by all partitions of a response. */
export interface ResponseBudget {
  takenBytes: number
  /** Only the first batch of a response may exceed it, or the limit of its partition. */
  bytesMax: number
}

/** Smaller batches cost less to copy than to send each in two pieces. */
const COPIED_BYTES_MAX = 8 * 1024
/** The start of a batch, with the fields that are set when it is served. */
const PREFIX_BYTES = BATCH_AT.magic

export class PartitionFetch {
  readonly topic: KafkaTopic
  readonly index: number
  readonly offset: Position
  error: KafkaError = KAFKA_ERROR.none
  /** Set once a batch did not fit. */
  isFull = false
  /** The broker that the consumer is sent to, instead of getting records. */
  preferredReplica: number | undefined
  bytes = 0
  messages = 0
  readonly #deps: PartitionReadDeps
  readonly #bytesMax: number
  readonly #batches: ServedBatch[] = []
  readonly #options: ReadOptions
  /** The log of a memory partition when the fetch began. */
  readonly #homeLog: LogId | undefined
  /** May have duplicates, since a transaction can overlap several pages. */
  #aborted: readonly AbortedTransaction[] = []
  /** The next position to scan. */
  #next: Position

  constructor(
    deps: PartitionReadDeps,
    topic: KafkaTopic,
    wanted: { readonly index: number; readonly offset: Position; readonly bytesMax: number },
    options: ReadOptions,
  ) {
    this.#options = options
    this.#deps = deps
    this.topic = topic
    this.index = wanted.index
    this.offset = this.#next = wanted.offset
    this.#bytesMax = wanted.bytesMax
    this.#homeLog = topic.isInMemory ? this.log : undefined
  }

  get log(): LogId | undefined {
    return this.#deps.topics.logOf(this.topic, this.index)
  }

  /** Whether this broker has ceased to be the home of a memory partition since the fetch began. */
  get hasLostHome(): boolean {
    return this.#homeLog !== undefined && this.#homeLog !== this.log
  }

  /** Whether unread records remain. */
  get isBehind(): boolean {
    return (
      !this.isFull &&
      this.preferredReplica === undefined &&
      this.#next < (this.#options.isReadCommitted ? this.#extent.stableEnd : this.#extent.end)
    )
  }

  /** What is left of the partition's own limit. */
  get freeBytes(): number {
    return this.#bytesMax - this.bytes
  }

  get isBeyondEnd(): boolean {
    return this.offset > this.#extent.end
  }

  /** Whether the offset is below the log start. Views have gaps anyway, so they skip ahead instead (D-835). */
  get isBeforeFirst(): boolean {
    return this.offset < (this.topic.filter === undefined ? this.#extent.first : 0)
  }

  get #extent(): PartitionOffsets {
    return this.#deps.ends.ofLog(this.topic, this.index)
  }

  /**
   * Reads the available batches that fit. Scanning past a view's non-matching messages stops at `untilMs`. Rejects if the log read
   * fails.
   */
  async read(budget: ResponseBudget, untilMs: number): Promise<void> {
    const { clock, reader, share } = this.#deps
    const { log, topic, offset } = this
    if (log === undefined) return
    if (this.#next === offset) this.#next = reader.startOf(this, log, offset)
    this.#warnOfSkip()
    while (this.isBehind) {
      const bytesMax = Math.min(this.freeBytes, budget.bytesMax - budget.takenBytes)
      this.isFull = bytesMax <= 0 && budget.takenBytes > 0
      if (this.isFull) return
      await share.enter()
      const from = this.#next
      const page = await reader.read(this, log, from, bytesMax, this.#options)
      const { batches, next, aborted, withheld } = page.withheld?.[0] === undefined ? page : pageBefore(page, page.withheld[0])
      if (aborted !== undefined) this.#aborted = this.#aborted.concat(aborted)
      // Retention overtook the consumer, which must not skip the gap silently.
      if (topic.filter === undefined && from < this.#extent.first) this.isFull = true
      if (this.isFull || !batches.every((batch) => this.#take(batch, budget))) return
      this.#next = next
      // The next page may come from a replica that has compacted the marker away. The consumer would then discard committed records.
      if (this.bytes > 0 && aborted?.some(({ last }) => last >= next)) this.isFull = true
      if (this.bytes === 0) reader.noteEmpty(this, log, offset, next)
      if (withheld?.[0] !== undefined) return this.#stopAtWithheld()
      if (batches.length === 0 && clock.monotonic() >= untilMs) return
    }
  }

  /**
   * The offsets to report. Clients are caught up when they reach the end offset, so it never lies past the last fetchable message
   * (D-835, D-954).
   */
  async ends(): Promise<PartitionOffsets> {
    const extent = this.#extent
    const reached = this.#batches.at(-1)?.end ?? this.offset
    // The log of a partition ends in a gap when it was restored without its newest messages.
    const reachable = (end: Position): Position => (this.#next >= end ? Math.min(reached, end) : end)
    if (this.topic.filter === undefined) return { first: extent.first, stableEnd: reachable(extent.stableEnd), end: reachable(extent.end) }
    const end = this.#next >= extent.end ? reached : Math.max(reached, (await this.#deps.ends.of(this.topic, this.index)).end)
    return { first: Math.min(extent.first, end), stableEnd: end, end }
  }

  /**
   * The transactions whose batches a read-committed consumer must discard, in the order in which they appear in the response. kafkajs takes
   * only one from the list per record, so a needless or misplaced entry makes it deliver aborted records or drop committed ones.
   */
  aborted(): readonly { readonly producer: number; readonly firstOffset: Position }[] | null {
    if (!this.#options.isReadCommitted) return null
    if (this.#aborted.length === 0) return []
    const find = abortedLookup(this.#aborted)
    // Logs know a producer by Kafka's id plus one.
    const sent = this.#batches.flatMap(({ bytes, baseOffset }) =>
      isControl(bytes) ? [] : (find(readInt64(bytes, BATCH_AT.producer) + 1, baseOffset) ?? []),
    )
    return [...new Set(sent)].map(({ producer, first }) => ({ producer: producer - 1, firstOffset: first }))
  }

  pieces(): readonly Buffer[] {
    return piecesOf(this.#batches)
  }

  /** Whether the deleted records matched the view's filter is no longer known. */
  #warnOfSkip(): void {
    if (this.topic.filter === undefined || this.#next >= this.#extent.first) return
    const fields = { topic: this.topic.name, partition: this.index, from: this.#next, to: this.#extent.first }
    this.#options.caller.refused('the consumer of a Kafka view may have missed messages: retention has passed its offset', fields)
  }

  /** A consumer that passed the message would commit an offset after it, and so lose it for its whole group (D-4130). */
  #stopAtWithheld(): void {
    this.isFull = true
    if (this.bytes > 0) return
    this.error = KAFKA_ERROR.topicAuthorizationFailed
    const fields = { topic: this.topic.name, partition: this.index, offset: this.#next }
    this.#options.caller.refused('the consumer of a Kafka view stops at a dead letter whose original topic it may not read', fields)
  }

  /** Returns false if the batch does not fit. */
  #take(batch: ServedBatch, budget: ResponseBudget): boolean {
    const { length } = batch.bytes
    const fitsResponse = budget.takenBytes + length <= budget.bytesMax
    if (budget.takenBytes > 0 && (!fitsResponse || this.bytes + length > this.#bytesMax)) {
      // Other partitions would be read only to find that their batches do not fit either.
      if (!fitsResponse) budget.bytesMax = budget.takenBytes
      this.isFull = true
      return false
    }
    this.#batches.push(batch)
    this.#next = batch.end
    this.bytes += length
    this.messages += batch.messages
    budget.takenBytes += length
    return true
  }
}

const pageBefore = (page: Page, next: Position): Page => ({ ...page, batches: page.batches.filter(({ end }) => end <= next), next })

const isCopied = (bytes: Buffer): boolean => bytes.length <= COPIED_BYTES_MAX

/** The batches with their offsets and epochs. Large ones are not copied: their prefix is replaced by a piece of its own. */
export function piecesOf(batches: readonly ServedBatch[]): readonly Buffer[] {
  const own = Buffer.allocUnsafe(batches.reduce((sum, { bytes }) => sum + (isCopied(bytes) ? bytes.length : PREFIX_BYTES), 0))
  const pieces: Buffer[] = []
  let start = 0
  let at = 0
  for (const { bytes, baseOffset, leaderEpoch = NONE } of batches) {
    if (isCopied(bytes)) own.set(bytes, at)
    else own.writeInt32BE(bytes.readInt32BE(BATCH_AT.length), at + BATCH_AT.length)
    writeInt64(own, baseOffset, at)
    own.writeInt32BE(leaderEpoch, at + BATCH_AT.leaderEpoch)
    at += isCopied(bytes) ? bytes.length : PREFIX_BYTES
    if (isCopied(bytes)) continue
    pieces.push(own.subarray(start, at), bytes.subarray(PREFIX_BYTES))
    start = at
  }
  if (at > start) pieces.push(own.subarray(start, at))
  return pieces
}
