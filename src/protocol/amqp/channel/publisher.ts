// SPDX-License-Identifier: Apache-2.0
// The publishing half of a channel: checks and routes messages, and reports their outcomes as returns, confirms or a commit.

import { formatSize } from '#base/config/text/size'
import type { EnqueueListener, EnqueueOutcome } from '#contract/client/queue-client'
import { AmqpError, REPLY_CODES } from '../codec/amqp-error.ts'
import { type Publication, withOwnBuffers } from '../codec/content-assembler.ts'
import { METHODS } from '../codec/methods.ts'
import { peekExpirationMs, peekUserId } from '../codec/properties.ts'
import type { AmqpMessage } from '../message.ts'
import { withReplyAddress } from '../reply/direct-replies.ts'
import type { Target } from '../routing/destination.ts'
import { routingKeysOf, withExtraKeys } from '../routing/extra-keys.ts'
import { withTopicDenials } from '../topic/topic-permissions.ts'
import { Confirms } from './confirms.ts'
import { type ChannelHost, REQUEST_OVERHEAD_BYTES } from './host.ts'

export type PublishMode = 'plain' | 'confirm' | 'tx'

interface Uncommitted {
  readonly message: AmqpMessage
  readonly targets: readonly Target[]
  readonly isMandatory: boolean
}

export const TRANSACTION_BYTES_MAX = 64 * 1024 * 1024
const TARGET_BYTES = 8
/** What a key of CC or BCC takes besides its characters. */
const KEY_BYTES = 32

export class Publisher implements EnqueueListener {
  readonly #host: ChannelHost
  readonly #channel: number
  #mode: PublishMode = 'plain'
  #confirms: Confirms | undefined
  #uncommitted: Uncommitted[] = []
  #uncommittedBytes = 0
  #isCommitting = false
  #hasCommitFailed = false
  #inFlight = 0
  #waiters: (() => void)[] = []
  #isClosed = false

  constructor(host: ChannelHost, channel: number) {
    this.#host = host
    this.#channel = channel
  }

  get mode(): PublishMode {
    return this.#mode
  }

  /** The number of messages that are being stored. */
  get inFlight(): number {
    return this.#inFlight
  }

  get uncommitted(): number {
    return this.#uncommitted.length
  }

  select(mode: 'confirm' | 'tx'): void {
    if (this.#mode === mode) return
    if (this.#mode !== 'plain') throw new AmqpError('PRECONDITION_FAILED', `cannot switch from ${this.#mode} to ${mode} mode`)
    this.#mode = mode
    if (mode === 'confirm') this.#confirms = new Confirms(this.#host.output, this.#channel)
  }

  /** `replyAddress` is that of the channel's reply consumer. */
  publish(publication: Publication, replyAddress: string | undefined): void {
    const { deps, vhost, authorizer } = this.#host
    const { exchange, properties, body, isMandatory } = publication
    deps.metrics.received.add(1)
    authorizer.scope.charge(1, body.length, body.length + properties.length)
    authorizer.requirePublish(exchange, peekUserId(properties))
    const problem = authorizer.scope.checkSize(body.length)
    if (problem !== undefined) throw new AmqpError('PRECONDITION_FAILED', problem)
    // Refuses an invalid expiration even if the message is unroutable or is never committed.
    peekExpirationMs(properties)
    const addressed = withReplyAddress(withExtraKeys(this.#mode === 'tx' ? withOwnBuffers(publication) : publication), replyAddress)
    const targets = deps.topicSpace.targetsOf(authorizer, vhost, addressed, isMandatory)
    const message = withTopicDenials(authorizer.scope, vhost, addressed, targets)
    for (const target of targets) if (target.kind === 'destination' && target.refusal !== undefined) this.#refuse(target.refusal)
    if (this.#mode === 'tx') this.#addToTransaction({ message, targets, isMandatory })
    else this.#store(message, targets, isMandatory)
  }

  /** A tag is twice the confirm sequence number, or 0 without one, plus 1 for a mandatory message. */
  onEnqueued(tag: number, outcome: EnqueueOutcome): void {
    const sequence = Math.floor(tag / 2)
    // A mandatory message whose queues were deleted meanwhile can no longer be returned.
    const isStored = outcome === 'stored' || (outcome === 'deleted' && tag % 2 === 0)
    if (!isStored) this.#onNotStored(outcome, sequence > 0)
    if (sequence > 0) this.#confirms?.answer(sequence, isStored)
    this.#host.input.inFlight--
    if (--this.#inFlight === 0) this.wake()
  }

  /** Stores the transaction's messages, subject to backpressure. As in RabbitMQ, a failure does not undo the others. */
  async commit(): Promise<void> {
    this.#requireTransaction()
    await this.idle()
    this.#isCommitting = true
    this.#hasCommitFailed = false
    for (const { message, targets, isMandatory } of this.#uncommitted) {
      while (!this.#isClosed && !this.#host.input.admitPublish()) await this.#woken()
      if (this.#isClosed) return
      this.#store(message, targets, isMandatory)
    }
    this.#clearTransaction()
    await this.idle()
    this.#isCommitting = false
    if (this.#hasCommitFailed) throw new AmqpError('PRECONDITION_FAILED', 'partial tx completion')
  }

  rollBack(): void {
    this.#requireTransaction()
    this.#clearTransaction()
  }

  /** Resolves when every message has an outcome, or the publisher is closed. */
  async idle(): Promise<void> {
    while (this.#inFlight > 0 && !this.#isClosed) await this.#woken()
  }

  /** Makes `commit` and `idle` check their conditions again. */
  wake(): void {
    if (this.#waiters.length > 0) for (const resolve of this.#waiters.splice(0)) resolve()
  }

  /** Sends the confirms that are due, and none afterwards. */
  close(): void {
    this.#isClosed = true
    this.#confirms?.flush()
    this.#confirms = undefined
    this.#clearTransaction()
    this.wake()
  }

  /** With confirms, the destination's answer becomes a nack. Otherwise only closing the channel can tell the publisher. */
  #refuse(reason: string): void {
    const error = new AmqpError('PRECONDITION_FAILED', reason)
    if (this.#mode !== 'confirm') {
      this.#host.deps.metrics.rejected.add(1)
      throw error
    }
    this.#host.logRefusal('an AMQP message was nacked', error)
  }

  #onNotStored(outcome: EnqueueOutcome, hasConfirm: boolean): void {
    const host = this.#host
    this.#hasCommitFailed = true
    host.deps.metrics.rejected.add(1)
    if (outcome === 'full') host.logRefusal('an AMQP message was refused by a limit of its destination, such as x-max-length')
    // The queue has lost its other messages too, so a publisher without confirms keeps its connection.
    if (outcome === 'lost') host.logRefusal('an AMQP message was dropped, because the home of its memory queue has ended')
    if (outcome !== 'failed') return
    const text = 'message may not have been stored: its destination refused it or is unavailable'
    if (hasConfirm || this.#isCommitting || this.#isClosed) host.logRefusal(`an AMQP ${text}`)
    else host.fail(new AmqpError('CONNECTION_FORCED', `a ${text}`), METHODS['basic.publish'].id)
  }

  #woken(): Promise<void> {
    return new Promise((resolve) => this.#waiters.push(resolve))
  }

  #store(message: AmqpMessage, targets: readonly Target[], isMandatory: boolean): void {
    const { deps, input } = this.#host
    const sequence = this.#confirms?.nextSequence() ?? 0
    input.onPublished(message.body.length)
    deps.ports.memory.noteBulk?.(message.body.length)
    if (targets.length === 0) {
      deps.metrics.unroutable.add(1)
      if (isMandatory) this.#return(message)
      this.#confirms?.answer(sequence, true)
      return
    }
    deps.router.deliver(targets, message, this, 2 * sequence + Number(isMandatory))
    this.#inFlight++
    input.inFlight++
  }

  #return({ exchange, routingKey, properties, body }: AmqpMessage): void {
    const { output } = this.#host
    output.send(this.#channel, { name: 'basic.return', replyCode: REPLY_CODES.NO_ROUTE, replyText: 'NO_ROUTE', exchange, routingKey })
    output.countReply(properties.length + body.length)
    output.sendContent(this.#channel, properties, 0, body)
  }

  #requireTransaction(): void {
    if (this.#mode !== 'tx') throw new AmqpError('PRECONDITION_FAILED', 'channel is not transactional')
  }

  #addToTransaction(entry: Uncommitted): void {
    const { message, targets } = entry
    let bytes = REQUEST_OVERHEAD_BYTES + message.properties.length + message.body.length + TARGET_BYTES * targets.length
    if (message.extraKeys !== undefined) for (const key of routingKeysOf(message)) bytes += KEY_BYTES + key.length
    // With its overhead, the largest message alone exceeds the limit.
    if (this.#uncommitted.length > 0 && this.#uncommittedBytes + bytes > TRANSACTION_BYTES_MAX)
      throw new AmqpError('PRECONDITION_FAILED', `transaction is larger than ${formatSize(TRANSACTION_BYTES_MAX)}; commit more often`)
    this.#uncommitted.push(entry)
    this.#uncommittedBytes += bytes
    this.#host.input.incompleteBytes += bytes
  }

  #clearTransaction(): void {
    this.#host.input.incompleteBytes -= this.#uncommittedBytes
    this.#uncommitted = []
    this.#uncommittedBytes = 0
  }
}
