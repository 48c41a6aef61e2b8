// SPDX-License-Identifier: Apache-2.0
// The publish path: the messages of one event-loop turn become one batch and one append per log. The next batch grows while appends
// are in flight, so batch size adapts to disk latency. The batch of an external log grows until the next upload.

import { waitAtMost } from '#base/async/deadline'
import type { Clock, Timer } from '#base/port/clock'
import type { Memory } from '#base/port/memory'
import { type AppendOutcome, type LogId, PROVISIONAL_LOGS } from '#contract/client/engine-client'
import { PAUSED_LOG } from '#contract/client/handover-client'
import type { LogIntake } from '#contract/client/log-intake'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { AUTHOR_ATTRIBUTES, encodeAuthor } from '#contract/record/record-author'
import { ATTRIBUTE } from '#contract/record/record-batch'
import { WILL_SEQUENCE } from '#contract/record/session'
import { isSparkplugBirth } from '#contract/topic/order-key'
import { type MessageAuthor, NO_LOG, type Shard } from '../directory/shard.ts'
import type { ShardStore } from '../directory/shard-store.ts'
import { BatchOwners, type PublishOwner } from './batch-owners.ts'
import type { Draft } from './draft.ts'
import { KeyOrder } from './key-order.ts'
import type { LagTracker } from './lag-tracker.ts'
import type { RetainedChanges, RetainedQuota } from './retained-quota.ts'
import { RetainedWrites } from './retained-writes.ts'
import { TopicTraffic } from './topic-traffic.ts'

/** Records the time from arrival to commit: `count` messages took `delayMs` each. */
export interface AckLatencyMeter {
  observe(delayMs: number, count: number): void
}

/** A batch is appended at this size, however many appends are in flight. */
const BATCH_BYTES_MAX = 64 * 1024
const BUSY: AppendOutcome = Object.freeze({ kind: 'rejected', reason: 'busy' })
/** In-flight appends per log before the next batch is held back. */
const APPENDS_MAX = 2
const STOP_MS_MAX = 5_000
/** The last log of a shard whose switch from memory to a stored log has failed. */
const SWITCH_FAILED: LogId = -2

type PublisherStore = Pick<ShardStore, 'append' | 'describe' | 'intakeOf' | 'refusedTopics' | 'lineage'>

class Lane {
  readonly log: LogId
  readonly isInMemory: boolean
  readonly builder = new RecordBatchBuilder()
  /** Set if the log was external when the open batch was begun. */
  intake: LogIntake | undefined
  owners = new BatchOwners()
  /** Records that are to be retained, and how they change the totals. */
  retained = 0
  retainedChanges: RetainedChanges | undefined
  /** Number of the open batch among the retained writes; 0 when it has no retained message. */
  retainedWrite = 0
  /** In a cluster: the shards that switched from a memory log in the open batch. */
  switched: Shard[] | undefined
  appends = 0
  queued = false
  /** When the open batch got its first record, on the monotonic clock; 0 when that was in this turn. */
  startedMs = 0
  /** Number of the open batch. */
  batch = 1
  /** Batches up to this number were delivered or have failed. */
  settled = 0
  /** The batches up to this number were built before the last split or handover, and `outdated` of them have no outcome yet. */
  reroutedAt = 0
  outdated = 0
  /** The lanes that have taken topics over from those batches. */
  successors: Set<Lane> | undefined
  /** Callers of `whenSettled`. */
  waiters: { readonly batch: number; readonly resolve: () => void }[] | undefined

  constructor(log: LogId, isInMemory: boolean) {
    this.log = log
    this.isInMemory = isInMemory
  }
}

export class Publisher {
  /** How long a batch for a durable log may stay open while nobody waits for its outcome (D-2993). */
  qos0BatchMs = 0
  readonly retainedWrites = new RetainedWrites()
  readonly traffic: TopicTraffic
  readonly #store: PublisherStore
  readonly #clock: Clock
  readonly #quota: RetainedQuota | undefined
  /** Invalidates shard placements when a log turns out to be removed, or the routes change. */
  readonly #invalidate: () => void
  /** Indexed by log id; created on first publish. */
  readonly #lanes: (Lane | undefined)[] = []
  /** Lanes of provisional ids, which would make the array sparse. */
  readonly #provisional = new Map<LogId, Lane>()
  readonly #encodedAuthors = new WeakMap<MessageAuthor, Buffer<ArrayBuffer>>()
  #open: Lane[] = []
  /** Set during `together`: the lanes to submit afterwards. */
  #fullLanes: Set<Lane> | undefined
  /** The lanes that wait for `qos0BatchMs`. They share a timer, and so one fsync. */
  readonly #lingering = new Set<Lane>()
  #lingerTimer: Timer | undefined
  /** The lanes that wait for the end of the commit round. */
  #inRound: Lane[] = []
  #scheduled = false
  #pendingBytes = 0
  readonly #lagTracker: LagTracker
  readonly #keyOrder: KeyOrder
  /** The lane of the unstored messages with an ordering key, once there was one. */
  #orderedInMemory: Lane | undefined
  readonly #ackLatency: AckLatencyMeter | undefined
  readonly #memory: Pick<Memory, 'noteBulk'> | undefined

  constructor(
    store: PublisherStore,
    clock: Clock,
    invalidate: () => void,
    quota: RetainedQuota | undefined,
    lagTracker: LagTracker,
    ackLatency?: AckLatencyMeter,
    memory?: Pick<Memory, 'noteBulk'>,
  ) {
    this.#store = store
    this.#clock = clock
    this.traffic = new TopicTraffic(clock)
    this.#invalidate = invalidate
    this.#quota = quota
    this.#lagTracker = lagTracker
    this.#keyOrder = new KeyOrder(lagTracker)
    this.#ackLatency = ackLatency
    this.#memory = memory
    store.lineage.beforeRouteChange(() => this.#beforeRouteChange())
  }

  /** Bytes of in-flight appends, used for backpressure on all publishers. External logs are left out: they have their own budget. */
  get pendingBytes(): number {
    return this.#pendingBytes
  }

  get refusedTopics(): PublisherStore['refusedTopics'] {
    return this.#store.refusedTopics
  }

  /** Whether a message would go to an external store whose last upload has failed. */
  isStoreFailing(shard: Shard, draft: Draft): boolean {
    return this.#store.intakeOf?.(draft.logIn(shard))?.failure !== undefined
  }

  /** The intake of a log that `append` has just returned; undefined unless the log is external. */
  intakeOf(log: LogId): LogIntake | undefined {
    return this.#laneOf(log)?.intake
  }

  /** The distance of a shard's next message from its batch's base position. Like `append`, it follows an uncommitted predecessor. */
  nextIndexOf(shard: Shard, qos: number): number {
    const last = shard.lastLog === shard.transient ? undefined : this.#laneOf(shard.lastLog)
    const follows = last !== undefined && shard.lastBatch > last.settled
    const log = follows ? (shard.lastBatch > last.reroutedAt ? last.log : shard.retained) : shard.logFor(qos)
    return this.#laneOf(log)?.builder.recordCount ?? 0
  }

  /**
   * Copies a message into a batch, and later reports the outcome to `owner` under `tag`. Validates nothing: that is the job of the
   * broker's `ClientScope`. Topic settings may shorten the expiry, and decide whether the author is stored.
   */
  append(shard: Shard, draft: Draft, owner: PublishOwner | undefined, tag: number): LogId {
    let log = draft.logIn(shard)
    const { isOrdered, lastLog } = shard
    const mustWait = (isOrdered || draft.sequence >= WILL_SEQUENCE) && log === shard.transient && this.#mayOvertake(shard, draft)
    if (mustWait) log = shard.logFor(1)
    if (log !== shard.lastLog || this.#lagTracker.any) log = this.#logInOrder(shard, log)
    const lane = this.#laneOf(log) ?? this.#newLane(log)
    if (isOrdered) this.#flushUnstored(lane)
    let topic = lane.builder.topic(shard.topic)
    if (topic < 0) {
      this.#submit(lane)
      topic = lane.builder.topic(shard.topic)
    }
    if (mustWait && isOrdered) this.#keepForLaggards(lane)
    if (isOrdered && !lane.isInMemory) this.#noteStored(shard, draft.publisher, lane, log !== lastLog)
    if (!lane.isInMemory && lane.builder.recordCount === 0) lane.intake = this.#store.intakeOf?.(log)
    if (draft.isPlain && shard.messageExpiryMs === undefined && shard.storesAuthor !== true)
      lane.builder.append(topic, draft.qos, draft.publisher, 0, -1, draft.headers, draft.bytes, draft.start, draft.end)
    else this.#appendWithFields(lane, topic, shard, draft, owner)
    shard.lastBatch = lane.batch
    if (owner !== undefined) lane.owners.add(owner, tag)
    if (lane.builder.size < BATCH_BYTES_MAX) {
      if (!lane.queued) this.#queue(lane)
    } else if (this.#fullLanes === undefined) this.#submit(lane)
    else this.#fullLanes.add(lane)
    return log
  }

  /** The messages that `work` appends to one log are in one batch, so the log stores all of them or none. The caller bounds their size. */
  together(work: () => void): void {
    const full = new Set<Lane>()
    this.#fullLanes = full
    try {
      work()
    } finally {
      this.#fullLanes = undefined
      for (const lane of full) if (lane.builder.recordCount > 0) this.#submit(lane)
    }
  }

  /** Resolves when a log's batches up to this one, a shard's `lastBatch`, have an outcome. Undefined if they have. */
  whenSettled(log: LogId, batch: number): Promise<void> | undefined {
    const lane = this.#laneOf(log)
    if (lane === undefined || isSettled(lane, batch)) return undefined
    if (this.#lingering.has(lane)) this.#submit(lane)
    return new Promise((resolve) => {
      lane.waiters ??= []
      lane.waiters.push({ batch, resolve })
    })
  }

  /** Stores the batches that wait for `qos0BatchMs`, before the node stops. */
  async stopLingering(): Promise<void> {
    this.qos0BatchMs = 0
    const outcomes = Array.from(this.#lingering, ({ owners }) => new Promise((published) => owners.add({ published }, 0)))
    this.#submitLingering()
    if (outcomes.length > 0) await waitAtMost(this.#clock, STOP_MS_MAX, Promise.all(outcomes))
  }

  /** For an unstored message with an ordering key, or a will message, which with one stripe follows all of its client's messages. */
  #mayOvertake({ isOrdered }: Shard, { publisher }: Draft): boolean {
    if (isOrdered) return this.#keyOrder.mayOvertake(publisher)
    const isBusy = (lane: Lane | undefined): boolean => lane?.isInMemory === false && lane.appends + lane.builder.recordCount > 0
    return this.#store.lineage.count === 1 && (this.#lagTracker.any || this.#lanes.some(isBusy))
  }

  /** Keeps a stored message behind the unstored ones of other topics, as `#logInOrder` does within a topic. */
  #flushUnstored(next: Lane): void {
    const unstored = this.#orderedInMemory
    if (next.isInMemory) this.#orderedInMemory = next
    else if (unstored !== undefined && unstored.builder.recordCount > 0) this.#submit(unstored)
  }

  /** In a cluster, the first stored message of a publisher or topic also waits until other nodes have the unstored ones (D-467). */
  #noteStored(shard: Shard, publisher: number, lane: Lane, isNewTopic: boolean): void {
    const isFirst = this.#keyOrder.noteStored(publisher, lane) || isNewTopic
    if (!isFirst || !this.#lagTracker.isClustered || this.#orderedInMemory === undefined) return
    lane.switched ??= []
    lane.switched.push(shard)
  }

  #appendWithFields(lane: Lane, topic: number, shard: Shard, draft: Draft, owner: PublishOwner | undefined): void {
    const { attributes, publisher, expiryMs, sequence, willEpoch, headers, bytes, start, end } = draft
    const { messageExpiryMs } = shard
    const expires = messageExpiryMs !== undefined
    const epoch = (attributes & ATTRIBUTE.sequence) === 0 || willEpoch !== 0 ? willEpoch : (owner?.publishEpoch ?? 0)
    const epochFlags = (epoch === 0 ? 0 : ATTRIBUTE.epoch) | (willEpoch === 0 ? 0 : ATTRIBUTE.beforeWill)
    const key = shard.storesAuthor === true ? this.#encodeAuthor(draft.author) : undefined
    const mark = lane.isInMemory ? undefined : draft.mark
    const added = (expires ? ATTRIBUTE.expiry : 0) | (key === undefined ? 0 : AUTHOR_ATTRIBUTES) | (mark === undefined ? 0 : ATTRIBUTE.mark)
    const stamped = attributes | epochFlags | added
    const endsMs = expires ? this.#cappedExpiry(messageExpiryMs, attributes, expiryMs) : expiryMs
    lane.builder.append(topic, stamped, publisher, endsMs, sequence, headers, bytes, start, end, undefined, key, epoch, mark)
    if (!draft.retain) return
    // Every SUBSCRIBE of the node waits for the retained writes, and must not depend on an external store.
    if (lane.retainedWrite === 0 && lane.intake === undefined) lane.retainedWrite = this.retainedWrites.begin()
    lane.retained++
    lane.retainedChanges = this.#quota?.started(shard, end - start, lane.retainedChanges)
  }

  #encodeAuthor(author: MessageAuthor): Buffer<ArrayBuffer> {
    let encoded = this.#encodedAuthors.get(author)
    if (encoded === undefined) {
      encoded = encodeAuthor(author.isIdLabel === true ? { ...author, clientId: undefined } : author)
      this.#encodedAuthors.set(author, encoded)
    }
    return encoded
  }

  #cappedExpiry(lifetimeMsMax: number, attributes: number, expiryMs: number): number {
    const boundMs = this.#clock.realtime() + lifetimeMsMax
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
    if (lane.startedMs === 0) lane.startedMs = this.#clock.monotonic()
    if (lane.intake !== undefined) {
      lane.intake.beforeUpload(() => {
        lane.queued = false
        if (lane.builder.recordCount > 0) this.#submit(lane)
      })
      return
    }
    const roundMs = this.#roundMsOf(lane)
    if (roundMs > 0) {
      // Rounds end at multiples of the wall clock, so that the batches of all nodes reach a leader together.
      if (this.#inRound.push(lane) === 1) this.#clock.after(roundMs - (this.#clock.realtime() % roundMs), this.#endOfRound)
      return
    }
    this.#open.push(lane)
    if (this.#scheduled) return
    this.#scheduled = true
    // A durable log always waits for the end of the turn, because a message that misses its fsync would wait for two.
    if (!lane.isInMemory || this.#clock.fastPath?.tryDefer(this.#endOfTurn) !== true) this.#clock.endOfTurn(this.#endOfTurn)
  }

  readonly #endOfTurn = (): void => {
    this.#scheduled = false
    const open = this.#open
    this.#open = []
    this.#close(open)
  }

  readonly #endOfRound = (): void => {
    const lanes = this.#inRound
    this.#inRound = []
    this.#close(lanes)
  }

  #roundMsOf({ isInMemory }: Lane): number {
    return isInMemory || !this.#lagTracker.isClustered ? 0 : (this.#clock.coalescer?.roundMs ?? 0)
  }

  #close(lanes: readonly Lane[]): void {
    for (const lane of lanes) {
      lane.queued = false
      if (lane.appends >= APPENDS_MAX || lane.builder.recordCount === 0) continue
      // Every SUBSCRIBE waits for the retained writes.
      if (this.qos0BatchMs > 0 && !lane.isInMemory && lane.owners.count + lane.retained === 0) this.#linger(lane)
      else this.#submit(lane)
    }
  }

  #linger(lane: Lane): void {
    lane.startedMs = 0
    this.#lingering.add(lane)
    this.#lingerTimer ??= this.#clock.after(this.qos0BatchMs, () => this.#submitLingering())
  }

  #submitLingering(): void {
    this.#lingerTimer?.cancel()
    this.#lingerTimer = undefined
    for (const lane of this.#lingering) this.#submit(lane)
  }

  /** Appends the open batch, or fails it with `refusal`. */
  #submit(lane: Lane, refusal?: AppendOutcome): void {
    const { owners, retainedChanges, retainedWrite, switched } = lane
    if (this.#lingering.size > 0) this.#lingering.delete(lane)
    if (this.#lagTracker.any && (lane.log === PAUSED_LOG || this.#lagTracker.has(lane.log))) lane.builder.keep()
    lane.builder.followsForwarded = switched !== undefined
    const number = lane.batch++
    const batch = lane.isInMemory ? lane.builder.buildUnsealed() : lane.builder.build()
    this.traffic.note(batch)
    const bytes = batch.bytes.length
    this.#memory?.noteBulk?.(bytes)
    lane.owners = new BatchOwners()
    lane.switched = undefined
    lane.retained = 0
    lane.retainedChanges = undefined
    lane.retainedWrite = 0
    const startedMs = lane.startedMs === 0 ? this.#clock.monotonic() : lane.startedMs
    lane.startedMs = 0
    lane.appends++
    const pendingBytes = lane.intake === undefined ? bytes : 0
    this.#pendingBytes += pendingBytes
    const settle = (outcome: AppendOutcome): void => {
      lane.appends--
      this.#pendingBytes -= pendingBytes
      const isRemoved = outcome.kind === 'rejected' && outcome.reason === 'removed'
      if (isRemoved) this.#invalidate()
      if (number <= lane.reroutedAt) lane.outdated--
      // A log delivers in order, so a committed batch settles all earlier ones, unless a route change has sent those elsewhere.
      if (lane.appends === 0) lane.settled = lane.batch - 1
      else if (outcome.kind === 'appended' && lane.outdated === 0) lane.settled = Math.max(lane.settled, number)
      if (switched !== undefined && outcome.kind !== 'appended' && !isRemoved) for (const shard of switched) switchAgain(shard, lane.log)
      if (retainedChanges !== undefined) this.#quota?.settled(retainedChanges)
      if (retainedWrite !== 0) this.retainedWrites.settle(retainedWrite)
      if (owners.count > 0 && outcome.kind === 'appended') this.#ackLatency?.observe(this.#clock.monotonic() - startedMs, owners.count)
      owners.notify(outcome)
      if (lane.waiters !== undefined) wakeWaiters(lane)
      // Flush what accumulated meanwhile, unless the lane is already queued. After a failed batch, refuse the next one too: the
      // publishers resend both, and the second must not overtake the first.
      const isOvertaking = outcome.kind === 'unknown' || (outcome.kind === 'rejected' && outcome.reason === 'busy')
      if (lane.successors !== undefined) this.#settleSuccessors(lane, isOvertaking)
      if (isOvertaking && lane.builder.recordCount > 0) this.#submit(lane, BUSY)
      else if (!lane.queued && lane.builder.recordCount > 0) this.#continue(lane)
      else if (isRemoved && lane.appends === 0 && !lane.queued) this.#forget(lane.log)
    }
    if (refusal === undefined) this.#store.append(lane.log, batch, settle)
    else queueMicrotask(() => settle(refusal))
  }

  #continue(lane: Lane): void {
    if (this.#roundMsOf(lane) > 0) this.#queue(lane)
    else this.#submit(lane)
  }

  #refuseOpenBatch(lane: Lane): void {
    if (lane.builder.recordCount > 0) this.#submit(lane, BUSY)
  }

  /** The store keeps a topic's appends in call order across a route change, so every batch that was built for the old routes is appended now. */
  #beforeRouteChange(): void {
    for (const lane of [...this.#lanes, ...this.#provisional.values()]) {
      if (lane === undefined) continue
      if (lane.builder.recordCount > 0) this.#submit(lane)
      lane.reroutedAt = lane.batch - 1
      lane.outdated = lane.appends
    }
    this.#invalidate()
  }

  #settleSuccessors(lane: Lane, isOvertaking: boolean): void {
    if (isOvertaking) for (const successor of lane.successors ?? []) this.#refuseOpenBatch(successor)
    if (lane.outdated === 0) lane.successors = undefined
  }

  /** The log in which a message follows its topic's earlier ones in `log`, which were routed before the last change. */
  #follow(shard: Shard, log: LogId): LogId {
    const successor = shard.retained
    const lane = this.#laneOf(log)
    if (successor !== log && lane !== undefined && lane.outdated > 0) {
      lane.successors ??= new Set()
      lane.successors.add(this.#laneOf(successor) ?? this.#newLane(successor))
    }
    this.#keepForLaggards(this.#laneOf(successor) ?? this.#newLane(successor))
    return successor
  }

  /** After a handover to a memory log, a QoS 0 message must be readable there until clients have caught up in the former log. */
  #keepForLaggards(lane: Lane): void {
    if (lane.isInMemory && this.#lagTracker.any) lane.builder.keep()
  }

  #forget(log: LogId): void {
    if (log < PROVISIONAL_LOGS) this.#lanes[log] = undefined
    else this.#provisional.delete(log)
  }

  /**
   * Chooses the log that keeps a message in topic order (D-002). Memory logs deliver faster than durable ones, so a message follows
   * its predecessor through the durable log while that is uncommitted or unread by a lagging client.
   */
  #logInOrder(shard: Shard, log: LogId): LogId {
    const { lastLog, lastBatch, transient } = shard
    const last = this.#laneOf(lastLog)
    const isStored = lastLog !== transient && last !== undefined
    if (isStored) shard.storedLog = lastLog
    const isRouteCurrent = isStored && lastBatch > last.reroutedAt
    if (isStored && lastBatch > last.settled) {
      if (!isRouteCurrent) shard.lastLog = this.#follow(shard, lastLog)
      return shard.lastLog
    }
    const isOvertaking =
      log === transient && shard.storedLog !== NO_LOG && this.#lagTracker.mayBeOvertaken(shard.storedLog, isStored && !isRouteCurrent)
    // A stored birth would pass for the current one if its successor were not stored (D-3100).
    const staysStored = isOvertaking || (log === transient && isStored && isSparkplugBirth(shard.topic))
    let next = staysStored ? shard.storedLog : log
    if (staysStored && !isRouteCurrent) next = this.#follow(shard, next)
    // Flush the open memory batch now, so that it is delivered before the durable log syncs.
    if (next !== lastLog && last !== undefined && lastBatch === last.batch) this.#submit(last)
    // For other nodes the memory path may be the slower one (D-467).
    if ((lastLog === transient || lastLog === SWITCH_FAILED) && next !== transient && this.#lagTracker.isClustered) {
      const lane = this.#laneOf(next) ?? this.#newLane(next)
      lane.switched ??= []
      lane.switched.push(shard)
    }
    shard.lastLog = next
    return next
  }
}

/** The lane of a removed log begins again at batch 1. */
const isSettled = (lane: Lane, batch: number): boolean => batch <= lane.settled || lane.appends + lane.builder.recordCount === 0

function wakeWaiters(lane: Lane): void {
  const { waiters = [] } = lane
  const left = waiters.filter(({ batch }) => !isSettled(lane, batch))
  for (const { batch, resolve } of waiters) if (isSettled(lane, batch)) resolve()
  lane.waiters = left.length === 0 ? undefined : left
}

/** The batch that marked the switch from memory may not be stored, so the next message marks it again, whatever its QoS. */
function switchAgain(shard: Shard, storedLog: LogId): void {
  shard.lastLog = SWITCH_FAILED
  shard.storedLog = storedLog
}
