// SPDX-License-Identifier: Apache-2.0
// A tenant's connectors reach only its connector_hosts, and nothing of the node's. All servers are loopback listeners of this test.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { after, before, it, type TestContext } from 'node:test'
import { ADMIN_PASSWORD_SETTING, adminCall } from '../admin-call.ts'
import { eventually, until } from '../eventually.ts'
import { freePort, ServerProcess, temporaryDirectory } from '../server-process.ts'

type Settings = Readonly<Record<string, unknown>>

interface Problem {
  readonly errors?: readonly { readonly message: string }[]
}

const reasonOf = ({ errors = [] }: Problem): string => errors.map(({ message }) => message).join()

const directory = temporaryDirectory({ after })
let server: ServerProcess
let kafkaPort: number

before(async () => {
  kafkaPort = await freePort()
  const settings = [ADMIN_PASSWORD_SETTING, `kafka.port=${kafkaPort}`, 'kafka.advertised_address=127.0.0.2']
  server = await ServerProcess.start({ directory, settings, environment: { CONNECTOR_SECRET: 'of the node' } })
})
after(() => server.kill())

const allow = async (tenant: string, ...hosts: string[]): Promise<void> =>
  assert.equal(
    (await adminCall(server, 'PUT', `/tenants/${tenant}`, { settings: { connector_hosts: hosts.length > 0 ? hosts : null } })).status,
    200,
  )

const save = (tenant: string, name: string, settings: Settings) =>
  adminCall<Problem>(server, 'PUT', `/connectors/${name}?tenant=${tenant}`, { settings })

const errorOf = async (tenant: string, name: string): Promise<string> =>
  (await adminCall<{ readonly lastError?: { readonly message: string } }>(server, 'GET', `/connectors/${name}?tenant=${tenant}`)).body
    .lastError?.message ?? ''

const publish = (tenant: string) => adminCall(server, 'POST', `/publish?tenant=${tenant}`, { topic: 't', payload: '{"v":1}', qos: 1 })

/** Accepts connections and never answers. */
async function silentServer(context: TestContext) {
  const open = new Set<Socket>()
  let accepted = 0
  const listener = createServer((socket) => {
    accepted++
    open.add(socket.resume().on('error', () => {}))
    socket.on('close', () => open.delete(socket))
  }).listen(0, '127.0.0.1')
  await once(listener, 'listening')
  const drop = (): void => {
    for (const socket of open) socket.destroy()
  }
  context.after(() => {
    drop()
    listener.close()
  })
  return { port: (listener.address() as AddressInfo).port, accepted: () => accepted, drop }
}

const sink = (type: string, more: Settings): Settings => ({ type, filter: 't', timeout: '1s', ...more })
const S3 = { access_key: 'key', secret_key: 'secret', batch_time: '10ms' }

/** Every type that connects, by connector name. */
const dialling = (at: string): Readonly<Record<string, Settings>> => ({
  http: sink('http', { url: `http://${at}/` }),
  mqtt: sink('mqtt', { url: `mqtt://${at}` }),
  mqtts: sink('mqtt', { url: `mqtts://${at}` }),
  ws: sink('mqtt', { url: `ws://${at}/mqtt` }),
  kafka: sink('kafka', { brokers: at, topic: 't' }),
  'kafka-tls': sink('kafka', { brokers: at, topic: 't', tls: true }),
  postgresql: sink('postgresql', { url: `postgresql://ann:secret@${at}/db` }),
  mysql: sink('mysql', { url: `mysql://ann:secret@${at}/db` }),
  redis: sink('redis', { url: `redis://${at}` }),
  rabbitmq: sink('rabbitmq', { url: `amqp://${at}` }),
  mongodb: sink('mongodb', { url: `mongodb://${at}/db` }),
  influxdb: sink('influxdb', { url: `http://${at}/api/v2/write?bucket=b`, measurement: 'm', fields: { v: '${payload.v}' } }),
  elasticsearch: sink('elasticsearch', { url: `http://${at}` }),
  clickhouse: sink('clickhouse', { url: `http://${at}` }),
  s3: sink('s3', { url: `http://${at}/bucket`, ...S3 }),
  'mqtt-source': { type: 'mqtt-source', url: `mqtt://${at}` },
  'kafka-source': { type: 'kafka-source', brokers: at, filter: 't', timeout: '1s' },
  'kafka-mirror': { type: 'kafka-mirror', brokers: at, filter: 't', timeout: '1s' },
  'rabbitmq-source': { type: 'rabbitmq-source', url: `amqp://${at}`, queue: 'q', topic: 'in' },
  'mqtt-bridge': { type: 'mqtt-bridge', url: `mqtt://${at}`, topics: 'b out 1' },
  link: { type: 'link', url: `ws://${at}/link`, username: 'site', password: 'secret', up: [{ filter: 't' }] },
})

it('every type is refused on saving, with the reason, unless its host is listed', async (context) => {
  const { port, accepted } = await silentServer(context)
  const { body } = await adminCall<{ readonly data: readonly { readonly type: string }[] }>(server, 'GET', '/connector-types')
  const covered = new Set(Object.values(dialling('')).map(({ type }) => type))
  const others = body.data.map(({ type }) => type).filter((type) => !covered.has(type))
  assert.deepEqual(others.sort(), ['directory', 'file', 'http-source', 'republish'])
  for (const [hosts, host, reason] of [
    [[], '127.0.0.1', /127\.0\.0\.1 is not in the tenant's connector_hosts/],
    [['127.0.0.2/31'], 'localhost', /localhost is not in the tenant's connector_hosts/],
    [[`127.0.0.1:${port - 1}`], '127.0.0.1', /port \d+ of 127\.0\.0\.1 is not in/],
    [['localhost'], 'localhost', /localhost resolves to an internal address/],
  ] as const) {
    await allow('saving', ...hosts)
    for (const [name, settings] of Object.entries(dialling(`${host}:${port}`))) {
      const { status, body } = await save('saving', name, settings)
      assert.equal(status, 400, name)
      assert.match(reasonOf(body), reason, name)
    }
  }
  assert.equal(accepted(), 0)
})

it("a tenant's connector gets nothing of the node's", async (context) => {
  const at = `127.0.0.1:${(await silentServer(context)).port}`
  const [file, other] = [`${directory}/absent`, '127.0.0.2']
  await allow('files', '127.0.0.1')
  for (const [settings, reason] of [
    [{ type: 'file', filter: 't', file: 'out.jsonl' }, /cannot write the node's files/],
    [sink('http', { url: `http://${at}/`, filter: '$audit' }), /cannot export the cluster's audit log/],
    [{ type: 'directory', filter: 't' }, /cannot write the node's files/],
    [sink('http', { url: `http://${at}/`, headers: { a: '${env:CONNECTOR_SECRET}' } }), /headers: .*cannot use \$\{env/],
    [sink('http', { url: `http://${at}/`, ca: '${file:ca.pem}' }), /ca: .*cannot use/],
    [sink('s3', { url: `http://${at}/b`, web_identity_token_file: 'token', role_arn: 'r' }), /cannot read the node's files/],
    [sink('postgresql', { url: `postgresql://a:b@${at}/db?host=${other}` }), /parameter 'host'/],
    [sink('postgresql', { url: `postgresql://a:b@${at}/db?sslkey=${file}` }), /parameter 'sslkey'/],
    [sink('postgresql', { url: `postgresql://a:b@${encodeURIComponent(directory)}/db` }), /plain host name/],
    [sink('postgresql', { url: `postgresql://a@${at}/db` }), /needs a user and a password/],
    [sink('postgresql', { url: `postgresql://a:b@${at},${other}/db` }), /127\.0\.0\.2 is not in/],
    [sink('mysql', { url: `mysql://a:b@${at}/db?socketPath=${file}` }), /parameter 'socketPath'/],
    [sink('mongodb', { url: `mongodb://${at}/db?tlsCAFile=${file}` }), /parameter 'tlsCAFile'/],
    [sink('mongodb', { url: `mongodb://${at},${at}/db` }), /one MongoDB server/],
    [{ type: 'mqtt-bridge', url: `mqtt://${at}`, fallback_urls: [`mqtt://${other}`], topics: 'b out 1' }, /fallback_urls: 127\.0\.0\.2/],
  ] as const) {
    const { status, body } = await save('files', 'refused', settings)
    assert.equal(status, 400, JSON.stringify(settings))
    assert.match(reasonOf(body), reason)
  }
  const settings = sink('http', { url: `http://${at}/\${env:CONNECTOR_SECRET}` })
  const preview = await adminCall<Problem>(server, 'POST', '/connector-preview?tenant=files', {
    settings,
    topic: 't',
    payload: '',
  })
  assert.match(reasonOf(preview.body), /cannot use \$\{env/)
})

it('running connectors check the resolved address, and follow a change of the list', async (context) => {
  const servers = new Map<string, Awaited<ReturnType<typeof silentServer>>>()
  for (const name of Object.keys(dialling(''))) servers.set(name, await silentServer(context))
  await allow('running', 'localhost', ...[...servers.values()].map(({ port }) => `127.0.0.1:${port}`))
  for (const [name, target] of servers) {
    const { status, body } = await save('running', name, dialling(`localhost:${target.port}`)[name] as Settings)
    assert.ok(status < 300, `${name}: ${JSON.stringify(body)}`)
  }
  assert.equal((await publish('running')).status, 204)
  for (const [name, { accepted }] of servers) await until(() => accepted() > 0, { what: `${name} connects` })

  await allow('running', 'localhost')
  for (const [name, { drop }] of servers) {
    await eventually(async () => {
      drop()
      assert.match(await errorOf('running', name), /localhost resolves to an internal address/, name)
    })
  }
  const counts = () => [...servers].map(([name, { accepted }]) => [name, accepted()])
  const settled = counts()
  await allow('running')
  for (const name of servers.keys()) await eventually(async () => assert.match(await errorOf('running', name), /localhost is not in/, name))
  assert.deepEqual(counts(), settled)
})

it('the brokers that a Kafka cluster advertises must be listed too', async () => {
  await allow('kafka', '127.0.0.1')
  assert.ok((await save('kafka', 'out', sink('kafka', { brokers: `127.0.0.1:${kafkaPort}`, topic: 'copied' }))).status < 300)
  await publish('kafka')
  await eventually(async () => assert.match(await errorOf('kafka', 'out'), /127\.0\.0\.2 is not in the tenant's connector_hosts/))
})
