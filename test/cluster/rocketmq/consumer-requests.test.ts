// SPDX-License-Identifier: Apache-2.0
// Consumers that disconnect, stop reading, or send what the official client would not.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { test } from 'node:test'
import {
  AckMessageRequest,
  ChangeInvisibleDurationRequest,
  ForwardMessageToDeadLetterQueueRequest,
  ReceiveMessageRequest,
  ReceiveMessageResponse,
  type SystemProperties,
  TelemetryCommand,
} from '#contract/proto/generated/rocketmq'
import type { MessageInit } from '#contract/proto/message-codec'
import { CODE } from '../../../src/protocol/rocketmq/status.ts'
import { CLIENT_TYPE, timeOf } from '../../../src/protocol/rocketmq/wire.ts'
import { ConnectorApi } from '../connector-api.ts'
import { until } from '../eventually.ts'
import { metrics, untilMetric } from '../process-figures.ts'
import { startRocketmqNode } from './clients.ts'
import { ADMIN, HOUR_MS, untilLag } from './consumers.ts'
import { grpcFrame, messageOf, RocketmqWireClient } from './wire-client.ts'

/** `name` is both the topic and the group. */
const pollOf = (name: string, fields: MessageInit<ReceiveMessageRequest> = {}): Buffer =>
  ReceiveMessageRequest.encode({
    group: { name },
    messageQueue: { topic: { name } },
    batchSize: 1,
    invisibleDuration: timeOf(HOUR_MS),
    longPollingTimeout: timeOf(60_000),
    ...fields,
  })

async function receive(client: RocketmqWireClient, poll: Buffer): Promise<SystemProperties> {
  const [status, first] = (await client.call('ReceiveMessage', poll)).map((bytes) => ReceiveMessageResponse.decode(bytes))
  return first?.message?.systemProperties ?? assert.fail(status?.status?.message)
}

test('consumer requests', async (context) => {
  const { endpoints, process } = await startRocketmqNode(context, { settings: [ADMIN], config: '\n' })
  const api = await ConnectorApi.login(process.httpPort)
  const client = new RocketmqWireClient(context, endpoints)
  const ack = async (group: string, topic: string, receiptHandle: string | undefined): Promise<number> => {
    const request = AckMessageRequest.encode({ group: { name: group }, topic: { name: topic }, entries: [{ receiptHandle }] })
    return (await client.status('AckMessage', request)).code
  }
  const untilGroups = (count: number, topic: string): Promise<boolean> =>
    until(async () => {
      const { data } = (await api.ask('GET', '/rocketmq/groups?limit=200')) as { data: { topics: string[] }[] }
      return data.filter(({ topics }) => topics.includes(topic)).length === count
    })

  await context.test("a push consumer's messages are released when it disconnects", async (scope) => {
    await client.send([messageOf('push', 'x')])
    const leaving = new RocketmqWireClient(scope, endpoints)
    const telemetry = leaving.open('Telemetry')
    const settings = { clientType: CLIENT_TYPE.pushConsumer, subscription: { group: { name: 'push' } } }
    telemetry.write(grpcFrame(TelemetryCommand.encode({ settings })))
    await once(telemetry, 'data')
    await receive(leaving, pollOf('push', { autoRenew: true }))
    leaving.session.destroy()
    assert.equal((await receive(client, pollOf('push'))).deliveryAttempt, 2)
  })

  await context.test('a push consumer gets a last attempt alone, and nothing else until it has settled it', async (scope) => {
    await api.ask('PATCH', '/rocketmq/groups/last', { attemptsMax: 1 })
    await client.send(['a', 'b'].map((messageId) => messageOf('last', 'x', { messageId })))
    const telemetry = client.open('Telemetry')
    scope.after(() => void telemetry.destroy())
    telemetry.write(
      grpcFrame(TelemetryCommand.encode({ settings: { clientType: CLIENT_TYPE.pushConsumer, subscription: { group: { name: 'last' } } } })),
    )
    await once(telemetry, 'data')
    const poll = (waitMs: number): Buffer => pollOf('last', { autoRenew: true, batchSize: 32, longPollingTimeout: timeOf(waitMs) })
    const first = await receive(client, poll(60_000))
    assert.equal((await client.status('ReceiveMessage', poll(0))).code, CODE.MESSAGE_NOT_FOUND)
    const [second] = await Promise.all([receive(client, poll(60_000)), ack('last', 'last', first.receiptHandle)])
    assert.deepEqual([first.messageId, second.messageId], ['a', 'b'])
  })

  await context.test('a suspended message uses up no attempt, and keeps its place in its message group', async () => {
    await api.ask('PATCH', '/rocketmq/groups/pause', { attemptsMax: 2 })
    await client.send(['a', 'b'].map((messageId) => messageOf('pause', 'x', { messageId, messageGroup: 'g' })))
    const seen: string[] = []
    for (const [autoRenew, suspend] of [
      [false, true],
      [true, true],
      [false, false],
      [true, true],
      [false, false],
      [false, true],
    ]) {
      const { messageId, deliveryAttempt, receiptHandle } = await receive(client, pollOf('pause', { autoRenew }))
      seen.push(`${messageId}${deliveryAttempt}`)
      const change = { group: { name: 'pause' }, topic: { name: 'pause' }, receiptHandle, invisibleDuration: timeOf(50), suspend }
      assert.equal((await client.status('ChangeInvisibleDuration', ChangeInvisibleDurationRequest.encode(change))).code, CODE.OK)
    }
    assert.deepEqual(seen, ['a1', 'a1', 'a1', 'a2', 'a2', 'b1'])
  })

  await context.test('12,000 messages behind a blocked message group do not hold up another', async () => {
    const send = (messageGroup: string, count: number) =>
      client.send(Array.from({ length: count }, () => messageOf('fifo', 'x', { messageGroup })))
    for (let batch = 0; batch < 12; batch++) await send('blocked', 1000)
    await send('free', 1)
    const [blocked, free] = [await receive(client, pollOf('fifo')), await receive(client, pollOf('fifo'))]
    assert.deepEqual([blocked.messageGroup, free.messageGroup], ['blocked', 'free'])
    await untilLag(api, 'fifo', 12_001, 12_001)
    for (let previous = blocked, count = 0; count < 200; count++) {
      await ack('fifo', 'fifo', previous.receiptHandle)
      const next = await receive(client, pollOf('fifo'))
      assert.equal(next.queueOffset, (previous.queueOffset ?? 0) + 1)
      previous = next
    }
  })

  await context.test('a receipt handle works only for its group and topic', async () => {
    await client.send([messageOf('own', 'x', { messageId: 'OWN' })])
    const { receiptHandle } = await receive(client, pollOf('own'))
    for (const handle of ['', 'x', 's.999999999.0.1.a', `${receiptHandle}x`])
      assert.equal(await ack('own', 'own', handle), CODE.INVALID_RECEIPT_HANDLE)
    assert.equal(await ack('other', 'own', receiptHandle), CODE.INVALID_RECEIPT_HANDLE)
    assert.equal(await ack('own', 'other', receiptHandle), CODE.INVALID_RECEIPT_HANDLE)
    await untilLag(api, 'own', 1, 1)
    const forward = ForwardMessageToDeadLetterQueueRequest.encode({ group: { name: 'own' }, topic: { name: 'own' }, receiptHandle })
    for (const _ of ['first', 'repeated']) assert.equal((await client.status('ForwardMessageToDeadLetterQueue', forward)).code, CODE.OK)
    assert.deepEqual((await receive(client, pollOf('%DLQ%own'))).deadLetterQueue, { topic: 'own', messageId: 'OWN' })
    await untilLag(api, 'own', 0, 0)
    await untilLag(api, encodeURIComponent('%DLQ%own'), 1, 1)
  })

  await context.test('polls whose responses are not read have a memory limit, and other consumers continue', async (scope) => {
    const polls = 120
    const counts = (): Promise<readonly number[]> =>
      metrics(process, 'robustmq_rocketmq_delivered_total', 'robustmq_rocketmq_calls_failed_total')
    const [deliveredBefore = 0, failedBefore = 0] = await counts()
    const stalled = new RocketmqWireClient(scope, endpoints)
    for (let at = 0; at < polls; at++) stalled.open('ReceiveMessage').end(grpcFrame(pollOf('large', { group: { name: `group-${at}` } })))
    await untilGroups(polls, 'large')
    await client.send([messageOf('large', Buffer.alloc(4 << 20))])
    // The excess polls are refused, unless a slow node has evicted the stalled connection by then.
    const served = await until(async () => {
      const isEvicted = stalled.session.destroyed
      const [delivered = 0, failed = 0] = await counts()
      return (isEvicted || delivered - deliveredBefore + failed - failedBefore === polls) && delivered - deliveredBefore
    })
    assert.ok(served > 0 && served < polls, `${served} polls were served`)
    await client.send([messageOf('small', 'x')])
    await receive(client, pollOf('small'))
    stalled.session.destroy()
    await untilMetric(process, 'robustmq_rocketmq_buffered_bytes', (bytes) => bytes === 0)
  })

  await context.test('a new ACL rule ends a waiting poll, and refuses acknowledgements', async () => {
    await client.send([messageOf('secret', 'x')])
    const { receiptHandle } = await receive(client, pollOf('secret'))
    const waiting = client.status('ReceiveMessage', pollOf('secret'))
    await process.reload('security.acl = [{ permission = "deny", action = "subscribe", topics = ["secret"] }]')
    assert.equal((await waiting).code, CODE.FORBIDDEN)
    assert.equal(await ack('secret', 'secret', receiptHandle), CODE.FORBIDDEN)
  })
})
