// SPDX-License-Identifier: Apache-2.0
// Real clients with their default settings run together while each node is killed in turn. No confirmed message is lost.
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { type TestContext, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { eventually, until } from '../eventually.ts'
import { linesOf } from '../kafka/kcat.ts'
import { PYTHON } from '../kafka/steady-clients.ts'
import {
  type AmqpNode,
  connectAmqp,
  openChannel,
  type RestartableNode,
  startAmqpCluster,
  startAmqpNode,
  startAmqpSplit,
} from './amqp-nodes.ts'
import { ClientProgram, type CommandLine } from './programs/client-program.ts'

const INSTALLED = [
  '/usr/bin/amqp-consume',
  '/usr/bin/php',
  '/usr/share/php/PhpAmqpLib',
  '/usr/lib/python3/dist-packages/pika',
  '/usr/lib/python3/dist-packages/celery',
]
const skip =
  !INSTALLED.every(existsSync) && 'it needs the Debian packages amqp-tools, php-cli, php-amqplib, python3-pika and python3-celery'

const source = (name: string): string => fileURLToPath(new URL(`../../../../test/cluster/amqp/programs/${name}`, import.meta.url))
const CELERY = source('with-celery.py')
/** Each publishes to the exchange of its name, and consumes from the queue of its name. */
const LIBRARIES = {
  amqplib: [process.execPath, fileURLToPath(new URL('programs/with-amqplib.js', import.meta.url))],
  pika: [PYTHON, source('with-pika.py')],
  php: ['php', source('with-php-amqplib.php')],
}

type Flow = readonly [publisher: ClientProgram, consumer: ClientProgram]

test('one node', { skip }, async (context) => {
  const node = await startAmqpNode(context)
  await killInTurn(context, [node], [node])
})

test('three nodes', { skip }, async (context) => {
  const { brokers, nodes } = await startAmqpCluster(context)
  await killInTurn(context, brokers, nodes)
})

test('split roles', { skip }, async (context) => {
  const { brokers, nodes } = await startAmqpSplit(context)
  await killInTurn(context, brokers, nodes)
})

async function killInTurn(
  context: TestContext,
  brokers: readonly [AmqpNode, ...AmqpNode[]],
  nodes: readonly RestartableNode[],
): Promise<void> {
  const [first] = brokers
  await declareTopology(first)
  let started = 0
  const start = (name: string, commandLine: CommandLine): ClientProgram =>
    new ClientProgram(context, name, [...brokers.slice(started++ % brokers.length), ...brokers], commandLine)
  const library = (name: keyof typeof LIBRARIES): ClientProgram => start(name, (url, run) => [...LIBRARIES[name], url, run])
  const [amqplib, pika, php] = [library('amqplib'), library('pika'), library('php')]
  const worker = start('worker', () => [PYTHON, CELERY, 'worker', brokers.map(({ url }) => url).join(';')])
  const flows: readonly Flow[] = [
    [amqplib, amqplib],
    [pika, pika],
    [php, php],
    // amqp-publish has no confirms, so amqp-consume reads a copy of pika's messages.
    [pika, start('amqp-consume', (url) => ['amqp-consume', '-u', url, '-q', 'tools', 'xargs', 'echo', 'received'])],
    [start('celery', (url, run) => [PYTHON, CELERY, 'submit', url, run]), worker],
  ]
  await assertProgress(flows)

  for (const node of nodes) {
    await node.process.kill()
    if (nodes.length === 1) await node.restart()
    await assertProgress(flows)
    await assertRoundTrips(brokers.find((broker) => broker !== node) ?? first)
    if (nodes.length > 1) await node.restart()
  }

  await assertProgress(flows)
  await assertBacklog(first, [amqplib, pika, php])
  assert.equal(worker.runs, 1, 'the Celery worker reconnects by itself')
  for (const { name, confirmed, runs } of new Set(flows.flat()))
    context.diagnostic(`${name}: ${confirmed.length} confirmed in ${runs} runs`)
}

/** The queue 'backlog' gets a copy of the libraries' messages, and has no consumer until the end. */
async function declareTopology(broker: AmqpNode): Promise<void> {
  const connection = await connectAmqp(broker)
  const channel = await openChannel(connection)
  for (const name of Object.keys(LIBRARIES)) {
    await channel.assertExchange(name, 'fanout')
    for (const queue of [name, 'backlog', ...(name === 'pika' ? ['tools'] : [])]) {
      await channel.assertQueue(queue)
      await channel.bindQueue(queue, name, '')
    }
  }
  await connection.close()
}

/** Every publisher gets new confirms, and everything confirmed until then reaches its consumer. */
async function assertProgress(flows: readonly Flow[]): Promise<void> {
  const check = async ([publisher, consumer]: Flow): Promise<void> => {
    const count = publisher.confirmed.length + 5
    await until(() => publisher.confirmed.length >= count, { what: `new confirms for ${publisher.name}` })
    const missing = (): string[] => publisher.confirmed.slice(0, count).filter((body) => !consumer.received.has(body))
    await until(() => missing().length === 0, { what: () => `${consumer.name} has not received ${missing().join(' ')}` })
  }
  await Promise.all(flows.map(check))
}

async function assertRoundTrips({ url }: AmqpNode): Promise<void> {
  const tool = (name: string, ...words: string[]): Promise<string[]> => linesOf(`amqp-${name}`, ['-u', url, ...words])
  assert.deepEqual(await tool('declare-queue', '-d', '-q', 'jobs'), ['jobs'])
  for (const body of ['first\n', 'second\n']) await tool('publish', '-r', 'jobs', '-b', body)
  assert.deepEqual(await tool('get', '-q', 'jobs'), ['first'])
  assert.deepEqual(await tool('delete-queue', '-q', 'jobs'), ['1'])

  const [retried, wasDelayed, workers] = JSON.parse((await linesOf(PYTHON, [CELERY, 'results', url])).join(''))
  assert.deepEqual({ retried, wasDelayed, workers }, { retried: { sum: 5, retries: 2 }, wasDelayed: true, workers: 1 })
}

/** The backlog has every confirmed message once, in publish order. */
async function assertBacklog(broker: AmqpNode, publishers: readonly ClientProgram[]): Promise<void> {
  const channel = await openChannel(await connectAmqp(broker))
  const bodies: string[] = []
  await channel.consume('backlog', (message) => bodies.push(String(message?.content)), { noAck: true })
  for (const publisher of publishers) {
    const confirmed = new Set(publisher.confirmed.toSorted(new Intl.Collator('en', { numeric: true }).compare))
    await eventually(() =>
      assert.deepEqual(
        bodies.filter((body) => confirmed.has(body)),
        [...confirmed],
      ),
    )
  }
}
