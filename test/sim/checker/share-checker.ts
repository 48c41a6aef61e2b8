// SPDX-License-Identifier: Apache-2.0
// Checks that each acknowledged QoS 1 or 2 message reaches a member of a shared subscription, despite crashes, takeovers and departures
// (Q17).
//
//   must arrive    acknowledged, QoS 1 or 2, and one member's persistent session has been subscribed since before the publish
//   exactly once   QoS 2 reaches exactly one member under any fault, and QoS 0 at most one
//   only once      QoS 1 in a run without faults, unless the publish was retransmitted

import { matches } from '#base/topic-filter'
import type { ClientObserver, DeliveredMessage, Qos, ServerHistory, TestMessage } from '../client/client-observer.ts'
import type { RestorePoint } from '../operation/operation.ts'
import { SimFailure } from '../world/world.ts'
import type { MessageFates } from './message-fates.ts'

interface Tracked {
  readonly message: TestMessage
  /** Whether the message must reach a member once it is acknowledged. */
  wanted: boolean
  acknowledged: boolean
  repeats: number
  arrivals: number
  arrivalsAtQos2: number
  firstArrivalMs?: number
  releasedMs?: number
}

export class ShareChecker implements ClientObserver {
  /** The filter that members subscribe to. */
  readonly name: string
  readonly #filter: string
  /** The member that keeps its session and subscription, unless an unanswered clean start forces a new session. */
  readonly #permanentMember: string
  readonly #server: ServerHistory
  readonly #messages = new Map<string, Tracked>()
  /** The highest granted QoS, by member. */
  readonly #qos = new Map<string, Qos>()
  /** No member leaves, and nothing fails. */
  readonly #calm: boolean
  readonly #fates: MessageFates
  /** Since when the permanent member is subscribed. */
  #effectiveMs: number | undefined

  constructor(group: string, filter: string, permanentMember: string, calm: boolean, server: ServerHistory, fates: MessageFates) {
    this.#fates = fates
    this.name = `$share/${group}/${filter}`
    this.#filter = filter
    this.#permanentMember = permanentMember
    this.#calm = calm
    this.#server = server
  }

  // ---- publishers

  /** `isCertain` means that an acknowledgement guarantees publication, which is not so for a will. */
  began(message: TestMessage, isCertain: boolean): void {
    if (message.payload === '' || !matches(this.#filter, message.topic)) return
    const wanted = this.#effectiveMs !== undefined && isCertain && message.qos > 0 && message.expirySeconds === undefined
    this.#messages.set(message.payload, { message, wanted, acknowledged: false, repeats: 0, arrivals: 0, arrivalsAtQos2: 0 })
  }

  repeated(message: TestMessage): void {
    const tracked = this.#messages.get(message.payload)
    if (tracked !== undefined) tracked.repeats++
  }

  acknowledged(message: TestMessage): void {
    const tracked = this.#messages.get(message.payload)
    if (tracked !== undefined) tracked.acknowledged = true
  }

  // ---- members

  subscribeSent(client: string, _filter: string, qos: Qos): void {
    this.#qos.set(client, qos)
  }

  subscribed(client: string): void {
    if (client === this.#permanentMember) this.#effectiveMs ??= this.#fates.nowMs()
  }

  sessionBegan(client: string): void {
    this.#ended(client)
  }

  sessionEnded(client: string): void {
    this.#ended(client)
  }

  delivered(client: string, delivered: DeliveredMessage): void {
    const { topic, payload, qos, duplicate, retain } = delivered
    if (retain) this.#violated(client, delivered, 'it has RETAIN, which nobody asked to keep [MQTT-3.3.1-12]')
    if (!matches(this.#filter, topic)) this.#violated(client, delivered, `the group is for ${this.#filter}`)
    if (payload === '') return
    const tracked = this.#messages.get(payload)
    if (tracked === undefined) this.#violated(client, delivered, 'nobody sent it')
    const { message, repeats } = tracked
    if (qos > message.qos || qos > (this.#qos.get(client) ?? 0))
      this.#violated(client, delivered, 'its QoS is higher than granted or published')
    tracked.arrivals++
    tracked.firstArrivalMs ??= this.#fates.nowMs()
    const copies = 1 + this.#fates.extraCopies(message)
    if (qos === 2 && ++tracked.arrivalsAtQos2 > copies)
      this.#violated(client, delivered, 'another member had it at QoS 2 [MQTT-4.8.2-4] [MQTT-4.8.2-5]')
    if (message.qos === 0 && tracked.arrivals > copies) this.#violated(client, delivered, 'another member had it at QoS 0')
    if (this.#calm && this.#server.deaths === 0 && repeats === 0 && !duplicate && tracked.arrivals > 1)
      this.#violated(client, delivered, 'another member had it, and none has left')
  }

  released(_client: string, payload: string): void {
    const tracked = this.#messages.get(payload)
    if (tracked !== undefined) tracked.releasedMs ??= this.#fates.nowMs()
  }

  /** What arrived after the backup must arrive again. What was released before it must not. */
  onRestore({ fromMs, toMs }: RestorePoint): void {
    if ((this.#effectiveMs ?? 0) >= fromMs) this.#ended(this.#permanentMember)
    for (const tracked of this.#messages.values()) {
      if ((tracked.firstArrivalMs ?? 0) > toMs) tracked.arrivals = 0
      if ((tracked.releasedMs ?? fromMs) >= fromMs) tracked.arrivalsAtQos2 = 0
    }
  }

  get missingCount(): number {
    return this.#missing().length
  }

  missing(countMax: number): readonly string[] {
    return this.#missing()
      .slice(0, countMax)
      .map(({ message: { payload, qos, topic } }) => `${payload} (QoS ${qos}, ${topic}) never reached a member of ${this.name}`)
  }

  // ---- events that do not affect a group

  connectSent(): void {}
  sessionResumed(): void {}
  publishBegan(): void {}
  publishRepeated(): void {}
  publishAcknowledged(): void {}
  publishRefused(): void {}
  publishAbandoned(): void {}
  unsubscribeSent(): void {}
  willSent(): void {}
  willArmed(): void {}
  willReleased(): void {}

  /** Undelivered messages may be discarded with the group's last session. */
  #ended(client: string): void {
    if (client !== this.#permanentMember) return
    this.#effectiveMs = undefined
    for (const tracked of this.#messages.values()) tracked.wanted = false
  }

  #missing(): readonly Tracked[] {
    return [...this.#messages.values()].filter(
      ({ message, wanted, acknowledged, arrivals }) => wanted && acknowledged && arrivals === 0 && !this.#fates.mayBeGone(message),
    )
  }

  #violated(client: string, { topic, payload, qos, duplicate }: DeliveredMessage, rule: string): never {
    throw new SimFailure(`${client} of ${this.name} got ${payload} on ${topic} (QoS ${qos}, DUP ${duplicate}): ${rule}`)
  }
}
