// SPDX-License-Identifier: Apache-2.0
// The AMQP state that an earlier release stores and the current one must read.
import assert from 'node:assert/strict'
import type { ConfirmChannel, GetMessage } from 'amqplib'
import { connectAmqp, endpointAt, openChannel } from '../amqp/amqp-nodes.ts'
import { until } from '../eventually.ts'
import type { StoredState } from './stored-states.ts'

const channelAt = async (port: number): Promise<ConfirmChannel> => await openChannel(await connectAmqp(endpointAt(port)))

const next = async (channel: ConfirmChannel, queue: string): Promise<GetMessage> => (await until(() => channel.get(queue))) as GetMessage

const JOBS = { maxPriority: 5, deadLetterExchange: '', deadLetterRoutingKey: 'failed' }

const queueWithBinding: StoredState = {
  what: 'a bound priority queue with acknowledged, unacknowledged and ready messages',
  async write(port) {
    const channel = await channelAt(port)
    await channel.assertExchange('work', 'topic')
    await channel.assertQueue('failed')
    await channel.assertQueue('jobs', JOBS)
    await channel.bindQueue('jobs', 'work', 'job.*')
    for (const [priority, body] of ['ready', 'unacknowledged', 'acknowledged'].entries())
      channel.publish('work', 'job.old', Buffer.from(body), { priority, headers: { size: body.length } })
    await channel.waitForConfirms()
    channel.ack(await next(channel, 'jobs'))
    await next(channel, 'jobs')
  },
  async read(port) {
    const channel = await channelAt(port)
    await until(async () => (await channel.assertQueue('jobs', JOBS)).messageCount === 2)
    channel.publish('work', 'job.new', Buffer.from('new'))
    const messages = [await next(channel, 'jobs'), await next(channel, 'jobs'), await next(channel, 'jobs')] as const
    assert.deepEqual(
      messages.map(({ content, fields, properties }) => [String(content), fields.routingKey, fields.redelivered, properties.headers]),
      [
        ['unacknowledged', 'job.old', true, { size: 14 }],
        ['ready', 'job.old', false, { size: 5 }],
        ['new', 'job.new', false, {}],
      ],
    )
    channel.reject(messages[1], false)
    assert.equal(String((await next(channel, 'failed')).content), 'ready')
  },
}

const stream: StoredState = {
  what: 'a stream with its offsets',
  async write(port) {
    const channel = await channelAt(port)
    await channel.assertQueue('events', { arguments: { 'x-queue-type': 'stream' } })
    for (const body of ['a', 'b', 'c']) channel.sendToQueue('events', Buffer.from(body))
    await channel.waitForConfirms()
  },
  async read(port) {
    const channel = await channelAt(port)
    const bodies: string[] = []
    await channel.prefetch(10)
    await channel.consume('events', (message) => bodies.push(String(message?.content)), { arguments: { 'x-stream-offset': 1 } })
    await until(() => bodies.length >= 2)
    assert.deepEqual(bodies, ['b', 'c'])
  },
}

/** Written and read through the AMQP port. */
export const AMQP_STATES: readonly StoredState[] = [queueWithBinding, stream]
