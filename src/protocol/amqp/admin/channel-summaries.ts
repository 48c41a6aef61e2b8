// SPDX-License-Identifier: Apache-2.0
// The channels and consumers of a connection, in the form in which brokers send them to each other.
import { ackTimeoutOf } from '../channel/ack-timeout.ts'
import type { AmqpChannel } from '../channel/channel.ts'
import type { Consumer } from '../channel/consumer.ts'
import type { AmqpConnection } from '../connection/connection.ts'
import { isReplyQueue } from '../reply/direct-replies.ts'

export interface ChannelSummary
  extends Pick<AmqpChannel, 'number' | 'mode' | 'prefetch' | 'globalPrefetch' | 'unacked' | 'unconfirmed' | 'uncommitted'> {
  readonly consumers: number
}

export interface ConsumerSummary extends Pick<Consumer, 'tag' | 'prefetch' | 'noAck' | 'isExclusive' | 'argumentsJson'> {
  readonly channel: number
  readonly queue: string
  /** Undefined for none. */
  readonly ackTimeoutMs: number | undefined
  /** The queue has a single active consumer, and only its leader knows which. */
  readonly mayBeStandby: boolean
}

export function* channelsOf({ channels }: AmqpConnection): Iterable<ChannelSummary> {
  for (const { number, mode, prefetch, globalPrefetch, unacked, unconfirmed, uncommitted, consumers } of channels.values())
    yield { number, mode, prefetch, globalPrefetch, unacked, unconfirmed, uncommitted, consumers: [...consumers].length }
}

/** Leaves out the consumers of direct replies, which have no queue. */
export function* consumersOf({ channels, deps }: AmqpConnection, onlyQueue: string | undefined): Iterable<ConsumerSummary> {
  for (const [channel, { consumers }] of channels)
    for (const { queue, tag, prefetch, noAck, isExclusive, argumentsJson, timeoutMs } of consumers) {
      if (isReplyQueue(queue) || (onlyQueue ?? queue.name) !== queue.name) continue
      const effectiveMs = timeoutMs ?? ackTimeoutOf(deps, queue)
      const ackTimeoutMs = Number.isFinite(effectiveMs) ? effectiveMs : undefined
      const mayBeStandby = queue.arguments.get('x-single-active-consumer')?.value === true
      yield { channel, queue: queue.name, tag, prefetch, noAck, isExclusive, argumentsJson, ackTimeoutMs, mayBeStandby }
    }
}
