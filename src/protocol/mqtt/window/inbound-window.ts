// SPDX-License-Identifier: Apache-2.0
// Received messages that are not yet acknowledged. Acknowledgements are sent in arrival order [MQTT-4.6.0-2], whichever log commits
// first.

import { PACKET } from '../codec/index.ts'

/** The reason code of a message that is not stored yet. */
const PENDING = 0x100
/** An entry is one small integer: reason code, packet type and packet id, from the high bits to the low. */
const TYPE_SHIFT = 16
const REASON_SHIFT = 20
const RING_MIN = 4
const NO_ENTRIES: number[] = []

export class InboundWindow {
  /** A message of an MQTT 3.x client is refused. The client will resend it, so later ones must not be stored before it. */
  isHalted = false
  /** The topic of that message; undefined after a transient failure of storage. */
  refusedTopic: string | undefined
  // Nothing is allocated for a client that only subscribes.
  #mask = -1
  #entries = NO_ENTRIES
  #head = 0
  #tail = 0
  #pubacks = 0
  #lastRetriable = -1
  #whenEmpty: (() => void) | undefined

  get size(): number {
    return this.#tail - this.#head
  }

  /** QoS 1 messages, which count against the Receive Maximum until their PUBACK is sent. */
  get pubacks(): number {
    return this.#pubacks
  }

  /** Adds a message to be acknowledged with a packet of `type`. Returns its tag for `settle`. */
  push(packetId: number, type: number): number {
    if (this.#tail - this.#head > this.#mask) this.#grow()
    this.#entries[this.#tail & this.#mask] = (PENDING << REASON_SHIFT) | (type << TYPE_SHIFT) | packetId
    if (type === PACKET.puback) this.#pubacks++
    return this.#tail++
  }

  packetIdOf(tag: number): number {
    return this.#entry(tag) & 0xffff
  }

  settle(tag: number, reasonCode: number): void {
    this.#entries[tag & this.#mask] = (reasonCode << REASON_SHIFT) | (this.#entry(tag) & ((1 << REASON_SHIFT) - 1))
  }

  /** Only the first refusal counts. */
  halt(refusedTopic?: string): void {
    if (!this.isHalted) this.refusedTopic = refusedTopic
    this.isHalted = true
  }

  /** Marks a message as refused for a transient reason. */
  noteRetriable(tag: number): void {
    this.#lastRetriable = Math.max(this.#lastRetriable, tag)
  }

  /** Whether such a refusal still waits behind earlier messages. */
  get holdsRetriable(): boolean {
    return this.#lastRetriable >= this.#head
  }

  /** Whether the oldest message can be acknowledged. */
  get ready(): boolean {
    return this.#head < this.#tail && this.reasonCode !== PENDING
  }

  get packetId(): number {
    return this.packetIdOf(this.#head)
  }

  get type(): number {
    return (this.#entry(this.#head) >> TYPE_SHIFT) & 0xf
  }

  get reasonCode(): number {
    return this.#entry(this.#head) >> REASON_SHIFT
  }

  /** Forgets the oldest message. */
  shift(): void {
    if (this.type === PACKET.puback) this.#pubacks--
    this.#head++
    if (this.#head === this.#tail) this.#whenEmpty?.()
  }

  /** Resolves when the window is empty. Never settles if the connection closes first. */
  async emptied(): Promise<void> {
    if (this.size === 0) return
    await new Promise<void>((resolve) => {
      this.#whenEmpty = resolve
    })
  }

  #entry(tag: number): number {
    return this.#entries[tag & this.#mask] as number
  }

  #grow(): void {
    const size = Math.max(RING_MIN, (this.#mask + 1) * 2)
    const entries = new Array<number>(size).fill(0)
    for (let at = this.#head; at < this.#tail; at++) entries[at & (size - 1)] = this.#entry(at)
    this.#mask = size - 1
    this.#entries = entries
  }
}
