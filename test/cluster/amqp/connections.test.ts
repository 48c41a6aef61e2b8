// SPDX-License-Identifier: Apache-2.0
// Connections and channels on one node: framing errors, flow control, transactions and closing.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect } from 'node:net'
import { test } from 'node:test'
import type { Channel, Message } from 'amqplib'
import { EMPTY_TABLE, type FieldTable, stringField } from '../../../src/protocol/amqp/codec/field-table.ts'
import { FRAME_BODY, FRAME_HEARTBEAT, FRAME_METHOD, PROTOCOL_HEADER } from '../../../src/protocol/amqp/codec/frame.ts'
import { encodeProperties } from '../../../src/protocol/amqp/codec/properties.ts'
import { eventually, until } from '../eventually.ts'
import { metric, untilMetric } from '../process-figures.ts'
import { connectAmqp, openChannel, startAmqpNode } from './amqp-nodes.ts'
import { FrameClient, frame, headerFrame, methodFrame, openFrame, publishFrame } from './frame-client.ts'

const MIB = 1024 * 1024
const BODY = Buffer.from('body')
const CLOSE = { replyCode: 200, replyText: '', classId: 0, methodId: 0 }
const QUEUE_OPTIONS = { ticket: 0, exclusive: false, nowait: false, arguments: EMPTY_TABLE }

const nested = (depth: number): FieldTable => (depth === 1 ? EMPTY_TABLE : new Map([['t', { type: 'table', value: nested(depth - 1) }]]))
const declareFrame = (queue: string, table: FieldTable = EMPTY_TABLE): Buffer =>
  methodFrame(1, { name: 'queue.declare', ...QUEUE_OPTIONS, queue, passive: false, durable: true, autoDelete: false, arguments: table })
const messageFrames = (queue: string, exchange = ''): Buffer =>
  Buffer.concat([publishFrame(queue, exchange), headerFrame(BODY.length), frame(FRAME_BODY, 1, BODY)])

const VIOLATIONS: readonly (readonly [what: string, code: number, ...frames: Buffer[]])[] = [
  ['a frame of 4 GiB', 501, Buffer.from('010001ffffffff', 'hex')],
  ['a wrong end marker', 501, Buffer.from('0800000000000000', 'hex')],
  ['an unknown frame type', 501, frame(9, 1, BODY)],
  ['an empty method frame', 501, frame(FRAME_METHOD, 1, Buffer.alloc(0))],
  ['truncated arguments', 501, frame(FRAME_METHOD, 1, Buffer.from('0032000a00', 'hex'))],
  ['a name that is not UTF-8', 501, declareFrame('\udcff')],
  ['deeply nested arguments', 501, declareFrame('q', nested(65))],
  ['deeply nested headers', 501, publishFrame('q'), headerFrame(0, encodeProperties({ headers: nested(65) }))],
  ['headers longer than their frame', 501, publishFrame('q'), headerFrame(0, Buffer.from('2000ffffffff', 'hex'))],
  ['a body longer than announced', 501, publishFrame('q'), headerFrame(1), frame(FRAME_BODY, 1, BODY)],
  ['a method that only servers send', 503, methodFrame(1, { name: 'basic.qos-ok' })],
  ['a second channel.open', 504, openFrame(1)],
  ['a channel that is not open', 504, methodFrame(2, { name: 'tx.select' })],
  ['a channel method on channel 0', 504, openFrame(0)],
  ['a body without a publish', 505, frame(FRAME_BODY, 1, BODY)],
  ['a method within a message', 505, publishFrame('q'), publishFrame('q')],
  ['a heartbeat on a channel', 505, frame(FRAME_HEARTBEAT, 1, Buffer.alloc(0))],
  ['channel.flow', 540, methodFrame(1, { name: 'channel.flow', active: false })],
]

async function collect(channel: Channel, queue: string): Promise<Message[]> {
  const messages: Message[] = []
  await channel.consume(queue, (message) => message && messages.push(message))
  return messages
}

test('AMQP connections', async (context) => {
  const node = await startAmqpNode(context, { config: '' })
  const bystander = await connectAmqp(node)
  const control = await openChannel(bystander)
  const depthOf = async (queue: string): Promise<number> => (await control.checkQueue(queue)).messageCount
  const fill = async (queue: string, count: number, body = BODY): Promise<void> => {
    await control.assertQueue(queue)
    for (let index = 0; index < count; index++) control.sendToQueue(queue, body)
    await control.waitForConfirms()
  }
  const openClient = (): Promise<FrameClient> => FrameClient.open(context, node.amqpPort)
  const silent = await FrameClient.open(context, node.amqpPort, { heartbeat: 1 })

  await context.test('a protocol violation closes the connection with its reply code', async () => {
    for (const [what, code, ...frames] of VIOLATIONS) {
      const client = await openClient()
      client.send(...frames)
      assert.equal((await client.expect('connection.close')).replyCode, code, what)
    }
  })

  await context.test('another protocol gets our header, and the log names the cause', async () => {
    const [reply] = await once(connect(node.amqpPort, '127.0.0.1').end('AMQP\x03\x01\x00\x00'), 'data')
    assert.deepEqual(reply, PROTOCOL_HEADER)
    await node.process.untilWritten('only 0-9-1 is supported')
  })

  await context.test('an oversized message is refused by its header, and the channel can be reopened', async () => {
    const client = await openClient()
    client.send(publishFrame('q'), headerFrame(2 ** 40))
    const { replyCode, classId, methodId } = await client.expect('channel.close')
    assert.deepEqual([replyCode, classId, methodId], [406, 60, 40])
    client.send(frame(FRAME_BODY, 1, BODY), methodFrame(1, { name: 'channel.close-ok' }), openFrame(1))
    await client.expect('channel.open-ok')
  })

  await context.test('earlier messages are confirmed before a channel error, and later ones are ignored', async () => {
    const client = await openClient()
    const messages = [messageFrames('error'), messageFrames('error'), messageFrames('', 'missing'), messageFrames('error')]
    client.send(methodFrame(1, { name: 'confirm.select', nowait: true }), declareFrame('error'), ...messages)
    client.send(methodFrame(1, { name: 'channel.close', ...CLOSE }))
    await client.expect('queue.declare-ok')
    assert.deepEqual(await client.expect('basic.ack'), { name: 'basic.ack', deliveryTag: 2, multiple: true })
    assert.equal((await client.expect('channel.close')).replyCode, 404)
    await client.expect('channel.close-ok')
    assert.equal(await depthOf('error'), 2)
  })

  await context.test('a client that disconnects right after a burst loses nothing', async () => {
    await control.assertQueue('burst')
    const client = await openClient()
    client.socket.end(Buffer.concat([declareFrame('burst'), ...Array<Buffer>(20_000).fill(messageFrames('burst'))]))
    await until(() => client.socket.destroyed)
    assert.equal(await depthOf('burst'), 20_000)
  })

  await context.test('the largest messages pass interleaved through the smallest frames', async () => {
    const connection = await connectAmqp({ url: `${node.url}?frameMax=4096` })
    await Promise.all(
      ['large-a', 'large-b'].map(async (queue) => {
        const body = Buffer.alloc(16 * MIB, `${queue}.,;-`)
        const channel = await openChannel(connection)
        await channel.assertQueue(queue)
        channel.sendToQueue(queue, body)
        await channel.waitForConfirms()
        const message = await channel.get(queue, { noAck: true })
        assert.ok(message !== false && message.content.equals(body))
      }),
    )
    assert.equal(await metric(node.process, 'robustmq_amqp_input_bytes'), 0)
  })

  await context.test('a client that reserves memory and stalls is evicted when others need it', async () => {
    const announce = async (count: number): Promise<FrameClient> => {
      const client = await openClient()
      const channels = Array.from({ length: count }, (_, index) => index + 2)
      client.send(
        ...channels.flatMap((number) => [openFrame(number), publishFrame('q', '', number), headerFrame(16 * MIB, undefined, number)]),
      )
      return client
    }
    const isEvicted = ({ methods }: FrameClient): boolean => methods.some((method) => 'replyCode' in method && method.replyCode === 506)
    const greedy = await announce(17)
    await until(() => isEvicted(greedy))
    const stalled = [await announce(6), await announce(6), await announce(6)]
    await fill('waiting', 1, Buffer.alloc(MIB))
    await until(() => stalled.some(isEvicted))
    for (const client of stalled) client.socket.destroy()
    await untilMetric(node.process, 'robustmq_amqp_input_bytes', (bytes) => bytes === 0)
  })

  await context.test('a consumer that does not read leaves the backlog in its queue', async () => {
    await fill('slow', 400, Buffer.alloc(128 * 1024))
    const client = await openClient()
    client.socket.pause()
    client.send(methodFrame(1, { name: 'basic.consume', ...QUEUE_OPTIONS, queue: 'slow', consumerTag: '', noAck: true, noLocal: false }))
    let previous = 400
    const left = await until(async () => {
      const [before, now] = [previous, await depthOf('slow')]
      previous = now
      return now < 400 && now === before && { now }
    })
    assert.ok(left.now > 150, `${left.now} left`)
    client.socket.resume()
    await until(() => client.methods.length === 401)
  })

  await context.test("a consumer keeps its prefetch limit, and the channel's limit changes at once", async () => {
    await fill('prefetch', 10)
    const channel = await openChannel(bystander)
    await channel.prefetch(5)
    await channel.prefetch(2, true)
    const messages = await collect(channel, 'prefetch')
    const expectDelivered = async (count: number): Promise<void> => {
      await until(() => messages.length >= count)
      assert.equal(await depthOf('prefetch'), 10 - count)
    }
    await expectDelivered(2)
    await channel.prefetch(4, true)
    await expectDelivered(4)
    await channel.prefetch(2, true)
    channel.ack(messages[2] as Message, true)
    await expectDelivered(5)
    await channel.prefetch(9)
    await expectDelivered(8)
    await channel.close()
    assert.equal(await depthOf('prefetch'), 7)
  })

  await context.test('a message that is not acknowledged in time closes its channel, and is requeued', async () => {
    const hold = async (queue: string, queueMs: number, consumerMs?: number): Promise<string> => {
      await control.assertQueue(queue, { arguments: { 'x-consumer-timeout': queueMs } })
      control.sendToQueue(queue, BODY)
      const channel = await openChannel(bystander)
      const failure = once(channel, 'error')
      await channel.consume(queue, () => {}, { arguments: consumerMs === undefined ? {} : { 'x-consumer-timeout': consumerMs } })
      const [{ message }] = await failure
      await until(async () => (await depthOf(queue)) === 1)
      return message
    }
    const [ofQueue, ofConsumer] = await Promise.all([hold('late', 500), hold('later', 3_600_000, 700)])
    assert.match(ofQueue, /406.*delivery acknowledgement on channel \d+ timed out. Timeout value used: 500 ms/)
    assert.match(ofConsumer, /Timeout value used: 700 ms/)
  })

  await context.test('each of two threads that close a channel gets its reply', async () => {
    const client = await openClient()
    const close = methodFrame(1, { name: 'channel.close', ...CLOSE })
    client.send(close, close)
    await client.expect('channel.close-ok')
    await client.expect('channel.close-ok')
  })

  await context.test("the largest headers are omitted if they do not fit into the consumer's frames", async () => {
    await control.assertQueue('headers')
    const headers = { small: 1, large: 'x'.repeat(3000), largest: 'y'.repeat(3001) }
    control.sendToQueue('headers', BODY, { headers, messageId: 'id' })
    await control.waitForConfirms()
    const connection = await connectAmqp({ url: `${node.url}?frameMax=4096` })
    const message = await (await openChannel(connection)).get('headers')
    await connection.close()
    assert.ok(message)
    assert.deepEqual(message.properties.headers, { small: 1, large: headers.large, 'x-omitted-headers': 1 })
    assert.deepEqual([message.properties.messageId, message.content], ['id', BODY])
    assert.deepEqual(((await control.get('headers', { noAck: true })) as Message).properties.headers, headers)
  })

  await context.test('a transaction holds back publishes and acknowledgements', async () => {
    await fill('tx', 1)
    const client = await openClient()
    const ack = methodFrame(1, { name: 'basic.ack', deliveryTag: 1, multiple: false })
    client.send(methodFrame(1, { name: 'tx.select' }), methodFrame(1, { name: 'basic.get', ticket: 0, queue: 'tx', noAck: false }))
    client.send(messageFrames('tx'), ack, methodFrame(1, { name: 'tx.rollback' }), messageFrames('tx'), ack, declareFrame('tx'))
    for (const name of ['tx.select-ok', 'basic.get-ok', 'tx.rollback-ok'] as const) await client.expect(name)
    assert.equal((await client.expect('queue.declare-ok')).messageCount, 0)
    client.send(...Array<Buffer>(9000).fill(messageFrames('tx')), methodFrame(1, { name: 'tx.commit' }), messageFrames('tx'), ack)
    await client.expect('tx.commit-ok')
    assert.equal((await client.expect('channel.close')).replyText, 'PRECONDITION_FAILED - unknown delivery tag 1')
    assert.equal(await depthOf('tx'), 9001)
  })

  await context.test('BCC keys count towards the size of a transaction, although they leave the headers', async () => {
    const client = await openClient()
    const keys = Array.from({ length: 400 }, () => stringField('k'.repeat(255)))
    const properties = encodeProperties({ headers: new Map([['BCC', { type: 'array', value: keys }]]) })
    const message = Buffer.concat([publishFrame('nowhere'), headerFrame(0, properties)])
    client.send(methodFrame(1, { name: 'tx.select' }), Buffer.alloc(600 * message.length, message), methodFrame(1, { name: 'tx.commit' }))
    await client.expect('tx.select-ok')
    assert.match((await client.expect('channel.close')).replyText, /transaction is larger than 64MiB/)
  })

  await context.test('confirms of stored, refused and returned messages are exact', async () => {
    await control.assertQueue('short', { maxLength: 5, arguments: { 'x-overflow': 'reject-publish' } })
    const channel = await openChannel(bystander)
    let returned = 0
    channel.on('return', () => returned++)
    const queues = Array.from({ length: 30 }, (_, index) => ['short', 'nowhere', 'tx'][index % 3] as string)
    const confirmed = queues.map(
      (queue) => new Promise((resolve) => channel.sendToQueue(queue, BODY, { mandatory: true }, (error) => resolve(!error))),
    )
    assert.deepEqual(
      await Promise.all(confirmed),
      queues.map((queue, index) => queue !== 'short' || index < 15),
    )
    assert.equal(returned, 10)
  })

  await context.test('an alarm blocks publishes while a consumer on the same connection continues', async () => {
    await fill('alarm', 5)
    const connection = await connectAmqp(node)
    const [publisher, consumer] = [await openChannel(connection), await openChannel(connection)]
    await node.process.reload('[limits]\nmemory_high = "1MiB"')
    await node.process.untilWritten('memory is nearly used up')
    publisher.sendToQueue('alarm', BODY)
    assert.deepEqual(await once(connection, 'blocked'), ['low on memory'])
    await consumer.prefetch(1)
    const messages = await collect(consumer, 'alarm')
    for (let index = 0; index < 5; index++) consumer.ack(await until(() => messages[index]))
    assert.deepEqual([await depthOf('alarm'), messages.length], [0, 5])
    await Promise.all([once(connection, 'unblocked'), node.process.reload(''), publisher.waitForConfirms()])
    await eventually(() => assert.equal(messages.length, 6))
  })

  await context.test('a silent client gets heartbeats, and is disconnected after two timeouts', async () => {
    await until(() => silent.socket.destroyed)
    assert.equal(silent.heartbeats, 4)
  })

  await context.test('shutdown tells clients to reconnect', async () => {
    const [[error], status] = await Promise.all([once(bystander, 'close'), node.process.stop()])
    assert.deepEqual([error.code, status], [320, 0])
  })
})
