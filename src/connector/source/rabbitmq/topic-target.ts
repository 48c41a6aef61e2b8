// SPDX-License-Identifier: Apache-2.0
// Publishes the messages of a remote queue to topics, through the connector's templates and expressions.
import type { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { LocalTarget, Obstacle, RemoteMessage, StoreResult } from '#contract/client/amqp-gateway'
import { ReceivedMessage } from '../received-message.ts'
import type { DrainServices, Ingress, OpenIngress, Receiver, SourceServices } from '../source.ts'

const NOT_STORED = 'a message could not be stored here'

interface Batch {
  /** By tag. */
  readonly messages: readonly ReceivedMessage[]
  readonly resolvers: readonly ((outcome: Outcome) => void)[]
}

type Outcome = { readonly kind: 'stored' } | { readonly kind: 'refused' | 'failed'; readonly reason: string }

export class TopicTarget implements LocalTarget, Receiver {
  readonly #ingress: Ingress
  readonly #drain: DrainServices
  readonly #services: SourceServices
  #batch: Batch = { messages: [], resolvers: [] }
  /** Remembered, so that each is converted and refused only once. */
  readonly #refusals = new WeakMap<RemoteMessage, string>()

  constructor(services: SourceServices, drain: DrainServices, open: OpenIngress) {
    this.#services = services
    this.#drain = drain
    this.#ingress = open(this)
  }

  async check(message: RemoteMessage | undefined): Promise<Obstacle | undefined> {
    const reason = message && this.#refusalOf(message)
    return reason === undefined ? undefined : { kind: 'blocked', reason }
  }

  async store(messages: readonly RemoteMessage[]): Promise<StoreResult> {
    const taken = messages.filter((message) => this.#refusalOf(message) === undefined)
    const resolvers: ((outcome: Outcome) => void)[] = []
    const answers = taken.map(() => new Promise<Outcome>((resolve) => resolvers.push(resolve)))
    this.#batch = { messages: taken.map((message) => this.#receivedOf(message)), resolvers }
    for (const [tag, message] of this.#batch.messages.entries()) this.#ingress.take(message, -1, tag)
    const stored: RemoteMessage[] = []
    let obstacle: Obstacle | undefined
    for (const [tag, outcome] of (await Promise.all(answers)).entries()) {
      const message = taken[tag] as RemoteMessage
      if (outcome.kind === 'stored') stored.push(message)
      else if (outcome.kind === 'refused') this.#refusals.set(message, outcome.reason)
      else obstacle ??= { kind: 'retry', reason: outcome.reason }
    }
    const refused = new Map<RemoteMessage, string>()
    for (const message of messages) {
      const reason = this.#refusalOf(message)
      if (reason !== undefined) refused.set(message, reason)
    }
    return { stored, refused, obstacle }
  }

  settled(tag: number, isSafe: boolean, reason = NOT_STORED): void {
    this.#batch.resolvers[tag]?.(isSafe ? { kind: 'stored' } : { kind: 'failed', reason })
  }

  /** A message that is too large for a topic is too large for a dead letter. */
  refused(tag: number, { code, message: reason }: PlatformError): void {
    if (code === ERROR_CODES.tooLarge) this.#batch.resolvers[tag]?.({ kind: 'refused', reason })
    else void this.#drain.deadLetter(this.#batch.messages[tag] as ReceivedMessage, reason).then((isSafe) => this.settled(tag, isSafe))
  }

  #refusalOf(message: RemoteMessage): string | undefined {
    const { length } = message.body
    if (length > this.#services.messageBytesMax) return `a message of ${length} bytes exceeds mqtt.max_packet_size`
    return message.defect ?? this.#refusals.get(message)
  }

  #receivedOf(message: RemoteMessage): ReceivedMessage {
    const { clock } = this.#services
    const { topic, properties, expirySeconds } = this.#drain.amqp.topicFormOf(message)
    return new ReceivedMessage(topic, message.body, properties, { timeMs: clock.realtime(), qos: 1, retain: false, expirySeconds })
  }
}
