// SPDX-License-Identifier: Apache-2.0
// `startNode`, loaded by the package's name. installed-package.test.ts runs the manual's examples.
import assert from 'node:assert/strict'
import { type ChildProcess, spawnSync } from 'node:child_process'
import { subscribe } from 'node:diagnostics_channel'
import { readdirSync, readFileSync } from 'node:fs'
import { type TestContext, test } from 'node:test'
import mqtt from 'mqtt'
import { type AuthorizeRequest, type NodeOptions, type NodePorts, startNode } from 'robustmq'
import { until } from '../eventually.ts'
import { freePort, freePortsFrom, isListenedOn } from '../free-ports.ts'
import { messageOf, RocketmqWireClient, withToken } from '../rocketmq/wire-client.ts'
import { temporaryDirectory } from '../server-process.ts'
import { ROUND_TRIPS } from './round-trips.ts'

const LOGIN = { username: 'meter-7', password: 'pässword' }
/** A Kafka client that may not create a topic is told that it does not exist. */
const DENIED = /not authorized|ACCESS.REFUSED|authentication failed|bad user name|server unavailable|does not host/i

async function start(context: TestContext, options?: NodeOptions) {
  const node = await startNode(options)
  context.after(node.stop)
  return node
}

async function connect(context: TestContext, ports: NodePorts, options: mqtt.IClientOptions = {}) {
  const client = await mqtt.connectAsync(`mqtt://127.0.0.1:${ports.mqtt}`, { protocolVersion: 5, reconnectPeriod: 0, ...options })
  context.after(() => void client.end(true))
  return client.on('error', () => {})
}

/** Runs an application to its end, and returns its output. Its standard error closes only when its nodes have ended too. */
function runHost(context: TestContext, code: string) {
  const directory = temporaryDirectory(context)
  const { stdout, stderr, error } = spawnSync(
    process.execPath,
    ['--input-type=module', '-e', `import { startNode } from 'robustmq'\n${code}`],
    {
      cwd: import.meta.dirname,
      env: { ...process.env, TMPDIR: directory, ROBUSTMQ_MQTT__TCP_PORT: 'ignored' },
      encoding: 'utf8',
      timeout: 60_000,
    },
  )
  assert.deepEqual({ error, stderr, files: readdirSync(directory) }, { error: undefined, stderr: '', files: [] })
  return stdout
}

for (const workers of [1, 2]) {
  test(`callbacks decide for all protocols, with workers = ${workers}`, async (context) => {
    const asked: AuthorizeRequest[] = []
    const { ports } = await start(context, {
      config: {
        broker: { workers },
        security: { acl: [{ permission: 'deny', action: 'all', topics: ['ruled'] }] },
      },
      authenticate: async ({ username, password }) => username === LOGIN.username && password === LOGIN.password,
      authorize: async (request) => {
        asked.push(request)
        return !request.topic.endsWith(`no-${request.action}`)
      },
    })
    for (const [protocol, roundTrip] of Object.entries(ROUND_TRIPS)) {
      assert.equal(await roundTrip(ports, protocol, LOGIN), 'hello')
      for (const name of ['no-publish', 'no-subscribe']) await assert.rejects(roundTrip(ports, name, LOGIN), DENIED)
      await assert.rejects(roundTrip(ports, protocol, { ...LOGIN, username: protocol }), DENIED)
      await assert.rejects(roundTrip(ports, protocol))
    }
    await assert.rejects(ROUND_TRIPS.mqtt(ports, 'ruled', LOGIN), DENIED)
    for (const name of [
      '$kafka/group/kafka-readers',
      '$amqp/%2F/configure-queue/amqp',
      '$amqp/%2F/exchange/amq/default',
      '$amqp/%2F/queue/amqp',
    ])
      assert.ok(
        asked.some(({ topic }) => topic === name),
        name,
      )

    const client = await connect(context, ports, { ...LOGIN, clientId: 'c1' })
    for (const topic of ['a', 'b', 'a']) await client.publishAsync(topic, '', { qos: 1 })
    await client.subscribeAsync('$share/group/a/#')
    const common = { username: 'meter-7', clientId: 'c1', address: '127.0.0.1' }
    assert.deepEqual(
      asked.filter(({ clientId }) => clientId === 'c1'),
      [
        { ...common, action: 'publish', topic: 'a' },
        { ...common, action: 'publish', topic: 'b' },
        { ...common, action: 'subscribe', topic: 'a/#' },
      ],
    )
  })
}

test('callbacks fail closed, and a hung one is not called for every message', async (context) => {
  const warning = context.mock.method(process, 'emitWarning', () => {})
  const hangs = context.mock.fn(() => new Promise(() => {}))
  const faults: Record<string, () => unknown> = {
    truthy: () => 'yes',
    silent: () => {},
    throws: () => assert.fail('a bug'),
    rejects: () => Promise.reject(null),
    hangs,
  }
  const decide = (name: string) => (name in faults ? (faults[name]?.() as boolean) : true)
  const { ports } = await start(context, {
    authenticate: ({ username }) => decide(username),
    authorize: ({ topic }) => decide(topic),
  })
  const client = await connect(context, ports, LOGIN)
  for (const name of Object.keys(faults)) {
    await assert.rejects(connect(context, ports, { ...LOGIN, username: name }), DENIED)
    await assert.rejects(client.publishAsync(name, '', { qos: 1 }), DENIED)
  }
  assert.match(JSON.stringify(warning.mock.calls[0]?.arguments), /a bug/)
  delete faults['throws']
  await client.publishAsync('throws', '', { qos: 1 })
  hangs.mock.resetCalls()
  for (let sent = 0; sent < 5; sent++) await assert.rejects(client.publishAsync('hangs', '', { qos: 1 }), DENIED)
  assert.equal(hangs.mock.callCount(), 1)
  assert.equal(await ROUND_TRIPS.mqtt(ports, 'other', LOGIN), 'hello')
})

test('a configured RocketMQ port is reported, and its clients pass the callbacks', async (context) => {
  const { ports } = await start(context, {
    config: { rocketmq: { port: await freePort() } },
    authenticate: ({ password }) => password === 'secret',
    authorize: ({ topic }) => topic === 'orders',
  })
  const client = new RocketmqWireClient(context, `127.0.0.1:${ports.rocketmq}`)
  const send = async (topic: string, password: string): Promise<string> =>
    (await client.send([messageOf(topic, 'x')], withToken('shop', password))).status.message
  assert.equal(await send('orders', 'secret'), 'OK')
  assert.match(await send('orders', 'wrong'), /login refused/)
  assert.match(await send('other', 'secret'), /denies publishing/)
})

test('data_path outlives the node and its ports, and invalid options are reported', async (context) => {
  const config = { data_path: temporaryDirectory(context), amqp: { port: 0 } }
  const first = await start(context, { config })
  assert.deepEqual([first.ports.amqp, first.ports.mqtts, first.ports.rocketmq], [0, 0, 0])
  await (await connect(context, first.ports)).publishAsync('kept', 'retained', { qos: 1, retain: true })
  await assert.rejects(startNode({ config: { mqtt: { tcp_port: first.ports.mqtt } } }), /another process uses it/)
  await assert.rejects(startNode({ config: { mqtt: { tcp_prot: 1, max_qos: null } } }), /did you mean mqtt\.tcp_port\?\n.*max_qos/)
  await assert.rejects(startNode({ config: { mqtt: { bind: '0.0.0.0' } } }), /allow_anonymous/)
  await assert.rejects(startNode({ authorise: () => false } as NodeOptions), /unknown option "authorise"/)
  await assert.rejects(startNode({ config: 'config.toml' as never }), /config must be an object/)
  await first.stop()
  const second = await start(context, { config })
  const client = await connect(context, second.ports)
  const received: string[] = []
  await client.on('message', (_topic, payload) => received.push(String(payload))).subscribeAsync('kept')
  assert.equal(await until(() => received[0] ?? false), 'retained')
  await second.stop()
})

test('nodes with split roles form a cluster', async (context) => {
  const port = await freePortsFrom(3)
  const common = { meta_addrs: { 1: `127.0.0.1:${port}` }, cluster: { secret: 'the-secret-of-this-cluster' } }
  const member = (role: string, at: number) => start(context, { config: { ...common, roles: [role], grpc_port: port + at } })
  const [meta, engine, broker] = await Promise.all([member('meta', 0), member('engine', 1), member('broker', 2)])
  assert.equal(meta.ports.mqtt, 0)
  assert.equal(await ROUND_TRIPS.mqtt(broker.ports, 'split'), 'hello')
  for (const node of [broker, engine, meta]) await node.stop()
})

test('two nodes leave the host process unchanged', (context) => {
  const code = `
    import assert from 'node:assert/strict'
    import { cachedDataVersionTag } from 'node:v8'
    process.stderr.unref() // opened by node:assert
    const state = () => [process.eventNames().map((name) => [name, process.listenerCount(name)]), cachedDataVersionTag(), { ...process.env }]
    const before = state()
    const [one, other] = await Promise.all([startNode(), startNode({ authenticate: () => true, authorize: () => true })])
    await assert.rejects(startNode({ config: { unknown: 1 }, authorize: () => true }))
    assert.deepEqual(state(), before)
    assert.notEqual(one.ports.mqtt, other.ports.mqtt)
    await Promise.all([one.stop(), other.stop(), other.stop()])
    console.log(process.getActiveResourcesInfo().filter((name) => !name.startsWith('FSReq')))`
  assert.equal(runHost(context, code), '[]\n')
})

test('a node stops and cleans up when its host is killed', async (context) => {
  const port = runHost(context, "console.log(String((await startNode()).ports.mqtt)); process.kill(process.pid, 'SIGKILL')")
  assert.equal(await isListenedOn(Number(port)), false)
})

test('the host survives a killed node, and stop() reports it', async () => {
  const spawned = new Promise((resolve) => subscribe('child_process', resolve))
  const { ports, stop } = await startNode()
  const child = (await spawned) as { readonly process: ChildProcess }
  child.process.kill('SIGKILL')
  await until(async () => !(await isListenedOn(ports.mqtt)))
  await assert.rejects(stop(), /ended with SIGKILL/)
})

test('the node releases freed memory, like one from a start script', {
  skip: process.platform !== 'linux' && 'needs /proc',
}, async (context) => {
  const spawned = new Promise((resolve) => subscribe('child_process', resolve))
  await start(context)
  const child = (await spawned) as { readonly process: ChildProcess }
  assert.match(readFileSync(`/proc/${child.process.pid}/environ`, 'utf8'), /\bMALLOC_TRIM_THRESHOLD_=\d/)
})
