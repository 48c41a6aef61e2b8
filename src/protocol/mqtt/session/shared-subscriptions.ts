// SPDX-License-Identifier: Apache-2.0
// A session's memberships in shared subscriptions (MQTT 5 section 4.8.2), and what happens to their in-flight messages:
//
// when                                                       QoS 1 in flight                                      QoS 2 in flight
// the session ends, or its client asks for a clean start     to another member, in order, before anything new     dropped [MQTT-4.8.2-5]
// a persistent session goes offline                           waits mqtt.shared_redelivery_after, then to another  stays with the session [MQTT-4.8.2-4]
// UNSUBSCRIBE                                                completed with this client [MQTT-3.10.4-3]           the same, or dropped with its session
// the client answers with an error                           discarded [MQTT-4.8.2-6]                             discarded
//
// To its groups, a memory session is not persistent: it leaves them on disconnect, and joins again when it resumes (D-2052).
import { LazySet } from '#base/collection/lazy-map'
import type { LogId, Position } from '#contract/client/engine-client'
import type { RecordBatch, RecordCursor } from '#contract/record/record-batch'
import type { Cursor, InFlight, Subscription } from '#contract/record/session'
import {
  type DeliveryGrant,
  type DispatcherWatch,
  type HeldRecord,
  type JoinedGroup,
  mergeSubscriptions,
  type Offered,
  parseShared,
  type SessionMember,
  type SharedFilter,
  type Subscriber,
  type Target,
} from '#messaging'
import type { MqttContext } from '../context.ts'
import type { HeldPackets } from '../window/held-packets.ts'
import type { OutboundWindow } from '../window/outbound-window.ts'

/** A reference to an open group that the session has not joined yet. */
export interface SharedGrant {
  readonly group: JoinedGroup
  /** Whether the session was persistent when it claimed the group. */
  readonly persistent: boolean
}

/** A stored membership that is being resumed. */
export interface StoredMembership {
  readonly grant: SharedGrant
  readonly subscription: Subscription
}

/** What shared subscriptions need of their session. */
export interface SharingSession extends Subscriber {
  readonly context: MqttContext
  readonly clientId: string
  readonly epoch: number
  readonly isOnDisk: boolean
  readonly memory: object | undefined
  readonly closed: boolean
  readonly outbound: OutboundWindow
  readonly cursors: { mark(log: LogId): void }
  readonly sample: { forget(packetId: number): void }
  readonly held: Pick<HeldPackets, 'withdraw' | 'keep'>
  creditBytes(): number
  isDenied(grant: DeliveryGrant, batch: RecordBatch, cursor: RecordCursor, group: number): boolean
  /** Sends a record dispatched by `group`. Returns false if the client has no capacity. */
  offer(target: Target, log: LogId, batch: RecordBatch, cursor: RecordCursor, group: number): boolean
}

interface Membership {
  readonly group: JoinedGroup
  readonly subscription: Subscription
  readonly target: Target
}

const NO_GROUPS: readonly JoinedGroup[] = Object.freeze([])

export class SharedSubscriptions implements SessionMember {
  readonly #session: SharingSession
  // Nothing is allocated for a session that shares nothing.
  #memberships: Map<string, Membership> | undefined
  /** Every group that this connection has joined or has messages from. */
  #groups: Set<JoinedGroup> | undefined
  /** CONNACK and all resends have been sent. */
  #started = false
  /** In-flight messages have been returned to their groups. */
  #hasLeft = false
  /** A message was withdrawn since the last `beginWrite`. */
  #hasWithdrawn = false
  /** Watches the dispatchers of groups that had QoS 2 messages in flight when the connection closed. */
  #watches: readonly DispatcherWatch[] | undefined
  /** Grants that are neither activated nor abandoned. */
  readonly #grants = new LazySet<SharedGrant>()

  constructor(session: SharingSession) {
    this.#session = session
  }

  get size(): number {
    return this.#memberships?.size ?? 0
  }

  has(name: string): boolean {
    return this.#memberships?.has(name) ?? false
  }

  subscription(name: string): Subscription | undefined {
    return this.#memberships?.get(name)?.subscription
  }

  subscriptions(): readonly Subscription[] {
    return [...(this.#memberships?.values() ?? [])].map(({ subscription }) => subscription)
  }

  /** Whether any of the groups is stored in the meta service. */
  get anyRecorded(): boolean {
    if (this.#groups !== undefined) for (const { stored } of this.#groups) if (stored) return true
    return false
  }

  /** The stored groups. They must be saved before the session, so that they know of all its acknowledgements. */
  get recorded(): readonly JoinedGroup[] {
    return this.#groups === undefined ? NO_GROUPS : [...this.#groups].filter(({ stored }) => stored)
  }

  /**
   * After a disconnect, the dispatcher that knew this session's QoS 2 messages was lost. Its successor gives the unsaved ones to other
   * members, so the session must not be saved again. Those messages were never sent, and the session resumes from its last save, as
   * after a crash.
   */
  get isOutdated(): boolean {
    return this.#watches?.some(({ isOver }) => isOver) ?? false
  }

  /** After `close`: the last save of the session is done, or has failed. */
  endWatches(): void {
    if (this.#watches !== undefined) for (const watch of this.#watches) watch.end()
  }

  // ---- subscribing

  /** Undefined when there are too many groups. */
  async claim(shared: SharedFilter): Promise<SharedGrant | undefined> {
    const { context, isOnDisk: persistent } = this.#session
    const group = await context.shares.pin(shared, persistent)
    if (group === undefined) return undefined
    const grant = { group, persistent }
    this.#grants.add(grant)
    if (this.#session.closed) this.abandon(grant)
    // Time-slices the many sessions that may have waited for this group.
    await context.changes.enter()
    return grant
  }

  /** Joins the group, or updates the subscription's options. */
  activate(grant: SharedGrant, subscription: Subscription): void {
    this.#addMembership(grant.group, subscription)
    this.abandon(grant)
  }

  /** Releases a grant. */
  abandon(grant: SharedGrant): void {
    if (this.#grants.delete(grant)) this.#session.context.shares.unpin(grant.group, grant.persistent, this.#session)
  }

  /**
   * Stops dispatching before an unsubscribe. In-flight messages are completed with this client [MQTT-3.10.4-3], and QoS 2 ones go to
   * no other. Resolves when the group has stored that.
   */
  async leaving(name: string): Promise<void> {
    const membership = this.#memberships?.get(name)
    if (membership === undefined) return
    const { group, subscription } = membership
    group.markOffline(this.uid, subscription.qos)
    group.abandon(this.holds(group.number).filter(({ qos }) => qos === 2))
    await this.#session.context.saver.saveNow(group)
  }

  /** False when there is no such subscription. */
  remove(name: string): boolean {
    const membership = this.#memberships?.get(name)
    if (membership === undefined) return false
    this.#memberships?.delete(name)
    this.#session.context.shares.leave(membership.group, this.uid)
    return true
  }

  #addMembership(group: JoinedGroup, subscription: Subscription): void {
    const target = mergeSubscriptions(this.#session, [subscription])
    this.#memberships ??= new Map()
    this.#memberships.set(subscription.filter, { group, subscription, target })
    this.#join(group)
    group.addMember(this, target)
  }

  #join(group: JoinedGroup): void {
    this.#groups ??= new Set()
    this.#groups.add(group)
  }

  // ---- messages

  get uid(): number {
    return this.#session.uid
  }

  get epoch(): number {
    return this.#session.epoch
  }

  get clientId(): string {
    return this.#session.clientId
  }

  get persistent(): boolean {
    return this.#session.isOnDisk
  }

  get windowMax(): number {
    return this.#session.outbound.limit
  }

  holds(group: number): readonly HeldRecord[] {
    return this.#hasLeft ? [] : this.#session.outbound.entries().filter((entry) => entry.group === group)
  }

  get creditBytes(): number {
    return this.#session.creditBytes()
  }

  offer(target: Target, log: LogId, batch: RecordBatch, cursor: RecordCursor, group: number): Offered {
    const session = this.#session
    if (!this.#started || session.closed) return false
    return session.isDenied(target, batch, cursor, group) ? 'denied' : session.offer(target, log, batch, cursor, group)
  }

  withdraw(group: number): void {
    const { held, outbound, cursors, sample } = this.#session
    for (const packetId of held.withdraw((id) => outbound.group(id) === group)) {
      const log = outbound.finish(packetId)
      if (log !== -1) cursors.mark(log)
      sample.forget(packetId)
      this.#hasWithdrawn = true
    }
  }

  /**
   * Called after the groups are saved and before these cursors are written. Their QoS 2 messages can no longer be withdrawn, since a
   * later connection would send them (D-527). Returns false if the cursors may list an already withdrawn message.
   */
  beginWrite(cursors: readonly Cursor[]): boolean {
    const { held, outbound, isOnDisk: persistent } = this.#session
    const isOutdated = this.#hasWithdrawn
    this.#hasWithdrawn = false
    if (!persistent) return true
    if (isOutdated) return false
    const positions = new Map<number, Position>()
    for (const { inFlight } of cursors) for (const { packetId, qos, position } of inFlight) if (qos === 2) positions.set(packetId, position)
    if (positions.size > 0) held.keep((packetId) => positions.get(packetId) === outbound.position(packetId))
    return true
  }

  /** After a long stall, confirms that the groups' dispatchers are unchanged before held messages are sent. */
  async confirm(): Promise<void> {
    await Promise.all(this.recorded.map((group) => group.confirm?.()))
  }

  /** Resumes dispatching when the client has capacity. */
  resume(): void {
    this.#started = true
    if (this.#memberships !== undefined) for (const { group } of this.#memberships.values()) group.resume()
  }

  /** The subscription options for a group's message. Undefined after an unsubscribe. */
  claimOf(share: number): DeliveryGrant | undefined {
    if (this.#memberships !== undefined)
      for (const { group, target } of this.#memberships.values()) if (group.recordUid === share) return target
    return undefined
  }

  /** The '$share/GROUP/FILTER' of the group with this number, if the session is a member. */
  nameOf(number: number): string | undefined {
    if (number !== 0 && this.#memberships !== undefined)
      for (const [name, { group }] of this.#memberships) if (group.number === number) return name
    return undefined
  }

  /** The stored form of an in-flight message from a group. */
  stored(entry: InFlight, number: number): InFlight {
    // Searches the session's own set, because the node may have closed the group before the final save.
    if (this.#groups !== undefined)
      for (const group of this.#groups)
        if (group.number === number) return group.recordUid === undefined ? entry : { ...entry, share: group.recordUid }
    return entry
  }

  // ---- from one connection to the next

  /** Claims the groups of stored subscriptions. */
  async reclaim(subscriptions: readonly Subscription[]): Promise<readonly StoredMembership[]> {
    const memberships: StoredMembership[] = []
    for (const subscription of subscriptions) {
      const shared = parseShared(subscription.filter)
      const grant = shared && (await this.claim(shared))
      if (grant === undefined) throw new Error(`the shared group of '${subscription.filter}' cannot be opened`)
      await this.#session.context.shares.recall?.(grant.group, this)
      memberships.push({ grant, subscription })
    }
    return memberships
  }

  /** The number of an in-flight message's group, or 0 if there is none. Undefined if the message went to another member. */
  restore(entry: InFlight & { readonly log: LogId }): number | undefined {
    const group = entry.share === undefined ? undefined : this.#session.context.shares.groupOf(entry.share)
    if (group === undefined) return 0
    const isHeld = entry.qos === 2 || group.held(this.uid).some(({ log, position }) => log === entry.log && position === entry.position)
    if (!isHeld) return undefined
    this.#join(group)
    return group.number
  }

  /**
   * Returns a message that the client may no longer receive. It is requeued, unless it is QoS 2 and so may have arrived
   * [MQTT-4.8.2-5].
   */
  returnToGroup({ packetId, log, position, qos }: InFlight & { readonly log: LogId }): true {
    const { context, outbound, cursors } = this.#session
    const group = context.shares.group(outbound.group(packetId))
    outbound.finish(packetId)
    cursors.mark(log)
    group?.abandon([{ log, position, qos }])
    return true
  }

  /** Resumes the stored memberships. Call after `restore`, which has decided who owns each in-flight message. */
  rejoin(memberships: readonly StoredMembership[]): void {
    const { shares } = this.#session.context
    for (const { grant, subscription } of memberships) this.activate(grant, subscription)
    for (const group of shares.returned(this.uid)) {
      group.takeHeld(this.uid)
      // The subscription was not resumed.
      if (!memberships.some(({ grant }) => grant.group === group)) shares.leave(group, this.uid)
    }
  }

  /**
   * Handles a disconnect. QoS 1 messages are requeued at once if the session ends or no redelivery delay is set, and otherwise stay
   * with the session for that delay.
   */
  close(): void {
    for (const grant of this.#grants) this.abandon(grant)
    if (this.#groups === undefined) return
    const { context, clientId, isOnDisk: persistent, memory } = this.#session
    const { shares } = context
    const left = new Set<JoinedGroup>()
    for (const group of this.#groups) {
      const records = this.holds(group.number)
      const watch =
        persistent && records.some(({ qos }) => qos === 2) ? group.watchDispatcher?.({ uid: this.uid, epoch: this.epoch }) : undefined
      if (watch !== undefined) this.#watches = [...(this.#watches ?? []), watch]
      if (!persistent) {
        if (memory !== undefined) this.#forgetQos1(group)
        group.abandon(records)
      } else if (context.config.sharedRedeliveryAfter > 0) group.hold(this.uid, records)
      else {
        this.#forgetQos1(group)
        group.abandon(records.filter(({ qos }) => qos === 1))
        group.hold(
          this.uid,
          records.filter(({ qos }) => qos === 2),
        )
      }
      if (group.held(this.uid).length > 0) left.add(group)
    }
    this.#hasLeft = true
    for (const { group, subscription } of this.#memberships?.values() ?? []) {
      if (!persistent) shares.leave(group, this.uid)
      else {
        group.markOffline(this.uid, subscription.qos)
        left.add(group)
      }
    }
    shares.left(this.uid, clientId, left)
  }

  /** Removes the group's QoS 1 messages from the window, because other members get them. */
  #forgetQos1(group: JoinedGroup): void {
    const { outbound, cursors } = this.#session
    for (const { packetId, log, group: number, qos } of outbound.entries()) {
      if (number !== group.number || qos !== 1) continue
      outbound.finish(packetId)
      cursors.mark(log)
    }
  }
}
