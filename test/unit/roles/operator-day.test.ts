// SPDX-License-Identifier: Apache-2.0
// Everyday operations through the CLI on a real node, and a command for every API route.

// Full tier only: it starts many processes.
import assert from 'node:assert/strict'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, it } from 'node:test'
import { connectAsync, type MqttClient } from 'mqtt'
import { COMMANDS } from '../../../src/cli/admin/commands.ts'
import { freePort } from '../../cluster/server-process.ts'
import { finished, launch, type Run, ready } from './robustmq-process.ts'

interface Parameter {
  readonly in: string
  readonly name: string
}

/** Routes that a command calls besides the one that it declares. */
const DECLARED_AS: Readonly<Record<string, string>> = {
  // The command supplies the parameters itself.
  'PUT /backups/rescues/{id}/file': '',
  'GET /kafka/export': 'GET /messages/export',
  'GET /amqp/queues/{name}/export': 'GET /messages/export',
  'POST /kafka/import': 'POST /messages/import',
  'POST /amqp/import': 'POST /messages/import',
}

let directory: string
let config: string
let node: Run
let http: string
let mqtt: string

before(async () => {
  directory = await mkdtemp(join(tmpdir(), 'robustmq-day-'))
  config = join(directory, 'config.toml')
  const data = join(directory, 'data')
  const [httpPort, mqttPort] = [await freePort(), await freePort()]
  await writeFile(config, `data_path = '${data}'\nhttp_port = ${httpPort}\n[mqtt]\ntcp_port = ${mqttPort}\n`)
  node = launch(['--config', config])
  await ready(node)
  http = `http://127.0.0.1:${httpPort}`
  mqtt = `mqtt://127.0.0.1:${mqttPort}`
})

after(async () => {
  node.child.kill()
  await node.exited
  await rm(directory, { recursive: true })
})

async function ctl(...words: string[]) {
  const environment = { XDG_CONFIG_HOME: directory, ROBUSTMQ_URL: '', ROBUSTMQ_TOKEN: '' }
  const run = launch(['ctl', ...words, '--config', config], environment)
  run.child.stdin?.end('password-of-ann\n')
  return { code: await run.exited, stdout: run.stdout, stderr: run.stderr }
}

async function done(...words: string[]): Promise<string> {
  const { code, stdout, stderr } = await ctl(...words)
  assert.equal(code, 0, stderr)
  return stdout
}

it('every route has a command, and every command has a route that accepts its arguments', async () => {
  const document = (await (await fetch(`${http}/api/openapi.json`)).json()) as {
    readonly paths: Readonly<
      Record<string, Readonly<Record<string, { readonly parameters?: readonly Parameter[]; readonly 'x-risk'?: string }>>>
    >
  }
  // Messages are sent by other programs, and the steps of single sign-on are taken by the console and by `login --sso`.
  const administered = Object.entries(document.paths).filter(([path]) => !path.startsWith('/ingest/') && !path.startsWith('/api/v1/sso/'))
  const routes = administered.flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, { parameters = [], 'x-risk': risk = 'none' }]) => ({
      isRisky: risk !== 'none',
      call: `${method.toUpperCase()} ${path.replace('/api/v1', '')}`,
      parameters: parameters
        .map(({ in: part, name }) => `${part}.${name}`)
        .filter((place) => !/^header\.|^query\.(limit|after|partial|tenant|dryRun)$/.test(place)),
    })),
  )
  const calls = COMMANDS.filter(({ call }) => call !== '')
  assert.deepEqual(routes.map(({ call }) => call).sort(), [...new Set(calls.map(({ call }) => call)), ...Object.keys(DECLARED_AS)].sort())
  const risky = new Set(routes.filter(({ isRisky }) => isRisky).map(({ call }) => call))
  // The commands for resource files always begin with a dry run.
  const misdeclared = calls.filter(({ call, preview, shows }) => shows !== 'resources' && risky.has(call) !== (preview !== undefined))
  assert.deepEqual(
    misdeclared.map(({ words }) => words),
    [],
    'exactly the commands of risky routes have a preview',
  )
  for (const { call, parameters: own } of routes.filter(({ call }) => !(call in DECLARED_AS))) {
    const others = routes.filter((route) => DECLARED_AS[route.call] === call).flatMap(({ parameters }) => parameters)
    const parameters = new Set([...own, ...others.filter((place) => place.startsWith('query.'))])
    const fields = calls.filter((command) => command.call === call).flatMap(({ operands, options }) => [...operands, ...options])
    const given = fields.map(({ key }) => key).filter((key) => !/^yes$|^(body|local)\.|^query\.(limit|after|dryRun)$/.test(key))
    assert.deepEqual([...new Set(given)].sort(), [...parameters].sort(), call)
  }
})

it('a standalone node has a cluster status, and a support bundle with every part', async () => {
  const [status, bundle] = await Promise.all([done('cluster', 'status'), ctl('support-bundle')])
  assert.match(status, /^NODE .*VERSION/)
  assert.deepEqual([bundle.code, bundle.stderr], [0, ''])
  assert.match(bundle.stdout, /"\/config":.*mqtt\.tcp_port/)
})

it('a user is created, restricted, refused, found, disconnected and waited for; a message is published, retention changed', async () => {
  const refused = await ctl('users', 'create', 'ann')
  assert.equal(refused.code, 1)
  assert.match(refused.stderr, /first user.*--allow-anonymous/)
  await done('users', 'create', 'ann', '--refuse-anonymous')
  await done('acl-rules', 'put', 'no-plant', 'deny', 'publish', 'plant/#', '--user', 'ann')
  const client: MqttClient = await connectAsync(mqtt, {
    protocolVersion: 5,
    clientId: 'press 1',
    username: 'ann',
    password: 'password-of-ann',
    clean: false,
    properties: { sessionExpiryInterval: 3600 },
    reconnectPeriod: 0,
  })
  await client.subscribeAsync('orders/#', { qos: 1 })
  await assert.rejects(client.publishAsync('plant/a', 'x', { qos: 1 }), /Not authorized/)
  assert.match(await done('clients', 'list', '--username', 'ann'), /^press 1 +ann +127/m)
  const closed = new Promise((resolve) => client.once('close', () => resolve(undefined)))
  assert.equal(await done('clients', 'disconnect', 'press 1'), 'client press 1 is disconnected\n')
  await closed
  await done('publish', 'orders/1', 'two boxes', '--qos', '1')
  assert.match(await done('sessions', 'show', 'press 1'), /waiting\n +messages +1\n/)
  assert.match(await done('sessions', 'backlogs'), /^press 1 +no +1 +no +-$/m)
  assert.match(await done('sessions', 'messages', 'press 1'), /^orders\/1 .* two boxes$/m)
  assert.match(await done('nodes', 'resources'), /^ +1 +[\d.]+ +\d+ +[\d.]+ MiB/m)
  assert.match(await done('nodes', 'history', '--range', '24h'), /^TIME .*\n.* MiB/)
  assert.match(await done('messages', 'list', 'orders/1'), /two boxes/)
  assert.match(await done('topic-settings', 'put', 'orders', 'filter=orders/#', 'max_age=1h'), /max_age 1h/)
  assert.match(await done('topic-settings'), /orders +0 +filter=orders\/# max_age=1h/)
  const unknown = await finished(['ctl', 'clients', 'show', 'nobody', '--config', config], { XDG_CONFIG_HOME: directory })
  assert.deepEqual([unknown.code, unknown.stdout], [1, ''])
  assert.match(unknown.stderr, /no client 'nobody' is connected/)
})

it("the CLI shows the node's groups, client and topic rates, and a topic's stored size", async () => {
  assert.match(await done('nodes', 'show'), /^raftGroups\n +id +kind.*\n +1 +metadata +leader /m)
  const client = await connectAsync(mqtt, { clientId: 'noisy', username: 'ann', password: 'password-of-ann' })
  let isMeasured = false
  const measured = done('topic-metrics', 'noise/#', '--seconds', '1').finally(() => {
    isMeasured = true
  })
  for (let qos: 0 | 1 = 0; !isMeasured; qos = qos === 0 ? 1 : 0) {
    await client.publishAsync(`noise/${qos === 0 ? 'a' : 'b'}`, 'text', { qos })
    await new Promise((resolve) => setTimeout(resolve, 5))
  }
  const topics = await measured
  assert.match(topics, /^noise\/a +[\d.]+ /m)
  assert.match(topics, /^noise\/b +[\d.]+ /m)
  assert.match(await done('clients', 'show', 'noisy'), /^messages +sent 0, received \d+, sentRate 0, receivedRate [\d.]+$/m)
  await client.endAsync()
  assert.match(await done('topics', 'show', 'noise/b'), /^noise\/b +segment .* no +4098$/m)
  assert.match(await done('topics', 'tree', 'noise/'), /^noise\/b +no +0 .* text$/m)
  const unstored = await ctl('topics', 'show', 'noise/a')
  assert.match(unstored.stderr, /no messages of 'noise\/a' are stored; QoS 0 messages/)
})
