// SPDX-License-Identifier: Apache-2.0
// Memory budgets: the total of all write queues is bounded without harming clients that read, and the alarm clears with its cause.
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { generate } from 'mqtt-packet'
import { metric, untilMetric } from '../process-figures.ts'
import { RawClient } from '../raw-client.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'

const MIB = 1024 * 1024
const PAYLOAD_BYTES = 10 * 1024

const serve = (context: TestContext, ...settings: readonly string[]): Promise<ServerProcess> =>
  ServerProcess.start({ directory: temporaryDirectory(context), settings, context })

async function subscribe(server: ServerProcess, clientId: string): Promise<RawClient> {
  const { client } = await RawClient.connect(server.port, clientId)
  client.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: 'f', qos: 0 }] })
  await client.next('suback')
  return client
}

async function subscribeWithoutReading(server: ServerProcess, count: number): Promise<readonly RawClient[]> {
  const clients = await Promise.all(Array.from({ length: count }, (_, at) => subscribe(server, `deaf${at}`)))
  for (const client of clients) client.stopReading()
  return clients
}

const MESSAGE = generate({ cmd: 'publish', topic: 'f', payload: Buffer.alloc(PAYLOAD_BYTES), qos: 0, dup: false, retain: false })

test('mqtt.write_queue_total is shared by clients that never read, and a reading client loses nothing', async (context) => {
  const totalBytes = 8 * MIB
  const server = await serve(context, `mqtt.write_queue_total=${totalBytes}`)
  const deaf = await subscribeWithoutReading(server, 20)
  const reader = await subscribe(server, 'reader')
  const { client: publisher } = await RawClient.connect(server.port, 'publisher')
  // More than each client's kernel buffers plus its share of the total.
  const count = 1000
  for (let at = 0; at < count; at++) {
    publisher.sendBytes(MESSAGE)
    assert.equal((await reader.next('publish')).payload.length, PAYLOAD_BYTES)
  }
  const queuedBytes = await metric(server, 'robustmq_write_queue_bytes')
  context.diagnostic(`${queuedBytes} of ${totalBytes} bytes wait`)
  assert.ok(queuedBytes > totalBytes / 2 && queuedBytes < totalBytes + MIB, `${queuedBytes} bytes wait`)
  assert.ok((await metric(server, 'robustmq_messages_dropped_total{reason="queue_full"}')) > 0)
  for (const client of deaf) client.destroy()
  await untilMetric(server, 'robustmq_write_queue_bytes', (bytes) => bytes === 0)
})

test('limits.memory_high: publishers resume once the clients that filled memory are gone, although RSS stays high', async (context) => {
  const server = await serve(context, 'limits.memory_high=320MiB', 'mqtt.write_queue_total=1GiB')
  const deaf = await subscribeWithoutReading(server, 40)
  const { client: publisher } = await RawClient.connect(server.port, 'publisher')
  const flood = Buffer.concat(Array.from({ length: 100 }, () => MESSAGE))
  const isRaised = async (): Promise<boolean> => (await metric(server, 'robustmq_memory_alarm')) === 1
  while (!(await isRaised())) publisher.sendBytes(flood)
  for (const client of deaf) client.destroy()
  await untilMetric(server, 'robustmq_memory_alarm', (raised) => raised === 0)
  assert.deepEqual(await publisher.drain(), [])
  await server.untilWritten('memory alarm cleared: publishers resume')
})

test('subscriptions and clients are refused before the heap is full, and accepted again when others have left', async (context) => {
  const environment = { NODE_OPTIONS: '--max-old-space-size=128' }
  const server = await ServerProcess.start({ directory: temporaryDirectory(context), environment, context })
  const { client: greedy } = await RawClient.connect(server.port, 'greedy', { protocolVersion: 5 })
  const count = 500
  const subscribeMore = async (client: RawClient, from: number): Promise<readonly unknown[]> => {
    const subscriptions = Array.from({ length: count }, (_, at) => ({
      topic: `home/${from + at}/device${from + at}/state`,
      qos: 0 as const,
    }))
    client.send({ cmd: 'subscribe', messageId: 1, subscriptions })
    return (await client.next('suback')).granted
  }
  const quotaExceeded = 0x97
  let from = 0
  while (!(await subscribeMore(greedy, from)).includes(quotaExceeded)) from += count
  context.diagnostic(`${from} subscriptions were taken`)
  assert.ok(from > 5_000, `${from} subscriptions`)
  await server.untilWritten('a subscription is refused: not enough heap memory')
  assert.deepEqual(await greedy.drain(), [], 'it stays connected')
  await greedy.disconnect()
  for (;;) {
    const client = await RawClient.open(server.port, 5)
    const { reasonCode } = await client.handshake('other', { protocolVersion: 5 })
    if (reasonCode === 0 && !(await subscribeMore(client, 0)).includes(quotaExceeded)) break
    client.destroy()
  }
  assert.equal(await server.stop(), 0)
})
