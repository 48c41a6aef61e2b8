// SPDX-License-Identifier: Apache-2.0
// A shared subscription owned by this broker. Dispatches each record to one member, and tracks the records held by offline members.

import { assert, must } from '#base/assert'
import { hasExpired } from '#base/clock-correction'
import { messageOf } from '#base/error'
import { type Clock, expiryTime } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { Counter } from '#base/port/metrics'
import type { LogId, Position } from '#contract/client/engine-client'
import type { Loss } from '#contract/client/loss'
import type { SharedMemberCounts } from '#contract/client/meta-client'
import type { ShareConsumer, ShareProgress, ShareSink } from '#contract/client/share-client'
import type { RecordBatch, RecordCursor } from '#contract/record/record-batch'
import type { InFlight, Session } from '#contract/record/session'
import type { CursorSaver, CursorSource, UnsavedCursors } from '../consumer/cursor-saver.ts'
import type { Target } from '../delivery/subscription-table.ts'
import { DirtyLogs } from '../directory/dirty-logs.ts'
import type { LogSet } from '../directory/durable-logs.ts'
import { asUnsent, type HeldRecord, type Holdings, type Recall, type SessionEpoch } from './held-record.ts'
import type { SharedFilter } from './share-filter.ts'
import type { SharePolicy } from './share-policy.ts'
import { UnreadableRecords } from './unreadable-records.ts'

/** Whether a member has taken a record: false under backpressure, and 'denied' if it may not read it. */
export type Offered = boolean | 'denied'

/** A member whose client is connected. */
export interface ShareMember {
  readonly uid: number
  /** Session epoch, if the session can also connect to another node. */
  readonly epoch?: number | undefined
  /** Whether the session is persistent. */
  readonly persistent: boolean
  /** Approximate bytes the member can accept now. */
  readonly creditBytes: number
  /** Whether the client is connected to another node. */
  readonly isRemote?: boolean
  /** The member's in-flight records of a group. Required in a cluster. */
  holds?(group: number): readonly HeldRecord[]
  /** The session has rejoined over another connection, possibly before this member's node is known to have failed. */
  replacedBy?(successor: ShareMember): void
  /** Sends a record. A QoS 1 or 2 delivery must be finished under `group`, possibly synchronously. */
  offer(target: Target, log: LogId, batch: RecordBatch, cursor: RecordCursor, group: number): Offered
}

/** Receives events for dropped messages. */
export interface ShareEvents {
  isOn(kind: 'messageDropped'): boolean
  tell(kind: 'messageDropped', clientId: string, fields: Readonly<Record<string, string | number | boolean | undefined>>): void
}

/** Services shared by all groups of a broker. */
export interface ShareServices {
  readonly clock: Clock
  readonly logger: Logger
  readonly metrics: {
    readonly droppedQueueFull: Pick<Counter, 'add'>
    readonly droppedRetention: Pick<Counter, 'add'>
    readonly droppedExpired: Pick<Counter, 'add'>
    readonly droppedDenied: Pick<Counter, 'add'>
  }
  readonly events: ShareEvents
  /** Members whose client is connected, over all groups. */
  readonly connectedMembers: { count: number }
  readonly saver: CursorSaver
  readonly durableLogs: LogSet
}

export interface DispatcherWatch {
  /** The dispatcher was lost together with the state reported to it, or the watch has ended. */
  readonly isOver: boolean
  end(): void
}

/** A member's view of its group. */
export interface JoinedGroup extends CursorSource {
  /** Identifies the group on this node. */
  readonly number: number
  /** Uid of the group's record in the meta service, if it has one. */
  readonly recordUid: number | undefined
  addMember(member: SessionMember, target: Target): void
  markOffline(uid: number, qos: number): void
  resume(): void
  abandon(records: readonly HeldRecord[]): void
  hold(uid: number, records: readonly HeldRecord[]): void
  held(uid: number): readonly HeldRecord[]
  takeHeld(uid: number): readonly HeldRecord[]
  /** Cluster only: watches for loss of the dispatcher until a closed session is saved. */
  watchDispatcher?(session: SessionEpoch): DispatcherWatch
  /** Cluster only: checks ownership and, if it has moved, withdraws the members' unsent records. */
  confirm?(): Promise<void>
}

/** A member as seen by the node it is connected to. */
export interface SessionMember extends ShareMember {
  readonly clientId: string
  readonly epoch: number
  /** Maximum in-flight QoS 1 and 2 messages. */
  readonly windowMax: number
  holds(group: number): readonly HeldRecord[]
  /** Discards the group's records that have not been sent to the client yet. */
  withdraw(group: number): void
}

interface MemberEntry {
  readonly member: ShareMember
  readonly target: Target
}

const READ_BYTES_MIN = 4 * 1024
const READ_BYTES_MAX = 256 * 1024
const RETRY_MS = 1_000
const WARNING_INTERVAL_MS = 60_000
/** Saved while no durable log matches, because a record without cursors starts at the ends of the logs. No log has this id. */
const PLACEHOLDER_CURSOR = Object.freeze({ log: 2 ** 29, next: 0, seen: 0, inFlight: [] })
const NO_RECORDS: readonly HeldRecord[] = Object.freeze([])

export class ShareGroup implements ShareSink, JoinedGroup {
  readonly number: number
  readonly shared: SharedFilter
  readonly before: readonly CursorSource[] = []
  /** Sessions that are resuming on some node and are not added yet, by uid. */
  readonly recalls = new Map<number, Recall>()
  /** Sessions for which another node reported QoS 2 records at the takeover. They get these records if that node fails, so they stay loaded. */
  readonly reportedHolders = new Set<number>()
  /** The meta service's latest counts. Undefined if all members are known to be in memory. */
  storedMembers: SharedMemberCounts | undefined
  readonly #services: ShareServices
  readonly #policy: SharePolicy
  /** Copy-on-write, because a member may leave during an offer. */
  #members: readonly MemberEntry[] = []
  /** Uids of the offline members in memory, and of those among them that were granted QoS 1 or 2. */
  readonly #offline = new Set<number>()
  readonly #offlineAcknowledging = new Set<number>()
  /** The highest epoch known of each member's session, by uid. */
  readonly #epochs = new Map<number, number>()
  /** Records held for offline sessions, by uid. Some of these sessions may have unsubscribed. */
  readonly #held = new Map<number, readonly HeldRecord[]>()
  /** Whether a member in memory was granted QoS 1 or 2. */
  #hasAcknowledging = false
  /** Members whose client is connected to this node. */
  #localCount = 0
  #consumer: ShareConsumer | undefined
  /** After a takeover: records that will be read again although a member holds them (false) or has finished them (true). */
  #excluded: Map<LogId, Map<Position, boolean>> | undefined
  #unreadable: UnreadableRecords | undefined
  #warnedAtMs = Number.NEGATIVE_INFINITY
  #isDisplaced = false
  #isClosed = false
  readonly #dirty = new DirtyLogs()
  /** The sum of all cursors at the last checkpoint. */
  #checkpointed = 0
  #record: Session | undefined

  constructor(number: number, shared: SharedFilter, policy: SharePolicy, services: ShareServices) {
    assert(number > 0, 'zero stands for no group')
    this.number = number
    this.shared = shared
    this.#policy = policy
    this.#services = services
  }

  attach(consumer: ShareConsumer): void {
    this.#consumer = consumer
  }

  /** Excludes records that members already hold or have finished. `progress` is where the consumer will start. */
  exclude({ held, done }: Pick<Holdings, 'held' | 'done'>, progress: readonly ShareProgress[]): void {
    // Positions in memory logs are local to one node.
    const next = new Map(progress.filter(({ log }) => this.#services.durableLogs.has(log)).map((place) => [place.log, place.next]))
    for (const [records, isDone] of [[held, false] as const, [done, true] as const]) {
      for (const { log, position } of records) {
        if (position < (next.get(log) ?? Number.POSITIVE_INFINITY)) continue
        this.#excluded ??= new Map()
        const ofLog = this.#excluded.get(log) ?? new Map<Position, boolean>()
        this.#excluded.set(log, ofLog.set(position, isDone))
      }
    }
  }

  /** Whether another broker owns the record, so that this broker's saves are fenced. */
  get isDisplaced(): boolean {
    return this.#isDisplaced
  }

  displaced(): void {
    this.#isDisplaced = true
  }

  /** The group's record in the meta service. Undefined for a group that ends with its last member or with this process. */
  get record(): Session | undefined {
    return this.#record
  }

  get recordUid(): number | undefined {
    return this.#record?.uid
  }

  set record(record: Session | undefined) {
    this.#record = record
    // The first save covers all logs, because a log missing from the record is assumed to be newer.
    this.#dirty.markAll()
    if (record === undefined) this.#services.saver.forget(this)
  }

  get reader(): string {
    return this.shared.name
  }

  /** Members in memory. */
  get memberCount(): number {
    return this.#members.length + this.#offline.size
  }

  /** Members whose client is connected. */
  get connectedCount(): number {
    return this.#members.length
  }

  /** Progress in each log; empty while the consumer is opening. */
  progress(): readonly ShareProgress[] {
    return this.#consumer?.progress() ?? []
  }

  /** The member of that session, if its client is connected. */
  memberOf(uid: number): ShareMember | undefined {
    return this.#members.find(({ member }) => member.uid === uid)?.member
  }

  /** Whether the session is an offline member. */
  isOffline(uid: number): boolean {
    return this.#offline.has(uid)
  }

  /** 0 when none is known. */
  epochOf(uid: number): number {
    return this.#epochs.get(uid) ?? 0
  }

  /** Members in memory that have a persistent session. */
  get persistentCount(): number {
    return this.#members.reduce((count, { member }) => count + (member.persistent ? 1 : 0), this.#offline.size)
  }

  /** Offline members, including those that are only on disk. */
  get offlineCount(): number {
    return this.#offline.size + Math.max(0, (this.storedMembers?.total ?? 0) - this.persistentCount)
  }

  /** Whether the members in memory alone would not keep the group's record and backlog. */
  get dependsOnStoredMembers(): boolean {
    return !this.#hasAcknowledging || this.persistentCount === 0
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  close(): void {
    this.#isClosed = true
    this.record = undefined
    this.#unreadable?.stop()
    this.#consumer?.close()
  }

  // ---- members

  /** Adds a connected member, or updates its subscription. */
  addMember(member: ShareMember, target: Target): void {
    this.#offline.delete(member.uid)
    this.#offlineAcknowledging.delete(member.uid)
    if (member.epoch !== undefined) this.#epochs.set(member.uid, member.epoch)
    const membership = { member, target }
    const at = this.#members.findIndex((other) => other.member.uid === member.uid)
    const before = this.#members[at]?.member
    if (before === undefined) this.#services.connectedMembers.count++
    else if (before !== member) before.replacedBy?.(member)
    this.#members = at < 0 ? this.#withMember(membership) : this.#members.with(at, membership)
    this.#recount()
    this.#unreadable?.retry()
    this.resume()
  }

  /** Removes a member that unsubscribed or whose session ended. Its unfinished records are unaffected. */
  removeMember(uid: number): void {
    this.#offline.delete(uid)
    this.#offlineAcknowledging.delete(uid)
    this.reportedHolders.delete(uid)
    this.#epochs.delete(uid)
    this.recalls.delete(uid)
    this.#detachMember(uid)
  }

  /** Keeps a disconnected persistent session as an offline member. */
  markOffline(uid: number, qos: number, epoch?: number): void {
    this.#offline.add(uid)
    if (qos > 0) this.#offlineAcknowledging.add(uid)
    else this.#offlineAcknowledging.delete(uid)
    if (epoch !== undefined) this.#epochs.set(uid, epoch)
    this.#detachMember(uid)
  }

  /** Whether the session is not resuming, and holds only records that its stored cursors must list if they were sent. */
  canEvict(uid: number): boolean {
    if (this.recalls.has(uid) || this.reportedHolders.has(uid) || this.memberOf(uid) !== undefined) return false
    return this.held(uid).every(({ log, qos }) => qos === 2 && this.#services.durableLogs.has(log))
  }

  /** Forgets a parked member. Its final cursors list no QoS 2 record, so those held for it were never sent. */
  evict(uid: number): void {
    this.removeMember(uid)
    this.abandon(this.takeHeld(uid).map(asUnsent))
  }

  /** Call when a member has capacity again. */
  resume(): void {
    this.#consumer?.resume()
  }

  #withMember(membership: MemberEntry): readonly MemberEntry[] {
    const at = this.#policy.isLocalFirst === true && membership.member.isRemote !== true ? this.#localCount : this.#members.length
    return this.#members.toSpliced(at, 0, membership)
  }

  #detachMember(uid: number): void {
    const at = this.#members.findIndex(({ member }) => member.uid === uid)
    if (at >= 0) {
      this.#members = this.#members.filter((_, place) => place !== at)
      this.#services.connectedMembers.count--
      this.#policy.left(at)
    }
    this.#recount()
  }

  #recount(): void {
    this.#localCount = this.#members.reduce((count, { member }) => count + (member.isRemote === true ? 0 : 1), 0)
    this.#hasAcknowledging = this.#offlineAcknowledging.size > 0 || this.#members.some(({ target }) => target.qos > 0)
  }

  /** False if all members were granted QoS 0. Records that cannot be sent immediately are then dropped. */
  #keepsBacklog(): boolean {
    if (this.#hasAcknowledging) return true
    return this.storedMembers === undefined ? this.memberCount === 0 : this.storedMembers.acknowledging > 0
  }

  // ---- records

  offer(log: LogId, batch: RecordBatch, cursor: RecordCursor): boolean {
    const { position } = cursor
    if (this.#excluded !== undefined && this.#takeExcluded(this.#excluded, log, position)) return true
    // The message expired in the backlog [MQTT-3.3.2-5].
    if (cursor.expiryMs !== 0 && hasExpired(this.#services.clock, expiryTime(this.#services.clock), cursor.expiryMs)) {
      this.#services.metrics.droppedExpired.add(1)
      this.#emitDropped('expired', 1, batch.topics[cursor.topic])
      this.finish(log, position)
      return true
    }
    const members = this.#members
    const count = members.length
    const first = count === 0 ? 0 : this.#first(count, batch.topics[cursor.topic] as string, cursor.publisher)
    let denials = 0
    for (let tried = 0; tried < count; tried++) {
      const at = (first + tried) % count
      const { member, target } = members[at] as MemberEntry
      const offered = member.offer(target, log, batch, cursor, this.number)
      if (offered === 'denied') denials++
      if (offered !== true) continue
      this.#policy.taken(at)
      const qos = Math.min(target.qos, cursor.qos)
      // A QoS 2 message is completed to this client or dropped with its session [MQTT-4.8.2-4] [MQTT-4.8.2-5], so a non-persistent
      // session never returns it.
      if (qos === 0 || (qos === 2 && !member.persistent)) this.finish(log, position)
      else this.#advanced(log)
      return true
    }
    if (denials > 0 && denials === count) return this.#setAside(log, batch, cursor)
    if (cursor.qos > 0 && this.#keepsBacklog()) return false
    this.#services.metrics.droppedQueueFull.add(1)
    this.#emitDropped('queue_full', 1, batch.topics[cursor.topic])
    this.finish(log, position)
    return true
  }

  /** Handles a record that no connected member may read. Returns false if the group must wait at it. */
  #setAside(log: LogId, batch: RecordBatch, cursor: RecordCursor): boolean {
    const { position } = cursor
    const topic = batch.topics[cursor.topic] as string
    if (cursor.qos > 0 && this.#keepsBacklog()) {
      this.#unreadable ??= new UnreadableRecords(this.#services.clock, (records) =>
        this.abandon(records.map((one) => ({ ...one, qos: 1 }))),
      )
      const isAwaited = this.offlineCount > 0
      const outcome = this.#unreadable.add(log, position, isAwaited)
      if (outcome === 'added') {
        this.#advanced(log)
        return true
      }
      if (outcome === 'full' && isAwaited) {
        this.#warn('a shared subscription waits for its offline members: too many messages are denied to the connected ones', topic)
        return false
      }
    }
    this.#services.metrics.droppedDenied.add(1)
    this.#emitDropped('denied', 1, topic)
    this.#warn('a shared subscription skips messages that none of its members may read', topic)
    this.finish(log, position)
    return true
  }

  #warn(message: string, topic: string): void {
    const { clock, logger } = this.#services
    if (clock.monotonic() - this.#warnedAtMs < WARNING_INTERVAL_MS) return
    this.#warnedAtMs = clock.monotonic()
    logger.log('warn', message, { share: this.shared.name, topic })
  }

  /** Dispatches a record again that a remote member may not read. */
  redispatch(log: LogId, batch: RecordBatch, cursor: RecordCursor): void {
    if (cursor.qos === 0) this.offer(log, batch, cursor)
    else {
      this.#consumer?.reopen(log, cursor.position)
      this.#advanced(log)
    }
  }

  #first(count: number, topic: string, publisher: number): number {
    const policy = this.#policy
    return policy.first(policy.isLocalFirst === true ? this.#localCount || count : count, topic, publisher)
  }

  /** Whether the record is excluded. Consumes the entry. */
  #takeExcluded(excluded: Map<LogId, Map<Position, boolean>>, log: LogId, position: Position): boolean {
    const ofLog = excluded.get(log)
    const isDone = ofLog?.get(position)
    if (ofLog === undefined || isDone === undefined) return false
    ofLog.delete(position)
    if (ofLog.size === 0) excluded.delete(log)
    if (excluded.size === 0) this.#excluded = undefined
    if (isDone) this.finish(log, position)
    return true
  }

  /** The event has no client id, because the messages belonged to the group. */
  #emitDropped(reason: string, count: number, topic?: string, atMost?: true): void {
    const { events } = this.#services
    if (events.isOn('messageDropped')) events.tell('messageDropped', '', { share: this.shared.name, reason, topic, count, at_most: atMost })
  }

  finish(log: LogId, position: Position): void {
    if (this.#excluded?.get(log)?.has(position) === true) this.#excluded.get(log)?.set(position, true)
    this.#consumer?.finish(log, position)
    this.#advanced(log)
  }

  /** Requeues a member's QoS 1 records and drops its QoS 2 records. */
  abandon(records: readonly HeldRecord[]): void {
    const byLog = new Map<LogId, Position[]>()
    for (const { log, position, qos } of records) {
      if (qos === 2) {
        this.finish(log, position)
        continue
      }
      this.#excluded?.get(log)?.delete(position)
      const ofLog = byLog.get(log)
      if (ofLog === undefined) byLog.set(log, [position])
      else ofLog.push(position)
    }
    for (const [log, positions] of byLog) {
      this.#consumer?.requeue(log, positions)
      this.#dirty.mark(log)
    }
  }

  creditBytes(): number {
    const bytes = this.#members.reduce((sum, { member }) => sum + member.creditBytes, 0)
    return Math.min(Math.max(bytes, READ_BYTES_MIN), READ_BYTES_MAX)
  }

  missed(log: LogId, from: Position, to: Position, { records, isExact }: Loss): void {
    this.#advanced(log)
    this.#services.metrics.droppedRetention.add(records)
    this.#emitDropped('retention', records, undefined, isExact ? undefined : true)
    this.#services.logger.log('warn', 'records were removed by retention before a shared subscription consumed them', {
      share: this.shared.name,
      records,
      ...(!isExact && { atMost: true }),
      log,
      from,
      to,
    })
  }

  failed(error: unknown): void {
    const { logger, clock } = this.#services
    logger.log('warn', 'shared subscription read failed, retrying', { share: this.shared.name, error: messageOf(error) })
    clock.after(RETRY_MS, () => this.resume())
  }

  // ---- records of offline members

  /** Keeps records until the session resumes or ends, or until `release`. */
  hold(uid: number, records: readonly HeldRecord[]): void {
    if (records.length > 0) this.#held.set(uid, [...this.held(uid), ...records])
  }

  held(uid: number): readonly HeldRecord[] {
    return this.#held.get(uid) ?? NO_RECORDS
  }

  /** Removes and returns the records still held for a session. */
  takeHeld(uid: number): readonly HeldRecord[] {
    const records = this.held(uid)
    this.#held.delete(uid)
    return records
  }

  /** Requeues the QoS 1 records of an offline session. */
  release(uid: number): void {
    const records = this.takeHeld(uid)
    this.hold(
      uid,
      records.filter(({ qos }) => qos === 2),
    )
    this.abandon(records.filter(({ qos }) => qos === 1))
  }

  // ---- persistence

  get stored(): boolean {
    return this.#record !== undefined
  }

  /** Whether the cursors of all logs have been committed since the record was set. */
  get hasSavedCursors(): boolean {
    return this.stored && !this.#dirty.all
  }

  get uid(): number {
    return must(this.#record, 'only a group with a record is saved').uid
  }

  get epoch(): number {
    return must(this.#record, 'only a group with a record is saved').epoch
  }

  unsaved(): UnsavedCursors {
    const progress = this.#consumer?.progress(this.#dirty.all ? undefined : this.#dirty.logs()) ?? []
    const cursors = progress
      .filter(({ log }) => this.#services.durableLogs.has(log))
      .map(({ log, next, open }) => ({
        log,
        next,
        seen: next,
        inFlight: open.map((position, order): InFlight => ({ position, packetId: 0, order, qos: 1, released: false })),
      }))
    const hasNoLog = cursors.length === 0 && this.#dirty.all && this.#consumer !== undefined
    return { cursors: hasNoLog ? [PLACEHOLDER_CURSOR] : cursors, mark: this.#dirty.count }
  }

  saved(mark: number): void {
    this.#dirty.saved(mark)
  }

  /**
   * Saves the cursors that moved without a dispatch, past the records of other topics. They would otherwise fall behind retention, and
   * the next owner would scan those records again or report them as lost.
   */
  checkpoint(): void {
    if (!this.stored || this.#isDisplaced) return
    const progress = this.progress().filter(({ log }) => this.#services.durableLogs.has(log))
    const sum = progress.reduce((total, { next }) => total + next, 0)
    if (sum !== this.#checkpointed) for (const { log } of progress) this.#advanced(log)
    this.#checkpointed = sum
  }

  /** Schedules the first save, which covers all logs, without waiting for a dispatch or a checkpoint. */
  saveSoon(): void {
    if (this.stored) this.#services.saver.mark(this)
  }

  #advanced(log: LogId): void {
    if (this.#record === undefined) return
    this.#dirty.mark(log)
    this.#services.saver.mark(this)
  }
}
