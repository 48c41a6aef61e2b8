// SPDX-License-Identifier: Apache-2.0
// The shared subscriptions of one session (MQTT 5 section 4.8.2): its seats in groups, and what becomes of the groups' messages when it goes.
//
// when                                                       QoS 1 in flight                                      QoS 2 in flight
// the session ends, or its client asks for a clean start     to another member, in order, before anything new     dropped [MQTT-4.8.2-5]
// the client of a lasting session is away                    waits mqtt.shared_redelivery_after, then to another  stays with the session [MQTT-4.8.2-4]
// UNSUBSCRIBE                                                completed with this client [MQTT-3.10.4-3]           the same, or dropped with its session
// the client answers with an error                           discarded [MQTT-4.8.2-6]                             discarded
import { LazySet } from '#base/collection/lazy-map'
import type { LogId, Position } from '#contract/client/engine-client'
import type { RecordBatch, RecordCursor } from '#contract/record/record-batch'
import type { Cursor, InFlight, Subscription } from '#contract/record/session'
import {
  type Claim,
  type DeskWatch,
  type HeldRecord,
  type JoinedGroup,
  mergeClaims,
  parseShared,
  type SharedFilter,
  type SharingMember,
  type Subscriber,
  type Target,
} from '#messaging'
import type { BrokerContext } from '../context.ts'
import type { HeldPackets } from '../window/held-packets.ts'
import type { OutboundWindow } from '../window/outbound-window.ts'

/** A subscription that is being made: the group is there, the session has no seat in it yet. */
export interface SharedGrant {
  readonly group: JoinedGroup
  /** As it was when the group was claimed. */
  readonly persistent: boolean
}

/** A seat of an earlier connection. */
export interface SharedSeat {
  readonly grant: SharedGrant
  readonly subscription: Subscription
}

/** What the seats need of their session. */
export interface SharingSession extends Subscriber {
  readonly context: BrokerContext
  readonly clientId: string
  readonly epoch: number
  readonly persistent: boolean
  readonly closed: boolean
  readonly outbound: OutboundWindow
  readonly cursors: { mark(log: LogId): void }
  readonly sample: { forget(packetId: number): void }
  readonly held: Pick<HeldPackets, 'withdraw' | 'keep'>
  appetiteBytes(): number
  /** Sends a record that `group` hands out; false for want of room. */
  offer(target: Target, log: LogId, batch: RecordBatch, cursor: RecordCursor, group: number): boolean
}

interface Seat {
  readonly group: JoinedGroup
  readonly subscription: Subscription
  readonly target: Target
}

const NO_GROUPS: readonly JoinedGroup[] = Object.freeze([])

export class SharedSubscriptions implements SharingMember {
  readonly #session: SharingSession
  // Nothing is allocated for a session that shares nothing.
  #seats: Map<string, Seat> | undefined
  /** Every group that the session has had a seat in or messages of, on this connection. */
  #groups: Set<JoinedGroup> | undefined
  /** The client has its CONNACK, and what was to be sent again. */
  #started = false
  /** What was in flight is with the groups again. */
  #hasLeft = false
  /** Since `beginWrite` was last asked. */
  #hasWithdrawn = false
  /** Of the groups of which the session had messages of QoS 2 when its connection ended. */
  #watches: readonly DeskWatch[] | undefined
  /** Grants that have not come to a seat, nor been given up. */
  readonly #grants = new LazySet<SharedGrant>()

  constructor(session: SharingSession) {
    this.#session = session
  }

  get size(): number {
    return this.#seats?.size ?? 0
  }

  has(name: string): boolean {
    return this.#seats?.has(name) ?? false
  }

  subscription(name: string): Subscription | undefined {
    return this.#seats?.get(name)?.subscription
  }

  subscriptions(): readonly Subscription[] {
    return [...(this.#seats?.values() ?? [])].map(({ subscription }) => subscription)
  }

  /** Whether meta remembers any of the groups. */
  get anyRecorded(): boolean {
    if (this.#groups !== undefined) for (const { stored } of this.#groups) if (stored) return true
    return false
  }

  /** Groups that meta remembers. They must know of all that the session has finished before the session itself is saved. */
  get recorded(): readonly JoinedGroup[] {
    return this.#groups === undefined ? NO_GROUPS : [...this.#groups].filter(({ stored }) => stored)
  }

  /**
   * The connection has ended, and the broker that was told which messages of QoS 2 stay with the session is out of sight. The next one gives those that are not saved to other
   * members, so the session must not be saved any more. They were not sent, and it goes on from its last save, as after a crash.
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
    const { context, persistent } = this.#session
    const group = await context.shares.claim(shared, persistent)
    if (group === undefined) return undefined
    const grant = { group, persistent }
    this.#grants.add(grant)
    // Nobody will come back to it.
    if (this.#session.closed) this.abandon(grant)
    // All that have waited for the group go on now.
    await context.changes.enter()
    return grant
  }

  /** Takes the seat, or changes what is granted to it. */
  activate(grant: SharedGrant, subscription: Subscription): void {
    this.#take(grant.group, subscription)
    this.abandon(grant)
  }

  /** The grant is not needed, or not any more. */
  abandon(grant: SharedGrant): void {
    if (this.#grants.delete(grant)) this.#session.context.shares.settle(grant.group, grant.persistent, this.#session)
  }

  /**
   * Before a subscription is given up: nothing more is sent for it. What was sent is completed with this client [MQTT-3.10.4-3], and at QoS 2 with it
   * alone. Resolves when the group will know that after a crash, too.
   */
  async leaving(name: string): Promise<void> {
    const seat = this.#seats?.get(name)
    if (seat === undefined) return
    const { group, subscription } = seat
    group.seatAway(this.uid, subscription.qos)
    group.giveUp(this.holds(group.number).filter(({ qos }) => qos === 2))
    await this.#session.context.saver.saveNow(group)
  }

  /** False when there is no such subscription. */
  remove(name: string): boolean {
    const seat = this.#seats?.get(name)
    if (seat === undefined) return false
    this.#seats?.delete(name)
    this.#session.context.shares.leave(seat.group, this.uid)
    return true
  }

  #take(group: JoinedGroup, subscription: Subscription): void {
    const target = mergeClaims(this.#session, [subscription])
    this.#seats ??= new Map()
    this.#seats.set(subscription.filter, { group, subscription, target })
    this.#join(group)
    group.seat(this, target)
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
    return this.#session.persistent
  }

  get windowMax(): number {
    return this.#session.outbound.limit
  }

  holds(group: number): readonly HeldRecord[] {
    return this.#hasLeft ? [] : this.#session.outbound.entries().filter((entry) => entry.group === group)
  }

  get appetiteBytes(): number {
    return this.#session.appetiteBytes()
  }

  offer(target: Target, log: LogId, batch: RecordBatch, cursor: RecordCursor, group: number): boolean {
    return this.#started && !this.#session.closed && this.#session.offer(target, log, batch, cursor, group)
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
   * The groups are saved, and these cursors of the session are to be written. Their messages of QoS 2 are the session's for good, since a later connection would send them:
   * they are not withdrawn any more (D-527). False when the cursors may list a message that has been withdrawn already.
   */
  beginWrite(cursors: readonly Cursor[]): boolean {
    const { held, outbound, persistent } = this.#session
    const isOutdated = this.#hasWithdrawn
    this.#hasWithdrawn = false
    if (!persistent) return true
    if (isOutdated) return false
    const positions = new Map<number, Position>()
    for (const { inFlight } of cursors) for (const { packetId, qos, position } of inFlight) if (qos === 2) positions.set(packetId, position)
    if (positions.size > 0) held.keep((packetId) => positions.get(packetId) === outbound.position(packetId))
    return true
  }

  /** This node was held up for long. What groups have handed out here leaves only if they are still handed out by whom the session knows. */
  async confirm(): Promise<void> {
    await Promise.all(this.recorded.map((group) => group.confirm?.()))
  }

  /** There is room again. */
  resume(): void {
    this.#started = true
    if (this.#seats !== undefined) for (const { group } of this.#seats.values()) group.resume()
  }

  /** By what subscription a message of a group was sent; undefined when it was given up since. */
  claimOf(share: number): Claim | undefined {
    if (this.#seats !== undefined) for (const { group, target } of this.#seats.values()) if (group.recordUid === share) return target
    return undefined
  }

  /** The stored form of a message in flight that a group handed out. */
  stored(entry: InFlight, number: number): InFlight {
    // The node may have nothing more to do with a group by the time when the session is saved for the last time.
    if (this.#groups !== undefined)
      for (const group of this.#groups)
        if (group.number === number) return group.recordUid === undefined ? entry : { ...entry, share: group.recordUid }
    return entry
  }

  // ---- from one connection to the next

  /** Claims the groups of stored subscriptions. */
  async reclaim(subscriptions: readonly Subscription[]): Promise<readonly SharedSeat[]> {
    const seats: SharedSeat[] = []
    for (const subscription of subscriptions) {
      const shared = parseShared(subscription.filter)
      const grant = shared && (await this.claim(shared))
      if (grant === undefined) throw new Error(`the shared group of '${subscription.filter}' cannot be opened`)
      await this.#session.context.shares.recall?.(grant.group, this)
      seats.push({ grant, subscription })
    }
    return seats
  }

  /** Number of the group that a message in flight is from, 0 when that is gone. Undefined when the message was given to another member. */
  restore(entry: InFlight & { readonly log: LogId }): number | undefined {
    const group = entry.share === undefined ? undefined : this.#session.context.shares.groupOf(entry.share)
    if (group === undefined) return 0
    const isHeld = entry.qos === 2 || group.held(this.uid).some(({ log, position }) => log === entry.log && position === entry.position)
    if (!isHeld) return undefined
    this.#join(group)
    return group.number
  }

  /**
   * Gives a message back that is not to be sent again, since its client may not have it any more. Another member gets it; one of QoS 2, which may have
   * arrived, nobody [MQTT-4.8.2-5]. True: it is dealt with.
   */
  returnToGroup({ packetId, log, position, qos }: InFlight & { readonly log: LogId }): true {
    const { context, outbound, cursors } = this.#session
    const group = context.shares.group(outbound.group(packetId))
    outbound.finish(packetId)
    cursors.mark(log)
    group?.giveUp([{ log, position, qos }])
    return true
  }

  /** Takes the seats of an earlier connection. After `restore`: what the session had is its own again, or somebody else's. */
  takeUp(seats: readonly SharedSeat[]): void {
    const { shares } = this.#session.context
    for (const { grant, subscription } of seats) this.activate(grant, subscription)
    for (const group of shares.returned(this.uid)) {
      group.takeHeld(this.uid)
      // A seat that the session was not given again.
      if (!seats.some(({ grant }) => grant.group === group)) shares.leave(group, this.uid)
    }
  }

  /**
   * The connection is gone. What was sent at QoS 1 goes to others when the session ends with it, or when there is to be no waiting; else it stays with
   * the session for a while.
   */
  close(): void {
    for (const grant of this.#grants) this.abandon(grant)
    if (this.#groups === undefined) return
    const { context, clientId, persistent, outbound } = this.#session
    const { shares } = context
    const left = new Set<JoinedGroup>()
    for (const group of this.#groups) {
      const records = this.holds(group.number)
      const watch = persistent && records.some(({ qos }) => qos === 2) ? group.watchDesk?.({ uid: this.uid, epoch: this.epoch }) : undefined
      if (watch !== undefined) this.#watches = [...(this.#watches ?? []), watch]
      if (!persistent) group.giveUp(records)
      else if (context.config.sharedRedeliveryAfter > 0) group.hold(this.uid, records)
      else {
        for (const { packetId, log, group: number, qos } of outbound.entries()) {
          if (number !== group.number || qos !== 1) continue
          outbound.finish(packetId)
          this.#session.cursors.mark(log)
        }
        group.giveUp(records.filter(({ qos }) => qos === 1))
        group.hold(
          this.uid,
          records.filter(({ qos }) => qos === 2),
        )
      }
      if (group.held(this.uid).length > 0) left.add(group)
    }
    this.#hasLeft = true
    for (const { group, subscription } of this.#seats?.values() ?? []) {
      if (!persistent) shares.leave(group, this.uid)
      else {
        group.seatAway(this.uid, subscription.qos)
        left.add(group)
      }
    }
    shares.left(this.uid, clientId, left)
  }
}
