// SPDX-License-Identifier: Apache-2.0
// Memory sessions on one broker: resuming, the admin API, the memory limit, and moves between disk and memory.
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { ADMIN_PASSWORD_SETTING, adminCall } from '../../cluster/admin-call.ts'
import { eventually } from '../../cluster/eventually.ts'
import { metric, untilMetric } from '../../cluster/process-figures.ts'
import { Broker } from '../harness/broker.ts'
import type { Client } from '../harness/client.ts'
import { encodeAck, encodePublish } from '../harness/wire.ts'

const TOPICS = `
[[topic]]
filter = "+/memory"
storage = "memory"

[[topic]]
filter = "+/live"
offline = false
`
const RULES = `
[[mqtt.session]]
client_ids = ["mem-exempt*"]
storage = "disk"

[[mqtt.session]]
client_ids = ["mem-*"]
listeners = ["tcp"]
storage = "memory"
`
const broker = Broker.dedicated(5, [ADMIN_PASSWORD_SETTING], RULES + TOPICS)

interface Shown {
  readonly holder?: number
  readonly subscriptions: readonly { readonly filter: string }[]
  readonly waiting: { readonly messages: number }
}

const get = async <T>(path: string): Promise<T> => (await adminCall<T>(broker.server, 'GET', path)).body
const show = (clientId: string): Promise<Shown> => get(`/sessions/${clientId}`)
const payloadsUntil = async (client: Client, last: string): Promise<readonly string[]> =>
  (await client.receiveUntil(last)).map(({ payload }) => payload)

async function publish(topic: string, ...payloads: readonly string[]): Promise<void> {
  const publisher = await broker.client()
  for (const payload of payloads) assert.equal(await publisher.publish(topic, payload, { qos: 2 }), 0)
  await publisher.disconnect()
}

/** Subscribes a new persistent session and takes it offline. */
async function subscribeAndLeave(clientId: string, filter: string): Promise<void> {
  const { client } = await broker.persistent({ clientId })
  await client.subscribe(filter, 1)
  await client.disconnect()
  await eventually(async () => assert.equal((await get<{ connected: boolean }>(`/sessions/${clientId}`)).connected, false))
}

async function resume(clientId: string, isPresent = true): Promise<Client> {
  const { client, connack } = await broker.persistent({ clientId })
  assert.equal(connack.sessionPresent, isPresent)
  return client
}

suite('memory sessions', { concurrency: true }, () => {
  test('the first matching table chooses the storage, and a clean session has none', async () => {
    for (const clientId of ['mem-exempt1', 'mem-chosen', 'other']) await broker.persistent({ clientId })
    await broker.client({ clientId: 'mem-clean' })
    const shown = await Promise.all(['mem-exempt1', 'mem-chosen', 'other', 'mem-clean'].map(show))
    assert.deepEqual(
      shown.map(({ holder }) => holder !== undefined),
      [false, true, false, false],
    )
  })

  for (const level of ['stored', 'memory']) {
    test(`the unacknowledged messages and the backlog of a ${level} topic resume in order, once`, async () => {
      const [clientId, topic] = [broker.name('mem-'), `${broker.name()}/${level}`]
      await publish(topic, 'before')
      const first = await resume(clientId, false)
      await first.subscribe(topic, 1)
      await publish(topic, 'acknowledged', 'in flight')
      await first.receive()
      const { packetId } = await first.take('publish')
      await first.disconnect()
      await publish(topic, 'offline 1', 'offline 2')

      const second = await resume(clientId)
      const resent = await second.receive()
      assert.deepEqual([resent.payload, resent.packetId, resent.dup], ['in flight', packetId, true])
      assert.deepEqual(await payloadsUntil(second, 'offline 2'), ['offline 1', 'offline 2'])
      await second.disconnect()
      await publish(topic, 'last')
      assert.deepEqual(await payloadsUntil(await resume(clientId), 'last'), ['last'])
    })

    test(`QoS 2 exchanges on a ${level} topic continue in both directions after a takeover`, async () => {
      const [clientId, topic] = [broker.name('mem-'), `${broker.name()}/${level}`]
      const first = await resume(clientId, false)
      await first.subscribe(topic, 2)
      first.send(encodePublish(5, { topic, payload: 'once', qos: 2, packetId: 9 }))
      await first.take('pubrec')
      const { packetId } = await first.take('publish')
      first.send(encodeAck('pubrec', packetId))
      await first.take('pubrel')

      const second = await resume(clientId)
      assert.equal((await second.take('pubrel')).packetId, packetId)
      second.send(encodeAck('pubcomp', packetId), encodePublish(5, { topic, payload: 'once', qos: 2, packetId: 9, dup: true }))
      await second.take('pubrec')
      assert.equal(await second.release(9), 0)
      await publish(topic, 'next')
      assert.deepEqual(await payloadsUntil(second, 'next'), ['next'])
    })
  }

  test('a topic with offline = false keeps nothing for an offline session', async () => {
    const [clientId, topic] = [broker.name('mem-'), `${broker.name()}/live`]
    await subscribeAndLeave(clientId, topic)
    await publish(topic, 'missed')
    const client = await resume(clientId)
    await publish(topic, 'live')
    assert.deepEqual(await payloadsUntil(client, 'live'), ['live'])
  })

  test('an offline member gives its shared messages to the others, and joins again when it resumes', async () => {
    const [clientId, topic] = [broker.name('mem-'), broker.name()]
    const member = await resume(clientId, false)
    await member.subscribe(`$share/g/${topic}`, 1)
    await publish(topic, 'unacknowledged')
    await member.take('publish')
    const other = await broker.client()
    await other.subscribe(`$share/g/${topic}`, 1)
    await member.disconnect()
    assert.deepEqual(await payloadsUntil(other, 'unacknowledged'), ['unacknowledged'])

    const resumed = await resume(clientId)
    await other.unsubscribe(`$share/g/${topic}`)
    await publish(topic, 'again')
    assert.deepEqual(await payloadsUntil(resumed, 'again'), ['again'])
  })

  test('deleting a memory topic removes its messages from backlogs, and leaves other topics and later messages', async () => {
    const [clientId, deleted, kept] = [broker.name('mem-'), `${broker.name()}/memory`, `${broker.name()}/memory`]
    const remove = async (query = ''): Promise<number> =>
      (await adminCall(broker.server, 'DELETE', `/topics/${encodeURIComponent(deleted)}${query}`)).status
    for (const topic of [deleted, kept]) await subscribeAndLeave(clientId, topic)
    await publish(deleted, 'a', 'b')
    await publish(kept, 'kept')
    assert.deepEqual([await remove('?dryRun=true'), await remove(), await remove()], [200, 204, 404])
    await publish(deleted, 'later')
    const client = await resume(clientId)
    assert.deepEqual((await client.drain()).flatMap((packet) => (packet.type === 'publish' ? packet.payload : [])).sort(), [
      'kept',
      'later',
    ])
  })

  test('the admin API shows, lists and deletes an offline session', async () => {
    const [clientId, topic] = [broker.name('mem-'), broker.name()]
    await subscribeAndLeave(clientId, topic)
    await publish(topic, 'a', 'b')
    const { subscriptions, waiting } = await show(clientId)
    assert.deepEqual([subscriptions.map(({ filter }) => filter), waiting.messages], [[topic], 2])
    const { data } = await get<{ data: readonly { clientId: string }[] }>(`/subscriptions?filter=${topic}`)
    assert.deepEqual(
      data.map((row) => row.clientId),
      [clientId],
    )

    assert.equal((await adminCall(broker.server, 'DELETE', `/sessions/${clientId}`)).status, 204)
    await resume(clientId, false)
  })
})

suite('memory sessions, with the broker to themselves', () => {
  const OFFLINE = 'robustmq_memory_sessions_offline'

  test('QoS 0 messages that pass an offline session do not count as lost', async () => {
    const [clientId, topic] = [broker.name('mem-'), `${broker.name()}/memory`]
    const lost = 'robustmq_messages_dropped_total{reason="retention"}'
    await subscribeAndLeave(clientId, '+/memory')
    const publisher = await broker.client()
    for (let at = 0; at < 40; at++) await publisher.publish(`other${at}`, 'unstored', { qos: 0 })
    await publisher.drain()
    await publish(topic, 'kept')
    assert.deepEqual(await payloadsUntil(await resume(clientId), 'kept'), ['kept'])
    assert.equal(await metric(broker.server, lost), 0)
  })

  test('a session that expires frees its memory', async () => {
    const before = await metric(broker.server, OFFLINE)
    const client = await broker.client({ clientId: broker.name('mem-'), properties: [['sessionExpiry', 2]] })
    await client.disconnect()
    await untilMetric(broker.server, OFFLINE, (count) => count === before + 1)
    await untilMetric(broker.server, OFFLINE, (count) => count === before)
  })

  test('a session keeps its subscriptions and backlog when its rule changes to memory and back', async () => {
    const [clientId, topic] = [broker.name('moving'), broker.name()]
    await subscribeAndLeave(clientId, topic)
    await publish(topic, 'on disk')

    await broker.reload(`[mqtt]\nsession_storage = "memory"\n${TOPICS}`)
    const inMemory = await resume(clientId)
    assert.deepEqual(await payloadsUntil(inMemory, 'on disk'), ['on disk'])
    assert.notEqual((await show(clientId)).holder, undefined)
    await inMemory.unsubscribe(topic)
    await inMemory.subscribe(`${topic}/+`, 1)
    await inMemory.disconnect()
    await publish(`${topic}/stored`, 'in memory')
    await publish(`${topic}/memory`, 'left behind')

    await broker.reload(TOPICS)
    assert.deepEqual(await payloadsUntil(await resume(clientId), 'in memory'), ['in memory'])
    const { holder, subscriptions } = await show(clientId)
    assert.deepEqual([holder, subscriptions.map(({ filter }) => filter)], [undefined, [`${topic}/+`]])
    await untilMetric(broker.server, 'robustmq_messages_dropped_total{reason="session_moved"}', (count) => count === 1)
  })

  test('a session on disk with a shared subscription stays there, with the backlog of its group', async () => {
    const [clientId, topic] = [broker.name('staying'), broker.name()]
    await subscribeAndLeave(clientId, `$share/g/${topic}`)
    await publish(topic, 'queued')
    await broker.reload(`[mqtt]\nsession_storage = "memory"\n${TOPICS}`)
    assert.deepEqual(await payloadsUntil(await resume(clientId), 'queued'), ['queued'])
    assert.equal((await show(clientId)).holder, undefined)
  })

  test('a session resumes without the subscriptions that the ACL no longer allows', async () => {
    const [clientId, topic] = [broker.name('mem-'), broker.name()]
    await subscribeAndLeave(clientId, topic)
    await publish(topic, 'secret')
    await broker.reload(`${RULES}${TOPICS}\n[[security.acl]]\npermission = "deny"\naction = "subscribe"\ntopics = ["${topic}"]\n`)
    const client = await resume(clientId)
    assert.deepEqual(await client.drain(), [])
    await client.disconnect()
    await eventually(async () => assert.deepEqual((await show(clientId)).subscriptions, []))
  })

  test('beyond mqtt.memory_sessions_bytes, the sessions that have been offline longest end', async () => {
    await broker.reload(`[mqtt]\nmemory_sessions_bytes = "2KiB"\n${RULES}${TOPICS}`)
    const clientIds = Array.from({ length: 8 }, () => broker.name('mem-'))
    for (const clientId of clientIds) await subscribeAndLeave(clientId, clientId)
    await untilMetric(broker.server, 'robustmq_memory_sessions_bytes', (bytes) => bytes <= 2048)
    assert.ok((await metric(broker.server, 'robustmq_memory_sessions_ended_total{reason="evicted"}')) > 0)
    await resume(clientIds.at(-1) as string)
    await resume(clientIds[0] as string, false)
  })
})
