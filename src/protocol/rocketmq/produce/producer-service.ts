// SPDX-License-Identifier: Apache-2.0
// The methods that producers call: SendMessage, EndTransaction and RecallMessage.

import type { Counter } from '#base/port/metrics'
import {
  EndTransactionRequest,
  RecallMessageRequest,
  RecallMessageResponse,
  SendMessageRequest,
  SendMessageResponse,
  type SendResultEntry,
  StatusResponse,
  type SystemProperties,
} from '#contract/proto/generated/rocketmq'
import type { MessageInit } from '#contract/proto/message-codec'
import type { RocketmqContext } from '../context.ts'
import { messageBytesOf } from '../message.ts'
import { type Caller, type Method, unary } from '../method.ts'
import { combinedStatus, OK, StatusError, statusOf } from '../status.ts'
import { type Topic, writableTopic } from '../topic.ts'
import { failureOf, type NewMessage, outgoingOf, type TopicWriter } from '../topic-writer.ts'
import { ENCODING, MESSAGE_TYPE, msOf, RESOLUTION } from '../wire.ts'
import { recall, schedule } from './delays.ts'
import type { Transactions } from './transactions.ts'
import { headersOf, payloadOf, validateType } from './validation.ts'

/** Connections account for requests as they were sent, so what decompression adds has its own limit. */
const INFLATED_BYTES_MAX = 64 * 1024 * 1024

interface ValidMessage {
  readonly topic: Topic
  readonly system: SystemProperties
  readonly stored: NewMessage
  readonly inflatedBytes: number
}

export class ProducerService {
  readonly methods: readonly Method[]
  readonly #context: RocketmqContext
  readonly #writer: TopicWriter
  readonly #transactions: Transactions
  readonly #received: Counter
  #inflatedBytes = 0

  constructor(context: RocketmqContext, writer: TopicWriter, transactions: Transactions) {
    const { ports } = context
    this.#context = context
    this.#writer = writer
    this.#transactions = transactions
    this.#received = ports.metrics.counter('robustmq_rocketmq_messages_received_total', 'Messages accepted from RocketMQ producers.')
    this.methods = [
      unary('SendMessage', SendMessageRequest, SendMessageResponse, (request, caller) => this.#send(request, caller)),
      unary('EndTransaction', EndTransactionRequest, StatusResponse, async ({ topic, transactionId, resolution }, { scope }) => {
        if (resolution !== RESOLUTION.commit && resolution !== RESOLUTION.rollback)
          throw new StatusError('BAD_REQUEST', 'the resolution must be COMMIT or ROLLBACK')
        await transactions.end(
          writableTopic(context, scope, topic),
          transactionId,
          resolution === RESOLUTION.commit ? 'committed' : 'aborted',
        )
        return { status: OK }
      }),
      unary('RecallMessage', RecallMessageRequest, RecallMessageResponse, async ({ topic, recallHandle }, { scope }) => ({
        status: OK,
        messageId: await recall(context, writableTopic(context, scope, topic).filter, recallHandle),
      })),
    ]
  }

  async #send(request: SendMessageRequest, caller: Caller): Promise<MessageInit<SendMessageResponse>> {
    const refusal = caller.scope.refusal()
    if (refusal !== undefined) throw new StatusError('TOO_MANY_REQUESTS', refusal)
    caller.scope.charge(
      request.messages.length,
      request.messages.reduce((sum, { body }) => sum + body.length, 0),
      request.messages.reduce((sum, message) => sum + messageBytesOf(message), 0),
    )
    const entries = await Promise.all(
      this.#validate(request, caller).map(async (message) => {
        const { messageId } = message.system
        this.#inflatedBytes += message.inflatedBytes
        try {
          const receipt = await this.#store(message, caller)
          this.#received.add(1)
          return { status: OK, messageId, ...receipt }
        } catch (error) {
          if (request.messages.length === 1) throw error
          return { status: statusOf(error), messageId }
        } finally {
          this.#inflatedBytes -= message.inflatedBytes
        }
      }),
    )
    return { status: combinedStatus(entries), entries }
  }

  /** One malformed or forbidden message fails the request before anything is stored. */
  #validate({ messages }: SendMessageRequest, { scope }: Caller): readonly ValidMessage[] {
    if (messages.length === 0) throw new StatusError('BAD_REQUEST', 'the request has no messages')
    let bytesLeft = this.#context.config().rocketmq.messageBytesMax
    return messages.map((message) => {
      const topic = writableTopic(this.#context, scope, message.topic)
      validateType(message.systemProperties)
      if (message.systemProperties.bodyEncoding === ENCODING.gzip && this.#inflatedBytes > INFLATED_BYTES_MAX)
        throw new StatusError('TOO_MANY_REQUESTS', 'too many bytes of decompressed bodies are in flight')
      const payload = payloadOf(this.#context.ports.compression, message, bytesLeft)
      const problem = scope.checkSize(payload.length, topic.filter)
      if (problem !== undefined) throw new StatusError('MESSAGE_BODY_TOO_LARGE', problem)
      bytesLeft -= payload.length
      return {
        topic,
        system: message.systemProperties,
        stored: { topic: topic.filter, headers: headersOf(message), payload, author: scope.principal },
        inflatedBytes: payload.length - message.body.length,
      }
    })
  }

  async #store({ topic, system, stored }: ValidMessage, caller: Caller): Promise<Partial<Omit<SendResultEntry, 'status' | 'messageId'>>> {
    const { messageId, messageType, deliveryTimestamp, orphanedTransactionRecoveryDuration: firstCheck } = system
    const delayMs = deliveryTimestamp === undefined ? 0 : msOf(deliveryTimestamp) - this.#context.ports.clock.realtime()
    if (messageType !== MESSAGE_TYPE.transaction && delayMs <= 0) return { offset: await this.#writer.append(stored, caller.scope) }
    // A message that is appended later must be refused now, while its producer is waiting.
    const obstacle = caller.scope.obstacleTo(stored.topic)
    if (obstacle !== undefined) throw failureOf({ kind: 'rejected', reason: 'busy', problem: obstacle })
    const problem = caller.scope.precheck(outgoingOf(stored))
    if (problem !== undefined) throw failureOf({ kind: 'rejected', reason: 'invalid', problem })
    const refusal = caller.scope.metadataRefusal()
    if (refusal !== undefined) throw new StatusError('TOO_MANY_REQUESTS', refusal)
    if (delayMs > 0) return { recallHandle: await schedule(this.#context, stored, messageId, delayMs, caller) }
    if (this.#writer.isExternal(stored.topic))
      throw new StatusError('UNSUPPORTED', "an external topic takes no transactional messages, which would wait on the nodes' disks")
    return { transactionId: await this.#transactions.begin(topic, stored, firstCheck && msOf(firstCheck), caller) }
  }
}
