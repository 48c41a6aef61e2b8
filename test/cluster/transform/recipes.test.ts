// SPDX-License-Identifier: Apache-2.0
// Follows the page of transform recipes.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { connectAsync } from 'mqtt'
import { eventually } from '../eventually.ts'
import { temporaryDirectory } from '../server-process.ts'
import { byTopic, readStored, startNode } from './transform-fixture.ts'

const PAGE = readFileSync('docs/data/transform-recipes.md', 'utf8')
const TABLES = [...PAGE.matchAll(/```toml\n(.*?)```/gs)].map(([, table = '']) => table)

const messagesAfter = (sign: '<' | '>') =>
  [...PAGE.matchAll(new RegExp(`^${sign} (\\S+) (.*)$`, 'gm'))].map(
    ([, topic = '', text = '']) => [topic, text.startsWith('0x') ? Buffer.from(text.slice(2), 'hex') : text] as const,
  )

test('the ten recipes give the outputs that the manual shows', async (context) => {
  const options = { directory: temporaryDirectory(context), config: TABLES.join('\n') }
  const { node, api } = await startNode(context, options)
  const connect = (clientId: string) => connectAsync(`mqtt://127.0.0.1:${node.port}`, { clientId, reconnectPeriod: 0 })
  assert.equal(TABLES.length, 10)
  for (const table of TABLES) await api.until(/name = "(.*)"/.exec(table)?.[1] ?? '', ({ state }) => state === 'running', 20_000)

  const client = await connect('reader-1')
  for (const [topic, payload] of messagesAfter('>')) await client.publishAsync(topic, payload, { qos: 1 })
  await client.endAsync()

  const expected = byTopic([...messagesAfter('>'), ...messagesAfter('<')].filter(([, payload]) => typeof payload === 'string'))
  const binary = messagesAfter('>').flatMap(([topic, payload]) => (typeof payload === 'string' ? [] : topic))
  await eventually(async () =>
    assert.deepEqual(byTopic((await readStored(api, '#')).filter(({ topic }) => !binary.includes(topic))), expected),
  )
  assert.deepEqual(await readStored(api, '$dlq/#'), [])

  await context.test('a search reads payloads as the same types', async () => {
    const count = async (topic: string, where: string, type = '') =>
      (await readStored(api, topic, `&where=${encodeURIComponent(where)}${type && `&payloadType=${type}`}`)).length
    assert.equal(await count('cards', 'payload == "4412E3"'), 1)
    assert.equal(await count('cards', 'payload == 4412000'), 0)
    assert.equal(await count('cards', 'payload == 4412000', 'json'), 1)
    assert.equal(await count('cards', 'payload == "4412E3"', 'text'), 1)
    assert.equal(await count('modbus/+/raw', 'payload.readInt(0, 2) == 2353', 'bytes'), 1)
  })

  await context.test('a replay does not bypass the condition that failed', async () => {
    const sensor = await connect('sensor')
    await sensor.publishAsync('zigbee2mqtt/door', '{"battery":"full"}', { qos: 1 })
    await sensor.endAsync()
    await api.until('batteries', ({ deadLetters }) => deadLetters === 1)
    await api.replay('batteries')
    const { written, whereErrors, lastError } = await api.until('batteries', (now) => now.deadLetters + now.written === 3)
    assert.deepEqual({ written, whereErrors }, { written: 1, whereErrors: 2 })
    assert.match(lastError?.message ?? '', /^where: no such overload/)
  })

  await context.test('counts and the disconnects of a shutdown survive a restart', async () => {
    const connected = await connect('last')
    connected.on('error', () => connected.end(true))
    await node.stop()
    const { api: again } = await startNode(context, options)
    const { inputs } = await again.until('batteries', ({ state }) => state === 'running')
    assert.deepEqual(inputs, { forwarded: 1, filtered: 1, deadLettered: 1 })
    await eventually(async () =>
      assert.deepEqual(byTopic(await readStored(again, 'presence/last')), { 'presence/last': ['connected', 'disconnected'] }),
    )
  })
})
