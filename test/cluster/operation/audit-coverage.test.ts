// SPDX-License-Identifier: Apache-2.0
// Walks the route lists of all APIs: every request that can change something leaves an audit entry, and no entry holds a secret.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { keysOf, SCHEMA, tablesOf } from '#base/config/schema'
import { registryRoutes } from '#broker'
import { publicFieldsOf } from '#contract/resource/resource-routes'
import { RESOURCES } from '#contract/resource/resources'
import { ROUTES as MANAGEMENT_ROUTES } from '../../../src/protocol/amqp/management/app.ts'
import { CHANGE_APIS } from '../../../src/protocol/kafka/security/audited-services.ts'
import { ADMIN_PASSWORD_SETTING, adminCall } from '../admin-call.ts'
import { auditEntries } from '../audit-entries.ts'
import { startKafkaNode } from '../kafka/kafka-nodes.ts'
import { freePort } from '../server-process.ts'
import { type ApiDocument, type Operation, operationsOf, validRequest } from './admin-requests.ts'

const SECRET = 'Hunter2-must-not-leak'
/** What people put into free-form settings, and into fields that do not exist. */
const SECRETS = {
  password: SECRET,
  pasword: SECRET,
  password_hash: SECRET,
  pin: { secret: 73_519_246 },
  url: `https://ann:${SECRET}@example.org/in?key=${SECRET}`,
  source: `ann:${SECRET}@example.org`,
  headers: { name: SECRET },
  'sasl.jaas.config': `required password="${SECRET}";`,
  users: [{ name: 'ann', password: SECRET }],
}
const LEAK = /Hunter2|73519246/

/** The request fields whose text an entry may show. Adding one, or declaring it outside `secrets`, is a decision that it never holds a secret. */
const PUBLIC_FIELDS =
  `address applyTo by clientId clientIds compatibility configure consumeTimeout decode defaultQueueType description destination
  destinationType expiresAt filter from groups id ip kind level listener name pattern permission action protocol read reason retryDelay retryDelayMax role routingKey
  source tags tenant to toVhost topic topics type until username users vhost write after
  host operation patternType principal queue resourceType as at kafkaTopic point offset`
    .split(/\s+/)
    .concat(RESOURCES.flatMap(publicFieldsOf))

/** Kafka's requests that only read, or that move messages and offsets as part of ordinary traffic. Delegation tokens are always refused. */
const KAFKA_TRAFFIC =
  /^(Describe|List|Sasl|Share(Fetch|Acknowledge|Group)|ConsumerGroup|Offset(Commit|Fetch|ForLeader))|^(ApiVersions|Metadata|Produce|Fetch|FindCoordinator|Heartbeat|InitProducerId|TxnOffsetCommit)$|(Join|Sync|Leave)Group$|Txn$|DelegationToken$/

/** A body with a marked text in every field. */
function marked(schema: NonNullable<Operation['body']>, name: string): unknown {
  const { anyOf, items, properties, type } = schema
  if (anyOf !== undefined) return anyOf.map((variant) => marked(variant, name))
  if (items !== undefined) return [marked(items, name)]
  if (properties !== undefined) return Object.fromEntries(Object.entries(properties).map(([field, inner]) => [field, marked(inner, field)]))
  return type === 'object' ? SECRETS : `marker-${name}`
}

test('every route is audited, without secrets', async (context) => {
  const managementPort = await freePort()
  const settings = [ADMIN_PASSWORD_SETTING, `amqp.port=${await freePort()}`, `amqp.management_port=${managementPort}`]
  const { process: node } = await startKafkaNode(context, { settings })
  const origin = `http://127.0.0.1:${node.httpPort}`
  const { body: key } = await adminCall<{ secret: string }>(node, 'POST', '/api-keys', { name: 'walker', role: 'admin' })
  const send = async (method: string, url: string, body?: unknown): Promise<void> => {
    const ending = new AbortController()
    const headers = { authorization: `Basic ${btoa(`walker:${key.secret}`)}` }
    await fetch(url, { method, headers, signal: ending.signal, ...(method !== 'GET' && { body: JSON.stringify(body ?? null) }) })
    ending.abort()
  }
  const assertAudited = async (api: string, actions: readonly string[]): Promise<void> => {
    const entries = await auditEntries(node, `api=${api}&actor=key walker`)
    const found = new Set(entries.map(({ action }) => action))
    assert.ok(actions.length > 5)
    assert.deepEqual(
      actions.filter((action) => !found.has(action)),
      [],
    )
    assert.doesNotMatch(JSON.stringify(entries), LEAK)
    assert.ok(!JSON.stringify(await auditEntries(node)).includes(key.secret))
  }

  await context.test('the admin API', async () => {
    const document = (await (await fetch(`${origin}/api/openapi.json`)).json()) as ApiDocument
    const operations = operationsOf(document).filter(
      ({ method, path, role, parameters }) =>
        path.startsWith('/api/v1/') &&
        role !== 'anyone' &&
        (method !== 'GET' || path.endsWith('/export') || parameters.some(({ name }) => name === 'payload')),
    )
    for (const operation of operations) {
      const { method, path, body } = validRequest(operation)
      const query = operation.parameters.filter((parameter) => parameter.in === 'query').map(({ name }) => `${name}=marker-${name}`)
      await send(
        method,
        `${origin}${path.replace(/\?.*/, '')}?${query.join('&')}&pasword=${SECRET}`,
        operation.body && marked(operation.body, ''),
      )
      await send(method, origin + path, body && JSON.parse(body))
      if (body !== undefined) await send(method, origin + path, { ...JSON.parse(body), ...SECRETS })
    }
    await assertAudited(
      'admin',
      operations.map(({ method, path }) => `${method} ${path.slice('/api/v1'.length)}`),
    )
    const shown = new Set(Array.from(JSON.stringify(await auditEntries(node)).matchAll(/marker-(\w+)/g), ([, field = '']) => field))
    assert.ok(shown.has('username'))
    assert.deepEqual(
      [...shown].filter((field) => !PUBLIC_FIELDS.includes(field)),
      [],
    )
  })

  await context.test('the secret settings of every connector type, and of the configuration', async () => {
    const { body: types } = await adminCall<{ data: { type: string; secrets: string[] }[] }>(node, 'GET', '/connector-types')
    for (const { type, secrets } of types.data) {
      const literals = Object.fromEntries(secrets.map((name) => [name, name === 'headers' ? { 'x-source': SECRET } : SECRET]))
      await send('PUT', `${origin}/api/v1/connectors/${type}`, { settings: { type, url: SECRETS.url, ...literals } })
    }
    const keys = keysOf(SCHEMA).flatMap(({ path, key }) =>
      key.secret === undefined ? [] : [[path, key.secret.isPublicUrl ? SECRETS.url : SECRET]],
    )
    const lists = tablesOf(SCHEMA).flatMap(({ path }) => [
      [path, [{ password: SECRET }]],
      [path, `[{ password = "${SECRET}" }]`],
    ])
    for (const pair of [...keys, ...lists]) await send('PATCH', `${origin}/api/v1/config`, { values: Object.fromEntries([pair]) })
    const entries = await auditEntries(node)
    for (const { type } of types.data) assert.ok(entries.some(({ target }) => target === `/connectors/${type}`))
    assert.ok(entries.filter(({ action }) => action === 'PATCH /config').length > keys.length + lists.length)
    assert.doesNotMatch(JSON.stringify(entries), LEAK)
  })

  const PARAMETER = /:(\w+)(?:\{[^}]*\})?\??/g
  const walk = async (api: string, base: string, routes: readonly { readonly method: string; readonly path: string }[]): Promise<void> => {
    for (const { method, path } of routes) {
      const sample = path.replace(PARAMETER, (whole, name) => /\{\W*(\w)/.exec(whole)?.[1] ?? (name === 'vhost' ? 'other' : '1'))
      await send(method.toUpperCase(), `${base}${sample}?pasword=${SECRET}`, SECRETS)
    }
    await assertAudited(
      api,
      routes.map(({ method, path }) => `${method.toUpperCase()} ${path.replace(PARAMETER, '{$1}')}`),
    )
  }

  await context.test('the schema registry', async () => {
    const routes = registryRoutes({ settings: {} } as never, {} as never)
    const changes = routes.filter(({ action, path }) => action !== 'read' && !path.startsWith('/compatibility/'))
    await walk('registry', `${origin}/registry`, changes)
  })

  await context.test("RabbitMQ's management API", async () => {
    const changes = MANAGEMENT_ROUTES.filter(({ method }) => method !== 'GET')
    await walk('rabbitmq', `http://127.0.0.1:${managementPort}/api`, changes)
  })

  await context.test('every Kafka request is either audited or ordinary traffic', async () => {
    const metrics = await (await fetch(`${origin}/metrics`)).text()
    const names = Array.from(metrics.matchAll(/^robustmq_kafka_requests_total\{\w+="(\w+)"/gm), ([, name = '']) => name)
    assert.deepEqual(names.filter((name) => !KAFKA_TRAFFIC.test(name)).sort(), [...CHANGE_APIS.keys()].sort())
  })
})
