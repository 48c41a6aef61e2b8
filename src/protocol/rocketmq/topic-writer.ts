// SPDX-License-Identifier: Apache-2.0
// Appends messages to stored topics, and turns the outcomes into RocketMQ statuses.
import { type ClientScope, IMPLIED_QOS } from '#broker'
import type { AppendOutcome } from '#contract/client/engine-client'
import type { OutgoingMessage, Shard } from '#messaging'
import type { RocketmqContext } from './context.ts'
import { StatusError } from './status.ts'

/** The publisher uid of all RocketMQ messages. No session has it, and AMQP uses the two above it. */
export const ROCKETMQ_PUBLISHER = Number.MAX_SAFE_INTEGER - 2

const FORCED_TOPICS_MAX = 1000

export type NewMessage = Pick<OutgoingMessage, 'topic' | 'headers' | 'payload' | 'author'>

export const outgoingOf = ({ topic, headers, payload, author }: NewMessage): OutgoingMessage => ({
  topic,
  qos: IMPLIED_QOS,
  retain: false,
  publisher: ROCKETMQ_PUBLISHER,
  expiryMs: 0,
  sequence: -1,
  headers,
  payload,
  author,
})

export class TopicWriter {
  readonly #shared: RocketmqContext['shared']
  /** Recently written topics whose settings would keep them in memory. */
  #forced: readonly string[] = []

  constructor({ shared }: RocketmqContext) {
    this.#shared = shared
  }

  /** Resolves with the message's position once a quorum has it on disk. Messages of one topic are stored in call order. */
  append(message: NewMessage, scope: ClientScope = this.#shared.scopes.deferred): Promise<number> {
    const { publisher, store } = this.#shared.messaging
    const shard = this.#durableShard(message.topic)
    const intake = store.intakeOf?.(shard.logFor(IMPLIED_QOS))
    if (intake?.refusal !== undefined) return Promise.reject(new StatusError('TOO_MANY_REQUESTS', intake.refusal))
    const problem = intake?.failure ?? (intake?.isFull === true ? 'too many bytes wait for their upload to the external store' : undefined)
    if (problem !== undefined) return Promise.reject(new StatusError('HA_NOT_AVAILABLE', `the message was not stored: ${problem}`))
    const index = publisher.nextIndexOf(shard, IMPLIED_QOS)
    return new Promise((resolve, reject) => {
      const published = (_tag: number, outcome: AppendOutcome): void => {
        if (outcome.kind === 'appended') resolve(outcome.positions?.[index] ?? outcome.basePosition + index)
        else reject(failureOf(outcome))
      }
      scope.submit(outgoingOf(message), { published }, 0)
    })
  }

  isExternal(topic: string): boolean {
    return this.#shared.messaging.store.intakeOf?.(this.#durableShard(topic).logFor(IMPLIED_QOS)) !== undefined
  }

  #durableShard(topic: string): Shard {
    const { router } = this.#shared.messaging
    const shard = router.shard(topic)
    if (shard.logFor(IMPLIED_QOS) === shard.transient) {
      this.#forced = [topic, ...this.#forced].slice(0, FORCED_TOPICS_MAX)
      router.forceDurable('rocketmq producers', this.#forced)
    }
    return shard
  }
}

export function failureOf(outcome: Exclude<AppendOutcome, { kind: 'appended' }>): StatusError {
  if (outcome.kind !== 'rejected') return new StatusError('MASTER_PERSISTENCE_TIMEOUT', 'the message may or may not have been stored')
  if (outcome.reason === 'invalid') return new StatusError('BAD_REQUEST', `invalid message: ${outcome.problem}`)
  if (outcome.reason === 'too-large')
    return new StatusError('MESSAGE_BODY_TOO_LARGE', "the message exceeds the size limit of its topic's log")
  return new StatusError('HA_NOT_AVAILABLE', `the message was not stored: ${outcome.problem ?? outcome.reason}`)
}
