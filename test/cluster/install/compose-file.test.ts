// SPDX-License-Identifier: Apache-2.0
// Tests the Compose files without Docker: each service runs with its environment, command, volumes and host name.
import assert from 'node:assert/strict'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { type TestContext, test } from 'node:test'
import type { ServerProcess } from '../server-process.ts'
import { Clients } from './compose-clients.ts'
import { Containers, parseServices, repositoryFile, servicesOf } from './compose-containers.ts'
import { NamedHosts } from './named-hosts.ts'

const SINGLE = readFileSync(repositoryFile('docker-compose.yml'), 'utf8')
const GUIDE = readFileSync(repositoryFile('docs/start/migration.md'), 'utf8')

const exampleOf = (service: string): string => new RegExp(`services:\n  ${service}:[^\`]*`).exec(GUIDE)?.[0] ?? assert.fail(service)

/** The Docker host is in another subnet, so it reaches only the published ports. `app` is another container. */
function openClients(hosts: NamedHosts, containers: Containers, services: readonly string[]) {
  hosts.join('host', '10.214.0.1')
  hosts.join('app', '10.213.0.100')
  for (const name of services) containers.publish(name, 'host', 'app')
  return { host: new Clients(hosts.commandOn('host')), app: new Clients(hosts.commandOn('app')) }
}

/** Prepares the only service of a file, with clients on the Docker host and in another container. */
function openProject(context: TestContext, text: string) {
  const services = parseServices(text)
  const [name = ''] = Object.keys(services)
  const hosts = NamedHosts.open(context, [name, 'host', 'app'])
  if (hosts === undefined) return void context.skip('hosts of their own take Linux, root and iproute2')
  hosts.join(name, '10.213.0.1')
  const containers = new Containers(context, services, hosts)
  const up = async (): Promise<void> => (await containers.start(name)).untilReady()
  return { containers, up, ...openClients(hosts, containers, [name]) }
}

test('one node serves the host and other containers, and runs subcommands without a login', async (context) => {
  const project = openProject(context, SINGLE.replace('environment:', 'environment:\n      RABBITMQ_DEFAULT_PASS: unused'))
  if (project === undefined) return
  const { containers, up, host, app } = project
  await up()
  containers.checkHealth('robustmq')
  assert.match(containers.process('robustmq').stderr, /ignoring another broker's RABBITMQ_DEFAULT_PASS/)
  for (const [name, clients] of Object.entries({ '127.0.0.1': host, robustmq: app })) {
    await Promise.all([clients.checkMqtt(`${name}:1883`), clients.checkAmqp(`${name}:5672`), clients.checkKafka([`${name}:9092`])])
    assert.equal(await clients.httpStatus(`guest:guest@${name}:15672`, '/api/overview'), 200)
  }
  assert.match(await containers.exec('robustmq', ['ctl', 'queues', 'list']), /queue-\d/)
  assert.match(await containers.exec('robustmq', ['--check']), /is valid/)
  await containers.exec('robustmq', ['pub', '-h', 'robustmq', '-t', 'greetings', '-m', 'hello'])
})

test('the default user logs in over each protocol, and nobody else does', async (context) => {
  const text = SINGLE.replace(/ROBUSTMQ_SECURITY__ALLOW_ANONYMOUS: .*/, '').replaceAll('# ROBUSTMQ_DEFAULT', 'ROBUSTMQ_DEFAULT')
  const project = openProject(context, text.replace('${BROKER_PASSWORD:?}', 'secret'))
  if (project === undefined) return
  const { up, host } = project
  await up()
  await host.checkMqtt('app:secret@127.0.0.1:1883')
  await host.checkAmqp('app:secret@127.0.0.1:5672')
  const sasl = ['security.protocol=SASL_PLAINTEXT', 'sasl.mechanism=SCRAM-SHA-512', 'sasl.username=app', 'sasl.password=secret']
  await host.checkKafka(['127.0.0.1:9092'], sasl)
  await assert.rejects(host.checkMqtt('127.0.0.1:1883'), /Connection Refused/)
  await assert.rejects(host.checkAmqp('127.0.0.1:5672'), /ACCESS_REFUSED/)
})

test('the replacement of a Mosquitto service keeps its users', async (context) => {
  const project = openProject(context, exampleOf('mosquitto'))
  if (project === undefined) return
  const { containers, up, host, app } = project
  const config = `${containers.directory}/mosquitto/config`
  mkdirSync(config, { recursive: true })
  writeFileSync(`${config}/mosquitto.conf`, `listener 1883\npassword_file ${config}/passwd\n`)
  await host.run(['mosquitto_passwd', '-c', '-b', `${config}/passwd`, 'meter', 'secret'])
  const imported = await containers.exec('mosquitto', ['import', 'mosquitto', `${config}/mosquitto.conf`])
  writeFileSync(`${containers.directory}/robustmq.toml`, imported)
  await up()
  await host.checkMqtt('meter:secret@127.0.0.1:1883')
  await app.checkMqtt('meter:secret@mosquitto:1883')
  await assert.rejects(app.checkMqtt('mosquitto:1883'), /Connection Refused/)
})

test('the replacement of a RabbitMQ service has its user, virtual host and definitions', async (context) => {
  const project = openProject(context, exampleOf('rabbitmq'))
  if (project === undefined) return
  const { containers, up, host, app } = project
  writeFileSync(`${containers.directory}/definitions.json`, JSON.stringify({ queues: [{ name: 'orders', vhost: 'shop' }] }))
  await up()
  await host.checkAmqp('app:change-me@127.0.0.1:5672/shop')
  await app.checkAmqp('app:change-me@rabbitmq:5672/shop')
  for (const path of ['/api/queues/shop/orders', '/api/users'])
    assert.equal(await host.httpStatus('app:change-me@127.0.0.1:15672', path), 200)
})

test("a service with RabbitMQ's own variables starts only once its definitions have a user", async (context) => {
  const project = openProject(context, exampleOf('rabbitmq').replaceAll('ROBUSTMQ_DEFAULT', 'RABBITMQ_DEFAULT'))
  if (project === undefined) return
  const { containers, up, app } = project
  const define = (content: object): void => writeFileSync(`${containers.directory}/definitions.json`, JSON.stringify(content))
  define({ queues: [] })
  await assert.rejects(up(), /ended with 2.*RABBITMQ_DEFAULT_USER.*there are no users/s)
  define({ users: [{ name: 'ann', password: 'secret' }], permissions: [{ user: 'ann', configure: '.*', write: '.*', read: '.*' }] })
  await up()
  await app.checkAmqp('ann:secret@rabbitmq:5672')
  await assert.rejects(app.checkMqtt('rabbitmq:1883'), /Connection Refused/)
})

test('the replacement of a Kafka service keeps both of its addresses', async (context) => {
  const project = openProject(context, exampleOf('kafka'))
  if (project === undefined) return
  await project.up()
  await Promise.all([project.host.checkKafka(['localhost:9092']), project.app.checkKafka(['kafka:19092'])])
})

test('the three services form a cluster in any start order, serve every client, and find a node that returns at another address', async (context) => {
  const services = servicesOf('docker-compose.cluster.yml')
  const names = Object.keys(services)
  const hosts = NamedHosts.open(context, [...names, 'host', 'app'])
  if (hosts === undefined) return context.skip('hosts of their own take Linux, root and iproute2')
  const containers = new Containers(context, services, hosts)
  const { host, app } = openClients(hosts, containers, names)

  // As in Docker, a name resolves only once its container has started.
  const processes: ServerProcess[] = []
  for (const [index, name] of names.entries()) {
    hosts.join(name, `10.213.0.${index + 1}`)
    processes.push(await containers.start(name))
    if (index === 0) await processes[0]?.untilWritten('cannot communicate with another node')
  }
  await Promise.all(processes.map((process) => process.untilReady()))
  for (const name of names) containers.checkHealth(name)
  const drew = processes.filter(({ stderr }) => stderr.includes('wrote a new secret for the cluster'))
  assert.deepEqual(drew, [processes[0]], 'the secret is drawn once')

  for (const [index, name] of names.entries()) {
    await Promise.all([host.checkMqtt(`127.0.0.1:${1883 + index}`), host.checkAmqp(`127.0.0.1:${5672 + index}`)])
    await Promise.all([app.checkMqtt(`${name}:1883`), app.checkAmqp(`${name}:5672`)])
  }
  await Promise.all([
    host.checkKafka(names.map((_, index) => `127.0.0.1:${9092 + index}`)),
    app.checkKafka(names.map((name) => `${name}:9092`)),
  ])
  assert.match(await containers.exec('node1', ['ctl', 'cluster', 'status']), /^3 nodes/m)

  const [first] = names as [string]
  await processes[0]?.kill()
  hosts.join(first, '10.213.0.11')
  const back = await containers.start(first)
  await back.untilReady()
  containers.checkHealth(first)
})

test('no service depends on another, which would deadlock the start', () => {
  for (const file of ['docker-compose.cluster.yml', 'docker-compose.scaled.yml', 'docker-compose.split.yml'])
    for (const [name, service] of Object.entries(servicesOf(file))) assert.equal(service.depends_on, undefined, name)
})

test('the broker service scales: each replica joins automatically, and only brokers serve clients', async (context) => {
  const services = servicesOf('docker-compose.scaled.yml')
  const storageNodes = Object.keys(services).filter((name) => name !== 'broker')
  const brokers = ['broker-1', 'broker-2']
  const hosts = NamedHosts.open(context, [...storageNodes, ...brokers])
  if (hosts === undefined) return context.skip('hosts of their own take Linux, root and iproute2')
  const containers = new Containers(context, services, hosts)
  for (const [index, name] of [...storageNodes, ...brokers].entries()) hosts.join(name, `10.213.0.${index + 21}`)
  const processes = await Promise.all([
    ...storageNodes.map((name) => containers.start(name)),
    ...brokers.map((name) => containers.start(name)),
  ])
  await Promise.all(processes.map((process) => process.untilReady()))
  for (const name of storageNodes) containers.checkHealth(name)
  for (const name of brokers) containers.checkHealth(name)
  assert.deepEqual(
    processes.map(({ stdout }) => / mqtt /.test(stdout)),
    [false, false, false, true, true],
    'only brokers serve clients',
  )
  for (const process of processes.slice(3)) assert.equal(await process.stop(), 0)
})

test('every path that the Dockerfile copies exists', () => {
  const lines = readFileSync(repositoryFile('Dockerfile'), 'utf8').matchAll(/^COPY (?:--from=build )?(.*) \S+$/gm)
  const paths = [...lines].flatMap(([, sources = '']) => sources.replaceAll('/app/', '').split(' '))
  assert.ok(paths.includes('config.toml'))
  for (const path of paths) assert.ok(existsSync(repositoryFile(path)), path)
})
