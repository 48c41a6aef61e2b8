// SPDX-License-Identifier: Apache-2.0
// The receiving half of a client's session: QoS 1 and 2 state, acknowledgements in legal order, and checks of the server's behaviour.
import type { IPublishPacket, Packet } from 'mqtt-packet'
import { must } from '#base/assert'
import type { SimRandom } from '../world/random.ts'
import { SimFailure } from '../world/world.ts'

/** 'received': not acknowledged. 'recorded': PUBREC was sent. */
type Phase = 'received' | 'recorded'

interface Unfinished {
  readonly id: number
  readonly topic: string
  readonly payload: string
  /** Retransmissions are ordered within a lane. */
  readonly lane: string
  readonly qos: 1 | 2
  readonly retain: boolean
  phase: Phase
  /** The connection on which the message last arrived. */
  connection: number
}

export class ClientInbound {
  /** The server may be unable to repeat the messages of this topic. It must still release their QoS 2 packet ids. */
  deletedTopic: string | undefined
  readonly #client: string
  readonly #receiveMaximum: number
  /** Incomplete flows in the server's send order, kept across connections. QoS 1 entries are only for the checks. */
  readonly #unfinished = new Map<number, Unfinished>()
  /** Pending acknowledgements by kind. PUBACK and PUBREC go out in order of arrival [MQTT-4.6.0-2] [MQTT-4.6.0-3]. */
  readonly #acks: number[] = []
  readonly #records: number[] = []
  readonly #completions: number[] = []
  #connection = 0
  #present = false
  /** The server crashed since the last connection, so it may have lost its QoS 1 state. */
  #serverDied = false
  readonly #isExternal: (topic: string) => boolean
  /** The lanes in which a new message has arrived on this connection, after which no retransmission may follow. */
  readonly #freshSeen = new Set<string>()
  /** The retransmissions that must precede any new message on this connection, in order. */
  #expected: Unfinished[] = []
  readonly #releasedHere = new Set<number>()

  /** An external topic is a lane of its own, because its retransmissions wait for its store. All other topics share one. */
  constructor(client: string, receiveMaximum: number, isExternal: (topic: string) => boolean = () => false) {
    this.#isExternal = isExternal
    this.#client = client
    this.#receiveMaximum = receiveMaximum
  }

  /** Starts a connection. With `mayReassign`, unacknowledged QoS 1 messages may have been reassigned to another client. */
  begin(present: boolean, serverDied: boolean, mayReassign = false): void {
    this.#restoreOrder()
    this.#connection++
    this.#present = present
    this.#serverDied = serverDied
    this.#freshSeen.clear()
    this.#releasedHere.clear()
    this.#acks.length = this.#records.length = this.#completions.length = 0
    if (!present) this.#unfinished.clear()
    if (serverDied || mayReassign)
      for (const entry of [...this.#unfinished.values()]) if (entry.qos === 1) this.#unfinished.delete(entry.id)
    this.#expected = [...this.#unfinished.values()].filter((entry) => entry.phase === 'received')
  }

  /** Handles a QoS 1 or 2 PUBLISH. Returns whether to deliver it to the application. */
  accept(packet: IPublishPacket, payload: string, topic = packet.topic): boolean {
    const lane = this.#isExternal(topic) ? topic : ''
    const id = packet.messageId ?? 0
    const qos = packet.qos === 2 ? 2 : 1
    if (id === 0) this.#violated('a PUBLISH of QoS 1 or 2 has a packet id', id)
    if (packet.dup && !this.#present) this.#violated('a new session repeats nothing [MQTT-3.3.1-1]', id)
    if (packet.dup && this.#freshSeen.has(lane))
      this.#violated('nothing is repeated but after a reconnect, old before new [MQTT-4.4.0-1]', id)
    const earlier = this.#unfinished.get(id)
    const known = earlier?.qos === 1 && earlier.payload !== payload && this.#mayBeGone(earlier) ? undefined : earlier
    if (known?.connection === this.#connection)
      this.#violated('a packet id has one use at a time (Q6), and there is no resend on a timer (Q7)', id)
    const repeats = known !== undefined && known.payload === payload
    if (known !== undefined && !repeats)
      this.#violated(`a packet id in use is not given to another message: ${known.payload} and ${payload}`, id)
    if (repeats && !packet.dup) this.#violated('a repeated PUBLISH has DUP set [MQTT-3.3.1-1]', id)
    if (repeats && known.qos !== qos) this.#violated(`a message sent with QoS ${known.qos} is not repeated with QoS ${qos}`, id)
    if (repeats && known.retain !== packet.retain)
      this.#violated(`a message sent with RETAIN ${known.retain} is repeated with the same`, id)
    this.#checkOrder(packet, known, lane)
    const entry: Unfinished = known ?? {
      id,
      topic,
      payload,
      lane,
      qos,
      retain: packet.retain,
      phase: 'received',
      connection: this.#connection,
    }
    entry.connection = this.#connection
    this.#unfinished.delete(id)
    this.#unfinished.set(id, entry)
    if (this.#openHere() > this.#receiveMaximum) this.#violated('the receive maximum is kept [MQTT-3.3.4-9]', id)
    ;(qos === 1 ? this.#acks : this.#records).push(id)
    return qos === 1 || known === undefined
  }

  /** Handles a PUBREL. Returns the message's payload, unless its flow was complete. */
  release(id: number): string | undefined {
    const entry = this.#unfinished.get(id)
    if (entry?.phase === 'received' && !this.#mayBeGone(entry)) this.#violated('PUBREL comes after PUBREC', id)
    if (this.#releasedHere.has(id)) this.#violated('PUBREL is not repeated on one connection', id)
    if (entry === undefined && !this.#present) this.#violated('PUBREL of an id that was never used', id)
    this.#releasedHere.add(id)
    this.#completions.push(id)
    return entry?.payload
  }

  has(id: number): boolean {
    return this.#unfinished.has(id)
  }

  /** Forgets the incomplete flows. */
  discard(): void {
    this.#unfinished.clear()
  }

  get owesAcknowledgements(): boolean {
    return this.#acks.length + this.#records.length + this.#completions.length > 0
  }

  /** The next acknowledgement to send: random among those that may come next. */
  nextAcknowledgement(random: SimRandom): Packet {
    const queues = [this.#acks, this.#records, this.#completions].filter((queue) => queue.length > 0)
    const queue = random.pick(queues)
    if (queue === this.#completions) {
      const [id] = queue.splice(random.range(0, queue.length - 1), 1)
      return this.#complete(must(id, 'the queue is not empty'))
    }
    const id = must(queue.shift(), 'the queue is not empty')
    if (queue === this.#acks) {
      this.#unfinished.delete(id)
      return { cmd: 'puback', messageId: id }
    }
    must(this.#unfinished.get(id), 'a message owes its PUBREC').phase = 'recorded'
    return { cmd: 'pubrec', messageId: id }
  }

  /** Orders the flows seen on the last connection before those that the server had not yet retransmitted. */
  #restoreOrder(): void {
    const entries = [...this.#unfinished.values()]
    const seen = entries.filter((entry) => entry.connection === this.#connection)
    const rest = entries.filter((entry) => entry.connection !== this.#connection)
    this.#unfinished.clear()
    for (const entry of [...seen, ...rest]) this.#unfinished.set(entry.id, entry)
  }

  #complete(id: number): Packet {
    this.#unfinished.delete(id)
    this.#releasedHere.delete(id)
    return { cmd: 'pubcomp', messageId: id }
  }

  #mayBeGone({ topic, connection }: Unfinished): boolean {
    return topic === this.deletedTopic && connection !== this.#connection
  }

  #checkOrder(packet: IPublishPacket, known: Unfinished | undefined, lane: string): void {
    const id = packet.messageId ?? 0
    const next = (): Unfinished | undefined =>
      this.#expected.find((entry) => entry.lane === lane && (entry === known || !this.#mayBeGone(entry)))
    if (known?.phase === 'received') {
      if (next() !== known) this.#violated('repeated messages come in their original order [MQTT-4.6.0-1]', id)
      this.#expected.splice(this.#expected.indexOf(known), 1)
    }
    if (packet.dup) return
    this.#freshSeen.add(lane)
    const missing = next()
    if (missing !== undefined) this.#violated(`${missing.payload} (id ${missing.id}) must be repeated before anything new`, id)
  }

  /** Messages of this connection that the server must count against the receive maximum. */
  #openHere(): number {
    let count = 0
    for (const entry of this.#unfinished.values()) if (entry.connection === this.#connection) count++
    return count
  }

  #violated(rule: string, id: number): never {
    const state = `session present ${this.#present}, server died ${this.#serverDied}, connection ${this.#connection}`
    throw new SimFailure(`server to ${this.#client}, packet id ${id}: ${rule} (${state})`)
  }
}
