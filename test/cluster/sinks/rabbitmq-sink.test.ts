// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { connect } from 'amqplib'
import { RABBITMQ_SINK } from '../../../src/connector/sink/rabbitmq/rabbitmq-sink.ts'
import { startRabbitmq } from './message-servers.ts'
import { openSink, recordAt, writeWithRetry } from './open-sink.ts'

test('RabbitMQ confirms messages, and its errors are actionable', async (context) => {
  const server = await startRabbitmq(context)
  if (server === undefined) return
  const url = `amqp://guest:guest@127.0.0.1:${server.port}`
  const count = async (queue: string): Promise<number> => {
    const model = await connect(url, {})
    try {
      return (await (await model.createConfirmChannel()).checkQueue(queue)).messageCount
    } finally {
      await model.close()
    }
  }
  const remove = async (queue: string): Promise<void> => {
    const model = await connect(url, {})
    await (await model.createConfirmChannel()).deleteQueue(queue)
    await model.close()
  }
  const part = (title: string, work: (part: TestContext) => Promise<void>): Promise<void> => context.test(title, work)

  await part('the queue is declared and stores the messages', async (at) => {
    const sink = await openSink(at, RABBITMQ_SINK, { url })
    assert.deepEqual(await sink.write([recordAt(1), recordAt(2)]), { kind: 'done', refused: [] })
    assert.deepEqual(await (await openSink(at, RABBITMQ_SINK, { url })).write([recordAt(3)]), { kind: 'done', refused: [] })
    assert.equal(await count('mqtt'), 3)
    const other = await openSink(at, RABBITMQ_SINK, { url, queue: 'other' })
    assert.equal((await other.write([recordAt(1)])).kind, 'done')
    await remove('other')
    assert.equal((await writeWithRetry(other, [recordAt(2)])).kind, 'done')
    assert.equal(await count('other'), 1)
  })

  await part('an unroutable message is refused, unless no message can be routed', async (at) => {
    const exchange = 'amq.direct'
    const byTopic = await (await openSink(at, RABBITMQ_SINK, { url, exchange })).write([recordAt(1)])
    assert.equal(byTopic.kind === 'done' && byTopic.refused?.length, 1)
    const fixed = await openSink(at, RABBITMQ_SINK, { url, exchange, routing_key: 'nowhere' })
    assert.equal((await fixed.write([recordAt(1)])).kind, 'blocked')
    const long = recordAt(1, '', { topic: 'x'.repeat(300) })
    assert.deepEqual(await (await openSink(at, RABBITMQ_SINK, { url, exchange })).write([long]), {
      kind: 'done',
      refused: [{ index: 0, reason: 'a routing key has at most 255 bytes in AMQP', isUnsent: true }],
    })
  })

  await part('wrong logins, virtual hosts and exchanges are configuration errors', async (at) => {
    const wrong = [{ url: url.replace(':guest@', ':wrong@') }, { url: `${url}/none` }, { url, exchange: 'none' }]
    for (const settings of wrong) {
      const outcome = await (await openSink(at, RABBITMQ_SINK, settings)).write([recordAt(1)])
      assert.equal(outcome.kind, 'blocked', JSON.stringify([settings, outcome]))
    }
  })

  await part('records are delivered after a server outage, and earlier ones survive it', async (at) => {
    const sink = await openSink(at, RABBITMQ_SINK, { url })
    assert.equal((await sink.write([recordAt(4)])).kind, 'done')
    server.process.kill('SIGKILL')
    assert.equal((await sink.write([recordAt(5)])).kind, 'retry')
    const later = writeWithRetry(sink, [recordAt(5)])
    await server.restart()
    assert.equal((await later).kind, 'done')
    assert.equal(await count('mqtt'), 5)
  })
})
