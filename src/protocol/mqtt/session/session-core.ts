// SPDX-License-Identifier: Apache-2.0
// The state of a connected session, and the delivery of messages to its client. Incoming packets are handled in the files named after
// them.

import { waitAtMost } from '#base/async/deadline'
import { hasExpired } from '#base/clock-correction'
import { LazyMap } from '#base/collection/lazy-map'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { expiryTime } from '#base/port/clock'
import { type Access, type ClientScope, DeliverySample, type MessageSpans, traceparentIn } from '#broker'
import type { AppendOutcome, LogId, Position } from '#contract/client/engine-client'
import type { Loss } from '#contract/client/loss'
import type { RetainedValue } from '#contract/client/meta-client'
import type { RetentionHoldSink } from '#contract/client/retention-holds'
import { isCopyTopic } from '#contract/record/copy-origin'
import type { RecordBatch, RecordCursor } from '#contract/record/record-batch'
import type { Cursor, Session, Subscription } from '#contract/record/session'
import {
  Consumer,
  type ConsumerSink,
  type CursorSource,
  type DeliveryGrant,
  type LagTracker,
  type LogSet,
  type MatchingLogs,
  type OfflineLimits,
  type OfflineReason,
  type PublishOwner,
  type Subscriber,
  type Target,
  type UnsavedCursors,
} from '#messaging'
import { REASON } from '../codec/index.ts'
import type { MqttContext } from '../context.ts'
import { staysRegistered } from '../memory/memory-state.ts'
import type { RegisteredSession } from '../presence/session-registry.ts'
import type { RetainedFeed, RetainedOutlet } from '../retained/retained-feed.ts'
import { HeldPackets } from '../window/held-packets.ts'
import { InboundReleases } from '../window/inbound-releases.ts'
import { InboundWindow } from '../window/inbound-window.ts'
import type { OutboundWindow } from '../window/outbound-window.ts'
import type { PacketIdSweep } from '../window/packet-id-sweep.ts'
import { ChangeQueue } from './change-queue.ts'
import type { DestinationCache } from './destination.ts'
import { reportExpired, reportMissed, reportQueueFull, reportRemoved } from './dropped-messages.ts'
import { LastAppends } from './last-appends.ts'
import type { Link } from './link.ts'
import { acknowledgePublish } from './publish-acks.ts'
import { reportConnectedHolds } from './retention-holds.ts'
import { SessionCursors } from './session-cursors.ts'
import { SessionFeeds } from './session-feeds.ts'
import { SessionMemory } from './session-memory.ts'
import { SessionReplays } from './session-replays.ts'
import { SessionResends } from './session-resends.ts'
import { SessionSubscriptions } from './session-subscriptions.ts'
import { SharedSubscriptions } from './shared-subscriptions.ts'

const READ_BYTES_MIN = 4 * 1024
const READ_BYTES_MAX = 256 * 1024
/** Bytes waiting for a commit above which QoS 0 messages are dropped. */
const HELD_BYTES_MAX = 1024 * 1024
/** How long a takeover by another node waits for the client's messages to be stored. */
const SETTLE_MS = 400
/** Log bytes to read per free slot in the window. */
const READ_BYTES_EACH = 512

export class SessionCore implements Subscriber, ConsumerSink, RetainedOutlet, PublishOwner, CursorSource, RegisteredSession {
  readonly context: MqttContext
  readonly link: Link
  readonly scope: ClientScope
  readonly access: Access
  readonly uid: number
  readonly epoch: number
  readonly destinations: DestinationCache = { last: undefined, aliases: new LazyMap() }
  readonly inbound = new InboundWindow()
  readonly releases = new InboundReleases()
  readonly outbound: OutboundWindow
  /** Undefined on a single node. */
  readonly lastAppends: LastAppends | undefined
  hasLoggedRemoval = false
  readonly subscriptions: SessionSubscriptions = new SessionSubscriptions(this)
  readonly shared: SharedSubscriptions = new SharedSubscriptions(this)
  readonly replays = new SessionReplays(this)
  /** The stored subscriptions that the ACL denies for now, by filter. They receive nothing. */
  readonly suspended = new LazyMap<string, Subscription>()
  readonly consumer: Consumer
  readonly cursors: SessionCursors
  /** The delivery latency sample. */
  readonly sample: DeliverySample
  #record: Session
  readonly feeds: SessionFeeds
  /** Set for a memory session. */
  readonly memory: SessionMemory | undefined
  /** Set for a resumed session. */
  #resends: SessionResends | undefined
  readonly held: HeldPackets
  readonly changes: ChangeQueue<SessionCore> = new ChangeQueue<SessionCore>(this)
  #closing: Promise<void> | undefined
  #isClosed = false
  #isTakenOver = false
  /** Ends the wait of `close` for the client's messages. */
  #stopWaiting: (() => void) | undefined
  /** True from `goLive` until close. Outside that time the session may be in the subscription table, but receives nothing. */
  #isLive = false
  /** The log of the latest record that was passed since the cursors were last saved. */
  #passedLog: LogId = -1

  constructor(context: MqttContext, link: Link, record: Session, scope: ClientScope, outbound: OutboundWindow) {
    this.context = context
    this.link = link
    this.scope = scope
    this.access = scope.access
    this.uid = record.uid
    this.epoch = record.epoch
    this.#record = record
    this.outbound = outbound
    this.lastAppends = context.unsettled && new LastAppends()
    this.consumer = new Consumer(context.reads, this)
    this.cursors = new SessionCursors(this, context.store.logs().at(-1)?.id)
    this.sample = new DeliverySample(context.slowSubscriptions, record.clientId, context.clock.realtime())
    this.feeds = new SessionFeeds(context, this)
    this.held = new HeldPackets(context.clock, this)
    this.memory = record.holder === undefined ? undefined : new SessionMemory(this)
  }

  /** A save that waits for the metadata ends no connection: the controller decides when clients must leave. */
  commit(): Promise<void> {
    return this.context.saver.saveThroughOutage(this, () => !this.#isClosed && this.context.membership?.canOpenSessions === false)
  }

  get clientId(): string {
    return this.#record.clientId
  }

  get reader(): string {
    return this.#record.clientId
  }

  /** A closed non-persistent session has no user, even before the meta service knows. */
  get user(): Session['user'] {
    return this.closed && !this.persistent ? undefined : this.#record.user
  }

  get record(): Session {
    return this.#record
  }

  /** A persistent session outlives its connection. */
  get persistent(): boolean {
    return this.#record.expirySeconds > 0
  }

  /** Whether the subscriptions and cursors are written to the meta service. */
  get isOnDisk(): boolean {
    return this.#record.expirySeconds > 0 && this.memory === undefined
  }

  get subscriptionCount(): number {
    return this.subscriptions.size + this.shared.size + this.replays.size
  }

  get unstoredSubscriptions(): number {
    return this.isOnDisk || this.closed ? 0 : this.subscriptionCount
  }

  /** The logs in which the session keeps its position while it is offline. */
  get resumableLogs(): LogSet {
    return this.memory === undefined ? this.context.durableLogs : this.context.allLogs
  }

  get publishEpoch(): number {
    return this.persistent && this.context.membership !== undefined ? this.epoch : 0
  }

  /** DISCONNECT may change the Session Expiry Interval [MQTT-3.14.2-2]. */
  setExpiry(expirySeconds: number): void {
    this.#record = { ...this.#record, expirySeconds: Math.min(expirySeconds, this.context.config.sessionExpiryMaxSeconds) }
  }

  // ---- messages to the client

  deliver(target: Target, log: LogId, batch: RecordBatch, cursor: RecordCursor): void {
    const claim = cursor.publisher === this.uid ? target.own : target
    if (!this.#isLive) return
    if (claim !== undefined && this.#closing !== undefined) {
      this.consumer.postpone(log, cursor.position)
      return
    }
    if (claim === undefined || this.isDenied(claim, batch, cursor, 0) || this.#isExpired(batch, cursor)) {
      this.#pass(target, log)
      return
    }
    if (cursor.retain) this.feeds.touch(batch.topics[cursor.topic] as string)
    if (claim.qos > 0 && cursor.qos > 0) this.consumer.live(target, log, batch, cursor)
    else if (!this.consumer.liveQos0(claim.qos, log, batch, cursor.position)) return
    else {
      if (this.storesQos0) this.cursors.mark(log)
      this.#pass(target, log)
      if (this.#acceptsQos0()) this.#sendQos0(claim, log, batch, cursor)
      else reportQueueFull(this, batch.topics[cursor.topic] as string)
    }
  }

  /** Gets the cursor saved after a record that is skipped or sent at QoS 0, because retention keeps what follows a stored cursor. */
  #pass({ qos }: Target, log: LogId): void {
    if (log === this.#passedLog || (qos === 0 && !this.storesQos0)) return
    this.#passedLog = log
    if (!this.isOnDisk || !this.context.durableLogs.has(log)) return
    this.cursors.mark(log)
    this.context.saver.markLater(this)
  }

  skipped(log: LogId, from: Position): void {
    if (this.#isLive) this.consumer.skipped(log, from)
  }

  /** Returns false if the client has no capacity. `group` is the number of the dispatching shared subscription, or 0. */
  offer(target: Target, log: LogId, batch: RecordBatch, cursor: RecordCursor, group = 0): boolean {
    if (!this.#isLive) return false
    const claim = cursor.publisher === this.uid ? target.own : target
    if (claim === undefined) return true
    if (this.#isExpired(batch, cursor)) return true
    const qos = Math.min(claim.qos, cursor.qos)
    if (group === 0 && this.isDenied(claim, batch, cursor, 0)) return true
    if (qos === 0) {
      if (!this.#acceptsQos0()) return false
      this.#sendQos0(claim, log, batch, cursor)
      return true
    }
    if (this.outbound.full || !this.link.isBelowHighWater || this.#resends?.blocks(log) === true) return false
    const packetId = this.outbound.push(log, cursor.position, qos as 1 | 2, group)
    if (!this.#send(claim, log, batch, cursor, qos, packetId, false)) this.finish(packetId)
    else if (claim.offsets !== true) this.sample.sent(packetId, qos, batch, cursor)
    return true
  }

  /** Whether the ACL withholds the message: as a copy of a denied one, or from a subscription that it does not allow in full. */
  isDenied(grant: DeliveryGrant, batch: RecordBatch, cursor: RecordCursor, group: number): boolean {
    return (batch.hasCopies || this.access.isFiltered) && this.#failsAccessCheck(grant, batch, cursor, group)
  }

  #failsAccessCheck({ qos }: DeliveryGrant, batch: RecordBatch, cursor: RecordCursor, group: number): boolean {
    const { access } = this
    const topic = batch.topics[cursor.topic] as string
    if (isCopyTopic(topic) && !access.mayReadCopy(topic, batch.bytes.subarray(cursor.headersStart, cursor.headersEnd), qos)) return true
    return access.isFiltered && !access.mayReceive(topic, qos, this.shared.nameOf(group))
  }

  /** Reports and returns whether the message has expired [MQTT-3.3.2-5]. */
  #isExpired(batch: RecordBatch, { expiryMs, topic }: RecordCursor): boolean {
    if (expiryMs === 0 || !hasExpired(this.context.clock, expiryTime(this.context.clock), expiryMs)) return false
    reportExpired(this, batch.topics[topic] as string)
    return true
  }

  offerRetained(subscription: Subscription, value: RetainedValue): boolean {
    const { publisher, qos: stored } = value
    if (subscription.noLocal && publisher === this.uid) return true
    if (!this.access.mayReceive(value.topic, subscription.qos)) return true
    const qos = Math.min(subscription.qos, stored)
    if (!this.link.isBelowHighWater || (qos > 0 && (this.outbound.full || this.#resends?.blocks(value.log) === true))) return false
    const packetId = qos === 0 ? 0 : this.outbound.push(value.log, value.position, qos as 1 | 2, 0, true)
    const identifiers = subscription.identifier === 0 ? NO_IDENTIFIERS : [subscription.identifier]
    if (!this.#sendRetained(value, qos, packetId, identifiers) && qos > 0) this.outbound.finish(packetId)
    return true
  }

  /** False when it is too large for the client. */
  #sendRetained(value: RetainedValue, qos: number, packetId: number, identifiers: readonly number[]): boolean {
    if (!this.#mustWait(qos)) {
      if (qos === 1 && this.isOnDisk) this.context.saver.mark(this)
      return this.link.sendRetained(value, qos, packetId, identifiers)
    }
    const bytes = this.link.encodeRetained(value, qos, packetId, identifiers)
    if (bytes !== undefined) this.#hold(bytes, qos, 0)
    return bytes !== undefined
  }

  #acceptsQos0(): boolean {
    return this.link.writable && this.held.sizeBytes < HELD_BYTES_MAX
  }

  #sendQos0(claim: DeliveryGrant, log: LogId, batch: RecordBatch, cursor: RecordCursor): void {
    if (this.#send(claim, log, batch, cursor, 0, 0, false) && claim.offsets !== true) this.sample.sentQos0(batch, cursor)
  }

  /** The offset that a replay reports for a position. */
  offsetOf(log: LogId, position: Position): number {
    return this.context.reads.lineage.boundaries.offsetOf(log, position)
  }

  /** Sends a record; false when it is too large for the client, which counts as done. */
  #send(
    claim: DeliveryGrant,
    log: LogId,
    batch: RecordBatch,
    cursor: RecordCursor,
    qos: number,
    packetId: number,
    duplicate: boolean,
  ): boolean {
    const retain = claim.retainAsPublished && cursor.retain
    const offset = claim.offsets === true ? this.offsetOf(log, cursor.position) : NO_OFFSET
    if (this.context.spans !== undefined) traceDelivery(this.context.spans, this.clientId, qos, batch, cursor)
    if (!this.#mustWait(qos)) {
      if (qos > 0 && this.isOnDisk) this.context.saver.mark(this)
      return this.link.sendRecord(batch, cursor, qos, packetId, duplicate, retain, claim.identifiers, offset)
    }
    const bytes = this.link.encodeRecord(batch, cursor, qos, packetId, duplicate, retain, claim.identifiers, offset)
    if (bytes === undefined) return false
    this.#hold(bytes, qos, duplicate ? 0 : packetId)
    return true
  }

  /**
   * A QoS 2 packet id is committed before it is used, so that any broker can continue the exchange (D5). Later messages queue behind
   * it to preserve order [MQTT-4.6.0-1].
   */
  #mustWait(qos: number): boolean {
    return (qos === 2 || this.held.waiting) && this.#hasStoredState()
  }

  #hold(bytes: Buffer, qos: number, packetId: number): void {
    if (qos === 1 && this.isOnDisk) this.context.saver.mark(this)
    if (qos === 2) this.held.add(bytes, packetId)
    else this.held.addBehind(bytes, packetId)
  }

  /** Whether the session, or one of its shared subscriptions, has stored state. */
  #hasStoredState(): boolean {
    return this.isOnDisk || this.shared.anyRecorded
  }

  /** Sends a packet once the current state is committed, or at once if nothing is stored. */
  sendCommitted(bytes: Buffer): void {
    if (this.#hasStoredState()) this.held.add(bytes)
    else this.link.sendBytes(bytes)
  }

  /** Removes a message from the window: it was acknowledged, refused or dropped. */
  finish(packetId: number): void {
    const group = this.outbound.group(packetId)
    const position = group === 0 ? 0 : this.outbound.position(packetId)
    const log = this.outbound.finish(packetId)
    if (log !== -1) this.cursors.mark(log)
    if (group !== 0) this.context.shares.finish(group, log, position)
    this.sample.forget(packetId)
  }

  /** Resumes delivery after an acknowledgement or a socket drain, once the window is half empty. */
  resume(): void {
    if (this.#closing !== undefined) return
    this.sweep?.start()
    if (this.#resends?.pending === true) {
      void this.#resends.run()
      return
    }
    if (this.outbound.counted > this.outbound.limit >> 1) return
    this.feeds.resume()
    this.consumer.resume()
    this.shared.resume()
    this.replays.resume()
  }

  /** Whether the rate of delivery depends on how soon the client's acknowledgements are read. */
  get awaitsAcks(): boolean {
    return this.outbound.counted > this.outbound.limit >> 1 || this.consumer.isBehind
  }

  /** Resolves when all of the client's packets are acknowledged. */
  async acknowledged(): Promise<void> {
    await this.changes.settled()
    await this.inbound.emptied()
  }

  get closed(): boolean {
    return this.#isClosed
  }

  // ---- callbacks of the consumer

  filters(): readonly string[] {
    return this.subscriptions.filters(this.storesQos0)
  }

  get lagTracker(): LagTracker {
    return this.context.lagTracker
  }

  get storesQos0(): boolean {
    return this.context.config.storeQos0
  }

  targetFor(topic: string, log: LogId, position: Position): Target | undefined {
    const target = this.subscriptions.claim(topic, log, position)
    if (target === undefined || this.memory?.isUnwanted(topic, log, position) === true) return undefined
    return this.access.mayReceive(topic, target.qos) ? target : undefined
  }

  startIn(log: LogId): Position {
    return this.subscriptions.startIn(log)
  }

  queuedFrom(log: LogId, subscriber: Subscriber = this): Position | undefined {
    return this.context.fanOut.positionIn(log, subscriber)
  }

  creditBytes(): number {
    const capacity = this.credit
    return Math.min(Math.max(capacity * READ_BYTES_EACH, READ_BYTES_MIN), READ_BYTES_MAX)
  }

  get credit(): number {
    return this.outbound.limit - this.outbound.counted
  }

  offlineLimits(): OfflineLimits | undefined {
    const { config, router, clock } = this.context
    const { maxAge, maxMessages } = config.offline
    if (maxAge === Number.POSITIVE_INFINITY && maxMessages === Number.POSITIVE_INFINITY && !router.limitsOffline) return undefined
    const isCounted = maxMessages !== Number.POSITIVE_INFINITY || router.countsOffline(this.filters())
    return { maxAge, maxMessages, isCounted, clock, nowMs: expiryTime(clock), ofTopic: (topic) => router.offlineLimit(topic) }
  }

  dropped(reason: OfflineReason, count: number): void {
    const { metrics, events } = this.context
    const counter = reason === 'offline_age' ? metrics.droppedOfflineAge : metrics.droppedOfflineCount
    counter.add(count)
    events.emit('messageDropped', this.clientId, { reason, count })
  }

  removed(records: number, isExact: boolean): void {
    reportRemoved(this, { records, isExact })
  }

  missed(log: LogId, from: Position, to: Position, lost: Loss): void {
    reportMissed(this, { log, from, to }, lost)
  }

  advanced(log: LogId): void {
    if (!this.persistent || !this.#isLive) return
    this.cursors.mark(log)
    if (this.isOnDisk) this.context.saver.mark(this)
  }

  failed(error: unknown): void {
    this.link.fail(error)
  }

  // ---- retained messages for new subscriptions

  feedPaused(feed: RetainedFeed): void {
    this.feeds.paused(feed)
  }

  feedDone(feed: RetainedFeed): void {
    this.feeds.done(feed)
  }

  // ---- an earlier connection's state

  /** Call it in the turn in which CONNACK is sent. What was committed before is not delivered live. */
  goLive(): void {
    this.context.fanOut.leave(this)
    this.#isLive = true
  }

  /** Restores the stored cursors. `resume` resends in-flight messages before any others. */
  restore(cursors: readonly Cursor[], concerned: MatchingLogs, needsSweep: boolean): void {
    this.#resends = new SessionResends(this)
    this.#resends.restore(cursors, needsSweep)
    this.cursors.restore(cursors, this.subscriptions.values(), concerned)
    this.memory?.restore(cursors, this.consumer.behind())
  }

  /** Set on a QoS 2 subscriber's first connection after a restore. */
  get sweep(): PacketIdSweep | undefined {
    return this.#resends?.sweep
  }

  // ---- messages from the client

  published(tag: number, outcome: AppendOutcome): void {
    if (this.#closing === undefined) acknowledgePublish(this, tag, outcome)
  }

  // ---- persistence and the end

  get before(): readonly CursorSource[] {
    return this.shared.recorded
  }

  get stored(): boolean {
    return this.isOnDisk && !this.shared.isOutdated
  }

  unsaved(): UnsavedCursors {
    this.#passedLog = -1
    return this.cursors.unsaved()
  }

  beginWrite(cursors: readonly Cursor[]): boolean {
    return this.shared.beginWrite(cursors)
  }

  saved(mark: number): void {
    this.cursors.saved(mark)
  }

  reportRetentionHolds(sink: RetentionHoldSink): void {
    if (!this.closed && !this.isOnDisk) reportConnectedHolds(this, sink)
  }

  takenOver(): Promise<void> {
    // May be called twice: by the new owner's request, and by the metadata change.
    if (this.#closing === undefined) this.link.takenOver()
    this.#isTakenOver = true
    this.#stopWaiting?.()
    return this.close(true)
  }

  async yieldToPeer(): Promise<void> {
    this.link.pauseReading()
    if (this.#closing === undefined) await waitAtMost(this.context.clock, SETTLE_MS, this.inbound.emptied())
    await this.abandon()
  }

  async abandon(): Promise<void> {
    const { unsettled } = this.context
    this.link.pauseReading()
    const closed = this.takenOver()
    unsettled?.noteMoved(this.clientId)
    await Promise.all([closed, unsettled?.of(this.clientId)])
  }

  /** Meta has refused to save the cursors: another broker has the session. */
  displaced(): void {
    void this.abandon()
  }

  /** Ends the session before its connection, so that a client that reconnects at once cannot resume it. */
  async delete(): Promise<void> {
    const wasPersistent = this.persistent
    this.link.pauseReading()
    this.setExpiry(0)
    await this.close(true)
    this.link.refuse(REASON.administrativeAction)
    if (wasPersistent) this.context.offlineSessions.reportExpired(this.clientId, 'deleted')
  }

  /** Stops delivery, saves the cursors and marks the session offline. Resolves when that is committed. */
  close(keepWill: boolean): Promise<void> {
    this.#closing ??= this.#close(keepWill)
    return this.#closing
  }

  async #close(keepWill: boolean): Promise<void> {
    const { context } = this
    context.unsettled?.add(this.clientId, this.uid, this.lastAppends?.whenSettled(context.publisher))
    if (!keepWill) context.offlineSessions.dropWill(this.#record)
    const turn = context.changes.enter()
    if (turn !== undefined) await turn
    // Subscriptions requested just before the disconnect must be in the resumed session.
    if (this.persistent && !this.changes.isEmpty) await this.changes.settled()
    this.#isClosed = true
    this.#isLive = false
    this.memory?.close()
    const feedsSaved = this.feeds.close()
    this.cursors.close()
    this.consumer.close()
    context.fanOut.leave(this)
    this.#resends?.close()
    this.held.drop()
    this.changes.close()
    const ended = this.memory === undefined ? this.endSubscriptions() : this.#keepInMemory(this.memory)
    try {
      try {
        if (this.#hasStoredState()) await context.saver.saveNow(this)
      } finally {
        // Stale cursors only cause redelivery, as after a crash. A session left open would never publish its will or expire.
        await feedsSaved
        await this.#whenAppended()
        await context.offlineSessions.leave(this.#record, keepWill)
      }
    } catch (error) {
      // A node that stops without a quorum logs that once, and the others close its sessions.
      context.logger.log(isPlatformError(error, ERROR_CODES.stopping) ? 'debug' : 'error', 'a session could not be closed yet', {
        client: this.clientId,
        error: String(error),
      })
    } finally {
      await ended
      this.shared.endWatches()
      context.saver.forget(this)
      context.sessions.remove(this.clientId, this)
      if (this.memory !== undefined) context.memorySessions.trim(this.clientId)
    }
  }

  /** A broker that has lost the metadata gives its appends up once its sessions are closed. */
  #whenAppended(): Promise<void> | undefined {
    const settled = this.context.unsettled?.of(this.clientId)
    if (settled === undefined || this.#isTakenOver || this.context.membership?.canOpenSessions === false) return undefined
    return new Promise((resolve) => {
      this.#stopWaiting = resolve
      void settled.then(() => resolve())
    })
  }

  /** Like `endSubscriptions`, but hands the state and its registrations to the holder, unless the session ends. */
  #keepInMemory(memory: SessionMemory): Promise<void> {
    const { memorySessions } = this.context
    const ended = this.endSubscriptions(this.persistent)
    if (this.persistent) memorySessions.keep(memory, memory.state())
    memorySessions.held.detach(this.clientId)
    return ended
  }

  /** Unregisters the subscriptions of a session that is not live, in time slices. The stored ones remain. */
  endSubscriptions(staysInMemory = false): Promise<void> {
    const { table, store, changes } = this.context
    const ended = changes.each(this.subscriptions.values(), (subscription) => {
      table.remove(this, subscription.filter)
      if (!staysInMemory || !staysRegistered(subscription)) store.deregister(subscription.filter)
    })
    this.shared.close()
    this.replays.close()
    return ended
  }
}

const NO_IDENTIFIERS: readonly number[] = Object.freeze([])
const NO_OFFSET = -1

/** Records the tracing span of a delivery. Called only while tracing is enabled. */
function traceDelivery(spans: MessageSpans, clientId: string, qos: number, batch: RecordBatch, cursor: RecordCursor): void {
  const traceparent = traceparentIn(batch.bytes, cursor.headersStart, cursor.headersEnd)
  if (traceparent === undefined) return
  const payloadBytes = cursor.end - cursor.payloadStart
  spans.deliver({ traceparent, clientId, topic: batch.topics[cursor.topic] as string, qos, payloadBytes, publishedMs: batch.appendTimeMs })
}
