// SPDX-License-Identifier: Apache-2.0
// Sequences about who gets which message: prefetch limits, priorities, single active consumers and delivery counts.
import type { ClientIndex, Step } from './lockstep.ts'
import { CLOSE } from './random-steps.ts'
import type { Command, Fields } from './recording-client.ts'

const QUORUM = { 'x-queue-type': 'quorum' }
const QUEUES = ['~a', '~b', '~c']

const by = (client: ClientIndex, ...commands: Command[]): Step[] => commands.map((command) => ({ client, commands: [command] }))
const each = (...commands: Command[]): Step[] => by(0, ...commands)

const uncounted = (steps: readonly Step[]): Step[] => steps.map((step) => ({ ...step, ignoresConsumerCounts: true }))

const declare = (queue: string, args: Fields = {}): Command => ['QueueDeclare', { queue, durable: true, arguments: args }]
/** One message per letter. Capital letters have a high priority. */
const publish = (queue: string, letters: string): Step => ({
  client: 2,
  commands: [...letters].map((letter, at) => [
    'BasicPublish',
    { routingKey: queue },
    { priority: letter === letter.toUpperCase() ? 5 + at : at % 5 },
    Buffer.from(letter),
  ]),
})
const consume = (queue: string, args: Fields = {}): Command => ['BasicConsume', { queue, consumerTag: queue, arguments: args }]
const cancel = (queue: string): Command => ['BasicCancel', { consumerTag: queue }]
const get = (queue: string): Command => ['BasicGet', { queue }]
const perConsumer = (prefetchCount: number): Command => ['BasicQos', { prefetchCount }]
const perChannel = (prefetchCount: number): Command => ['BasicQos', { prefetchCount, global: true }]
const ack = (deliveryTag: number): Command => ['BasicAck', { deliveryTag }]
const reject = (deliveryTag: number, requeue: boolean): Command => ['BasicReject', { deliveryTag, requeue }]
const ackAll: Command = ['BasicAck', { deliveryTag: 0, multiple: true }]
const close: Command = ['ChannelClose', CLOSE]
const declareAll = each(...QUEUES.map((queue) => declare(queue)))
const consumeAll = each(...QUEUES.map((queue) => consume(queue)))
const deadLettersTo = (queue: string): Fields => ({ 'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': queue })

export const CONSUMER_SCRIPTS: Readonly<Record<string, readonly Step[]>> = {
  'a channel limit follows the messages': [
    ...declareAll,
    ...each(perChannel(3)),
    ...consumeAll,
    ...['~c', '~a', '~b'].flatMap((queue) => [publish(queue, 'abcde'), ...each(ackAll, ackAll)]),
    publish('~a', 'fg'),
    publish('~c', 'hij'),
    ...each(ack(16), reject(18, true), cancel('~a'), ack(17), close),
  ],
  'a channel limit is set, raised, lowered and lifted': [
    ...declareAll,
    ...consumeAll,
    publish('~a', 'a'),
    ...each(perChannel(2)),
    publish('~b', 'bcdefghijk'),
    ...each(perChannel(4), perChannel(2), ack(1), ack(2), ack(3), perChannel(0), perChannel(20), perChannel(12)),
    publish('~c', 'lmnopqrst'),
    ...each(perConsumer(1)),
  ],
  'limits of the channel and of its consumers': [
    ...declareAll,
    ...QUEUES.map((queue) => publish(queue, 'abcd')),
    ...each(perConsumer(2), perChannel(3), consume('~a'), consume('~b'), get('~c'), ack(4), ack(3), perChannel(9), consume('~c')),
  ],
  'a channel limit in a transaction': [
    ...declareAll,
    publish('~b', 'abc'),
    ...each(['TxSelect'], perChannel(1)),
    ...consumeAll,
    ...each(ack(1), ['TxRollback'], ack(1), ['TxCommit']),
  ],
  'a channel limit and a TTL of 0': [
    ...each(declare('~a'), declare('~dead'), declare('~b', { 'x-message-ttl': 0, ...deadLettersTo('~dead') })),
    ...each(perChannel(2), consume('~a'), consume('~b')),
    publish('~b', 'abc'),
  ],
  'priorities in a quorum queue': uncounted([
    ...each(declare('~a', QUORUM)),
    publish('~a', 'abcdABCDEFGe'),
    ...each(perConsumer(4), consume('~a'), cancel('~a'), ack(1), ack(2), ack(4), reject(3, true)),
    publish('~a', 'HIfJK'),
    ...each(perConsumer(0), consume('~a')),
  ]),
  ...Object.fromEntries(
    ['classic', 'quorum'].map((type) => [
      `a single active consumer of a ${type} queue, with priorities`,
      uncounted([
        ...each(declare('~a', { 'x-queue-type': type, 'x-single-active-consumer': true }), consume('~a')),
        ...by(1, consume('~a', { 'x-priority': 1 })),
        publish('~a', 'a'),
        ...by(2, consume('~a', { 'x-priority': 2 })),
        publish('~a', 'b'),
        ...by(1, ackAll),
        ...each(ackAll, close),
        publish('~a', 'c'),
      ]),
    ]),
  ),
  'delivery counts in a quorum queue': [
    ...each(declare('~a', QUORUM)),
    publish('~a', 'a'),
    ...each(consume('~a'), reject(1, true), ['BasicNack', { deliveryTag: 2 }], ['BasicRecover', { requeue: true }], close, consume('~a')),
  ],
  'delivery counts in a retry loop': [
    ...each(declare('~a', { ...QUORUM, ...deadLettersTo('~b') }), declare('~b', { ...QUORUM, ...deadLettersTo('~a'), 'x-message-ttl': 1 })),
    publish('~a', 'a'),
    ...each(consume('~a'), reject(1, false), reject(2, false), reject(3, true), reject(4, false)),
  ],
}
