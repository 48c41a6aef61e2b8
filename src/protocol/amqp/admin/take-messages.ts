// SPDX-License-Identifier: Apache-2.0
// Takes messages from the head of a queue and settles them, for a caller without a channel. It gets them as `basic.get` would.
import { ignoreFailure, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { QueueMessage, Receipt, Settlement } from '#contract/client/queue-client'
import type { Authorizer } from '../channel/authorizer.ts'
import { DELIVERY_COUNT, deliveryCountOf } from '../channel/delivery-count.ts'
import { AmqpError, describeResource } from '../codec/amqp-error.ts'
import { integerField } from '../codec/field-table.ts'
import { decodeProperties, type Properties, withHeader } from '../codec/properties.ts'
import { decodeMessage } from '../message.ts'
import { TOPIC_EXCHANGE } from '../topic/names.ts'
import { unreadableKeyOf } from '../topic/topic-permissions.ts'
import type { Queue } from '../topology/model.ts'
import type { AdminDeps } from './common-admin.ts'

/** No further message is taken once the result has this size. */
const TAKEN_BYTES_MAX = 16 * 1024 * 1024

export interface TakeOptions {
  readonly count: number
  readonly settlement: Settlement
  /** Applies topic permissions. Undefined for an operator. */
  readonly authorizer: Authorizer | undefined
  /** Longer payloads are cut off. */
  readonly payloadBytesMax: number | undefined
  /** Once true, everything is put back. */
  readonly isAbandoned: () => boolean
}

export interface Taken {
  readonly exchange: string
  readonly routingKey: string
  readonly properties: Properties
  readonly payload: Buffer
  /** The size of the whole payload. */
  readonly payloadBytes: number
  readonly isRedelivered: boolean
  /** The ready messages that were left behind it. */
  readonly ready: number
}

/** Resolves when the settlements are committed. If it rejects before that, the messages are back in the queue. */
export async function takeMessages(deps: AdminDeps, queue: Queue, options: TakeOptions): Promise<readonly Taken[]> {
  const { count, authorizer, isAbandoned } = options
  const { vhost, name, id } = queue
  if (queue.type === 'stream')
    throw new AmqpError('NOT_IMPLEMENTED', `basic.get not supported by stream queues ${describeResource('queue', vhost, name)}`)
  // Results are held until their callers have read them, which only the alarm bounds.
  if (deps.alarms.raised.some((alarm) => alarm.name === 'memory'))
    throw new PlatformError(ERROR_CODES.quotaExceeded, 'the broker is low on memory; try again, or consume over AMQP')
  const scope = authorizer?.scope ?? deps.shared.scopes.http
  scope.admitRead()
  let isLost = false
  const holder = deps.engine.queues.openHolder(() => {
    isLost = true
  })
  const receipts: Receipt[] = []
  const settleAll = (settlement: Settlement): void => {
    for (const receipt of receipts.splice(0)) holder.settle(id, receipt, settlement)
  }
  const taken: Taken[] = []
  try {
    // One at a time, because sizes are unknown until the messages are leased.
    for (let bytes = 0; taken.length < count && bytes < TAKEN_BYTES_MAX && !isAbandoned(); ) {
      const { messages, ready } = await deps.topology.withQueue(queue, () => holder.acquire(id, 1))
      const [message] = messages
      if (message === undefined) break
      const deniedKey = authorizer && unreadableKeyOf(authorizer.scope, vhost, message.headers, message.payload)
      if (authorizer !== undefined && deniedKey !== undefined) {
        holder.settle(id, message, 'release')
        if (taken.length === 0) throw authorizer.topicRefusal('read', TOPIC_EXCHANGE, deniedKey)
        break
      }
      const copy = copyOf(deps, queue, message, ready, options)
      receipts.push({ position: message.position, attempt: message.attempt })
      taken.push(copy)
      bytes += message.headers.length + copy.payload.length
      const size = message.payload.length + message.headers.length
      if (authorizer === undefined) scope.chargeRead(size)
      else scope.sent(1, message.payload.length, size)
      if (!scope.mayRead) break
    }
    if (isAbandoned()) return []
    settleAll(options.settlement)
    await holder.flush()
    if (isLost) throw new PlatformError(ERROR_CODES.notReady, 'the broker lost contact with the cluster, and the messages were requeued')
    return taken
  } finally {
    // Closing alone would count as a failed delivery.
    settleAll('release')
    void holder.close().catch(ignoreFailure)
  }
}

/** A message's buffers are views of a whole batch, which a copy does not keep alive. */
function copyOf({ topology }: AdminDeps, queue: Queue, message: QueueMessage, ready: number, { payloadBytesMax }: TakeOptions): Taken {
  const { exchange, routingKey, properties, body } = decodeMessage(Buffer.from(message.headers), message.payload)
  const deliveries = deliveryCountOf(topology.catalog, queue, message)
  const isCounted = deliveries > 0 && queue.type === 'quorum'
  return {
    exchange,
    routingKey,
    properties: decodeProperties(isCounted ? withHeader(properties, DELIVERY_COUNT, integerField(deliveries)) : properties),
    payload: Buffer.from(body.subarray(0, payloadBytesMax)),
    payloadBytes: body.length,
    isRedelivered: deliveries > 0,
    ready,
  }
}
