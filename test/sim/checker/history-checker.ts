// SPDX-License-Identifier: Apache-2.0
// Checks the stored history against the run's publishes (D8, Q1, Q3, Q13). Every acknowledged QoS 1 or 2 message, wills included, is stored
// in send order at rising offsets per topic. Only QoS 1 retransmissions may add copies.

import type { HistoryEntry } from '../client/history-reader.ts'
import { SimFailure } from '../world/world.ts'
import { FlowOrder, type OrderedPublish } from './flow-order.ts'
import type { Lifetimes } from './lifetimes.ts'
import type { MessageFates } from './message-fates.ts'
import { within } from './subscription-model.ts'

export interface KnownPublish extends OrderedPublish {
  readonly outcome: 'unknown' | 'acknowledged' | 'refused'
  readonly repeats: number
}

export class HistoryChecker {
  /** Publishes by payload. */
  readonly #publishes: ReadonlyMap<string, KnownPublish>
  readonly #lifetimes: Lifetimes
  readonly #fates: MessageFates

  constructor(publishes: ReadonlyMap<string, KnownPublish>, lifetimes: Lifetimes, fates: MessageFates) {
    this.#fates = fates
    this.#publishes = publishes
    this.#lifetimes = lifetimes
  }

  /** `entries`: all of the history, as read between two moments. */
  checkWhole(entries: readonly HistoryEntry[], fromMs: number, toMs: number): void {
    this.#checkOffsets(entries)
    const copies = this.#countCopies(entries, fromMs, toMs)
    for (const publish of this.#publishes.values()) {
      const { message, outcome } = publish
      const owed = outcome === 'acknowledged' && message.qos > 0 && message.delaySeconds === undefined && !this.#fates.mayBeGone(message)
      // The first transmission of a QoS 1 message may be stored after the second was acknowledged.
      const isDeleted = this.#fates.isDeleted(message) && (message.qos === 2 || publish.repeats === 0)
      if ((isDeleted || this.#fates.isErased(message)) && copies.has(message.payload))
        throw new SimFailure(`the history has a message that must be gone: ${message.payload} on ${message.topic}`)
      if (owed && !copies.has(message.payload) && !this.#lifetimes.mayBeOver(message, toMs))
        throw new SimFailure(`${message.payload} (QoS ${message.qos}, ${message.topic}) is acknowledged and not in the history (Q1)`)
    }
  }

  /** `entries` was read from `offset` on, and `whole` from the beginning. */
  checkFrom(offset: number, entries: readonly HistoryEntry[], whole: readonly HistoryEntry[], toMs: number): void {
    this.#checkOffsets(entries)
    const early = entries.find((entry) => entry.offset < offset)
    if (early !== undefined) throw new SimFailure(`a replay from ${offset} brought ${early.payload} of ${early.offset}`)
    const got = new Set(entries.map(placeOf))
    for (const entry of whole) {
      if (entry.offset < offset || got.has(placeOf(entry))) continue
      const publish = this.#publishes.get(entry.payload)
      if (publish !== undefined && this.#lifetimes.mayBeOver(publish.message, toMs)) continue
      throw new SimFailure(`a replay from ${offset} left out ${entry.payload} of ${entry.offset} on ${entry.topic}`)
    }
  }

  #checkOffsets(entries: readonly HistoryEntry[]): void {
    const last = new Map<string, number>()
    for (const { topic, payload, offset } of entries) {
      const before = last.get(topic) ?? -1
      if (offset <= before) throw new SimFailure(`replay of ${topic}: ${payload} of ${offset} came after ${before}`)
      last.set(topic, offset)
    }
  }

  #countCopies(entries: readonly HistoryEntry[], fromMs: number, toMs: number): ReadonlyMap<string, number> {
    const copies = new Map<string, number>()
    const order = new FlowOrder()
    for (const { topic, payload } of entries) {
      if (payload === '') continue
      const publish = this.#publishes.get(payload)
      if (publish === undefined || publish.outcome === 'refused' || publish.message.topic !== topic)
        throw new SimFailure(`${payload} is in the history of ${topic}, and nobody has published it there`)
      const { message, repeats } = publish
      if (this.#lifetimes.isOver(message, fromMs)) throw new SimFailure(`${payload} is replayed after its lifetime [MQTT-3.3.2-5]`)
      const count = within(copies, payload, () => 0) + 1
      copies.set(payload, count)
      const countMax = (message.qos === 1 ? 1 + repeats : 1) + this.#fates.extraCopies(message)
      if (count > countMax)
        throw new SimFailure(`copy ${count} of ${payload} (QoS ${message.qos}) is stored, but it was sent ${countMax} times`)
      // A resent copy outlives the first one, and is then the only one in the history.
      const mayBeResent = countMax > 1 && (this.#lifetimes.mayBeOver(message, toMs) || this.#fates.mayBeDeleted(message))
      if (count === 1 && message.delaySeconds === undefined && !mayBeResent) checkOrder(publish, order)
    }
    return copies
  }
}

function checkOrder(publish: KnownPublish, order: FlowOrder): void {
  const { publisher, topic, qos, payload } = publish.message
  const overtaker = order.note(`${publisher} ${topic} ${qos}`, publish)
  if (overtaker !== undefined) throw new SimFailure(`${payload} is stored after sequence ${overtaker} of the same flow (Q18)`)
}

const placeOf = ({ topic, offset }: HistoryEntry): string => `${offset} ${topic}`
