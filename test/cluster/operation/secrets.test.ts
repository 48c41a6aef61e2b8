// SPDX-License-Identifier: Apache-2.0
// Plants a marker in every secret setting, lets a server quote it back, and searches everything that a node shows.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { stringify } from 'smol-toml'
import { CONNECTOR_TYPES } from '../../../src/connector/admin/connector-types.ts'
import { MARKER, plantSecrets } from '../../unit/base/secret/planted-secrets.ts'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually } from '../eventually.ts'
import { RawClient } from '../raw-client.ts'
import { freePort, freePortsFrom, ServerProcess, temporaryDirectory } from '../server-process.ts'

/** Also finds a marker that was cut short, or sent as Basic credentials. */
const LEAK = new RegExp(`.{0,200}(${MARKER.slice(0, 10)}|${btoa(`ann:${MARKER}`).slice(0, 16)})`, 'i')
const ASKED_SOURCES = ['jwks', 'http', 'sql', 'redis', 'ldap']

/** Answers HTTP and Redis requests with an error that quotes them, and hangs up on other protocols. Returns its host and port. */
function startQuotingServer(context: TestContext): Promise<string> {
  return startServer(context, (socket) => {
    socket.once('data', (chunk) => {
      const request = chunk.toString().replaceAll('\r\n', ' ')
      const status = request.includes('/rejects') ? 400 : 403
      if (request.includes(' HTTP/1.1')) socket.end(`HTTP/1.1 ${status} No\r\nconnection: close\r\n\r\n<Message>${request}</Message>`)
      else socket.end(request.startsWith('*') ? `-ERR ${request}\r\n` : '')
    })
  })
}

async function startServer(context: TestContext, serve: (socket: Socket) => void): Promise<string> {
  const server = createServer((socket) => serve(socket.on('error', () => undefined)))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  context.after(() => server.close())
  return `127.0.0.1:${(server.address() as AddressInfo).port}`
}

const UNFILTERED = ['rabbitmq-source', 'mqtt-bridge', 'link']

/** A connector of each type that has a URL or a secret key, with `secret` in all of them. */
function connectorsWith(host: string, mysqlHost: string, secret: string): readonly (Record<string, unknown> & { readonly name: string })[] {
  const url = (scheme: string, rest = ''): string => `${scheme}://ann:${secret}@${host}${rest}`
  const sql = 'insert into t values (${id})'
  const kafka = { brokers: host, mechanism: 'plain', username: 'ann', client_cert: '-----BEGIN' }
  const required: Readonly<Record<string, object>> = {
    http: { url: url('http', `/rejects?code=${secret}`) },
    influxdb: { url: `http://${host}/write?db=a&p=${secret}`, measurement: 'm', fields: { a: '${payload.a}' } },
    clickhouse: { url: url('http'), table: 't' },
    elasticsearch: { url: url('http'), index: 't' },
    s3: { url: `http://${host}/bucket`, access_key: 'ann', batch_records: 1 },
    postgresql: { url: url('postgresql', '/db'), sql },
    mysql: { url: `mysql://ann:${secret}@${mysqlHost}/db`, sql },
    mongodb: { url: url('mongodb', '/db'), collection: 't', timeout: '1s' },
    redis: { url: url('redis'), stream: 't' },
    rabbitmq: { url: url('amqp'), queue: 't' },
    mqtt: { url: `mqtt://${host}`, username: 'ann' },
    'mqtt-source': { url: `mqtt://${host}`, username: 'ann', client_cert: '-----BEGIN' },
    'mqtt-bridge': { url: `mqtt://${host}`, username: 'ann', client_cert: '-----BEGIN', topics: ['t both'] },
    link: { url: `wss://${host}/link`, username: 'ann', client_cert: '-----BEGIN', up: [{ filter: 't' }] },
    kafka: { ...kafka, topic: 't' },
    'kafka-source': kafka,
    'kafka-mirror': kafka,
    'rabbitmq-source': { url: url('amqps'), queue: 't', client_cert: '-----BEGIN' },
    'http-source': {},
  }
  const shaped: Readonly<Record<string, unknown>> = { headers: { 'x-key': secret }, client_key: `-----BEGIN ${secret}`, proxy: url('http') }
  return CONNECTOR_TYPES.flatMap(({ type, schema, secrets }) => {
    const undeclared = Object.keys(schema.shape).filter(
      (key) => /password|secret|token|(api|client)_key/.test(key) && !secrets.includes(key),
    )
    assert.deepEqual(undeclared, [], `${type} must list these keys as secrets`)
    if (secrets.length === 0 && !('url' in schema.shape)) return []
    assert.ok(type in required, `this test needs settings for ${type}`)
    const { web_identity_token_file, ...values } = Object.fromEntries(secrets.map((key) => [key, shaped[key] ?? secret]))
    const connector = { name: type, type, ...(!UNFILTERED.includes(type) && { filter: 't' }), ...required[type], ...values }
    if (web_identity_token_file === undefined) return connector
    // A web identity excludes access keys.
    const identity = { web_identity_token_file, role_arn: 'arn:aws:iam::1:role/a', sts_url: `http://${host}` }
    return [connector, { name: 'sts', type, filter: 't', url: `http://${host}/bucket`, batch_records: 1, ...identity }]
  })
}

const connect = (port: number, username: string, password: string) =>
  RawClient.connect(port, '', { protocolVersion: 5, username, password: Buffer.from(password) })

/** The answers of all GET routes that a viewer can read, except streams, with each of `names` as path parameter. */
async function viewerAnswers(port: number, authorization: string, names: readonly string[]): Promise<ReadonlyMap<string, string>> {
  const get = (path: string) => fetch(`http://127.0.0.1:${port}${path}`, { headers: { authorization } })
  const { paths } = (await (await get('/api/openapi.json')).json()) as { paths: Record<string, object> }
  const routes = Object.entries(paths).flatMap(([path, methods]) => ('get' in methods ? path.replace(/^(\/api\/v1)?/, '/api/v1') : []))
  const answers = new Map<string, string>()
  for (const path of new Set([
    '/metrics',
    '/health/ready',
    ...routes.flatMap((route) => names.map((name) => route.replace(/\{\w+\}/g, name))),
  ])) {
    const response = await get(path)
    if (response.headers.get('content-type')?.includes('event-stream')) await response.body?.cancel()
    else answers.set(path, await response.text())
  }
  return answers
}

for (const form of ['literal', 'referenced']) {
  test(`no ${form} secret is in a log line, error, metric, health answer or viewer route`, async (context) => {
    const host = await startQuotingServer(context)
    const secret = form === 'literal' ? MARKER : '${env:CONNECTOR_MARKER}'
    const { table } = plantSecrets(host, (value) => value.replaceAll(MARKER, () => secret))
    const listener = []
    for (const name of ASKED_SOURCES) listener.push({ name, transport: 'tcp', port: await freePort(), sources: [name] })
    // A MySQL client sends nothing until it is greeted, so its server hangs up at once.
    const mysqlHost = await startServer(context, (socket) => socket.end())
    const connector = connectorsWith(host, mysqlHost, secret)
    const topic = table.archive.map(({ name }) => ({ filter: `${name}/#`, archive: name }))
    const config = stringify({ ...table, topic, listener, connector, log: { level: 'debug' } })
    const node = await ServerProcess.start({
      context,
      directory: temporaryDirectory(context),
      config,
      environment: { CONNECTOR_MARKER: MARKER },
    })
    const api = await ConnectorApi.login(node.httpPort, MARKER)

    const token = `${Buffer.from('{"alg":"RS256"}').toString('base64url')}.e30.AAAA`
    for (const { port } of listener) assert.equal((await connect(port, 'ann', token)).connack.reasonCode, 0x88)
    const { client, connack } = await connect(node.port, 'plain', MARKER)
    assert.equal(connack.reasonCode, 0)
    client.send({ cmd: 'publish', topic: 't', payload: '{"a":1}', qos: 1, messageId: 1, dup: false, retain: false })
    await client.next('puback')
    await client.disconnect()
    const shown = new Map<string, string>()
    const record = async (method: string, path: string, body?: unknown): Promise<void> =>
      void shown.set(`${method} ${path}`, (await api.ask(method, path, body).then(JSON.stringify, String)) ?? '')
    for (const { name, ...settings } of connector) {
      await record('PUT', `/connectors/malformed-${name}`, { settings: { ...settings, url: `wrong://ann:${secret}@[` } })
      if (name !== 'http-source') await api.until(name, ({ lastError }) => lastError !== undefined, 60_000)
    }
    await api.until('http', ({ deadLetters }) => deadLetters === 1, 60_000)
    await eventually(async () => assert.match(JSON.stringify(await api.ask('GET', '/archives')), /AUTH/))
    await node.untilWritten('cannot export spans to tracing.endpoint')
    for (const path of ['/config', '/connectors/http/dead-letters']) await record('GET', path)

    const viewer = `Bearer viewer:${await api.createKey('viewer', 'viewer')}`
    const answers = await viewerAnswers(node.httpPort, viewer, ['http', 's3', 'sts', 'redis'])
    for (const [place, text] of [...shown, ...answers, ['log', node.stdout + node.stderr] as const])
      assert.equal(LEAK.exec(text)?.[0], undefined, place)
    // The server did quote the secrets.
    assert.match(answers.get('/api/v1/connectors/http') ?? '', /POST \/rejects\?code=…/)
    assert.match(shown.get('GET /connectors/http/dead-letters') ?? '', /POST \/rejects\?code=…/)
    assert.match(answers.get('/api/v1/archives') ?? '', /AUTH.*…/)
    assert.match(node.stderr, /could not be checked: .*AUTH.*…/)
  })
}

test('a changed password ends MQTT connections in all workers, and ctl needs no secrets', async (context) => {
  const directory = temporaryDirectory(context)
  const file = join(directory, 'password')
  writeFileSync(file, 'first\n')
  const config = stringify({
    admin: { password: '${env:ADMIN_PASSWORD}' },
    security: { users: [{ user_name: 'ann', password: `\${file:${file}}` }] },
  })
  const settings = ['broker.workers=2', `grpc_port=${await freePortsFrom(3)}`]
  const node = await ServerProcess.start({ context, directory, config, settings, environment: { ADMIN_PASSWORD: PASSWORD } })
  const api = await ConnectorApi.login(node.httpPort)
  await api.ask('POST', '/users', { username: 'bob', password: 'first', allowAnonymous: false })
  await assert.rejects(api.ask('PUT', '/users/bob', { password: '${env:ADMIN_PASSWORD}' }), /resolved only in the configuration/)
  const admitted = (user: string, password: string): Promise<readonly RawClient[]> =>
    eventually(async () => {
      const all = await Promise.all([1, 2, 3, 4].map(() => connect(node.port, user, password)))
      assert.deepEqual(
        all.map(({ connack }) => connack.reasonCode),
        [0, 0, 0, 0],
      )
      return all.map(({ client }) => client)
    })
  const changes = {
    ann: () => {
      writeFileSync(file, 'second\n')
      return node.reload(config)
    },
    bob: () => api.ask('PUT', '/users/bob', { password: 'second' }),
  }
  for (const [user, change] of Object.entries(changes)) {
    const clients = await admitted(user, 'first')
    await change()
    for (const client of clients) assert.equal((await client.next('disconnect')).reasonCode, 0x98)
    for (const client of await admitted(user, 'second')) await client.disconnect()
  }

  const forCtl = join(directory, 'ctl.toml')
  writeFileSync(forCtl, `${stringify({ data_path: directory, http_port: node.httpPort })}\n${config}`)
  const options = ['--config', forCtl]
  const [ctl, check] = [await ServerProcess.run(['ctl', 'users', 'list', ...options]), await ServerProcess.run(['--check', ...options])]
  assert.deepEqual([await ctl.exited, await check.exited], [0, 2], ctl.stderr)
  assert.match(ctl.stdout, /bob/)
  assert.match(check.stderr, /ADMIN_PASSWORD, which is not set/)
})
