// SPDX-License-Identifier: Apache-2.0
// Checks the queue guarantees against what the clients have published and received.
//
// A client cannot see a commit, but channel.close-ok proves that the channel's leases lasted and its settlements are committed. Such a
// channel is "clean". Any other channel may have lost its leases at any time, and its settlements may or may not have taken effect.

import { decodeProperties, encodeProperties } from '../../../src/protocol/amqp/codec/properties.ts'
import type { RestorePoint, TopicDeletion } from '../operation/operation.ts'

const ID_DIGITS = 6

/** See `argumentsOf` in queue-configuration.ts. */
export const QUEUES = ['work', 'stalled', 'expiring', 'bounded', 'topic', 'purged', 'dead'] as const
export type QueueName = (typeof QUEUES)[number]

export class QueueViolation extends Error {
  override readonly name = 'QueueViolation'
  readonly checker:
    | 'lost'
    | 'content'
    | 'duplicate'
    | 'settled'
    | 'lease'
    | 'order'
    | 'expired'
    | 'count'
    | 'dead letter'
    | 'protocol'
    | 'replicas'
    | 'space'

  constructor(checker: QueueViolation['checker'], message: string) {
    super(`${checker}: ${message}`)
    this.checker = checker
  }
}

export interface Content {
  readonly properties: Buffer
  readonly body: Buffer
}

export interface Published extends Content {
  readonly id: number
  readonly queue: QueueName
  /** Messages of one flow stay in order: same connection, same priority. */
  readonly flow: string
  readonly sentAt: number
  confirmedAt: number
  deliveries: Delivery[]
  /** The topic to which an MQTT client has published the message. */
  topic?: string
  /** Set by a restore that does not certainly include the message, until it is delivered again. */
  restored?: 'unknown' | 'erased' | undefined
  /** A survivor may have the message both in its queue and as a dead letter, or may forward it again. A collected backup may do the first. */
  mayRepeat?: boolean
}

/** One channel that consumes one queue. */
export interface Session {
  readonly name: string
  readonly queue: QueueName
  readonly openedAt: number
  /** No other channel holds or requeues messages, so redeliveries must be in order too. */
  readonly isAlone: boolean
  /** The last id of each flow. */
  readonly flows: Map<string, number>
  isClean: boolean
  closedAt: number
}

export interface Delivery {
  readonly session: Session
  readonly receivedAt: number
  /** Also set for a first delivery that a restore may have undone. */
  isRedelivered: boolean
  /** What the client sent to end the lease. Closing the channel requeues. */
  end?: { readonly at: number; readonly how: 'ack' | 'requeue' | 'reject' } | undefined
}

const NEVER = Number.POSITIVE_INFINITY

export class QueueLedger {
  readonly #messages: Published[] = []
  /** A purge without a response may take effect at any later time. */
  #purges: { readonly sentAt: number; doneAt: number; isCertain: boolean }[] = []
  readonly #deliveryLimit: number | undefined
  /** When grants were revoked, unless they have explained a late delivery. */
  readonly #revocations: number[] = []
  /** The virtual time of each tick of the logical clock. */
  readonly #timesMs: number[] = []
  readonly #nowMs: () => number
  #deletion: Readonly<TopicDeletion> | undefined

  constructor(deliveryLimit: number | undefined, nowMs: () => number) {
    this.#nowMs = nowMs
    this.#deliveryLimit = deliveryLimit
  }

  /** A logical clock over the actions of all clients. */
  now(): number {
    return this.#timesMs.push(this.#nowMs())
  }

  get confirmed(): number {
    return this.#messages.filter(({ confirmedAt }) => confirmedAt < NEVER).length
  }

  publish(queue: QueueName, publisher: string, priority: number, bytes: number): Published {
    const id = this.#messages.length
    const body = Buffer.alloc(ID_DIGITS + bytes, `${String(id).padStart(ID_DIGITS, '0')}\0\xff\xce`, 'latin1')
    const properties = encodeProperties({ deliveryMode: 2, priority, messageId: `message ${id}`, timestamp: 2n ** 63n + BigInt(id) })
    const flow = `${publisher} ${priority}`
    const message = { id, queue, flow, body, properties, sentAt: this.now(), confirmedAt: NEVER, deliveries: [] }
    this.#messages.push(message)
    return message
  }

  async purge(call: () => Promise<unknown>): Promise<void> {
    const purge = { sentAt: this.now(), doneAt: NEVER, isCertain: false }
    this.#purges.push(purge)
    await call()
    purge.doneAt = this.now()
    purge.isCertain = true
  }

  open(name: string, queue: QueueName, isAlone = false): Session {
    return { name, queue, isAlone, openedAt: this.now(), flows: new Map(), isClean: false, closedAt: NEVER }
  }

  /** Called on channel.close-ok. */
  close(session: Session): void {
    session.isClean = true
    session.closedAt = this.now()
  }

  onDeletion(deletion: Readonly<TopicDeletion>): void {
    this.#deletion = deletion
  }

  /** Undoes what the clients did after the backup, so those messages are owed again. What they did during it may or may not count. */
  onRestore(point: RestorePoint): void {
    this.verify()
    const isKept = (at: number): boolean => this.#msOf(at) < point.fromMs
    const isUndone = (at: number): boolean => this.#msOf(at) > point.toMs
    this.#purges = this.#purges
      .filter(({ sentAt }) => !isUndone(sentAt))
      .map(({ sentAt, doneAt }) => ({ sentAt, doneAt: Math.min(doneAt, this.now()), isCertain: isKept(doneAt) }))
    for (const message of this.#messages) {
      message.deliveries = message.deliveries.filter(({ receivedAt }) => !isUndone(receivedAt))
      for (const delivery of message.deliveries) {
        delivery.session.isClean = isKept(delivery.session.closedAt)
        delivery.isRedelivered ||= !isKept(delivery.receivedAt)
        if (isUndone(delivery.end?.at ?? NEVER)) delivery.end = undefined
      }
      const mayBeLost = point.kind === 'survivor' && this.#mayBeMoving(message)
      message.mayRepeat = mayBeLost || (point.kind === 'collected' && message.queue !== 'topic' && this.#mayBeMoving(message))
      if (isUndone(message.sentAt)) message.restored = 'erased'
      else if (!isKept(message.confirmedAt) || mayBeLost) message.restored = 'unknown'
    }
  }

  /** A message whose grant never reached its broker returns to the queue undelivered. Other consumers may have got later ones meanwhile. */
  onGrantRevoked(): void {
    this.#revocations.push(this.now())
  }

  receive(session: Session, content: Content, isRedelivered: boolean): Delivery {
    const message = this.#messages[Number(content.body.toString('latin1', 0, ID_DIGITS))]
    if (message === undefined || !isIntact(message, session.queue, content))
      throw new QueueViolation(
        'content',
        `${session.name} got a message that was not sent to ${session.queue}: ${content.body.subarray(0, 20)}`,
      )
    const { id, flow, deliveries } = message
    if (message.restored === 'erased') throw violation('content', message, 'was sent after the backup that was restored')
    message.restored = undefined
    const firsts = deliveries.filter((other) => other.session.queue === session.queue && !other.isRedelivered)
    if (!isRedelivered && firsts.length > (message.mayRepeat ? 1 : 0))
      throw violation('duplicate', message, `had a second first delivery, to ${session.name}`)
    // A copy that is forwarded again after a restore joins the end of the queue.
    const isRepeat = message.mayRepeat === true && deliveries.length > 0
    if (session.queue !== 'dead' && !isRepeat && (!isRedelivered || session.isAlone)) {
      const last = session.flows.get(flow) ?? 0
      if (id >= last) session.flows.set(flow, id)
      else if (session.isAlone || (this.#revocations.pop() ?? 0) < session.openedAt)
        throw violation('order', message, `reached ${session.name} after ${last}`)
    }
    if (message.queue === 'purged' && this.#purges.some(({ sentAt, isCertain }) => sentAt > message.confirmedAt && isCertain))
      throw violation('settled', message, 'was delivered after a purge')
    const delivery = { session, receivedAt: this.now(), isRedelivered }
    deliveries.push(delivery)
    return delivery
  }

  /** A violation for the first stored message that no client has acknowledged or purged. */
  firstOwed(): QueueViolation | undefined {
    const owed = this.#messages.find(({ queue, sentAt, confirmedAt, deliveries, topic, restored }) => {
      if (restored !== undefined) return false
      // A deletion does not reach the messages that are in the queue already.
      const deletion = deliveries.length === 0 ? this.#deletion : undefined
      if (deletion !== undefined && deletion.topic === topic && this.#msOf(sentAt) <= deletion.keptAfterMs) return false
      if (queue === 'purged' && this.#purges.some(({ doneAt }) => doneAt > sentAt)) return false
      return (confirmedAt < NEVER || deliveries.length > 0) && !deliveries.some(({ end }) => end?.how === 'ack')
    })
    return owed && violation('lost', owed, 'is gone')
  }

  /** Checks that the queue's consumers got every message that was sent and confirmed in a period. */
  verifyConsumed(queue: QueueName, from: number, to: number): void {
    for (const message of this.#messages) {
      if (message.queue !== queue || message.sentAt < from || message.confirmedAt > to) continue
      if (!message.deliveries.some(({ session }) => session.queue === queue))
        throw violation('expired', message, 'did not reach a consumer that was ready')
    }
  }

  /** Checks the deliveries of each message against each other. */
  verify(): void {
    for (const message of this.#messages) {
      if (message.mayRepeat) continue
      const { deliveries } = message
      for (const [at, earlier] of deliveries.entries()) for (const later of deliveries.slice(at + 1)) verifyPair(message, earlier, later)
      const atSource = deliveries.filter(({ session }) => session.queue !== 'dead')
      if (atSource.length === deliveries.length) continue
      if (atSource.some(({ session, end }) => session.isClean && end?.how === 'ack'))
        throw violation('dead letter', message, 'was both acknowledged and dead-lettered')
      if (message.queue === 'work' && this.#deliveryLimit === undefined && !atSource.some(({ end }) => end?.how === 'reject'))
        throw violation('dead letter', message, 'was dead-lettered without a reason')
    }
  }

  /** Whether the message may be on its way from one log to another. */
  #mayBeMoving({ queue, deliveries }: Published): boolean {
    if (queue === 'stalled' || queue === 'purged') return false
    if (deliveries.some(({ session, end }) => session.isClean && session.queue === queue && end?.how === 'ack')) return false
    return queue !== 'work' || this.#deliveryLimit !== undefined || deliveries.some(({ end }) => end?.how === 'reject')
  }

  #msOf(at: number): number {
    return this.#timesMs[at - 1] ?? NEVER
  }
}

function verifyPair(message: Published, earlier: Delivery, later: Delivery): void {
  if (earlier.session.queue !== later.session.queue || !earlier.session.isClean) return
  // Otherwise the later arrival may be an older delivery, from a broker that has lost its leases.
  if (!later.session.isClean && later.session.openedAt < earlier.receivedAt) return
  if (later.receivedAt < (earlier.end?.at ?? NEVER)) throw violation('lease', message, 'was held by two consumers')
  if (earlier.end?.how !== 'requeue') throw violation('settled', message, 'was delivered after it had been settled')
}

/** Dead-lettering adds headers, and the topic space maps properties. Everywhere else the bytes are unchanged. */
function isIntact(sent: Published, queue: QueueName, { properties, body }: Content): boolean {
  if (!body.equals(sent.body)) return false
  if (queue === 'dead') return encodeProperties({ ...decodeProperties(properties), headers: undefined }).equals(sent.properties)
  if (queue !== sent.queue) return false
  if (queue === 'topic') return true
  const { headers, ...others } = decodeProperties(properties)
  return (headers?.has('x-delivery-count') === true ? encodeProperties(others) : properties).equals(sent.properties)
}

function violation(checker: QueueViolation['checker'], { id, queue, flow, deliveries }: Published, what: string): QueueViolation {
  const history = deliveries.map(({ session, end }) => `${session.name}${session.isClean ? ' (clean)' : ''}: ${end?.how ?? 'held'}`)
  return new QueueViolation(checker, [`message ${id} of ${flow} to ${queue} ${what}`, ...history].join('\n  '))
}
