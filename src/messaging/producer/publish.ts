// SPDX-License-Identifier: Apache-2.0
// The way in: messages of one loop turn become one batch for each log, and one append. While an append is under way the next batch
// grows, so that batches are as large as the disk is slow (D7).
import type { Clock } from '#base/port/clock'
import type { Memory } from '#base/port/memory'
import { type AppendOutcome, type LogId, PROVISIONAL_LOGS } from '#contract/client/engine-client'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { ATTRIBUTE } from '#contract/record/record-batch'
import { type MessageAuthor, NO_LOG, type Shard } from '../directory/shard.ts'
import type { ShardStore } from '../directory/shard-store.ts'
import { BatchOwners, type PublishOwner } from './batch-owners.ts'
import { deadLetterOf } from './dead-letter.ts'
import { Laggards } from './laggards.ts'
import type { OutgoingMessage } from './outgoing-message.ts'
import type { RetainedQuota } from './retained-quota.ts'
import { RetainedWrites } from './retained-writes.ts'
import { TopicTraffic } from './topic-traffic.ts'

/** Told how long messages took from their arrival until they were stored: `count` of them `delayMs` each. */
export interface AnswerMeter {
  observe(delayMs: number, count: number): void
}

/** A batch is closed when it has this many bytes, however many appends are under way. */
const BATCH_BYTES_MAX = 64 * 1024
const NOBODY: MessageAuthor = Object.freeze({ clientId: undefined, address: '' })
const BUSY: AppendOutcome = Object.freeze({ kind: 'rejected', reason: 'busy' })
/** Appends of one log under way before its next batch waits to grow. */
const APPENDS_MAX = 2
/** The last log of a shard whose switch from memory to a stored log has failed. */
const SWITCH_FAILED: LogId = -2

class Lane {
  readonly log: LogId
  readonly isInMemory: boolean
  readonly builder = new RecordBatchBuilder()
  owners = new BatchOwners()
  /** Records that are to be retained, and the bytes of their payloads. */
  retained = 0
  retainedBytes = 0
  /** Number of the open batch among the retained writes; 0 when it has no retained message. */
  retainedWrite = 0
  /** In a cluster: the shards that have come from a log in memory with the open batch. */
  switched: Shard[] | undefined
  appends = 0
  queued = false
  /** When the open batch got its first record, on the monotonic clock; 0 when that was in this turn. */
  begunMs = 0
  /** Number of the open batch. */
  batch = 1
  /** Batches up to this one have reached whoever listens, or never will. */
  settled = 0

  constructor(log: LogId, isInMemory: boolean) {
    this.log = log
    this.isInMemory = isInMemory
  }
}

export class Publisher {
  readonly retainedWrites = new RetainedWrites()
  readonly traffic: TopicTraffic
  readonly #store: Pick<ShardStore, 'append' | 'describe'>
  readonly #clock: Clock
  readonly #quota: RetainedQuota | undefined
  /** Called when a log turns out to be gone: shards must be placed again. */
  readonly #logRemoved: () => void
  /** By log; made when a message is published to it. */
  readonly #lanes: (Lane | undefined)[] = []
  /** The same for numbers that would make the list a slow one. */
  readonly #provisional = new Map<LogId, Lane>()
  #open: Lane[] = []
  #scheduled = false
  #pendingBytes = 0
  readonly #laggards: Laggards
  readonly #answered: AnswerMeter | undefined
  readonly #memory: Pick<Memory, 'noteBulk'> | undefined

  constructor(
    store: Pick<ShardStore, 'append' | 'describe'>,
    clock: Clock,
    logRemoved: () => void,
    quota?: RetainedQuota,
    laggards: Laggards = new Laggards(),
    answered?: AnswerMeter,
    memory?: Pick<Memory, 'noteBulk'>,
  ) {
    this.#store = store
    this.#clock = clock
    this.traffic = new TopicTraffic(clock)
    this.#logRemoved = logRemoved
    this.#quota = quota
    this.#laggards = laggards
    this.#answered = answered
    this.#memory = memory
  }

  /** Bytes handed in and not yet settled: the measure for back-pressure on publishers. */
  get pendingBytes(): number {
    return this.#pendingBytes
  }

  /**
   * Takes a message whose payload is `source[start, end)`; everything is copied. `owner` is told under `tag`, unless undefined.
   * `attributes` are those of a record; which of the optional fields are read follows from them. The settings of the topic may shorten the message's life.
   * `willEpoch`, unless 0: that of a connection after whose will the message must not be stored.
   */
  publish(
    shard: Shard,
    attributes: number,
    publisher: number,
    expiryMs: number,
    sequence: number,
    headers: Buffer,
    source: Buffer,
    start: number,
    end: number,
    owner: PublishOwner | undefined,
    tag: number,
    willEpoch = 0,
  ): LogId {
    let log = (attributes & ATTRIBUTE.retain) !== 0 ? shard.retained : shard.logFor(attributes & ATTRIBUTE.qosMask)
    if (log !== shard.lastLog || this.#laggards.any) log = this.#logInOrder(shard, log)
    const lane = this.#laneOf(log) ?? this.#newLane(log)
    let topic = lane.builder.topic(shard.topic)
    if (topic < 0) {
      this.#append(lane)
      topic = lane.builder.topic(shard.topic)
    }
    const { messageExpiryMs } = shard
    const expires = messageExpiryMs !== undefined
    const epoch = (attributes & ATTRIBUTE.sequence) === 0 || willEpoch !== 0 ? willEpoch : (owner?.publishEpoch ?? 0)
    const ofConnection = (epoch === 0 ? 0 : ATTRIBUTE.epoch) | (willEpoch === 0 ? 0 : ATTRIBUTE.beforeWill)
    const stamped = attributes | (expires ? ATTRIBUTE.expiry : 0) | ofConnection
    const endsMs = expires ? this.#endOfLife(messageExpiryMs, attributes, expiryMs) : expiryMs
    lane.builder.append(topic, stamped, publisher, endsMs, sequence, headers, source, start, end, undefined, undefined, epoch)
    shard.lastBatch = lane.batch
    if ((attributes & ATTRIBUTE.retain) !== 0) {
      if (lane.retainedWrite === 0) lane.retainedWrite = this.retainedWrites.begin()
      lane.retained++
      lane.retainedBytes += end - start
      this.#quota?.began(end - start)
    }
    if (owner !== undefined) lane.owners.add(owner, tag)
    if (lane.builder.size >= BATCH_BYTES_MAX) this.#append(lane)
    else if (!lane.queued) this.#queue(lane)
    return log
  }

  /** The same for messages that are not on the hot path, with a look at their payload. One that may not be retained is published without. */
  publishMessage(shard: Shard, message: OutgoingMessage, owner: PublishOwner | undefined, tag: number): LogId {
    const { guard } = shard
    if (guard !== undefined) {
      const { retain, payload, author = NOBODY } = message
      const problem = guard.judge(shard.topic, retain, payload, 0, payload.length, author)
      if (problem !== undefined && guard.onInvalid === 'dead-letter') {
        const dead = deadLetterOf(guard, message, problem, author)
        return this.publishMessage(dead.shard, dead.message, owner, tag)
      }
      if (problem !== undefined) {
        queueMicrotask(() => owner?.published(tag, { kind: 'rejected', reason: 'invalid', problem }))
        return shard.passing
      }
    }
    const attributes =
      message.qos |
      (message.retain && (this.#quota?.admits(shard, message.payload.length) ?? true) ? ATTRIBUTE.retain : 0) |
      (message.expiryMs === 0 ? 0 : ATTRIBUTE.expiry) |
      (message.sequence < 0 ? 0 : ATTRIBUTE.sequence) |
      (message.headers.length === 0 ? 0 : ATTRIBUTE.headers)
    const { publisher, expiryMs, sequence, headers, payload } = message
    return this.publish(shard, attributes, publisher, expiryMs, sequence, headers, payload, 0, payload.length, owner, tag)
  }

  #endOfLife(lifeMsMax: number, attributes: number, expiryMs: number): number {
    const boundMs = this.#clock.realtime() + lifeMsMax
    return (attributes & ATTRIBUTE.expiry) === 0 ? boundMs : Math.min(expiryMs, boundMs)
  }

  #laneOf(log: LogId): Lane | undefined {
    return log < PROVISIONAL_LOGS ? this.#lanes[log] : this.#provisional.get(log)
  }

  #newLane(log: LogId): Lane {
    const lane = new Lane(log, this.#store.describe(log)?.storage === 'memory')
    if (log < PROVISIONAL_LOGS) this.#lanes[log] = lane
    else this.#provisional.set(log, lane)
    return lane
  }

  #queue(lane: Lane): void {
    lane.queued = true
    if (lane.begunMs === 0) lane.begunMs = this.#clock.monotonic()
    this.#open.push(lane)
    if (this.#scheduled) return
    this.#scheduled = true
    // A stored log waits for the end of the turn in any case: those who miss its sync would have to wait for two.
    if (!lane.isInMemory || this.#clock.lone?.takes(this.#endOfTurn) !== true) this.#clock.endOfTurn(this.#endOfTurn)
  }

  readonly #endOfTurn = (): void => {
    this.#scheduled = false
    const open = this.#open
    this.#open = []
    for (const lane of open) {
      lane.queued = false
      if (lane.appends < APPENDS_MAX && lane.builder.recordCount > 0) this.#append(lane)
    }
  }

  /** `refusal`: what becomes of the open batch instead of being stored. */
  #append(lane: Lane, refusal?: AppendOutcome): void {
    const { owners, retained, retainedBytes, retainedWrite, switched } = lane
    if (this.#laggards.any && this.#laggards.has(lane.log)) lane.builder.keep()
    lane.builder.followsPassed = switched !== undefined
    const number = lane.batch++
    const batch = lane.isInMemory ? lane.builder.buildFleeting() : lane.builder.build()
    this.traffic.note(batch)
    const bytes = batch.bytes.length
    this.#memory?.noteBulk?.(bytes)
    lane.owners = new BatchOwners()
    lane.switched = undefined
    lane.retained = 0
    lane.retainedBytes = 0
    lane.retainedWrite = 0
    const begunMs = lane.begunMs === 0 ? this.#clock.monotonic() : lane.begunMs
    lane.begunMs = 0
    lane.appends++
    this.#pendingBytes += bytes
    const settle = (outcome: AppendOutcome): void => {
      lane.appends--
      this.#pendingBytes -= bytes
      const isRemoved = outcome.kind === 'rejected' && outcome.reason === 'removed'
      if (isRemoved) this.#logRemoved()
      // A log hands its batches on in their order: one that was appended tells of those before it.
      if (lane.appends === 0) lane.settled = lane.batch - 1
      else if (outcome.kind === 'appended') lane.settled = Math.max(lane.settled, number)
      if (switched !== undefined && outcome.kind !== 'appended' && !isRemoved) for (const shard of switched) switchAgain(shard, lane.log)
      if (retained > 0) {
        this.#quota?.settled(retained, retainedBytes)
        this.retainedWrites.settle(retainedWrite)
      }
      if (owners.count > 0 && outcome.kind === 'appended') this.#answered?.observe(this.#clock.monotonic() - begunMs, owners.count)
      owners.tell(outcome)
      // What gathered meanwhile goes out at once; a lane that is queued goes at the end of its turn anyway. Behind a batch that is not stored it is refused: its publishers send
      // both again, and it must not come first.
      const isOvertaking = outcome.kind === 'unknown' || (outcome.kind === 'rejected' && outcome.reason === 'busy')
      if (isOvertaking && lane.builder.recordCount > 0) this.#append(lane, BUSY)
      else if (!lane.queued && lane.builder.recordCount > 0) this.#append(lane)
      else if (isRemoved && lane.appends === 0 && !lane.queued) this.#forget(lane.log)
    }
    if (refusal === undefined) this.#store.append(lane.log, batch, settle)
    else queueMicrotask(() => settle(refusal))
  }

  #forget(log: LogId): void {
    if (log < PROVISIONAL_LOGS) this.#lanes[log] = undefined
    else this.#provisional.delete(log)
  }

  /**
   * The log for a message that belongs into `log`, so that it comes after all others of its topic (D-002). Messages pass through a log in memory sooner than
   * through a durable one: what follows one that is not yet through there, or not yet read by a client that is behind, goes the same way.
   */
  #logInOrder(shard: Shard, log: LogId): LogId {
    const { lastLog, lastBatch, passing } = shard
    const last = this.#laneOf(lastLog)
    const isStored = lastLog !== passing && last !== undefined
    if (isStored) shard.storedLog = lastLog
    if (isStored && lastBatch > last.settled) return lastLog
    const next = log === passing && shard.storedLog !== NO_LOG && this.#laggards.mayBeOvertaken(shard.storedLog) ? shard.storedLog : log
    // What is still to leave for memory leaves now: it is through before a durable log has synced anything.
    if (next !== lastLog && last !== undefined && lastBatch === last.batch) this.#append(last)
    // To other nodes the way through memory may be the slower one (D-467).
    if ((lastLog === passing || lastLog === SWITCH_FAILED) && next !== passing && this.#laggards.hasOthers) {
      const lane = this.#laneOf(next) ?? this.#newLane(next)
      lane.switched ??= []
      lane.switched.push(shard)
    }
    shard.lastLog = next
    return next
  }
}

/** The batch that was to follow the passed messages of the shard may not be stored: the next message does so in its place, whatever its QoS. */
function switchAgain(shard: Shard, storedLog: LogId): void {
  shard.lastLog = SWITCH_FAILED
  shard.storedLog = storedLog
}
