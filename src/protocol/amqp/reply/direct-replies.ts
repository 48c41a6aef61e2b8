// SPDX-License-Identifier: Apache-2.0
// Direct reply-to: replies go straight to the requester's channel, at most once and without being stored. The reply address names the
// requester's node, and ends with a random token, so only the recipients of a request can answer it (D-1165).
//
//   address := 'amq.rabbitmq.reply-to.' NODE '.' TOKEN

import type { Counter } from '#base/port/metrics'
import type { ConsumerListener, QueueConsumer } from '#contract/client/queue-client'
import { AmqpError } from '../codec/amqp-error.ts'
import { EMPTY_TABLE } from '../codec/field-table.ts'
import { decodeProperties, encodeProperties, peekReplyTo } from '../codec/properties.ts'
import { type AmqpContext, warn } from '../context.ts'
import type { AmqpMessage } from '../message.ts'
import type { Destination } from '../routing/destination.ts'
import type { Router } from '../routing/router.ts'
import type { Queue } from '../topology/model.ts'
import { BACKLOG_BYTES_MAX, type Reply, ReplyRpc } from './reply-rpc.ts'

export const REPLY_QUEUE = 'amq.rabbitmq.reply-to'

const ADDRESS = /^amq\.rabbitmq\.reply-to\.(\d+)\.[\w-]+$/
const TOKEN_BYTES = 16

export interface ReplyConsumer extends QueueConsumer {
  readonly address: string
}

interface Requester {
  readonly listener: ConsumerListener
  /** The bytes delivered since the consumer was paused; undefined while it is not. */
  backlogBytes: number | undefined
}

/** What a reply consumer consumes from. It has no log and is not in the catalog. */
export const replyQueueOf = (vhost: string): Queue => ({
  kind: 'queue',
  vhost,
  name: REPLY_QUEUE,
  uid: 0,
  id: { log: -1, uid: 0 },
  type: 'classic',
  isDurable: false,
  isAutoDelete: false,
  isExclusive: false,
  arguments: EMPTY_TABLE,
  owner: undefined,
  deadLetter: undefined,
  applied: undefined,
  fixedPolicy: undefined,
})

export const isReplyQueue = ({ uid }: Queue): boolean => uid === 0

/** Replaces the pseudo-queue in reply-to with the address of the channel's reply consumer. Throws if there is none. */
export function withReplyAddress(message: AmqpMessage, address: string | undefined): AmqpMessage {
  if (peekReplyTo(message.properties) !== REPLY_QUEUE) return message
  if (address === undefined) throw new AmqpError('PRECONDITION_FAILED', 'fast reply consumer does not exist')
  return { ...message, properties: encodeProperties({ ...decodeProperties(message.properties), replyTo: address }) }
}

/** An address is valid only in its virtual host. */
const keyOf = (vhost: string, address: string): string => `${address}/${vhost}`

export class DirectReplies {
  readonly #context: AmqpContext
  readonly #requesters = new Map<string, Requester>()
  readonly #dropped: Counter
  /** Undefined on a single node. */
  readonly #rpc: ReplyRpc | undefined

  constructor(context: AmqpContext, router: Router) {
    const { cluster, ports } = context
    this.#context = context
    const dropped = ports.metrics.counter(
      'robustmq_amqp_replies_dropped_total',
      'Direct replies whose requester was gone, unreachable or too slow.',
    )
    this.#dropped = {
      add: (count) => {
        dropped.add(count)
        warn(context, 'a direct reply was dropped: its requester is gone, unreachable or too slow')
      },
    }
    const receiver = { has: (key: string) => this.#requesters.has(key), receive: (reply: Reply) => this.#receive(reply) }
    this.#rpc = cluster && new ReplyRpc(cluster, receiver, this.#dropped)
    router.extend({ address: (vhost, routingKey) => this.#destinationOf(vhost, routingKey) })
  }

  /** The consumer needs no credit, and its messages are not settled. */
  consume(vhost: string, listener: ConsumerListener): ReplyConsumer {
    const { nodes, ports } = this.#context
    const address = `${REPLY_QUEUE}.${nodes.self}.${ports.random.bytes(TOKEN_BYTES).toString('base64url')}`
    const requester: Requester = { listener, backlogBytes: undefined }
    this.#requesters.set(keyOf(vhost, address), requester)
    return {
      address,
      addCredit: () => undefined,
      setPaused: (isPaused) => {
        requester.backlogBytes = isPaused ? (requester.backlogBytes ?? 0) : undefined
      },
      cancel: async () => {
        this.#requesters.delete(keyOf(vhost, address))
        return 0
      },
    }
  }

  /** Answers queue.declare for the pseudo-queue, or for an address, which exists while its requester consumes. */
  async exists(vhost: string, name: string): Promise<boolean> {
    const node = this.#nodeOf(name)
    if (node === undefined) return name === REPLY_QUEUE
    const key = keyOf(vhost, name)
    return node === this.#context.nodes.self ? this.#requesters.has(key) : (await this.#rpc?.has(node, key)) === true
  }

  /** Undefined unless the name is an address on a member of the cluster. */
  #nodeOf(name: string): number | undefined {
    const { nodes, cluster } = this.#context
    const match = ADDRESS.exec(name)
    if (match === null) return undefined
    const node = Number(match[1])
    return node === nodes.self || cluster?.others().includes(node) === true ? node : undefined
  }

  /** As in RabbitMQ, a reply counts as routed and is confirmed whether or not its requester is still there. */
  #destinationOf(vhost: string, address: string): Destination | undefined {
    const node = this.#nodeOf(address)
    if (node === undefined) return undefined
    return {
      kind: 'destination',
      deliver: (_message, { headers, payload }, listener, tag) => {
        const reply = { key: keyOf(vhost, address), headers: Buffer.from(headers), payload: Buffer.from(payload) }
        queueMicrotask(() => {
          if (node === this.#context.nodes.self) this.#receive(reply)
          else this.#rpc?.send(node, reply)
          listener.onEnqueued(tag, 'stored')
        })
      },
    }
  }

  #receive({ key, headers, payload }: Reply): void {
    const requester = this.#requesters.get(key)
    if (requester === undefined || (requester.backlogBytes ?? 0) >= BACKLOG_BYTES_MAX) {
      this.#dropped.add(1)
      return
    }
    if (requester.backlogBytes !== undefined) requester.backlogBytes += headers.length + payload.length
    requester.listener.onMessages([{ position: 0, attempt: 1, failures: 0, storedMs: 0, headers, payload }])
  }
}
