// SPDX-License-Identifier: Apache-2.0
// A bridge's subscriptions on one connection.
import type { IPublishPacket, ISubackPacket, ISubscribePacket } from 'mqtt-packet'
import { filterLevels, overlaps } from '#base/filter-relation'
import type { Hashing } from '#base/port/hashing'
import { matches } from '#base/topic-filter'
import { REFUSED_FROM, type RemoteConnection } from '../source/mqtt/remote-connection.ts'
import { PACKET_IDS } from './outbox.ts'
import type { TopicRoutes } from './topic-routes.ts'

/** Reserves one identifier per topic line below the maximum of 2^28 - 1. */
const IDENTIFIER_BASES = 2 ** 27

export class Subscriptions {
  readonly refused = new Set<string>()
  readonly #routes: TopicRoutes
  readonly #connection: Pick<RemoteConnection, 'send'>
  readonly #isVersion5: boolean
  /** Filters by packet id, until SUBACK. */
  readonly #pending = new Map<number, string>()
  /** Requested and not refused, in order. */
  readonly #filters = new Map<string, ISubscribePacket>()
  /** Filters by Subscription Identifier. Empty unless some overlap. */
  readonly #identified = new Map<number, string>()
  /** Derived from all filters, so that the identifiers of messages queued under other settings are unknown. */
  readonly #identifierBase: number | undefined
  #lastPacketId = PACKET_IDS

  constructor(
    routes: TopicRoutes,
    connection: Pick<RemoteConnection, 'send'>,
    hashing: Pick<Hashing, 'hash'>,
    { isVersion5, hasIdentifiers }: { readonly isVersion5: boolean; readonly hasIdentifiers: boolean },
  ) {
    this.#routes = routes
    this.#connection = connection
    this.#isVersion5 = isVersion5
    const levels = hasIdentifiers ? routes.subscriptions(this.refused).map(({ filter }) => filterLevels(filter)) : []
    if (levels.some((one, at) => levels.some((other, otherAt) => otherAt < at && overlaps(one, other))))
      this.#identifierBase = hashing.hash('sha256', Buffer.from(routes.remoteFilters.join('\0'))).readUInt32BE() % IDENTIFIER_BASES
  }

  get isComplete(): boolean {
    return this.#pending.size === 0
  }

  /** Sends one packet per filter, because some services limit the filters of a packet. */
  subscribe(): void {
    for (const { filter, qos } of this.#routes.subscriptions(this.refused)) {
      if (this.#filters.has(filter)) continue
      const messageId = ++this.#lastPacketId
      const identifier = this.#identifierBase === undefined ? undefined : this.#identifierBase + messageId
      this.#pending.set(messageId, filter)
      if (identifier !== undefined) this.#identified.set(identifier, filter)
      // No Local is a protocol error for a shared subscription [MQTT-3.8.3-4].
      const options = this.#isVersion5 ? { rap: true, rh: 0, nl: !filter.startsWith('$share/') } : {}
      const packet: ISubscribePacket = {
        cmd: 'subscribe',
        messageId,
        subscriptions: [{ topic: filter, qos, ...options }],
        ...(identifier !== undefined && { properties: { subscriptionIdentifier: identifier } }),
      }
      this.#filters.set(filter, packet)
      this.#connection.send(packet)
    }
  }

  /** Repeats the subscriptions that match the topics, which makes the remote broker send their retained messages again. */
  repeat(topics: readonly string[]): void {
    const filters = new Set(topics.map((topic) => this.match(topic)))
    for (const [filter, packet] of this.#filters) if (filters.has(filter)) this.#connection.send(packet)
  }

  /** After the last answer, refused filters are replaced by the lines that they covered. */
  acknowledged({ messageId = 0, granted }: ISubackPacket): void {
    const filter = this.#pending.get(messageId)
    this.#pending.delete(messageId)
    if (filter === undefined) return
    if ((granted[0] as number) >= REFUSED_FROM) {
      this.#filters.delete(filter)
      this.refused.add(filter)
    }
    if (this.isComplete && this.refused.size > 0) this.subscribe()
  }

  /** Unsubscribes from those of `filters` that are not in use. */
  removeOthers(filters: readonly string[]): void {
    for (const filter of new Set(filters))
      if (!this.#filters.has(filter))
        this.#connection.send({ cmd: 'unsubscribe', messageId: ++this.#lastPacketId, unsubscriptions: [filter] })
  }

  /** The first subscription that matches a remote topic. */
  match(topic: string): string | undefined {
    for (const filter of this.#filters.keys()) if (matches(filter, topic)) return filter
    return undefined
  }

  /** Whether this is the copy for a later one of several overlapping subscriptions. */
  isExtraCopy({ topic, properties }: IPublishPacket): boolean {
    if (this.#identified.size === 0) return false
    const filters = [properties?.subscriptionIdentifier ?? []].flat().map((identifier) => this.#identified.get(identifier))
    const first = this.match(topic)
    return filters.length > 0 && filters.every((filter) => filter !== undefined && filter !== first && matches(filter, topic))
  }
}
