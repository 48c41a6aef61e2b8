// SPDX-License-Identifier: Apache-2.0
// Schema validation on every publish path, and the handling of invalid messages.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Broker } from '../harness/broker.ts'
import type { Client } from '../harness/client.ts'
import type { Publish } from '../harness/decode.ts'
import { encodePublish } from '../harness/wire.ts'

const PASSWORD = 'password-of-the-operator'
const ACTIONS = ['reject', 'drop', 'disconnect', 'dead-letter', 'count'] as const
const TABLES = ACTIONS.map((action) => `[[topic]]\nfilter = "${action}/#"\nschema = "reading"\non_invalid = "${action}"\n`)
const VALID_PAYLOAD = '{"temp":1}'
const MISFIT = '{"temp":"warm"}'
const PROBLEM = "the payload does not fit the schema 'reading': temp: must be number"
const INVALID = 0x99

const broker = Broker.dedicated(5, [`admin.password=${PASSWORD}`], TABLES.join('\n'))
let token = ''

async function ask(method: string, path: string, body?: unknown): Promise<{ readonly status: number; readonly text: string }> {
  const headers = { 'content-type': 'application/json', ...(token !== '' && { authorization: `Bearer ${token}` }) }
  const request = { method, headers, ...(body !== undefined && { body: JSON.stringify(body) }) }
  const response = await fetch(`http://127.0.0.1:${broker.server.httpPort}/api/v1${path}`, request)
  return { status: response.status, text: await response.text() }
}

async function change(method: string, path: string, body?: unknown): Promise<void> {
  const { status, text } = await ask(method, path, body)
  assert.ok(status < 300, text)
}

const schemaWith = (temp: string): object => ({ type: 'json', schema: `{"properties": {"temp": {"type": "${temp}"}}}` })

test('a topic refuses messages until the schema that its settings name is created', async () => {
  const client = await broker.client()
  assert.equal(await client.publish('reject/early', VALID_PAYLOAD, { qos: 1 }), 0x97)
  const login = await ask('POST', '/login', { username: 'admin', password: PASSWORD })
  token = (JSON.parse(login.text) as { readonly token: string }).token
  await change('POST', '/schemas/reading', schemaWith('number'))
  assert.equal(await client.publish('reject/early', MISFIT, { qos: 1 }), INVALID)
})

const watch = async (...filters: readonly string[]): Promise<Client> => {
  const watcher = await broker.client()
  for (const filter of filters) await watcher.subscribe(filter, 2)
  return watcher
}

const payloads = (messages: readonly Publish[]): readonly string[] =>
  messages.map(({ topic, payload }) => `${topic.split('/')[0]} ${payload}`)

for (const version of [4, 5] as const) {
  for (const qos of [0, 1, 2] as const) {
    test(`version ${version}, QoS ${qos}: an invalid message is refused, dropped, dead-lettered or counted`, async () => {
      const name = broker.name()
      const watcher = await watch(`+/${name}`, '$dlq/schema/reading')
      const publisher = await broker.client({ version })
      const answers: number[] = []
      const refusal = (await broker.client({ version })).publish(`reject/${name}`, MISFIT, { qos })
      if (version === 4 && qos > 0) await assert.rejects(refusal, /the connection was closed/)
      else assert.equal(await refusal, qos > 0 ? INVALID : 0)
      answers.push(await publisher.publish(`reject/${name}`, VALID_PAYLOAD, { qos }))
      for (const action of ['drop', 'dead-letter', 'count'])
        answers.push(
          await publisher.publish(`${action}/${name}`, MISFIT, { qos }),
          await publisher.publish(`${action}/${name}`, VALID_PAYLOAD, { qos }),
        )
      assert.deepEqual(answers, [0, 0, 0, 0, 0, 0, 0])
      await publisher.publish(`free/${name}`, 'end', { qos: 2 })
      const messages = [...(await watcher.receiveUntil('end'))].filter(({ payload }) => payload !== 'end')
      const regular = messages.filter(({ topic }) => !topic.startsWith('$'))
      assert.deepEqual(payloads(regular), [
        `reject ${VALID_PAYLOAD}`,
        `drop ${VALID_PAYLOAD}`,
        `dead-letter ${VALID_PAYLOAD}`,
        `count ${MISFIT}`,
        `count ${VALID_PAYLOAD}`,
      ])
      const dead = messages.find(({ topic }) => topic.startsWith('$')) ?? (await watcher.receive())
      assert.deepEqual([dead.topic, dead.payload, dead.qos], ['$dlq/schema/reading', MISFIT, Math.max(1, qos)])
      const properties = dead.properties.map(([, value]) => value)
      assert.deepEqual(properties.slice(0, 2), [
        ['dlq-reason', PROBLEM],
        ['dlq-topic', `dead-letter/${name}`],
      ])
    })
  }
  test(`version ${version}: a client is disconnected for an invalid message`, async () => {
    const topic = `disconnect/${broker.name()}`
    const client = await broker.client({ version })
    assert.equal(await client.publish(topic, VALID_PAYLOAD, { qos: 1 }), 0)
    client.send(encodePublish(version, { topic, payload: MISFIT, qos: 1, packetId: 9 }))
    assert.equal(await client.closeReason(), version === 5 ? INVALID : undefined)
  })
}

test('a QoS 2 message is dead-lettered once, however often it is retransmitted', async () => {
  const topic = `dead-letter/${broker.name()}`
  const watcher = await watch('$dlq/schema/reading')
  const client = await broker.client()
  const message = { topic, payload: MISFIT, qos: 2, packetId: 7 } as const
  client.send(encodePublish(5, message), encodePublish(5, { ...message, dup: true }))
  assert.deepEqual([(await client.take('pubrec')).reasonCode, (await client.take('pubrec')).reasonCode], [0, 0])
  assert.equal(await client.release(7), 0)
  await client.publish(topic, '{"temp":"last"}', { qos: 2 })
  assert.equal((await watcher.receiveUntil('{"temp":"last"}')).length, 2)
})

test('only a valid message is retained, and an empty payload removes it', async () => {
  const topic = `reject/${broker.name()}`
  const client = await broker.client()
  assert.equal(await client.publish(topic, VALID_PAYLOAD, { qos: 1, retain: true }), 0)
  assert.equal(await client.publish(topic, MISFIT, { qos: 1, retain: true }), INVALID)
  const late = await watch(topic)
  assert.equal((await late.receive()).payload, VALID_PAYLOAD)
  assert.equal(await client.publish(topic, '', { qos: 1 }), INVALID)
  assert.equal(await client.publish(topic, '', { qos: 1, retain: true }), 0)
  assert.equal((await late.receive()).payload, '')
  assert.deepEqual(await (await watch(topic)).drain(), [])
})

test('a will is validated when it is published', async () => {
  const name = broker.name()
  const watcher = await watch(`+/${name}`, '$dlq/schema/reading')
  for (const [action, payload] of [
    ['reject', MISFIT],
    ['dead-letter', MISFIT],
    ['reject', VALID_PAYLOAD],
  ] as const) {
    const dying = await broker.client({ will: { topic: `${action}/${name}`, payload, qos: 1 } })
    dying.destroy()
    if (payload === MISFIT) assert.equal((await watcher.receive()).topic, '$dlq/schema/reading')
  }
  assert.equal((await watcher.receive()).payload, VALID_PAYLOAD)
})

test('a delayed message is validated on arrival and again on publication', async () => {
  const name = broker.name()
  const watcher = await watch(`+/${name}`)
  const client = await broker.client()
  assert.equal(await client.publish(`$delayed/1/reject/${name}`, MISFIT, { qos: 1 }), INVALID)
  assert.equal(await client.publish(`$delayed/2/later/${name}`, MISFIT, { qos: 1 }), 0)
  assert.equal(await client.publish(`$delayed/2/later/${name}`, VALID_PAYLOAD, { qos: 1 }), 0)
  await change('PUT', `/topic-settings/${name}`, { settings: { filter: `later/${name}`, schema: 'reading' } })
  assert.equal((await watcher.receive()).payload, VALID_PAYLOAD)
})

test('new settings apply immediately to a connected publisher, even through an alias', async () => {
  const topic = `now/${broker.name()}`
  const client = await broker.client()
  assert.equal(await client.publish(topic, MISFIT, { qos: 1, properties: [['topicAlias', 1]] }), 0)
  await change('PUT', '/topic-settings/now', { settings: { filter: 'now/#', schema: 'reading' } })
  assert.equal(await client.publish('', MISFIT, { qos: 1, properties: [['topicAlias', 1]] }), INVALID)
  assert.equal(await client.publish(topic, MISFIT, { qos: 1 }), INVALID)
  await change('DELETE', '/topic-settings/now')
  assert.equal(await client.publish('', MISFIT, { qos: 1, properties: [['topicAlias', 1]] }), 0)
})

test('a publish through the API returns the validation error', async () => {
  const topic = `reject/${broker.name()}`
  const refused = await ask('POST', '/publish', { topic, payload: MISFIT })
  assert.equal(refused.status, 400)
  assert.ok(refused.text.includes(PROBLEM), refused.text)
  await change('POST', '/publish', { topic, payload: { temp: 1 } })
})

test('a message that matches any schema version is accepted, and a schema in use cannot be deleted', async () => {
  const topic = `grown/${broker.name()}`
  await change('POST', '/schemas/grown', schemaWith('integer'))
  await change('PUT', '/topic-settings/grown', { settings: { filter: 'grown/#', schema: 'grown' } })
  const client = await broker.client()
  const answers = async (): Promise<readonly number[]> => [
    await client.publish(topic, '{"temp":1}', { qos: 1 }),
    await client.publish(topic, '{"temp":"a"}', { qos: 1 }),
  ]
  assert.deepEqual(await answers(), [0, INVALID])
  assert.equal((await ask('POST', '/schemas/grown', schemaWith('string'))).status, 409)
  await change('PUT', '/schemas/grown/compatibility', { compatibility: 'none' })
  await change('POST', '/schemas/grown', schemaWith('string'))
  assert.deepEqual(await answers(), [0, 0])
  await change('DELETE', '/schemas/grown/versions/1')
  assert.deepEqual(await answers(), [INVALID, 0])
  assert.equal((await ask('DELETE', '/schemas/grown/versions/2')).status, 409)
  assert.equal((await ask('DELETE', '/schemas/grown')).status, 409)
  assert.equal((await ask('PUT', '/topic-settings/other', { settings: { filter: 'a', schema: 'unheard-of' } })).status, 400)
  await change('DELETE', '/topic-settings/grown')
  await change('DELETE', '/schemas/grown')
})
