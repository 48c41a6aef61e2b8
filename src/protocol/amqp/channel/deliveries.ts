// SPDX-License-Identifier: Apache-2.0
// The consuming half of a channel: its consumers, basic.get, and the leases on the messages that it has delivered.

import { ignoreFailure } from '#base/error'
import type { LeaseHolder, QueueConsumer, QueueMessage, Settlement } from '#contract/client/queue-client'
import { AmqpError, describeResource } from '../codec/amqp-error.ts'
import { integerField, integerOf } from '../codec/field-table.ts'
import type { Method } from '../codec/methods.ts'
import { withHeader } from '../codec/properties.ts'
import { type AmqpContext, RABBITMQ_PRODUCT, warn } from '../context.ts'
import { ADDRESS_START, addressEnd, decodeMessage, propertiesStart } from '../message.ts'
import { isReplyQueue, REPLY_QUEUE, replyQueueOf } from '../reply/direct-replies.ts'
import { TOPIC_EXCHANGE } from '../topic/names.ts'
import { unreadableKeyOf } from '../topic/topic-permissions.ts'
import { QUORUM_DELIVERY_LIMIT } from '../topology/arguments.ts'
import type { Queue } from '../topology/model.ts'
import { TYPE_NAMES } from '../topology/validation.ts'
import { AckTimeout } from './ack-timeout.ts'
import { ChannelPrefetch } from './channel-prefetch.ts'
import { Consumer, type ConsumerOwner, type Source } from './consumer.ts'
import { DELIVERY_COUNT, deliveryCountOf } from './delivery-count.ts'
import type { ChannelHost } from './host.ts'
import { type Delivery, type Disposition, Unacked } from './unacked.ts'

const CONSUMER_HEAP_BYTES = 2048
const REQUEUE_LOOP =
  "an AMQP message keeps being requeued; a policy with 'delivery-limit' discards or dead-letters such messages, as RabbitMQ does after 20"

export class Deliveries implements ConsumerOwner {
  readonly unacked = new Unacked((delivery, disposition) => {
    this.#holderOf(delivery.queue)?.settle(delivery.queueId, delivery, settlementOf(this.#host.deps, disposition, delivery))
    if (delivery.consumer?.isLimitable === true) this.limitedUnacked--
    delivery.consumer?.onSettled()
  })
  /** The unacknowledged messages that count towards the channel's prefetch limit, also those of cancelled consumers. */
  limitedUnacked = 0
  pool: ChannelPrefetch | undefined
  readonly #host: ChannelHost
  readonly #channel: number
  readonly #ackTimeout: AckTimeout
  readonly #consumers = new Map<string, Consumer>()
  /** Opened on first use, and undefined again after `close`. */
  #holder: LeaseHolder | undefined
  #prefetch = 0
  #reply: { readonly consumer: Consumer; readonly address: string } | undefined
  #closing: Promise<void> | undefined

  constructor(host: ChannelHost, channel: number, onAckTimeout: (error: AmqpError, queue: Queue) => void) {
    this.#host = host
    this.#channel = channel
    this.#ackTimeout = new AckTimeout(host.deps, channel, this.unacked, onAckTimeout)
  }

  get consumers(): Iterable<Consumer> {
    return this.#consumers.values()
  }

  /** Defined while the channel consumes direct replies. */
  get replyAddress(): string | undefined {
    return this.#reply?.address
  }

  get prefetch(): number {
    return this.#prefetch
  }

  /** 0 for no limit. */
  get channelPrefetch(): number {
    return this.pool?.limit ?? 0
  }

  /** As in RabbitMQ, a limit per consumer applies to later consumers, and lifts the limit of the channel. */
  async setQos({ prefetchSize, prefetchCount, global }: Method<'basic.qos'>): Promise<Method> {
    if (prefetchSize !== 0) throw new AmqpError('NOT_IMPLEMENTED', `prefetch_size!=0 (${prefetchSize})`)
    const { client, deps } = this.#host
    const isGlobal = global || (client.assumesChannelPrefetch && deps.config().amqp.product !== RABBITMQ_PRODUCT)
    if (isGlobal) await this.#setChannelLimit(prefetchCount)
    else {
      this.#prefetch = prefetchCount
      this.#liftChannelLimit()
    }
    return { name: 'basic.qos-ok' }
  }

  async consume(queueName: string, method: Method<'basic.consume'>): Promise<void> {
    const host = this.#host
    const { ports, config, shared } = host.deps
    const { consumersMax } = config().amqp
    const tag = method.consumerTag || `amq.ctag-${ports.random.bytes(16).toString('base64url')}`
    if (this.#consumers.has(tag)) throw new AmqpError('NOT_ALLOWED', `attempt to reuse consumer tag '${tag}'`)
    if (host.consumerCount >= consumersMax)
      throw new AmqpError('NOT_ALLOWED', `reached maximum (${consumersMax}) of consumers per connection (amqp.consumers_max)`)
    if (!shared.network.heapBudget.take(CONSUMER_HEAP_BYTES))
      throw new AmqpError('RESOURCE_ERROR', 'the node has no memory for another consumer')
    const queue = queueName === REPLY_QUEUE ? replyQueueOf(host.vhost) : this.#readableQueue(queueName)
    const consumer = new Consumer(this, queue, tag, method)
    this.#consumers.set(tag, consumer)
    host.consumerCount++
    const source = await this.#subscribe(consumer, method).catch((error: unknown) => {
      this.#remove(consumer)
      throw error
    })
    if (this.#consumers.get(tag) !== consumer) {
      // The channel has closed or the permission was revoked meanwhile.
      await source.cancel()
      throw new AmqpError('ACCESS_REFUSED', `read access to ${describeResource('queue', host.vhost, queueName)} was revoked`)
    }
    if (!method.nowait) host.output.send(this.#channel, { name: 'basic.consume-ok', consumerTag: tag })
    if (host.authorizer.scope.deliveryWaitMs > 0) host.output.throttle(host.authorizer.scope)
    consumer.start(source, this.#prefetchFor(consumer), host.output.congested)
  }

  /** Messages already on their way are delivered before cancel-ok, or requeued if the client does not wait for it. */
  async cancel({ consumerTag, nowait }: Method<'basic.cancel'>): Promise<Method> {
    const consumer = this.#consumers.get(consumerTag)
    if (consumer !== undefined) {
      if (nowait) this.#remove(consumer)
      await consumer.cancel()
      this.#remove(consumer)
      await this.#host.deps.topology.consumersLeft(consumer.queue)
    }
    return { name: 'basic.cancel-ok', consumerTag }
  }

  async get(queueName: string, noAck: boolean): Promise<void> {
    const { deps, output, vhost, authorizer } = this.#host
    if (authorizer.scope.deliveryWaitMs > 0) await authorizer.scope.deliveriesResumed()
    if (this.#closing !== undefined) return
    const queue = this.#readableQueue(queueName)
    if (queue.type === 'stream')
      throw new AmqpError('NOT_IMPLEMENTED', `basic.get not supported by stream queues ${describeResource('queue', vhost, queueName)}`)
    const { messages, ready } = await deps.topology.withQueue(queue, (id) => this.#openHolder().acquire(id, 1))
    if (this.#closing !== undefined) return
    const [message] = messages
    if (message === undefined) return output.send(this.#channel, { name: 'basic.get-empty', clusterId: '' })
    const refusal = this.#withhold(queue, message)
    if (refusal !== undefined && isSkippable(queue)) return await this.get(queueName, noAck)
    if (refusal !== undefined) throw refusal
    const { exchange, routingKey } = decodeMessage(message.headers, message.payload)
    const deliveryTag = this.#track(queue, message, undefined, noAck)
    const count = deliveryCountOf(deps.topology.catalog, queue, message)
    const redelivered = count > 0
    output.send(this.#channel, { name: 'basic.get-ok', deliveryTag, redelivered, exchange, routingKey, messageCount: ready })
    output.countReply(message.headers.length + message.payload.length)
    this.#writeContent(queue, message, count)
  }

  /** Resolves when the transaction's settlements are committed. */
  async commit(): Promise<void> {
    this.unacked.commit()
    await this.#holder?.flush()
  }

  onMessages(consumer: Consumer, messages: readonly QueueMessage[]): void {
    const { queue, tagBytes, noAck } = consumer
    if (this.#consumers.get(consumer.tag) !== consumer) {
      for (const message of messages) this.#holderOf(queue)?.settle(queue.id, message, 'release')
      return
    }
    const { frames } = this.#host.output
    for (const message of messages) {
      if (this.#withhold(queue, message) !== undefined) {
        if (isSkippable(queue) && !noAck) consumer.onSettled()
        if (isSkippable(queue)) continue
        this.#evict(consumer)
        this.onMessages(consumer, messages.slice(messages.indexOf(message) + 1))
        return
      }
      const tag = this.#track(queue, message, consumer, noAck)
      const count = deliveryCountOf(this.#host.deps.topology.catalog, queue, message)
      frames.deliver(this.#channel, tagBytes, tag, count > 0, message.headers, ADDRESS_START, addressEnd(message.headers))
      this.#writeContent(queue, message, count)
    }
  }

  onQueueDeleted(consumer: Consumer): void {
    this.#evict(consumer)
  }

  /** Cancels the consumers whose queue the client may no longer read. */
  reauthorize(): void {
    for (const consumer of this.consumers) {
      if (isReplyQueue(consumer.queue) || this.#host.authorizer.may('read', 'queue', consumer.queue.name)) continue
      this.#host.logRefusal('an AMQP consumer was cancelled: its client may no longer read the queue')
      this.#evict(consumer)
    }
  }

  /** Stops deliveries at once. Resolves when unacknowledged messages are requeued and unused auto-delete queues are gone. */
  close(): Promise<void> {
    this.#closing ??= this.#release()
    return this.#closing
  }

  async #release(): Promise<void> {
    const consumers = [...this.consumers]
    const holder = this.#holder
    this.#holder = undefined
    this.unacked.clear()
    this.#ackTimeout.stop()
    for (const consumer of consumers) this.#remove(consumer)
    const { isLost, deps } = this.#host
    // The queue takes the consumers that end with their holder for lost ones.
    const closedFirst = isLost ? holder?.close() : undefined
    await Promise.all([...consumers.map((consumer) => consumer.cancel()), closedFirst ?? holder?.close()]).catch((error: unknown) => {
      ignoreFailure(error)
      // A close-ok would tell the client that its acknowledgements are committed.
      this.#onLeasesLost()
    })
    const queues = new Set(consumers.map(({ queue }) => queue))
    await Promise.all(Array.from(queues, (queue) => deps.topology.consumersLeft(queue, isLost)))
  }

  /** The channel's limit does not cover streams, whose consumers take it as their own if they have none. */
  #prefetchFor({ isLimitable }: Consumer): number {
    return isLimitable ? this.#prefetch : this.#prefetch || this.channelPrefetch
  }

  async #setChannelLimit(limit: number): Promise<void> {
    if (limit === 0) this.#liftChannelLimit()
    else this.pool ??= new ChannelPrefetch(this)
    await this.pool?.setLimit(limit, this.consumers)
  }

  #liftChannelLimit(): void {
    if (this.pool === undefined) return
    this.pool.close()
    this.pool = undefined
    for (const consumer of this.consumers) consumer.refill()
  }

  /** Streams and direct replies have no leases. */
  #holderOf(queue: Queue): LeaseHolder | undefined {
    return queue.type === 'stream' || isReplyQueue(queue) ? undefined : this.#holder
  }

  #openHolder(): LeaseHolder {
    if (this.#closing !== undefined) throw new AmqpError('CHANNEL_ERROR', 'the channel is closed')
    this.#holder ??= this.#host.deps.engine.queues.openHolder(() => this.#onLeasesLost())
    return this.#holder
  }

  #onLeasesLost(): void {
    this.#host.fail(new AmqpError('CONNECTION_FORCED', 'the broker lost contact with the cluster, and deliveries were requeued'), 0)
  }

  #readableQueue(name: string): Queue {
    const { authorizer, deps, vhost, id } = this.#host
    authorizer.require('read', 'queue', name)
    return deps.topology.queueFor(vhost, name, id)
  }

  async #subscribe(consumer: Consumer, method: Method<'basic.consume'>): Promise<Source> {
    const { queue, isExclusive } = consumer
    const resource = describeResource('queue', queue.vhost, queue.name)
    if (isReplyQueue(queue)) return this.#subscribeToReplies(consumer)
    if (queue.type === 'stream') {
      if (this.#prefetchFor(consumer) === 0)
        throw new AmqpError('PRECONDITION_FAILED', `consumer prefetch count is not set for stream ${resource}`)
      if (consumer.noAck) throw new AmqpError('NOT_IMPLEMENTED', `automatic acknowledgement not supported by stream ${resource}`)
      return await this.#host.deps.streams.consume(queue, method.arguments, consumer)
    }
    const field = method.arguments.get('x-priority') ?? integerField(0)
    const priority = integerOf(field)
    if (priority === undefined)
      throw new AmqpError(
        'PRECONDITION_FAILED',
        `invalid arg 'x-priority' for ${resource}: "expected integer, got ${TYPE_NAMES[field.type]}"`,
      )
    const options = { priority: Math.max(-(2 ** 31), Math.min(priority, 2 ** 31 - 1)), isExclusive }
    const source = await this.#host.deps.topology.withQueue(queue, (id) => this.#openHolder().consume(id, options, consumer))
    if (source === 'inUse') throw new AmqpError('ACCESS_REFUSED', `${resource} in exclusive use`)
    return source
  }

  #subscribeToReplies(consumer: Consumer): QueueConsumer {
    if (this.#reply !== undefined) throw new AmqpError('PRECONDITION_FAILED', 'reply consumer already set')
    if (!consumer.noAck) throw new AmqpError('PRECONDITION_FAILED', 'reply consumer cannot acknowledge')
    const source = this.#host.deps.replies.consume(this.#host.vhost, consumer)
    this.#reply = { consumer, address: source.address }
    return source
  }

  /** Returns whether the consumer was still there. */
  #remove(consumer: Consumer): boolean {
    if (this.#consumers.get(consumer.tag) !== consumer) return false
    if (this.#reply?.consumer === consumer) this.#reply = undefined
    this.#host.consumerCount--
    this.pool?.remove(consumer)
    return this.#consumers.delete(consumer.tag)
  }

  /** Cancels a consumer on the server's initiative. */
  #evict(consumer: Consumer): void {
    const { client, output } = this.#host
    if (!this.#remove(consumer)) return
    if (client.acceptsCancel) output.send(this.#channel, { name: 'basic.cancel', consumerTag: consumer.tag, nowait: true })
    consumer.cancel().catch((error: unknown) => this.#host.fail(error, 0))
  }

  /** Gives up a message of a topic that the client may not read, and returns the refusal. */
  #withhold(queue: Queue, message: QueueMessage): AmqpError | undefined {
    const { authorizer, vhost } = this.#host
    const key = unreadableKeyOf(authorizer.scope, vhost, message.headers, message.payload)
    if (key === undefined) return undefined
    const refusal = authorizer.topicRefusal('read', TOPIC_EXCHANGE, key)
    this.#host.logRefusal('a queued message is withheld from an AMQP client that may not read its topic', refusal)
    this.#holderOf(queue)?.settle(queue.id, message, isSkippable(queue) ? 'accept' : 'release')
    return refusal
  }

  /** Returns the message's delivery tag. */
  #track(queue: Queue, message: QueueMessage, consumer: Consumer | undefined, noAck: boolean): number {
    const { metrics } = this.#host.deps
    const { position, attempt } = message
    const tag = this.unacked.nextTag()
    if (noAck) this.#holderOf(queue)?.settle(queue.id, message, 'accept')
    else {
      this.unacked.add({ position, attempt, tag, queue, queueId: queue.id, consumer, seenMs: undefined })
      if (consumer?.isLimitable === true) this.limitedUnacked++
      this.#ackTimeout.start()
    }
    metrics.sent.add(1)
    const { scope } = this.#host.authorizer
    if (scope.sent(1, message.payload.length, message.payload.length + message.headers.length)) this.#host.output.throttle(scope)
    if (attempt > 1) metrics.redelivered.add(1)
    return tag
  }

  #writeContent(queue: Queue, { headers, payload }: QueueMessage, deliveryCount: number): void {
    const { output } = this.#host
    const start = propertiesStart(headers)
    if (deliveryCount === 0 || queue.type !== 'quorum') output.sendContent(this.#channel, headers, start, payload)
    else output.sendContent(this.#channel, withHeader(headers.subarray(start), DELIVERY_COUNT, integerField(deliveryCount)), 0, payload)
  }
}

/** Whether passing over a message takes it from no other client. In other queues it is requeued, and the consumer cancelled. */
const isSkippable = (queue: Queue): boolean => queue.isExclusive || queue.type === 'stream'

/** A requeue counts only towards a delivery limit that the user has set (D-1135). Other quorum queues move the message to the back. */
function settlementOf(context: AmqpContext, disposition: Disposition, { queue, attempt }: Delivery): Settlement {
  if (disposition !== 'requeue') return disposition === 'ack' ? 'accept' : 'reject'
  if (queue.type !== 'quorum') return 'release'
  const limit = integerOf(queue.policy?.get('x-delivery-limit') ?? queue.arguments.get('x-delivery-limit'))
  if (limit !== undefined) return limit < 0 ? 'postpone' : 'fail'
  if (attempt <= QUORUM_DELIVERY_LIMIT) return 'release'
  warn(context, REQUEUE_LOOP, { vhost: queue.vhost, queue: queue.name, deliveries: attempt }, String(queue.uid))
  return 'postpone'
}
