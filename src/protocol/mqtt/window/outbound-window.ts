// SPDX-License-Identifier: Apache-2.0
// A session's in-flight outgoing messages, in send order and indexed by packet id (MQTT 5 sections 4.3, 4.4, 4.9).
import { assert } from '#base/assert'
import type { LogId, Position } from '#contract/client/engine-client'
import { type InFlight, PACKET_ID_MAX } from '#contract/record/session'

const FREE = 0
/** The fields of a slot. */
const FIELD = { packetId: 0, state: 1, log: 2, position: 3, group: 4 } as const
const SLOT_LENGTH = 5
const NO_SLOTS: number[] = []
const nextPacketId = (packetId: number): number => (packetId === PACKET_ID_MAX ? 1 : packetId + 1)

/** An in-flight message with its log and, if a shared subscription dispatched it, that group's number. */
export type WindowEntry = InFlight & { readonly log: LogId; readonly group?: number }

/**
 * A ring of slots. Packet ids are assigned sequentially, so an id's slot follows from its distance to the oldest one. An
 * out-of-order acknowledgement leaves a hole until the head reaches it.
 */
export class OutboundWindow {
  readonly #limit: number
  readonly #packetIdMax: number
  // Nothing is allocated for a client that gets nothing above QoS 0.
  #mask = -1
  /** One array for all fields, so that a message touches one cache line. */
  #slots = NO_SLOTS
  #head = 0
  #tail = 0
  #size = 0
  #exempt = 0
  #lastPacketId = 0
  /** Whether the ids in the ring are sequential, counting holes. Restored ids may have gaps. */
  #consecutive = true

  /** `limit`: the client's Receive Maximum, or ours when it names none. Only restored messages have ids above `packetIdMax`. */
  constructor(limit: number, packetIdMax = PACKET_ID_MAX) {
    assert(limit >= 1 && limit <= PACKET_ID_MAX, 'a window holds from 1 to 65535 messages')
    this.#limit = Math.min(limit, packetIdMax)
    this.#packetIdMax = packetIdMax
  }

  get size(): number {
    return this.#size
  }

  get limit(): number {
    return this.#limit
  }

  get full(): boolean {
    return this.counted >= this.#limit || this.#size >= this.#packetIdMax
  }

  /** Messages that count against the limit: not the releases that an earlier connection left (MQTT 5 section 4.9), nor postponed ones. */
  get counted(): number {
    return this.#size - this.#exempt
  }

  /** Adds a message and returns an unused packet id for it. `group` is its shared subscription's number, or 0. */
  push(log: LogId, position: Position, qos: 1 | 2, group = 0, retained = false): number {
    assert(!this.full, 'a message is sent only when the window has capacity')
    let packetId = this.#lastPacketId
    do packetId = packetId < this.#packetIdMax ? packetId + 1 : 1
    while (this.#find(packetId) !== -1)
    this.#put(packetId, qos | (retained ? RETAINED : 0), log, position, group)
    return packetId
  }

  /** Restores an earlier connection's in-flight message with its packet id. May exceed the limit. */
  restore(entry: InFlight, log: LogId, group = 0): void {
    if (entry.released) this.#exempt++
    const state = entry.released ? RELEASED_BEFORE : entry.qos
    this.#put(entry.packetId, state | (entry.retained ? RETAINED : 0), log, entry.position, group)
  }

  /** Finishes a message: PUBACK, PUBCOMP, or a refusal. Returns the log it came from; -1 when the id is not in use. */
  finish(packetId: number): LogId | -1 {
    const at = this.#find(packetId)
    if (at === -1) return -1
    this.#set(at, FIELD.packetId, FREE)
    this.#size--
    if (this.#phase(at) === RELEASED_BEFORE || this.#get(at, FIELD.state) & POSTPONED) this.#exempt--
    while (this.#head < this.#tail && this.#get(this.#head, FIELD.packetId) === FREE) this.#head++
    return this.#get(at, FIELD.log)
  }

  /** A postponed message has not been sent on this connection, so it keeps its packet id but leaves its slot to others. */
  setPostponed(packetId: number, isPostponed: boolean): void {
    const at = this.#find(packetId)
    if (at === -1 || ((this.#get(at, FIELD.state) & POSTPONED) !== 0) === isPostponed) return
    this.#set(at, FIELD.state, this.#get(at, FIELD.state) ^ POSTPONED)
    this.#exempt += isPostponed ? 1 : -1
  }

  /** QoS of a message in flight; 0 when the id is not in use. */
  qos(packetId: number): 0 | 1 | 2 {
    const at = this.#find(packetId)
    if (at === -1) return 0
    return this.#phase(at) === 1 ? 1 : 2
  }

  /** Whether PUBREC has come for a message in flight. */
  isReleased(packetId: number): boolean {
    const at = this.#find(packetId)
    return at !== -1 && this.#phase(at) >= RELEASED
  }

  /** Number of the shared group that a message in flight is from; 0 for none, or when the id is not in use. */
  group(packetId: number): number {
    const at = this.#find(packetId)
    return at === -1 ? 0 : this.#get(at, FIELD.group)
  }

  /** The log of a message in flight. */
  log(packetId: number): LogId {
    return this.#get(this.#find(packetId), FIELD.log)
  }

  /** Position in its log of a message in flight. */
  position(packetId: number): Position {
    return this.#get(this.#find(packetId), FIELD.position)
  }

  /** PUBREC has come: the message itself is never sent again. */
  markReleased(packetId: number): void {
    const at = this.#find(packetId)
    if (at === -1 || this.#phase(at) >= RELEASED) return
    this.#set(at, FIELD.state, RELEASED | (this.#get(at, FIELD.state) & FLAGS))
  }

  /** What is in flight, in order of sending, with its log. */
  entries(): readonly WindowEntry[] {
    const entries: WindowEntry[] = []
    for (let at = this.#head; at < this.#tail; at++) {
      const packetId = this.#get(at, FIELD.packetId)
      if (packetId === FREE) continue
      const phase = this.#phase(at)
      const log = this.#get(at, FIELD.log)
      const position = this.#get(at, FIELD.position)
      const group = this.#get(at, FIELD.group)
      const retained = (this.#get(at, FIELD.state) & RETAINED) === 0 ? undefined : RETAINED_ENTRY
      const entry: WindowEntry = {
        log,
        packetId,
        position,
        order: entries.length,
        qos: phase === 1 ? 1 : 2,
        released: phase >= RELEASED,
        ...retained,
      }
      entries.push(group === 0 ? entry : { ...entry, group })
    }
    return entries
  }

  #get(at: number, field: number): number {
    return this.#slots[(at & this.#mask) * SLOT_LENGTH + field] as number
  }

  #set(at: number, field: number, value: number): void {
    this.#slots[(at & this.#mask) * SLOT_LENGTH + field] = value
  }

  #phase(at: number): number {
    return this.#get(at, FIELD.state) & ~FLAGS
  }

  #put(packetId: number, state: number, log: LogId, position: Position, group: number): void {
    if (this.#tail - this.#head > this.#mask) this.#grow()
    this.#consecutive = this.#head === this.#tail || (this.#consecutive && packetId === nextPacketId(this.#lastPacketId))
    const at = this.#tail
    this.#set(at, FIELD.packetId, packetId)
    this.#set(at, FIELD.state, state)
    this.#set(at, FIELD.log, log)
    this.#set(at, FIELD.position, position)
    this.#set(at, FIELD.group, group)
    this.#tail++
    this.#size++
    this.#lastPacketId = packetId
  }

  #find(packetId: number): number {
    const head = this.#head
    if (head === this.#tail) return -1
    const distance = (packetId - this.#get(head, FIELD.packetId) + PACKET_ID_MAX) % PACKET_ID_MAX
    const guess = head + distance
    if (guess < this.#tail && this.#get(guess, FIELD.packetId) === packetId) return guess
    if (this.#consecutive) return -1
    for (let at = head; at < this.#tail; at++) if (this.#get(at, FIELD.packetId) === packetId) return at
    return -1
  }

  /** Doubles the ring, or compacts it if half is holes, so one unacknowledged message cannot make it grow without bound. */
  #grow(): void {
    const span = this.#tail - this.#head
    const size = this.#size * 2 <= span ? this.#mask + 1 : (this.#mask + 1) * 2
    const capacity = Math.max(size, RING_MIN)
    const slots = new Array<number>(capacity * SLOT_LENGTH).fill(0)
    const closing = size <= this.#mask + 1
    let to = 0
    for (let at = this.#head; at < this.#tail; at++) {
      if (closing && this.#get(at, FIELD.packetId) === FREE) continue
      for (let field = 0; field < SLOT_LENGTH; field++) slots[to * SLOT_LENGTH + field] = this.#get(at, field)
      to++
    }
    this.#slots = slots
    this.#mask = capacity - 1
    this.#consecutive &&= !closing
    this.#head = 0
    this.#tail = to
  }
}

const RING_MIN = 2
/** State of a QoS 2 message after PUBREC; before it, and for QoS 1, the state is the QoS. */
const RELEASED = 3
/** RELEASED by an earlier connection. */
const RELEASED_BEFORE = 4
/** A flag on any state: the message was sent as retained. */
const RETAINED = 16
const POSTPONED = 32
const FLAGS = RETAINED | POSTPONED
const RETAINED_ENTRY = Object.freeze({ retained: true })
