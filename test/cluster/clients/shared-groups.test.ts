// SPDX-License-Identifier: Apache-2.0
// Shared subscriptions across a crash: in-flight and undelivered messages (Q17, D11).
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import type { IPublishPacket } from 'mqtt-packet'
import { eventually } from '../eventually.ts'
import { type ConnectOptions, RawClient } from '../raw-client.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'

const NAME = '$share/workers/jobs/#'
const PERSISTENT: ConnectOptions = { protocolVersion: 5, clean: false, properties: { sessionExpiryInterval: 600 } }
const NON_PERSISTENT: ConnectOptions = { protocolVersion: 5, clean: true }

async function work(port: number, clientId: string, options: ConnectOptions, qos: 0 | 1 | 2): Promise<RawClient> {
  const { client } = await RawClient.connect(port, clientId, options)
  client.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: NAME, qos }] })
  await client.next('suback')
  return client
}

async function publish(port: number, from: number, count: number, qos: 1 | 2): Promise<readonly string[]> {
  const { client } = await RawClient.connect(port, 'publisher')
  const sent = Array.from({ length: count }, (_, at) => `job-${from + at}`)
  for (const [at, payload] of sent.entries()) {
    const messageId = at + 1
    client.send({ cmd: 'publish', topic: `jobs/${at % 3}`, payload, qos, messageId, dup: false, retain: false })
    await client.next(qos === 1 ? 'puback' : 'pubrec')
    if (qos === 1) continue
    client.send({ cmd: 'pubrel', messageId })
    await client.next('pubcomp')
  }
  await client.disconnect()
  return sent
}

/** The messages received so far. Does not acknowledge them. */
const messagesOf = async (client: RawClient): Promise<readonly IPublishPacket[]> =>
  (await client.drain()).filter((packet): packet is IPublishPacket => packet.cmd === 'publish')

/** Each client's messages, once their total reaches the count. Delivery may lag behind the publisher's acknowledgement. */
async function dispatchedTo(clients: readonly RawClient[], count: number): Promise<readonly (readonly IPublishPacket[])[]> {
  const dealt = clients.map((): IPublishPacket[] => [])
  await eventually(async () => {
    for (const [at, client] of clients.entries()) dealt[at]?.push(...(await messagesOf(client)))
    assert.ok(dealt.flat().length >= count, `${dealt.flat().length} of ${count} messages have come`)
  })
  return dealt
}

const payloadsOf = (messages: readonly IPublishPacket[]): readonly string[] => messages.map(({ payload }) => payload.toString())

/** Consumes until the given number of distinct messages has arrived. */
async function collect(clients: readonly RawClient[], payloads: Set<string>, count: number): Promise<void> {
  while (payloads.size < count) {
    for (const client of clients) {
      for (const { payload, qos, messageId = 0 } of await messagesOf(client)) {
        payloads.add(payload.toString())
        client.send(qos === 2 ? { cmd: 'pubrec', messageId } : { cmd: 'puback', messageId })
      }
    }
  }
}

test("Q17 kill -9: a lost member's in-flight messages and the backlog go to the members that reconnect", async (context) => {
  const directory = temporaryDirectory(context)
  const first = await ServerProcess.start({ directory, context })
  const persistent = await work(first.port, 'keeper', PERSISTENT, 1)
  const transient = await work(first.port, 'passing', NON_PERSISTENT, 1)
  const sent = await publish(first.port, 0, 20, 1)
  assert.equal(new Set(payloadsOf((await dispatchedTo([persistent, transient], sent.length)).flat())).size, sent.length)
  persistent.destroy()
  await first.kill()

  const second = await ServerProcess.start({ directory, context })
  const more = await publish(second.port, 20, 20, 1)
  const { client, connack } = await RawClient.connect(second.port, 'keeper', PERSISTENT)
  assert.equal(connack.sessionPresent, true)
  const other = await work(second.port, 'other', NON_PERSISTENT, 1)
  const got = new Set<string>()
  await collect([client, other], got, sent.length + more.length)
  assert.deepEqual([...got].toSorted(), [...sent, ...more].toSorted())
})

test('MQTT-4.8.2-4 kill -9: an in-flight QoS 2 message is completed with its original member and sent to no other', async (context) => {
  const directory = temporaryDirectory(context)
  const settings = ['mqtt.shared_redelivery_after=0s']
  const first = await ServerProcess.start({ directory, settings, context })
  const a = await work(first.port, 'a', PERSISTENT, 2)
  const b = await work(first.port, 'b', PERSISTENT, 2)
  const transient = await work(first.port, 'passing', NON_PERSISTENT, 2)
  await publish(first.port, 0, 12, 2)
  const [ofA = [], ofB = [], ofPassing = []] = await dispatchedTo([a, b, transient], 12)
  assert.deepEqual([ofA.length, ofB.length, ofPassing.length], [4, 4, 4])
  // Completes one message, which must not be redelivered to any member.
  const done = ofA[0] as IPublishPacket
  a.send({ cmd: 'pubrec', messageId: done.messageId ?? 0 })
  await a.next('pubrel')
  a.send({ cmd: 'pubcomp', messageId: done.messageId ?? 0 })
  await a.drain()
  await first.kill()

  const second = await ServerProcess.start({ directory, settings, context })
  const again = await RawClient.connect(second.port, 'a', PERSISTENT)
  const other = await RawClient.connect(second.port, 'b', PERSISTENT)
  const marker = await publish(second.port, 100, 2, 2)
  // The PUBREL of a completed message may be sent again, if the completion was not saved; the message itself may not.
  const [toA = [], toB = []] = await dispatchedTo([again.client, other.client], ofA.length - 1 + ofB.length + marker.length)
  const seen = { a: payloadsOf(toA), b: payloadsOf(toB) }
  assert.deepEqual(
    seen.a.filter((payload) => !marker.includes(payload)),
    payloadsOf(ofA.slice(1)),
  )
  assert.deepEqual(
    seen.b.filter((payload) => !marker.includes(payload)),
    payloadsOf(ofB),
  )
})

test('mqtt.shared_persistent: a group without persistent sessions keeps its position across kill -9 and while it is empty', async (context) => {
  const directory = temporaryDirectory(context)
  const settings = ['mqtt.shared_persistent=true']
  const first = await ServerProcess.start({ directory, settings, context })
  const worker = await work(first.port, 'worker', NON_PERSISTENT, 1)
  const sent = await publish(first.port, 0, 3, 1)
  assert.equal((await dispatchedTo([worker], 3)).flat().length, 3)
  worker.destroy()
  const missed = await publish(first.port, 3, 3, 1)
  await first.kill()

  const second = await ServerProcess.start({ directory, settings, context })
  const got = new Set<string>()
  await collect([await work(second.port, 'other', NON_PERSISTENT, 1)], got, 6)
  assert.deepEqual([...got].toSorted(), [...sent, ...missed].toSorted())
})

test('mqtt.shared_groups_max limits the groups, and an ended group frees its slot', async (context) => {
  const settings = ['mqtt.shared_groups_max=2']
  const server = await ServerProcess.start({ directory: temporaryDirectory(context), settings, context })
  const { client } = await RawClient.connect(server.port, 'greedy', NON_PERSISTENT)
  const subscribe = async (messageId: number, ...groups: readonly string[]): Promise<unknown> => {
    client.send({ cmd: 'subscribe', messageId, subscriptions: groups.map((group) => ({ topic: `$share/${group}/t`, qos: 1 })) })
    return (await client.next('suback')).granted
  }
  assert.deepEqual(await subscribe(1, 'a', 'b', 'c', 'a'), [1, 1, 0x97, 1])
  client.send({ cmd: 'unsubscribe', messageId: 2, unsubscriptions: ['$share/a/t'] })
  await client.next('unsuback')
  assert.deepEqual(await subscribe(3, 'c', 'd'), [1, 0x97])
})

test('a group whose members are all parked keeps its backlog through a kill, and ends with the last of them', async (context) => {
  const directory = temporaryDirectory(context)
  const program = fileURLToPath(new URL('../../bench/storage/load-sessions.js', import.meta.url))
  const loader = await ServerProcess.run([directory, '3', 'member-{n}', NAME], program)
  assert.equal(await loader.exited, 0, loader.stderr)
  const end = async (port: number, clientId: string): Promise<void> =>
    (await RawClient.connect(port, clientId, NON_PERSISTENT)).client.disconnect()
  const first = await ServerProcess.start({ directory, context })
  // The loader parks all members but its template.
  await end(first.port, 'member-0')
  const sent = await publish(first.port, 0, 6, 1)
  await first.kill()

  const { port } = await ServerProcess.start({ directory, context })
  const { client } = await RawClient.connect(port, 'member-1', PERSISTENT)
  assert.deepEqual(payloadsOf((await dispatchedTo([client], sent.length)).flat()).toSorted(), sent)
  await end(port, 'member-1')
  await end(port, 'member-2')
  const newcomer = await work(port, 'newcomer', NON_PERSISTENT, 1)
  const later = await publish(port, sent.length, 3, 1)
  assert.deepEqual(payloadsOf((await dispatchedTo([newcomer], later.length)).flat()).toSorted(), later)
})
