// SPDX-License-Identifier: Apache-2.0
// Sequences that random steps do not produce: invalid input, reserved and generated names, pipelining, and the other queue types.
import type { ClientIndex, Step } from './lockstep.ts'
import { CLOSE } from './random-steps.ts'
import type { Command, Fields } from './recording-client.ts'

const queue = '~q'
const exchange = '~x'
const QUORUM = { 'x-queue-type': 'quorum' }
const STREAM = { 'x-queue-type': 'stream' }
const DEAD_LETTERS = { 'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': '~dead' }
const REPLY_TO = 'amq.rabbitmq.reply-to'

const by = (client: ClientIndex, ...commands: Command[]): Step[] => commands.map((command) => ({ client, commands: [command] }))
const each = (...commands: Command[]): Step[] => by(0, ...commands)
const pipelined = (...commands: Command[]): Step => ({ client: 0, commands })

const declare = (args: Fields = {}, fields: Fields = {}): Command => ['QueueDeclare', { queue, durable: true, arguments: args, ...fields }]
const publish = (body: string, properties: Fields = {}, fields: Fields = {}): Command => [
  'BasicPublish',
  { routingKey: queue, ...fields },
  properties,
  Buffer.from(body),
]
const consume = (fields: Fields = {}): Command => ['BasicConsume', { queue, consumerTag: 'consumer', ...fields }]
const prefetch = (prefetchCount: number): Command => ['BasicQos', { prefetchCount }]
const get: Command = ['BasicGet', { queue }]
const remove: Command = ['QueueDelete', { queue }]
const cancel: Command = ['BasicCancel', { consumerTag: 'consumer' }]
const close: Command = ['ChannelClose', CLOSE]
const burst = ['a', 'b', 'c', 'd'].map((body) => publish(body))
const watchDeadLetters = by(2, declare({}, { queue: '~dead' }), consume({ queue: '~dead' }))

const INVALID_ARGUMENTS: Readonly<Record<string, readonly unknown[]>> = {
  'x-message-ttl': [-1, '1000', 1.5, 2 ** 40, null],
  'x-expires': [0, -1, 'soon'],
  'x-max-length': [-1, '5', true],
  'x-max-length-bytes': [-1],
  'x-max-priority': [-1, 256, '5'],
  'x-overflow': ['drop-tail', 1],
  'x-queue-type': ['fast'],
  'x-queue-mode': ['eager'],
  'x-dead-letter-exchange': [1],
  'x-dead-letter-routing-key': ['without-exchange'],
  'x-single-active-consumer': ['true', 1],
}

/** Every method that names an exchange. */
const useExchange = (name: string): Step[] =>
  each(
    declare(),
    ['ExchangeDeclare', { exchange }],
    ['ExchangeDeclare', { exchange: name, passive: true }],
    ...['Bind', 'Unbind'].flatMap((verb): Command[] => [
      [`Queue${verb}`, { queue, exchange: name }],
      [`Exchange${verb}`, { source: name, destination: exchange }],
      [`Exchange${verb}`, { source: exchange, destination: name }],
    ]),
    publish('a', {}, { exchange: name, mandatory: true }),
    ['ExchangeDelete', { exchange: name }],
    ['ExchangeDeclare', { exchange: name, durable: true }],
    ['ExchangeDeclare', { exchange: name, type: 'fanout' }],
  )

/** Every method that names a queue. */
const useQueue = (name: string): Command[] =>
  ['QueueDeclare', 'QueueBind', 'QueueUnbind', 'BasicGet', 'QueuePurge', 'BasicConsume', 'QueueDelete'].map((method) => [
    method,
    { queue: name, exchange: 'amq.direct', passive: true },
  ])

export const SCRIPTS: Readonly<Record<string, readonly Step[]>> = {
  'invalid queue arguments': Object.entries(INVALID_ARGUMENTS).flatMap(([name, values]) =>
    values.map((value) => pipelined(declare({ [name]: value }), remove)),
  ),
  'equivalent queues': each(
    declare({ 'x-max-length': 5 }),
    declare({ 'x-max-length': { '!': 'int64', value: 5 } }),
    ...[{ 'x-queue-type': 'classic' }, QUORUM, { colour: 'red' }, { 'x-custom': 1 }, { 'x-queue-mode': 'lazy' }].map((more) =>
      declare({ 'x-max-length': 5, ...more }),
    ),
    declare({ 'x-max-length': 6 }),
    declare(),
  ),
  'equivalent exchanges': each(
    ...[{}, { arguments: { colour: 'red' } }, { arguments: { 'alternate-exchange': 1 } }, { type: 'topic' }, { type: 'no-such-type' }].map(
      (fields): Command => ['ExchangeDeclare', { exchange, ...fields }],
    ),
  ),
  'a consistent-hash exchange': each(
    declare(),
    ...[{ 'hash-header': 'h', 'hash-property': 'message_id' }, { 'hash-property': 'app_id' }, {}].map(
      (args): Command => ['ExchangeDeclare', { exchange, type: 'x-consistent-hash', arguments: args }],
    ),
    publish('no binding', {}, { exchange, mandatory: true }),
    ...['', 'a', '1.5', '0', '-1', '+2', '3'].map((routingKey): Command => ['QueueBind', { queue, exchange, routingKey }]),
    publish('once', {}, { exchange, mandatory: true }),
    get,
    get,
  ),
  "keys that start with '$'": ['$SYS.a', '$robustmq-internal.a', '$share.g.a', '$'].flatMap((routingKey) =>
    each(
      declare(),
      publish('unbound', {}, { exchange: 'amq.topic', routingKey, mandatory: true }),
      ['QueueBind', { queue, exchange: 'amq.topic', routingKey }],
      publish('bound', {}, { exchange: 'amq.topic', routingKey, mandatory: true }),
      get,
      remove,
    ),
  ),
  'the default exchange': useExchange(''),
  'a predeclared exchange': useExchange('amq.direct'),
  'a reserved exchange name': useExchange('amq.mine'),
  'a missing exchange': useExchange('~missing'),
  'a missing queue': each(...useQueue('~missing')),
  'an empty queue name before any declaration': each(...useQueue('').slice(1)),
  'a generated queue name': each(declare({}, { queue: '', exclusive: true }), ...useQueue('').slice(1)),
  'an empty queue name and binding key': each(
    declare(),
    ['QueueBind', { exchange: 'amq.direct' }],
    publish('a', {}, { exchange: 'amq.direct' }),
    ['BasicGet'],
  ),
  'an exclusive queue of another connection': [
    ...each(declare({}, { exclusive: true })),
    ...by(1, publish('a'), declare(), ...useQueue(queue)),
    ...each(['QueueBind', { queue, exchange: 'amq.direct' }]),
    ...by(1, ['QueueUnbind', { queue, exchange: 'amq.direct' }]),
    ...each(get, ['ConnectionClose', CLOSE]),
  ],
  'unusual queue names': ['amq.mine', '~a/+/#', '~ é\0%', '~line\r\nbreak', `~${'n'.repeat(230)}`].flatMap((name) =>
    each(
      declare({}, { queue: name }),
      publish('a', {}, { routingKey: name }),
      ['BasicGet', { queue: name }],
      ['QueueDelete', { queue: name }],
      ['QueuePurge', { queue: name }],
    ),
  ),
  'invalid binding arguments': each(
    declare(),
    ...['some', 1].map((match): Command => ['QueueBind', { queue, exchange: 'amq.headers', arguments: { 'x-match': match } }]),
  ),
  'invalid properties': each(
    declare(),
    ...['', 'soon', '-1', '1.5', ' 1', '999999999999'].map((expiration) => publish('a', { expiration })),
    publish('b', { userId: 'somebody' }),
    publish('c', { headers: { CC: 'key' } }),
    publish('d', { headers: { BCC: [1] } }),
    consume(),
  ),
  'unimplemented options': each(
    declare(),
    publish('a', {}, { immediate: true }),
    ['BasicQos', { prefetchSize: 1 }],
    ['BasicRecover', { requeue: false }],
    ['ChannelFlow', { active: false }],
  ),
  'legacy methods': each(
    ['AccessRequest'],
    declare(),
    publish('a'),
    get,
    ['BasicRecoverAsync', { requeue: true }],
    consume({ noLocal: true }),
  ),
  'channel modes': each(
    ['TxCommit'],
    ['TxRollback'],
    ['TxSelect'],
    ['TxSelect'],
    ['ConfirmSelect'],
    ['ConfirmSelect'],
    ['ConfirmSelect'],
    ['TxSelect'],
    ['ChannelOpen'],
  ),
  'consumer tags and arguments': each(
    declare(),
    cancel,
    consume({ consumerTag: '' }),
    consume(),
    consume(),
    consume({ arguments: { 'x-priority': 'high' } }),
  ),
  'delivery tags': each(
    declare(),
    ...burst,
    ...[{ deliveryTag: 0 }, { deliveryTag: 9, multiple: true }, { deliveryTag: 0, multiple: true }].flatMap((fields): Command[] => [
      get,
      get,
      ['BasicAck', fields],
    ]),
    ['BasicAck', { deliveryTag: 0, multiple: true }],
    ['BasicAck', { deliveryTag: 1, multiple: true }],
    consume({ noAck: true }),
    ['BasicAck', { deliveryTag: 1 }],
  ),
  'methods without replies': [
    pipelined(
      declare({}, { nowait: true }),
      ['ExchangeDeclare', { exchange, nowait: true }],
      ['QueueBind', { exchange, nowait: true }],
      ['ConfirmSelect', { nowait: true }],
      publish('a', {}, { exchange }),
      consume({ nowait: true }),
    ),
    pipelined(
      ...['BasicCancel', 'QueuePurge', 'QueueDelete', 'ExchangeDelete'].map(
        (method): Command => [method, { queue, exchange, consumerTag: 'consumer', nowait: true }],
      ),
    ),
  ],
  'pipelined publishes and requests': [
    pipelined(declare(), ...burst, get, ['BasicReject', { deliveryTag: 1 }], get, ['QueuePurge']),
    pipelined(...burst, ['BasicAck', { deliveryTag: 2 }], close),
    pipelined(...burst, ['ConnectionClose', CLOSE]),
    pipelined(...burst, remove, declare(), get),
  ],
  'a burst into a short queue with a consumer': ['drop-head', 'reject-publish'].flatMap((overflow) => [
    ...by(1, remove, declare({ 'x-max-length': 1, 'x-overflow': overflow }), prefetch(2), consume()),
    pipelined(...burst),
    ...each(get),
  ]),
  'prefetch in a transaction': each(
    declare(),
    ...burst,
    ['TxSelect'],
    prefetch(1),
    consume(),
    ...['TxRollback', 'TxCommit'].flatMap((end): Command[] => [['BasicAck', { deliveryTag: 1 }], [end]]),
  ),
  'round robin': [...each(declare(), consume()), ...by(1, consume()), ...by(2, consume(), ...burst), pipelined(...burst)],
  'a single active consumer': [
    ...each(declare({ 'x-single-active-consumer': true }), prefetch(1), consume()),
    ...by(1, consume(), ...burst),
    ...by(2, consume({ exclusive: true })),
    ...each(cancel, close),
  ],
  'expiry without a consumer': [
    ...watchDeadLetters,
    ...each(declare(DEAD_LETTERS), publish('a', { expiration: '0' }), consume(), publish('b', { expiration: '0' })),
  ],
  'dead letters with their own routing keys': [
    ...watchDeadLetters,
    ...each(
      ['ExchangeDeclare', { exchange }],
      ['QueueBind', { queue: '~dead', exchange, routingKey: 'copy' }],
      declare({ 'x-dead-letter-exchange': exchange, 'x-max-length': 0 }),
    ),
    ...each(publish('a'), publish('b', { headers: { CC: ['copy'] } }), publish('c', { headers: { BCC: ['copy'] } })),
  ],
  'a dead-letter cycle': each(
    declare({ 'x-dead-letter-exchange': '', 'x-max-length': 1 }),
    ...burst,
    get,
    ['BasicReject', { deliveryTag: 1, requeue: false }],
    get,
  ),
  'amq.topic': each(
    declare(),
    ['QueueBind', { queue, exchange: 'amq.topic', routingKey: '~.#' }],
    ['QueueBind', { queue, exchange: 'amq.topic', routingKey: '~.*' }],
    ['ConfirmSelect'],
    consume(),
    ...['~', '~.a', '~.a/b.c', '~..', '~.+.#', '~unbound'].map((routingKey) =>
      publish('a', { headers: { size: 1 }, type: 'order' }, { exchange: 'amq.topic', routingKey, mandatory: true }),
    ),
  ),
  'direct reply-to': each(
    declare(),
    publish('a', { replyTo: REPLY_TO }),
    consume({ queue: REPLY_TO }),
    consume({ queue: REPLY_TO, noAck: true }),
    consume({ queue: REPLY_TO, noAck: true, consumerTag: 'second' }),
    declare({}, { queue: REPLY_TO, passive: true }),
    ['BasicGet', { queue: REPLY_TO }],
  ),
  'a quorum queue with a delivery limit': [
    ...watchDeadLetters,
    ...each(
      declare({ ...QUORUM, ...DEAD_LETTERS, 'x-delivery-limit': 2 }),
      ['ConfirmSelect'],
      publish('a'),
      consume(),
      close,
      consume(),
      close,
      consume(),
      close,
    ),
  ],
  'requeueing in a quorum queue': each(
    declare(QUORUM),
    ['ConfirmSelect'],
    ...burst,
    prefetch(1),
    consume(),
    ['BasicReject', { deliveryTag: 1 }],
    ['BasicAck', { deliveryTag: 2 }],
    ['BasicGet', { queue, noAck: true }],
    remove,
  ),
  'a stream': [
    ...each(declare(STREAM), ['ConfirmSelect'], consume(), prefetch(2), consume({ noAck: true }), get, ['QueuePurge', { queue }]),
    ...each(declare(STREAM, { queue: '~other', autoDelete: true })),
  ],
}
