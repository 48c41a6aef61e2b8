// SPDX-License-Identifier: Apache-2.0
// Ingest requests through a connector's route and source, with a store that completes immediately or on demand.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Logger } from '#base/port/logger'
import type { Caller, KeyRole } from '#contract/http/route'
import { NodeHashing } from '#runtime'
import { createIngestApp } from '#server'
import { HTTP_SOURCE } from '../../../../../src/connector/source/http/http-source.ts'
import type { ReceivedMessage } from '../../../../../src/connector/source/received-message.ts'
import type { Ingress, Receiver } from '../../../../../src/connector/source/source.ts'
import { HandClock } from '../../../hand-clock.ts'
import { recordOf } from '../../sink-record.ts'

const LOGGER: Logger = { log: () => {}, scope: () => LOGGER }
const SECRET = 'a secret of two'

/** `outcome`: whether messages are stored; 'open' until `settle` says so. */
function setUp(settings: object = {}, outcome: boolean | 'open' = true) {
  const messages: ReceivedMessage[] = []
  let receiver: Receiver | undefined
  const clock = new HandClock(1_800_000_000_000)
  const hashing = new NodeHashing(1)
  const socket = (): never => {
    throw new Error('nothing is called')
  }
  const services = {
    name: 'hooks',
    cluster: 'c1',
    filtersBefore: [],
    drain: undefined,
    clock,
    hashing,
    socket,
    kafkaClusterId: async () => undefined,
    connectionsOf: async () => [],
    kafka: { open: () => assert.fail('no Kafka client is needed') },
    reportBacklog: () => {},
    reportTrouble: () => {},
    messageBytesMax: 1 << 20,
  }
  const parsed = HTTP_SOURCE.schema.parse(settings)
  const source = HTTP_SOURCE.open(parsed, ['#'], services)
  const ingress: Ingress = {
    take: (message, _sequence, tag) => {
      messages.push(message)
      if (outcome !== 'open') receiver?.settled(tag, outcome)
    },
    sequences: async () => new Set(),
    release: async () => {},
    forget: async () => {},
    skip: () => {},
    lose: () => {},
    throttled: () => undefined,
    quotaRefusal: () => undefined,
    reportHealthy: () => {},
  }
  void source.receive((given) => {
    receiver = given
    return ingress
  })
  assert.ok(source.ingest)
  const identify = async (authorization: string): Promise<Caller> => {
    const [name = '', role] = authorization.split(' ')
    return { name: `key ${name}`, role: role as KeyRole, address: '', login: 'api-key' }
  }
  const app = createIngestApp(source.ingest, {
    logger: LOGGER,
    identify,
    addressOf: () => '',
    ofTenant: () => assert.fail('no request names a tenant'),
  })
  const send = async (body: string | Buffer, headers: Readonly<Record<string, string>> = {}, path = '/ingest/hooks') => {
    const request = { method: 'POST', body, headers: { authorization: 'meters ingest', ...headers } }
    if (headers['authorization'] === '') delete (request.headers as { authorization?: string }).authorization
    return await app.request(path, request)
  }
  const texts = (): string[] => messages.map(({ topic, payload, properties }) => `${topic} ${payload} ${properties.contentType}`)
  const settle = (tag: number, isSafe: boolean): void => receiver?.settled(tag, isSafe)
  const refuse = (tag: number, reason: string): void => receiver?.refused?.(tag, new PlatformError(ERROR_CODES.invalid, reason))
  return { send, messages, texts, settle, refuse, clock, hashing, app }
}

const FORM = 'application/x-www-form-urlencoded'

for (const [what, body, type, expected] of [
  ['JSON of curl, which calls it a form', '{"temp": 21.50}', FORM, ['{"temp": 21.50} application/json']],
  ['a word of curl', 'on', FORM, ['on text/plain']],
  ['a form', 'temp=21&unit=C%20x', FORM, ['{"temp":"21","unit":"C x"} application/json']],
  ['JSON in a form of GitHub', 'payload=%7B%22a%22%3A1%7D', FORM, ['{"a":1} application/json']],
  ['JSON with a charset', '{"a":1}', 'application/json; charset=utf-8', ['{"a":1} application/json']],
  ['an array', '[{"a":1},2]', 'application/json', ['{"a":1} application/json', '2 application/json']],
  [
    'an array, byte for byte',
    '\ufeff[ {"id": 8121069193333309404}, 21.0 ,12E45678]',
    'application/json',
    ['{"id": 8121069193333309404} application/json', '21.0 application/json', '12E45678 application/json'],
  ],
  ['text that begins like an array', '[INFO] started', 'text/plain', ['[INFO] started text/plain']],
  ['a form with repeated and odd fields', 'a=1&a=2&a=%C3%A4+%&&b&c=x=y', FORM, ['{"a":["1","2","ä %"],"b":"","c":"x=y"} application/json']],
  ['a form whose payload is no JSON', 'payload=on', FORM, ['{"payload":"on"} application/json']],
  ['an empty array', '[]', 'application/json', []],
  ['text', 'hello', 'text/plain', ['hello text/plain']],
  ['XML', '<a/>', 'application/xml', ['<a/> application/xml']],
] as const)
  it(`makes messages of ${what}`, async () => {
    const { send, texts } = setUp()
    assert.equal((await send(body, { 'content-type': type })).status, 204)
    assert.deepEqual(
      texts(),
      expected.map((text) => `hooks ${text}`),
    )
  })

it('takes the topic from the path, and headers as user properties', async () => {
  const { send, messages } = setUp({ headers: ['X-GitHub-Event'] })
  await send('{}', { 'x-github-event': 'push' }, '/ingest/hooks/line%201/temp/')
  assert.equal(messages[0]?.topic, 'hooks/line 1/temp')
  assert.deepEqual(messages[0]?.properties.userProperties, [['x-github-event', 'push']])
})

it('answers when everything is stored, and not before', async () => {
  const { send, settle, messages } = setUp({}, 'open')
  let status = 0
  const answering = send('[1,2]').then((response) => {
    status = response.status
  })
  while (messages.length < 2) await new Promise((resolve) => setImmediate(resolve))
  settle(0, true)
  await new Promise((resolve) => setImmediate(resolve))
  assert.equal(status, 0)
  settle(1, true)
  await answering
  assert.equal(status, 204)
})

it('tells the sender why a message will never be stored', async () => {
  const { send, refuse, messages } = setUp({}, 'open')
  const answering = send('1')
  while (messages.length < 1) await new Promise((resolve) => setImmediate(resolve))
  refuse(0, 'it has no temp')
  const response = await answering
  assert.deepEqual([response.status, ((await response.json()) as { detail: string }).detail], [400, 'it has no temp'])
})

it('asks the sender to retry when a message may not have been stored', async () => {
  const response = await setUp({}, false).send('1')
  assert.deepEqual([response.status, response.headers.get('retry-after')], [503, '5'])
  assert.equal(response.headers.get('content-type'), 'application/problem+json')
})

it('deduplicates a retried request by its idempotency key, unless it was refused', async () => {
  const { send, messages } = setUp()
  for (const key of ['a', 'a', 'b']) assert.equal((await send('1', { 'idempotency-key': key })).status, 204)
  assert.equal(messages.length, 2)
  const failing = setUp({}, false)
  for (const key of ['a', 'a']) assert.equal((await failing.send('1', { 'idempotency-key': key })).status, 503)
  assert.equal(failing.messages.length, 2)
})

it('accepts API keys with send permission, and signatures', async () => {
  const { send, hashing, clock } = setUp({ keys: ['meters'], secret: SECRET })
  const statusOf = async (headers: Readonly<Record<string, string>>, body = 'x'): Promise<number> => (await send(body, headers)).status
  assert.equal(await statusOf({ authorization: 'meters viewer' }), 403)
  assert.equal(await statusOf({ authorization: 'others ingest' }), 403)
  assert.equal(await statusOf({ authorization: '' }), 401)
  const sign = (text: string): string => hashing.hmac('sha256', Buffer.from(SECRET), text).toString('hex')
  const seconds = clock.nowMs / 1000
  for (const [name, right, wrong] of [
    ['x-hub-signature-256', `sha256=${sign('x')}`, `sha256=${sign('y')}`],
    ['x-gitlab-token', SECRET, 'another secret'],
    ['stripe-signature', `t=${seconds},v1=${sign(`${seconds}.x`)}`, `t=${seconds - 301},v1=${sign(`${seconds - 301}.x`)}`],
  ] as const) {
    assert.equal(await statusOf({ authorization: '', [name]: right }), 204, name)
    assert.equal(await statusOf({ authorization: '', [name]: wrong }), 401, name)
  }
})

it('enforces its limits', async () => {
  const { send, clock } = setUp({ rate: 10 })
  assert.equal((await send(`[${'1,'.repeat(20)}1]`)).status, 204)
  assert.equal((await send('1')).status, 429)
  clock.endTurn()
  clock.nowMs += 2_000
  assert.equal((await send('1')).status, 204)
  assert.equal((await setUp().send(Buffer.alloc(5 * 1024 * 1024))).status, 413)
  assert.equal((await setUp().send(`[${'1,'.repeat(10_000)}1]`)).status, 413)
})

it('refuses what it cannot take exactly, names the cause and stores nothing', async () => {
  const { send, messages } = setUp()
  for (const [body, type, cause] of [
    ['[{"a":1},{"a"', 'application/json', /"status":400.*unexpected end/],
    ['['.repeat(1001), 'application/json', /"status":400.*1000 levels/],
    ['a=%E4', FORM, /"status":400.*UTF-8/],
    ['a=1&'.repeat(10_001), FORM, /"status":413.*10000 fields/],
  ] as const)
    assert.match(await (await send(body, { 'content-type': type })).text(), cause)
  assert.deepEqual(messages, [])
})

it('refuses a message that lacks a value of the payload template', () => {
  const settings = HTTP_SOURCE.schema.parse({ payload: '${payload.temp}' })
  const published = (body: string): string => HTTP_SOURCE.publishedAs(settings, recordOf('hooks', body), 'c1').payload.toString()
  assert.equal(published('{"temp":21.0}'), '21.0')
  assert.equal(published('{"temp":null}'), 'null')
  assert.throws(() => published('{}'), { message: '${payload.temp} is missing' })
})
