// SPDX-License-Identifier: Apache-2.0
// The delivery oracle (T16) tracks what every client sent, subscribed to and received, and detects lost, duplicated, reordered and
// fabricated messages.
//
//   must arrive    acknowledged, QoS 1 or 2 on both sides, and the subscription has been in effect since before the publish
//   exactly once   QoS 2 on both sides: one copy per matching filter and session
//   in order       first arrivals per publisher, topic and QoS within a session, except delayed messages and the cases in `flow-order.ts`
//   never          an unsent, refused or expired message, a cancelled will, an early will or delayed message, or an overstated expiry

import type { ClientObserver, ConnectionEnd, DeliveredMessage, Qos, ServerHistory, TestMessage } from '../client/client-observer.ts'
import type { RestorePoint, TopicDeletion } from '../operation/operation.ts'
import { SimFailure } from '../world/world.ts'
import { FlowOrder, type OrderedPublish } from './flow-order.ts'
import { HistoryChecker } from './history-checker.ts'
import { Lifetimes } from './lifetimes.ts'
import { MessageFates } from './message-fates.ts'
import { RetainedChecker } from './retained-checker.ts'
import type { ShareChecker } from './share-checker.ts'
import { type SubscriptionLifetime, SubscriptionModel, within } from './subscription-model.ts'
import { WillChecker } from './will-checker.ts'

interface Tracked extends OrderedPublish {
  mayComeLate: boolean
  outcome: 'unknown' | 'acknowledged' | 'refused'
  repeats: number
  /** The subscriptions that must receive the message, if it is acknowledged and they stay active. */
  wanted: readonly SubscriptionLifetime[]
  /** The earliest time at which a delayed message may arrive. */
  readonly dueMs: number | undefined
}

/** The deliveries of one message to one session. */
interface Receipt {
  live: number
  /** The copies received at QoS 2. */
  exact: number
  /** The copies received without DUP. */
  fresh: number
  /** The server's crash count at the first delivery. */
  readonly deaths: number
  /** The receiver's connection count at the first delivery. */
  readonly connections: number
  /** When the first PUBREL arrived. */
  releasedMs?: number
}

/** A server counts in whole milliseconds. */
const CLOCK_MS = 1

export class DeliveryOracle implements ClientObserver {
  readonly retained = new RetainedChecker()
  readonly history: HistoryChecker
  readonly fates: MessageFates
  readonly #lifetimes = new Lifetimes()
  readonly #wills: WillChecker
  /** The groups that get the same messages. */
  readonly shares: ShareChecker[] = []
  readonly #server: ServerHistory
  readonly #nowMs: () => number
  readonly #subscriptions = new SubscriptionModel()
  readonly #messages = new Map<string, Tracked>()
  /** The receipts of the current session, by client and payload. */
  readonly #receipts = new Map<string, Map<string, Receipt>>()
  /** Every payload that each client has ever received, with the time of its first arrival. */
  readonly #arrived = new Map<string, Map<string, number>>()
  /** The order checker of each receiver's current session. */
  readonly #orders = new Map<string, FlowOrder>()
  /** The number of sessions started, by client. */
  readonly #sessions = new Map<string, number>()
  readonly #removedTopics = new Set<string>()
  /** The number of connections opened, by client. */
  readonly #connections = new Map<string, number>()
  #now = 0
  #lastDueMs = 0
  #deliveries = 0

  constructor(server: ServerHistory, nowMs: () => number) {
    this.#server = server
    this.#nowMs = nowMs
    this.fates = new MessageFates(nowMs)
    this.history = new HistoryChecker(this.#messages, this.#lifetimes, this.fates)
    this.#wills = new WillChecker(server, nowMs)
  }

  get mayLag(): boolean {
    return this.#server.mayLag
  }

  get deliveries(): number {
    return this.#deliveries
  }

  get published(): number {
    return this.#messages.size
  }

  connectSent(client: string): void {
    this.#connections.set(client, this.#connectionsOf(client) + 1)
    this.#wills.connectSent(client)
    this.fates.connectSent(client)
  }

  sessionResumed(client: string): void {
    this.#wills.resumed(client)
  }

  sessionBegan(client: string): void {
    const due = this.#wills.ended(client)
    if (due !== undefined) this.#settle(due, 'acknowledged')
    this.sessionEnded(client)
    this.#receipts.delete(client)
    this.#orders.delete(client)
    this.#sessions.set(client, this.#sessionsOf(client) + 1)
  }

  sessionEnded(client: string): void {
    this.#subscriptions.sessionEnded(client)
  }

  publishBegan(message: TestMessage): void {
    this.#now++
    this.#lifetimes.began(message, this.#nowMs())
    if (message.retain) this.retained.began(message, this.#now, this.#nowMs())
    for (const share of this.shares) share.began(message, true)
    if (message.payload === '') this.#removedTopics.add(message.topic)
    else this.#track(message, this.#subscriptions.effectiveFor(message.topic, message.qos), message.qos === 0)
  }

  publishRepeated(message: TestMessage): void {
    this.#now++
    this.fates.repeated(message)
    if (message.retain) this.retained.repeated(message, this.#now)
    for (const share of this.shares) share.repeated(message)
    const tracked = this.#messages.get(message.payload)
    if (tracked !== undefined) tracked.repeats++
  }

  publishAcknowledged(message: TestMessage): void {
    this.#now++
    this.#lifetimes.acknowledged(message, this.#nowMs())
    if (message.retain) this.retained.acknowledged(message, this.#now, this.#nowMs())
    for (const share of this.shares) share.acknowledged(message)
    this.#noteDue(message)
    this.#settle(message, 'acknowledged')
  }

  publishRefused(message: TestMessage): void {
    // A refused retransmission does not mean that the original was not stored.
    if ((this.#messages.get(message.payload)?.repeats ?? 0) > 0) return
    if (message.retain) this.retained.refused(message)
    this.#settle(message, 'refused')
  }

  publishAbandoned(message: TestMessage): void {
    if (!this.#server.mayLag) return
    if (message.retain) this.retained.abandoned(message)
    const tracked = this.#messages.get(message.payload)
    if (tracked !== undefined) tracked.mayComeLate = true
  }

  subscribeSent(client: string, filter: string, qos: Qos): void {
    this.#subscriptions.sent(client, filter, qos)
  }

  subscribed(client: string, filter: string): void {
    this.#subscriptions.granted(client, filter, this.#nowMs())
  }

  unsubscribeSent(client: string, filter: string): void {
    this.#subscriptions.unsubscribed(client, filter)
  }

  willSent(client: string, will: TestMessage, delaySeconds: number): void {
    for (const share of this.shares) share.began(will, false)
    this.#wills.sent(client, will, delaySeconds)
    this.#track(will, [], true)
  }

  willArmed(will: TestMessage): void {
    const tracked = this.#messages.get(will.payload)
    if (tracked === undefined) return
    this.#wills.armed(will)
    tracked.mayComeLate = false
    // The server may see the end of the connection, and publish the will, long before the client does.
    tracked.wanted = this.#subscriptions.effectiveFor(will.topic, will.qos)
  }

  willReleased(client: string, will: TestMessage, how: ConnectionEnd): void {
    if (this.#wills.released(client, will, how)) this.#settle(will, 'acknowledged')
  }

  delivered(client: string, delivered: DeliveredMessage): void {
    this.#deliveries++
    const { topic, payload, qos } = delivered
    const copiesMax = this.#subscriptions.copiesMax(client, topic)
    if (copiesMax === 0) this.#violated(client, delivered, 'the client never asked for this topic')
    if (payload === '') {
      if (!this.#removedTopics.has(topic)) this.#violated(client, delivered, 'nobody published an empty payload there')
      return
    }
    const tracked = this.#messages.get(payload)
    if (tracked === undefined) this.#violated(client, delivered, 'nobody sent it')
    const { message } = tracked
    if (message.topic !== topic) this.#violated(client, delivered, `it was published to ${message.topic}`)
    if (qos > message.qos) this.#violated(client, delivered, `it was published with QoS ${message.qos}`)
    if (delivered.retain && !message.retain) this.#violated(client, delivered, 'it was not published with RETAIN')
    if (tracked.outcome === 'refused') this.#violated(client, delivered, 'its publish was refused, so it is certainly not stored (Q2)')
    if (this.fates.isErased(message)) this.#violated(client, delivered, 'it was sent after the backup that was restored')
    const broken = this.#wills.violation(message) ?? this.#lifetimes.violation(message, delivered, this.#nowMs())
    if (broken !== undefined) this.#violated(client, delivered, broken)
    if (tracked.dueMs !== undefined && this.#nowMs() < tracked.dueMs) this.#violated(client, delivered, 'it is delayed, and came early')
    if (!delivered.retain) this.#receive(client, delivered, tracked, copiesMax * (1 + this.fates.extraCopies(message)))
  }

  released(client: string, payload: string): void {
    const receipt = this.#receipts.get(client)?.get(payload)
    if (receipt !== undefined) receipt.releasedMs ??= this.#nowMs()
  }

  onDeletion(deletion: Readonly<TopicDeletion>): void {
    this.fates.onDeletion(deletion)
  }

  /** What arrived after the backup must arrive again, and in order. What was released before it must not. */
  onRestore(point: RestorePoint): void {
    const { fromMs, toMs } = point
    this.fates.onRestore(point, ({ payload }) => [...this.#arrived.values()].some((arrived) => (arrived.get(payload) ?? fromMs) < fromMs))
    this.#subscriptions.rewindTo(fromMs)
    this.#wills.rewindTo(fromMs)
    for (const checker of [this.retained, ...this.shares]) checker.onRestore(point)
    this.#orders.clear()
    for (const [client, arrived] of this.#arrived)
      for (const [payload, arrivedMs] of arrived) {
        const receipts = this.#receipts.get(client)
        const receipt = receipts?.get(payload)
        if (receipt !== undefined && (receipt.releasedMs ?? fromMs) >= fromMs) Object.assign(receipt, { exact: 0, live: 1 })
        if (arrivedMs <= toMs) continue
        arrived.delete(payload)
        receipts?.delete(payload)
      }
  }

  /** Whether the client has ever got a message with this payload. */
  hasArrived(client: string, payload: string): boolean {
    return this.#arrived.get(client)?.has(payload) ?? false
  }

  /** How many deliveries are outstanding. */
  get missingCount(): number {
    let count = 0
    this.#eachMissing(() => count++)
    return this.shares.reduce((sum, share) => sum + share.missingCount, count)
  }

  /** Describes the first few outstanding deliveries. */
  missing(countMax: number): readonly string[] {
    const sentences: string[] = []
    this.#eachMissing(({ payload, qos, topic }, { client, filter }) => {
      if (sentences.length < countMax) sentences.push(`${payload} (QoS ${qos}, ${topic}) never reached ${client}, subscribed to ${filter}`)
    })
    return [...sentences, ...this.shares.flatMap((share) => share.missing(countMax - sentences.length))]
  }

  #eachMissing(visit: (message: TestMessage, lifetime: SubscriptionLifetime) => void): void {
    for (const { message, outcome, wanted } of this.#messages.values()) {
      if (outcome !== 'acknowledged' || this.fates.mayBeGone(message) || this.#lifetimes.mayBeOver(message, this.#nowMs())) continue
      for (const lifetime of wanted) {
        if (isOwed(lifetime) && !this.#arrived.get(lifetime.client)?.has(message.payload)) visit(message, lifetime)
      }
    }
  }

  /** When the last delayed message is due, as far as its sender knows: it may have come to the server later. */
  get lastDueMs(): number {
    return this.#lastDueMs
  }

  /** With `isSentOnce`, the message is not retransmitted after a reconnect. */
  #track(message: TestMessage, wanted: readonly SubscriptionLifetime[], isSentOnce: boolean): void {
    if (this.#messages.has(message.payload)) throw new SimFailure(`the workload sent ${message.payload} twice as a new message`)
    const dueMs = message.delaySeconds === undefined ? undefined : this.#nowMs() + message.delaySeconds * 1000 - CLOCK_MS
    this.#noteDue(message)
    this.fates.sent(message, this.#wills.has(message))
    const { publisher } = message
    const span = isSentOnce ? `connection ${this.#connectionsOf(publisher)}` : `session ${this.#sessionsOf(publisher)}`
    const mayComeLate = isSentOnce && this.#server.mayLag
    this.#messages.set(message.payload, { message, span, mayComeLate, outcome: 'unknown', repeats: 0, wanted, dueMs })
  }

  /** At QoS 1 the server may also store the retransmission, which is due later. */
  #noteDue({ delaySeconds }: TestMessage): void {
    if (delaySeconds !== undefined) this.#lastDueMs = Math.max(this.#lastDueMs, this.#nowMs() + delaySeconds * 1000)
  }

  #settle(message: TestMessage, outcome: 'acknowledged' | 'refused'): void {
    const tracked = this.#messages.get(message.payload)
    if (tracked !== undefined) tracked.outcome = outcome
    if (outcome === 'acknowledged') this.fates.acknowledged(message)
  }

  #receive(client: string, delivered: DeliveredMessage, tracked: Tracked, copiesMax: number): void {
    const { message } = tracked
    const arrived = within(this.#arrived, client, () => new Map<string, number>())
    within(arrived, message.payload, this.#nowMs)
    const receipts = within(this.#receipts, client, () => new Map<string, Receipt>())
    const { deaths, mayLag } = this.#server
    const connections = this.#connectionsOf(client)
    const receipt = within(receipts, message.payload, () => ({ live: 0, exact: 0, fresh: 0, deaths, connections }))
    receipt.live++
    if (delivered.qos === 2) receipt.exact++
    if (!delivered.duplicate) receipt.fresh++
    if (receipt.live === 1) this.#checkOrder(client, delivered, tracked)
    const atMostOnce = message.qos !== 1 && delivered.qos === 0
    // A copy at QoS 1 before the server died does not count: it may come again, at the QoS that the subscription has by then.
    const copies = delivered.qos === 2 ? receipt.exact : atMostOnce ? receipt.live : 0
    const wasElsewhere = mayLag && receipt.deaths !== deaths && receipt.connections < connections
    if (copies > copiesMax + (atMostOnce && wasElsewhere ? 1 : 0))
      this.#violated(client, delivered, `copy ${copies}, but ${copiesMax} can match`)
    // At QoS 1, a repeated publish or a server crash may duplicate a message. Any other redelivery must have DUP.
    const doubled = message.qos === 1 && tracked.repeats > 0
    if (!doubled && receipt.deaths === deaths && receipt.fresh > copiesMax) {
      this.#violated(client, delivered, `copy ${receipt.fresh} without DUP, but ${copiesMax} can match`)
    }
  }

  #connectionsOf(client: string): number {
    return this.#connections.get(client) ?? 0
  }

  #sessionsOf(client: string): number {
    return this.#sessions.get(client) ?? 0
  }

  /**
   * First arrivals come in the order of sending [MQTT-4.6.0-5]. The original of a retransmitted publish may predate the subscription, may
   * have expired, or may have been given up by a change to QoS 0.
   */
  #checkOrder(client: string, delivered: DeliveredMessage, tracked: Tracked): void {
    const { message, repeats, wanted } = tracked
    if (message.delaySeconds !== undefined) return
    const wasWanted = wanted.some((lifetime) => lifetime.client === client && isOwed(lifetime))
    if (repeats > 0 && (!wasWanted || this.fates.mayBeDeleted(message) || this.#lifetimes.mayBeOver(message, this.#nowMs()))) return
    // An unstored message may still be in flight from the publisher's previous node.
    const lifetime = message.qos === 0 ? this.#server.deaths : 0
    const flow = `${message.publisher} ${message.topic} ${message.qos} ${delivered.qos} ${lifetime}`
    const overtaker = within(this.#orders, client, () => new FlowOrder()).note(flow, tracked)
    if (overtaker !== undefined) this.#violated(client, delivered, `it came after sequence ${overtaker} of the same flow (Q18)`)
  }

  #violated(client: string, delivered: DeliveredMessage, rule: string): never {
    const { topic, payload, qos, duplicate, retain } = delivered
    throw new SimFailure(`${client} got ${payload} on ${topic} (QoS ${qos}, DUP ${duplicate}, RETAIN ${retain}): ${rule}`)
  }
}

/** A subscription that has ended, or was lowered to QoS 0, need not get its backlog. */
const isOwed = ({ ended, qosMin }: SubscriptionLifetime): boolean => !ended && qosMin > 0
