// SPDX-License-Identifier: Apache-2.0
// Topology, routing and dead-lettering on split roles. One broker declares, another publishes, and an engine without an [amqp] section
// forwards the dead letters.
import assert from 'node:assert/strict'
import type { Socket } from 'node:net'
import { test } from 'node:test'
import type { ConfirmChannel, GetMessage, Options } from 'amqplib'
import { eventually, until } from '../eventually.ts'
import { connectAmqp, openChannel, startAmqpSplit } from './amqp-nodes.ts'

test('AMQP topology on split roles', async (context) => {
  const { brokers, nodes } = await startAmqpSplit(context, {}, { founders: ['meta'], joiners: ['engine'] })
  const [first, second] = await Promise.all([connectAmqp(brokers[0]), connectAmqp(brokers[1])])
  const [channel, publisher] = await Promise.all([openChannel(first), openChannel(second)])

  /** Resolves with whether the message was confirmed. */
  const publish = (exchange: string, key: string, body: string, options: Options.Publish = {}): Promise<boolean> =>
    new Promise((resolve) => void publisher.publish(exchange, key, Buffer.from(body), options, (error) => resolve(error === null)))
  const next = (queue: string): Promise<GetMessage> => until(() => channel.get(queue), { timeoutMs: 30_000, what: `a message in ${queue}` })
  const drain = async (queue: string): Promise<readonly string[]> => {
    const message = await channel.get(queue, { noAck: true })
    return message === false ? [] : [message.content.toString(), ...(await drain(queue))]
  }
  const bound = async (exchange: string, key: string, table: object = {}): Promise<string> => {
    const { queue } = await channel.assertQueue('', { exclusive: true })
    await channel.bindQueue(queue, exchange, key, table)
    return queue
  }
  const refuses = async (call: (other: ConfirmChannel) => Promise<unknown>, text: string): Promise<void> =>
    assert.rejects(call(await openChannel(second)), ({ message }: Error) => message.includes(text))
  const into = (queue: string) => ({ deadLetterExchange: '', deadLetterRoutingKey: queue })
  const historyOf = ({ properties }: GetMessage) => properties.headers?.['x-death']?.map(({ time: _, ...entry }) => entry)

  await context.test("invalid and inequivalent declarations get RabbitMQ's reply texts", async () => {
    await channel.assertQueue('q', { messageTtl: 1000, arguments: { custom: 1 } })
    await publisher.assertQueue('q', { arguments: { 'x-message-ttl': { '!': 'long', value: 1000 }, 'x-queue-type': 'classic' } })
    await channel.assertExchange('x', 'direct')
    const quorum = { 'x-queue-type': 'quorum' }
    for (const [name, options, text] of [
      ['q', {}, "received none but current is the value '1000' of type 'short'"],
      ['q', { messageTtl: 5 }, "received '5' but current is '1000'"],
      ['q', { durable: false }, "inequivalent arg 'durable' for queue 'q'"],
      ['q', { messageTtl: 1000, arguments: quorum }, "received 'quorum' but current is 'classic'"],
      ['q', { exclusive: true }, 'RESOURCE_LOCKED - cannot obtain exclusive access'],
      ['amq.q', {}, "ACCESS_REFUSED - queue name 'amq.q' contains reserved prefix"],
      ['new', { expires: 0 }, '{value_zero,0}'],
      ['new', { maxLength: -1 }, '{value_negative,-1}'],
      ['new', { maxPriority: 256 }, '{max_value_exceeded,256}'],
      ['new', { arguments: { 'x-message-ttl': '5' } }, 'expected integer, got longstr'],
      ['new', { arguments: { 'x-overflow': 'never' } }, 'invalid_overflow'],
      ['new', { deadLetterRoutingKey: 'k' }, 'routing_key_but_no_dlx_defined'],
      ['new', { arguments: { 'x-dead-letter-exchange': 1 } }, "invalid type 'byte' for arg 'x-dead-letter-exchange'"],
      ['new', { maxPriority: 5, arguments: quorum }, 'of queue type rabbit_quorum_queue'],
      ['new', { durable: false, arguments: quorum }, "invalid property 'non-durable'"],
    ] as const)
      await refuses((other) => other.assertQueue(name, options), text)
    await refuses((other) => other.assertExchange('x', 'topic'), "received 'topic' but current is 'direct'")
    await refuses((other) => other.assertExchange('new', 'round-robin'), "PRECONDITION_FAILED - unknown exchange type 'round-robin'")
    await refuses((other) => other.deleteExchange('amq.topic'), 'ACCESS_REFUSED - deletion of system exchange')
    await refuses((other) => other.bindQueue('q', '', 'k'), 'operation not permitted on the default exchange')
    await refuses((other) => other.bindQueue('none', 'x', 'k'), "NOT_FOUND - no queue 'none'")
    await refuses((other) => other.bindQueue('q', 'amq.match', '', { 'x-match': 'some' }), 'Invalid x-match field value <<"some">>')
    await channel.unbindQueue('none', 'x', 'k')
    await channel.deleteExchange('none')
    assert.deepEqual(await channel.deleteQueue('none'), { messageCount: 0 })
  })

  for (const options of [{ exclusive: true }, { autoDelete: true }])
    await context.test(
      `a client that reconnects at once, to either broker, declares its ${Object.keys(options)} queue and its exchange again`,
      async () => {
        let previous = await connectAmqp(brokers[0])
        for (let round = 0; round < 20; round++) {
          const [connection, received] = [await connectAmqp(brokers[round % 4 < 2 ? 0 : 1]), [] as string[]]
          const own = await openChannel(connection)
          // The broker has seen the socket close by the time it answers a later request.
          const { stream } = previous.connection as unknown as { stream: Socket }
          stream.destroy(new Error('lost'))
          await own.prefetch(1)
          await own.assertExchange('temporary', 'direct', { autoDelete: true })
          await own.assertQueue('temporary', options)
          await own.bindQueue('temporary', 'temporary', 'k')
          await own.consume('temporary', (message) => received.push(String(message?.content)), { noAck: true })
          await publish('temporary', 'k', `${round}`)
          await eventually(() => assert.deepEqual(received, [`${round}`]))
          previous = connection
        }
        await previous.close()
      },
    )

  await context.test('bind-ok and unbind-ok are in effect on the other broker', async () => {
    const queue = await bound('amq.direct', 'other')
    for (let round = 0; round < 10; round++) {
      await channel.bindQueue(queue, 'amq.direct', 'k', { a: 1, b: 2 })
      await publish('amq.direct', 'k', 'bound')
      await channel.unbindQueue(queue, 'amq.direct', 'k', { b: 2, a: 1 })
      await publish('amq.direct', 'k', 'unbound')
      assert.deepEqual(await drain(queue), ['bound'])
    }
  })

  await context.test('a headers exchange supports the four kinds of x-match', async () => {
    const cases = [
      [{ a: 1, b: 's', 'x-c': true }, ['ab', 'abc']],
      [{ 'x-match': 'any', a: 1, 'x-c': true }, ['a', 'ab', 'abc']],
      [{ 'x-match': 'all-with-x', a: 1, 'x-c': true }, ['abc']],
      [{ 'x-match': 'any-with-x', b: 's', 'x-c': true }, ['ab', 'abc', 'c']],
      [{ a: null }, ['a', 'ab', 'abc', 'string']],
      [{}, ['a', 'ab', 'abc', 'c', 'string', 'none']],
      [{ 'x-match': 'any' }, []],
    ] as const
    const queues = await Promise.all(cases.map(([table]) => bound('amq.headers', '', table)))
    const ab = { a: 1, b: 's' }
    const messages = {
      a: { a: { '!': 'long', value: 1 } },
      ab,
      abc: { ...ab, 'x-c': true },
      c: { 'x-c': true },
      string: { a: '1' },
      none: {},
    }
    for (const [body, headers] of Object.entries(messages)) await publish('amq.headers', '', body, { headers })
    assert.deepEqual(
      await Promise.all(queues.map(drain)),
      cases.map(([, expected]) => expected),
    )
  })

  await context.test('cycles of exchanges deliver once, and unmatched messages reach the alternate exchange', async () => {
    await channel.assertExchange('outer', 'topic', { alternateExchange: 'rest' })
    await channel.assertExchange('inner', 'fanout', { internal: true })
    await channel.assertExchange('rest', 'direct', { alternateExchange: 'outer' })
    await channel.bindExchange('inner', 'outer', '#.eu.*')
    await channel.bindExchange('outer', 'inner', '')
    const [matched, rest] = [await bound('inner', ''), await bound('rest', 'us')]
    await channel.bindQueue(matched, 'outer', 'eu.#')
    for (const key of ['eu.de', 'a.b.eu.fr', 'us', 'lost']) assert.ok(await publish('outer', key, key))
    assert.deepEqual([await drain(matched), await drain(rest)], [['eu.de', 'a.b.eu.fr'], ['us']])
    const publishToInner = (other: ConfirmChannel) =>
      new Promise((_, reject) => other.on('error', reject).publish('inner', '', Buffer.of()))
    await refuses(publishToInner, "ACCESS_REFUSED - cannot publish to internal exchange 'inner'")
  })

  await context.test('CC and BCC route a message and its dead letter, and BCC stays hidden', async () => {
    await channel.assertQueue('to', { deadLetterExchange: 'x' })
    await channel.assertQueue('bcc')
    const dead = await bound('x', 'bcc')
    await publish('', 'to', 'm', { CC: ['to', 'cc'], BCC: ['bcc'] })
    const { fields, properties } = await next('bcc')
    assert.deepEqual([fields.routingKey, fields.messageCount, properties.headers], ['to', 0, { CC: ['to', 'cc'] }])
    channel.reject(await next('to'), false)
    assert.deepEqual(historyOf(await next(dead))?.[0]?.['routing-keys'], ['to', 'to', 'cc'])
  })

  await context.test("a retry loop counts its deaths, and ignores the publisher's x-death", async () => {
    await channel.assertQueue('work', into('wait'))
    await channel.assertQueue('wait', { ...into('work'), messageTtl: 1 })
    const headers = { 'x-death': [{ queue: 'work', reason: 'rejected', count: 7 }] }
    await publish('', 'work', 'm', { headers, expiration: 600_000, messageId: 'id' })
    for (let round = 0; round < 3; round++) channel.reject(await next('work'), false)
    const message = await next('work')
    assert.deepEqual(historyOf(message), [
      { count: 3, reason: 'expired', queue: 'wait', exchange: '', 'routing-keys': ['wait'] },
      { count: 3, reason: 'rejected', queue: 'work', exchange: '', 'routing-keys': ['work'], 'original-expiration': '600000' },
    ])
    const { expiration, messageId, headers: { 'x-death': _, ...companions } = {} } = message.properties
    assert.deepEqual([expiration, messageId], [undefined, 'id'])
    assert.deepEqual(companions, {
      'x-first-death-exchange': '',
      'x-first-death-queue': 'work',
      'x-first-death-reason': 'rejected',
      'x-last-death-exchange': '',
      'x-last-death-queue': 'wait',
      'x-last-death-reason': 'expired',
    })
  })

  await context.test('a queue that is its own dead-letter target gets back only what was rejected', async () => {
    await channel.assertExchange('loop', 'fanout')
    await channel.assertQueue('self', { deadLetterExchange: 'loop', maxLength: 1 })
    await channel.bindQueue('self', 'loop', '')
    const observer = await bound('loop', '')
    for (const body of ['dropped', 'rejected']) await publish('', 'self', body)
    assert.equal(historyOf(await next(observer))?.[0]?.reason, 'maxlen')
    channel.reject(await next('self'), false)
    assert.deepEqual([String((await next('self')).content), String((await next(observer)).content)], ['rejected', 'rejected'])
  })

  await context.test('reject-publish-dlx refuses a message and dead-letters it', async () => {
    await channel.assertQueue('refused')
    await channel.assertQueue('small', { ...into('refused'), maxLength: 1, arguments: { 'x-overflow': 'reject-publish-dlx' } })
    assert.deepEqual([await publish('', 'small', '1'), await publish('', 'small', '2')], [true, false])
    const message = await next('refused')
    assert.deepEqual([String(message.content), historyOf(message)?.[0]?.reason, await drain('small')], ['2', 'maxlen', ['1']])
  })

  await context.test('a message rejected just before its temporary queue is deleted is still dead-lettered', async () => {
    await channel.assertQueue('rescued')
    for (const options of [{ exclusive: true }, { autoDelete: true }]) {
      const connection = await connectAmqp(brokers[0])
      const consumer = await openChannel(connection)
      const { queue } = await consumer.assertQueue('', { ...into('rescued'), ...options })
      await publish('', queue, queue)
      await new Promise((resolve) => void consumer.consume(queue, (message) => resolve(message && consumer.reject(message, false))))
      await consumer.close()
      await connection.close()
      assert.equal(String((await next('rescued')).content), queue)
    }
  })

  await context.test('conditional deletions, auto-delete and x-expires', async () => {
    await channel.assertExchange('top', 'fanout', { autoDelete: true })
    await channel.assertExchange('middle', 'fanout', { autoDelete: true })
    await channel.assertQueue('auto', { autoDelete: true })
    await channel.bindExchange('middle', 'top', '')
    await channel.bindQueue('auto', 'middle', '')
    await publish('top', '', 'm')
    await refuses((other) => other.deleteQueue('auto', { ifEmpty: true }), 'not empty')
    await refuses((other) => other.deleteExchange('top', { ifUnused: true }), 'in use')
    const { consumerTag } = await channel.consume('auto', () => undefined)
    await refuses((other) => other.deleteQueue('auto', { ifUnused: true }), 'in use')
    await channel.cancel(consumerTag)
    await refuses((other) => other.checkQueue('auto'), 'NOT_FOUND')
    await eventually(() => refuses((other) => other.checkExchange('top'), 'NOT_FOUND'))
    await channel.assertQueue('idle', { expires: 1 })
    await eventually(() => refuses((other) => other.bindQueue('idle', 'x', ''), 'NOT_FOUND'))
  })

  await context.test('a requeued poison message moves to the back of a quorum queue, and is kept', async () => {
    for (const [limit, deliveries] of [
      [{}, 21],
      [{ 'x-delivery-limit': -1 }, 1],
    ] as const) {
      const { queue } = await channel.assertQueue(`poisoned-${deliveries}`, { arguments: { 'x-queue-type': 'quorum', ...limit } })
      for (const body of ['bad', 'good']) await publish('', queue, body)
      for (let left = deliveries; left > 0; left--) {
        const message = (await channel.get(queue)) || assert.fail('the queue is empty')
        assert.equal(String(message.content), 'bad')
        channel.reject(message, true)
      }
      assert.deepEqual(await drain(queue), ['good', 'bad'])
    }
  })

  await context.test('at-least-once dead letters wait for a missing and then full target, across a crash of the engine', async () => {
    const strategy = { 'x-queue-type': 'quorum', 'x-dead-letter-strategy': 'at-least-once', 'x-overflow': 'reject-publish' }
    await channel.assertQueue('safe', { ...into('late'), messageTtl: 0, arguments: strategy })
    for (const body of ['1', '2', '3']) await publish('', 'safe', body)
    const engine = nodes[1]!
    await engine.process.untilWritten('holding dead letters: the dead-letter exchange is missing or has no route')
    await channel.assertQueue('late', { maxLength: 2, arguments: { 'x-overflow': 'reject-publish' } })
    await engine.process.untilWritten('holding dead letters: a target queue is full')
    await engine.process.kill()
    await engine.restart()
    for (const body of ['1', '2', '3']) assert.equal(String((await next('late')).content), body)
    assert.deepEqual(await drain('late'), [])
  })

  await context.test('an exclusive queue is deleted when its connection closes or its broker dies', async () => {
    const owner = await connectAmqp(brokers[0])
    await (await openChannel(owner)).assertQueue('mine', { exclusive: true })
    await refuses((other) => other.deleteQueue('mine'), 'RESOURCE_LOCKED')
    await owner.close()
    await refuses((other) => other.checkQueue('mine'), 'NOT_FOUND')
    await channel.assertQueue('mine', { exclusive: true })
    await channel.assertExchange('events', 'fanout', { autoDelete: true })
    await channel.bindQueue('mine', 'events', '')
    await publish('events', '', 'm')
    await brokers[0].process.kill()
    await eventually(() => refuses((other) => other.checkExchange('events'), 'NOT_FOUND'), { intervalMs: 250 })
    assert.equal((await publisher.assertQueue('mine', { exclusive: true })).messageCount, 0)
  })
})
