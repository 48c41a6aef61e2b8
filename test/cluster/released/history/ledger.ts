// SPDX-License-Identifier: Apache-2.0
// Records what a tenant's clients have sent, and compares what each reader receives with it.
import type { Seeded } from '../../../fuzz/seeded.ts'
import { until } from '../../eventually.ts'

export interface Message {
  /** The position in the ledger. */
  readonly id: number
  /** 'queue' is an AMQP message that enters no topic, and 'amqp' one that enters `amq.topic`. */
  readonly source: 'mqtt' | 'kafka' | 'amqp' | 'rocketmq' | 'queue'
  readonly topic: string
  /** Unique among all ledgers. */
  readonly payload: Buffer
  /** Messages with the same value arrive in the order of their ids. */
  readonly sequence?: string | undefined
  /** Messages with the same value share an ordering key, and arrive in id order across topics for readers that keep that order. */
  readonly keySequence?: string | undefined
  /** Only connected MQTT subscribers are sure to get it. */
  readonly isVolatile?: boolean
  readonly isRetained?: boolean
  readonly isDelayed?: boolean
}

export interface Finding {
  readonly kind: 'missing' | 'reordered' | 'repeated' | 'unexpected'
  readonly reader: string
  readonly topic: string
  /** The start of the payload, which tells where the message was sent. */
  readonly label: string
}

export interface Expectation {
  /** Undefined if the reader must not get the message. */
  of(message: Message): 'required' | 'optional' | undefined
  sequencesOf(message: Message): readonly (string | undefined)[]
}

const labelOf = (payload: Buffer): string => payload.toString('latin1').split('|', 1).join()

export class Ledger {
  readonly messages: Message[] = []
  readonly #byPayload = new Map<string, Message>()
  readonly #inboxes: Inbox[] = []
  readonly #name: string
  readonly #random: Seeded
  /** Names the present step of the test in the payloads. */
  step = ''

  constructor(name: string, random: Seeded) {
    this.#name = name
    this.#random = random
  }

  /** Draws a binary payload. */
  add(fields: Omit<Message, 'id' | 'payload'>): Message {
    const id = this.messages.length
    const label = Buffer.from(`${this.#name} #${id}, ${this.step}|`)
    const message = { ...fields, id, payload: Buffer.concat([label, this.#random.bytes(this.#random.once(20) ? 8192 : 64)]) }
    this.messages.push(message)
    this.#byPayload.set(message.payload.toString('latin1'), message)
    return message
  }

  find(payload: Buffer): Message | undefined {
    return this.#byPayload.get(payload.toString('latin1'))
  }

  inbox(reader: string, expectation: Expectation): Inbox {
    const inbox = new Inbox(`${reader} of ${this.#name}`, this, expectation)
    this.#inboxes.push(inbox)
    return inbox
  }

  /** A crash may lose the latest acknowledgements, so what was received since the last start may come again. */
  nodeEnded(isCrash: boolean): void {
    for (const inbox of this.#inboxes) inbox.nodeEnded(isCrash)
  }

  findings(): readonly Finding[] {
    return this.#inboxes.flatMap((inbox) => inbox.findings())
  }
}

/** What one reader has received. */
export class Inbox {
  readonly #reader: string
  readonly #ledger: Ledger
  readonly #expectation: Expectation
  readonly #received = new Set<Message>()
  readonly #repeatable = new Set<Message>()
  /** The highest id that has arrived in each sequence. */
  readonly #highest = new Map<string | undefined, number>()
  readonly #findings: Finding[] = []
  #sinceStart: Message[] = []
  /** The required messages that have not arrived, among the first `#dueCount` of the ledger. */
  readonly #missing = new Set<Message>()
  #dueCount = 0

  constructor(reader: string, ledger: Ledger, expectation: Expectation) {
    this.#reader = reader
    this.#ledger = ledger
    this.#expectation = expectation
  }

  /** `topic` is given if the protocol reports it. */
  receive(payload: Buffer, topic?: string): void {
    const message = this.#ledger.find(payload)
    if (message === undefined || (topic ?? message.topic) !== message.topic || this.#expectation.of(message) === undefined)
      this.#findings.push(this.#finding('unexpected', { payload, topic: topic ?? message?.topic ?? '' }))
    else if (!this.#received.has(message)) this.#receiveFirst(message)
    else if (!this.#repeatable.has(message) && !message.isDelayed) this.#findings.push(this.#finding('repeated', message))
  }

  /**
   * Calls `poll` until every required message has arrived, or has been overtaken. An overtaken message is a finding whether or not it
   * still comes, so a loss needs no timeout to be noticed.
   */
  async catchUp(poll: () => Promise<void> | void = () => {}): Promise<void> {
    for (const message of this.#ledger.messages.slice(this.#dueCount))
      if (!this.#received.has(message) && this.#expectation.of(message) === 'required') this.#missing.add(message)
    this.#dueCount = this.#ledger.messages.length
    const awaited = () => [...this.#missing].filter((message) => !this.#isOvertaken(message))
    const isDone = async (): Promise<boolean> => {
      await poll()
      return awaited().length === 0
    }
    const describe = ({ topic, payload }: Message): string => `${topic} (${labelOf(payload)})`
    await until(isDone, { what: () => `${this.#reader} lacks ${awaited().slice(0, 20).map(describe).join(', ')}`, timeoutMs: 60_000 })
  }

  nodeEnded(isCrash: boolean): void {
    if (isCrash) for (const message of this.#sinceStart) this.#repeatable.add(message)
    this.#sinceStart = []
  }

  findings(): readonly Finding[] {
    return [...this.#findings, ...[...this.#missing].map((message) => this.#finding('missing', message))]
  }

  #receiveFirst(message: Message): void {
    this.#received.add(message)
    this.#missing.delete(message)
    this.#sinceStart.push(message)
    if (this.#isOvertaken(message)) this.#findings.push(this.#finding('reordered', message))
    for (const sequence of this.#expectation.sequencesOf(message))
      if (sequence !== undefined) this.#highest.set(sequence, Math.max(message.id, this.#highest.get(sequence) ?? 0))
  }

  #isOvertaken(message: Message): boolean {
    return this.#expectation.sequencesOf(message).some((sequence) => (this.#highest.get(sequence) ?? 0) > message.id)
  }

  #finding(kind: Finding['kind'], { topic, payload }: Pick<Message, 'topic' | 'payload'>): Finding {
    return { kind, reader: this.#reader, topic, label: labelOf(payload) }
  }
}

/** For a reader of stored messages that keeps the order within each topic or partition. */
export const backlogOf = (selects: (message: Message) => boolean): Expectation => ({
  of: (message) => (selects(message) ? (message.isVolatile ? 'optional' : 'required') : undefined),
  sequencesOf: ({ sequence }) => [sequence],
})
