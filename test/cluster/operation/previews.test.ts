// SPDX-License-Identifier: Apache-2.0
// The previews of risky routes. Requests go to a meta-only node, which forwards most of them, and act in a tenant.
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { connectAsync } from 'mqtt'
import type { Effect } from '#contract/change/effect'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { freePort, type ServerProcess, type TestScope } from '../server-process.ts'

const cleanups: (() => Promise<void> | void)[] = []
const scope: TestScope = { after: (cleanup) => void cleanups.unshift(cleanup) }
after(async () => {
  for (const cleanup of cleanups) await cleanup()
})

let api: ConnectorApi
let broker: ServerProcess
let engine: ServerProcess

before(async () => {
  const settings = [`admin.password=${PASSWORD}`, 'engine.stripes=1', 'meta.data_groups=1']
  const cluster = await MetaCluster.startLayout(scope, { founders: ['meta'], joiners: ['engine'] }, { settings })
  engine = cluster.process(2)
  broker = await cluster.spawnBroker('broker', { settings: [...settings, `kafka.port=${await freePort()}`] })
  await broker.untilReady()
  api = await ConnectorApi.login(cluster.process(1).httpPort)
  await send('PUT /tenants/acme', {})
  await send('POST /users', { username: 'ann', password: PASSWORD, allowAnonymous: false })
})

function send(request: string, body?: unknown, query: Record<string, string> = {}): Promise<unknown> {
  const [method = '', path = ''] = request.split(' ')
  const parameters = new URLSearchParams(/^\/(tenants|nodes|logs)/.test(path) ? query : { ...query, tenant: 'acme' })
  return api.ask(method, `${path}?${parameters}`, body)
}

/** One line for each effect, with the estimated number of messages. */
const textOf = (reply: unknown): string =>
  (reply as { effects: Effect[] }).effects
    .map(({ kind, message, estimate }) => `${kind}: ${message} [${estimate?.messages ?? ''}]`)
    .join('\n')

const preview = async (request: string, body?: unknown, query = {}): Promise<string> =>
  textOf(await send(request, body, { ...query, dryRun: 'true' }))

test('a dry run fails as its change would, and is not audited', async () => {
  for (const kind of [
    'topics',
    'sessions',
    'retained',
    'schemas',
    'bans/username',
    'kafka/groups',
    'amqp/queues',
    'amqp/exchanges',
    'amqp/policies',
    'amqp/vhosts',
  ])
    await assert.rejects(preview(`DELETE /${kind}/absent`), /: 404 /)
  await assert.rejects(preview('DELETE /logs/99/damaged', undefined, { from: '0', to: '1', node: '2' }), /404 .*no log 99/)
  await assert.rejects(preview('PUT /amqp/policies/absent', { pattern: '', definition: { ttl: 1 } }), /400 .*not a policy key/)
  await assert.rejects(preview('DELETE /amqp/vhosts/%2F'), /409 .*cannot be deleted/)
  await assert.rejects(preview('DELETE /nodes/2'), /409 .*add an engine first/)
  const audit = JSON.stringify(await api.ask('GET', '/audit'))
  assert.match(audit, /tenants\/acme/)
  assert.doesNotMatch(audit, /absent/)
})

test('MQTT: topics, sessions, retained and delayed messages', async () => {
  const client = await connectAsync(`mqtt://127.0.0.1:${broker.port}`, {
    clientId: 'meter',
    clean: false,
    username: 'acme+ann',
    password: PASSWORD,
  })
  await client.subscribeAsync('plant', { qos: 1 })
  await client.publishAsync('$delayed/3600/later', 'm', { qos: 1 })
  await client.endAsync()
  assert.equal(await preview('DELETE /sessions/meter'), '')
  for (const payload of ['1', '2', '3']) await send('POST /publish', { topic: 'plant', payload, qos: 1, retain: true })
  assert.match(await preview('DELETE /topics/plant'), /^data-loss: .*'plant'.*\[3]$/)
  await eventually(async () => assert.match(await preview('DELETE /sessions/meter'), /^backlog-loss: .*\[3]$/))
  assert.match(await preview('DELETE /retained/plant'), /^data-loss/)
  assert.match(await preview('DELETE /retained', undefined, { topic: '#' }), /\[1]$/)
  const { data } = (await send('GET /delayed')) as { data: { id: string }[] }
  assert.match(await preview(`DELETE /delayed/${data[0]?.id}`), /'later' is discarded/)
  await assert.rejects(preview('DELETE /delayed/1-1'), /: 404 /)
  assert.equal(await send('DELETE /topics/plant'), undefined)
})

test('Kafka topics: lower limits, compaction, configs without effect and deletion', async () => {
  await send('PUT /topic-settings/events', { settings: { filter: 'events', max_age: '30d' } })
  const overruled = { 'retention.ms': -1, 'segment.jitter.ms': 1 }
  assert.match(
    await preview('POST /kafka/topics', { name: 'events', settings: overruled }),
    /\(30d\) acts before retention.ms.*\nno-effect.*segment.jitter.ms/,
  )
  await send('POST /kafka/topics', { name: 'events', partitions: 1 })
  assert.match(JSON.stringify(await send('GET /kafka/topics/events/settings')), /"retention.ms","value":"2592000000","isSet":false/)
  for (const payload of ['1', '2']) await send('POST /kafka/topics/events/messages', { payload })
  const change = (settings: object) => preview('PATCH /kafka/topics/events', { settings })
  await eventually(async () => assert.match(await change({ 'retention.ms': 1 }), /from 30d to 1ms.*\[2]\nno-effect.*acts before max_age/))
  assert.match(await change({ 'cleanup.policy': 'compact' }), /^data-loss.*latest message of each key/)
  await assert.rejects(change({ 'retention.ms': 'long' }), /: 400 /)
  assert.match(await preview('DELETE /kafka/topics/events'), /^data-loss.*\[2]$/)
})

test('Kafka topics: a removed config is held until it is undone or confirmed', async () => {
  const age = async () => ((await send('GET /topics/ledger/explain')) as { limits: { value: string; heldBy?: string }[] }).limits[0]
  const expectAge = (value: string, heldBy?: string) =>
    eventually(async () => assert.deepEqual([(await age())?.value, (await age())?.heldBy], [value, heldBy]))
  await send('POST /kafka/topics', { name: 'ledger', settings: { 'retention.ms': -1 } })
  for (const [action, value] of [
    ['undo', 'unlimited'],
    ['confirm', '7d'],
  ] as const) {
    await send('PATCH /kafka/topics/ledger', { settings: { 'retention.ms': null } })
    await expectAge('unlimited', 'kafka-ledger')
    await send(`POST /changes/kafka-ledger/${action}`)
    await expectAge(value)
  }
})

test('runtime overrides: the engines and brokers describe them for a meta-only node', async () => {
  const change = async (values: object) => textOf(await api.ask('PATCH', '/config?dryRun=true', { values }))
  await eventually(async () => {
    assert.match(await change({ 'engine.retention.max_age': '1d' }), /from 7d to 1d.*\n.*in every other tenant/)
    assert.match(
      await change({ tenant: [{ name: 'acme', stored_bytes: '1MiB', on_full: 'drop-oldest' }] }),
      /oldest messages of tenant 'acme'/,
    )
  })
  assert.match(await change({ 'kafka.offsets_retention': '1h' }), /^backlog-loss/)
  assert.match(await change({ 'security.login_attempts_max': 0 }), /^access-widens/)
  assert.equal(await change({ 'engine.retention.max_age': '30d' }), '')
  await api.ask('PATCH', '/config', { values: { 'engine.retention.max_age': '30d' } })
  await eventually(async () =>
    assert.match(JSON.stringify(await api.ask('POST', '/config/rollback?dryRun=true', { version: 0 })), /from 30d to 7d[^}]*isHeld/),
  )
})

test('Kafka and RocketMQ groups: only skipping forward loses a backlog', async () => {
  await send('POST /kafka/topics', { name: 'orders', partitions: 1 })
  for (const payload of ['1', '2', '3']) await send('POST /kafka/topics/orders/messages', { payload })
  for (const group of ['/kafka/groups/billing', '/rocketmq/groups/billing']) {
    assert.equal(await preview(`POST ${group}/reset`, { topic: 'orders', to: 'latest' }), '')
    await send(`POST ${group}/reset`, { topic: 'orders', to: 'earliest' })
    assert.equal(await preview(`POST ${group}/reset`, { to: 'earliest' }), '')
    await eventually(async () => assert.match(await preview(`POST ${group}/reset`, { to: 'latest' }), /^backlog-loss: .*\[3]$/))
  }
  assert.match(await preview('DELETE /kafka/groups/billing'), /\[3]$/)
  assert.match(await preview('POST /kafka/groups/billing/reset', { to: 2 }), /\[2]$/)
})

test('AMQP: a policy that hides or uncovers another one', async () => {
  const policy = (priority: number, definition: object) => ({ pattern: '^jobs', priority, definition })
  await send('POST /amqp/exchanges', { name: 'dead', type: 'fanout' })
  for (const name of ['jobs', 'jobs-2', 'other']) await send('POST /amqp/queues', { name })
  await send('POST /amqp/bindings', { source: 'dead', destination: 'other' })
  assert.equal(await preview('PUT /amqp/policies/low', policy(0, { 'max-length': 5, overflow: 'reject-publish' })), '')
  assert.match(await preview('PUT /amqp/policies/low', policy(0, { 'queue-mode': 'lazy' })), /^no-effect/)
  assert.match(await preview('PUT /amqp/policies/low', policy(0, { 'max-length': 5 })), /and 1 more, .*max-length of 5 are discarded/)
  await send('PUT /amqp/policies/low', policy(0, { 'max-length': 5 }))
  assert.equal(await preview('PUT /amqp/policies/low', policy(0, { 'max-length': 6 })), '')
  await send('PUT /amqp/policies/high', policy(1, { 'dead-letter-exchange': 'dead' }))
  assert.match(await preview('DELETE /amqp/policies/high'), /max-length of 5.*\n.*discarded instead of dead-lettered/)
  const file = { policies: [{ name: 'top', vhost: '/', ...policy(2, { 'consumer-timeout': 1000 }) }] }
  assert.match(await preview('POST /amqp/definitions', file), /discarded instead of dead-lettered/)
  assert.match(await preview('DELETE /amqp/exchanges/dead'), /dead letters .* lose their route/)
  assert.match(await preview('DELETE /amqp/queues/other'), /dead letters .* lose their route/)
  const mistyped = policy(1, { 'dead-letter-exchange': 'daed', 'max-length': 2 })
  assert.match(await preview('PUT /amqp/policies/high', mistyped), /discarded, because the dead-letter exchange 'daed' does not exist/)
})

test('access: permissions, bans, operators and the settings of tenants', async () => {
  const patterns = { configure: '', write: '^a', read: '.*' }
  await send('PUT /amqp/permissions/ann', patterns)
  assert.equal(await preview('PUT /amqp/permissions/ann', { ...patterns, read: '^a' }), '')
  assert.match(await preview('PUT /amqp/permissions/ann', { ...patterns, write: '.*' }), /^access-widens: .*granted write '\.\*' in/)
  assert.match(await preview('POST /amqp/permissions/ann/lift'), /^access-widens/)
  await send('POST /bans', { kind: 'username', value: 'bob' })
  assert.match(await preview('POST /bans', { kind: 'username', value: 'bob', until: '2100-01-01T00:00:00Z' }), /ends sooner/)
  await send('POST /operators', { username: 'eve', password: PASSWORD, role: 'operator' })
  assert.equal(await preview('PUT /operators/eve', { role: 'viewer' }), '')
  assert.match(await preview('PUT /operators/eve', { role: 'admin' }), /from operator to admin/)
  assert.equal(await preview('PATCH /tenants/acme', { settings: { stored_bytes: '1MiB' } }), '')
  assert.match(await preview('PATCH /tenants/acme', { settings: { stored_bytes: '1MiB', on_full: 'drop-oldest' } }), /^data-loss/)
  assert.match(await preview('DELETE /tenants/acme', undefined, { confirm: 'acme' }), /are erased/)
})

test('a queue is previewed with its depth, and without it while its log is down', async () => {
  await send('POST /amqp/queues', { name: 'mail' })
  assert.equal(await preview('DELETE /amqp/queues/mail'), '')
  await send('POST /amqp/queues/mail/messages', { payload: 'm' })
  for (const path of ['mail/messages', 'mail']) assert.match(await preview(`DELETE /amqp/queues/${path}`), /^data-loss: .*\[1]$/)
  await assert.rejects(preview('DELETE /amqp/queues/mail', undefined, { ifEmpty: 'true' }), /: 409 /)
  await engine.kill()
  assert.match(await preview('DELETE /amqp/queues/mail'), /^data-loss: .*\[]$/)
})
