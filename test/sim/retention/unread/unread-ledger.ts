// SPDX-License-Identifier: Apache-2.0
// What was published and acknowledged, and what each durable reader has processed of it.
import { matches } from '#base/topic-filter'
import { SimFailure } from '../../world/world.ts'

export type Checker =
  /** A durable reader lacks an acknowledged message. */
  | 'lost'
  | 'order'
  /** A message was delivered although its publish was refused. */
  | 'refused'
  /** Messages that nobody is owed outlast the limits. */
  | 'history'
  /** A publisher whose messages nobody is owed is refused, or stalls. */
  | 'isolation'
  /** A publisher is not refused although its backlog fills the disk, or is still refused once that is gone. */
  | 'refusal'

export class UnreadViolation extends SimFailure {
  readonly checker: Checker

  constructor(checker: Checker, message: string) {
    super(`${checker}: ${message}`)
    this.checker = checker
  }
}

/** Nothing is sent twice, so a message whose outcome stays unknown may arrive at any time, or never. */
export interface SentMessage {
  readonly topic: string
  outcome: 'unknown' | 'acknowledged' | 'refused'
}

export interface Claim {
  readonly reader: string
  readonly filter: string
  /** The number of the first message that was sent after the reader's creation was acknowledged. */
  readonly from: number
  /** In the order of their first delivery. */
  readonly processed: Set<number>
}

export const numberOf = (payload: string): number => Number.parseInt(payload, 10)

export class UnreadLedger {
  readonly #sent: SentMessage[] = []

  send(topic: string, bytes: number): { readonly message: SentMessage; readonly payload: string } {
    const message: SentMessage = { topic, outcome: 'unknown' }
    return { message, payload: String(this.#sent.push(message) - 1).padEnd(bytes) }
  }

  get count(): number {
    return this.#sent.length
  }

  /** The numbers of the messages that the reader is still owed. */
  missing({ filter, from, processed }: Claim): readonly number[] {
    return this.#sent.flatMap(({ topic, outcome }, number) =>
      number >= from && outcome === 'acknowledged' && matches(filter, topic) && !processed.has(number) ? number : [],
    )
  }

  checkDeliveries({ reader, processed }: Claim): void {
    const latest = new Map<string, number>()
    for (const number of processed) {
      const { topic, outcome } = this.#sent[number] as SentMessage
      if (outcome === 'refused') throw new UnreadViolation('refused', `${reader} got message ${number} of '${topic}'`)
      if (outcome === 'unknown') continue
      const before = latest.get(topic) ?? -1
      if (number < before) throw new UnreadViolation('order', `${reader} got message ${number} of '${topic}' after ${before}`)
      latest.set(topic, number)
    }
  }
}
