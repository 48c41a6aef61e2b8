// SPDX-License-Identifier: Apache-2.0
// The Java clients of AMQP, MQTT and RocketMQ send and receive numbered messages while each of three nodes is killed in turn.
import assert from 'node:assert/strict'
import { resolve } from 'node:path'
import { test } from 'node:test'
import { Authority } from '../certificates.ts'
import { ConnectorApi } from '../connector-api.ts'
import { until } from '../eventually.ts'
import { compileJava, JavaProcess, withoutJava } from '../java.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { ADMIN } from '../rocketmq/consumers.ts'
import { freePort, type TestScope, temporaryDirectory } from '../server-process.ts'

/**
 * Every acknowledged message arrives, and only 'exactly once' excludes repetitions. Order applies to the first arrival of each message.
 * An AMQP consumer can reconnect before its failed node's messages are requeued, and only a single active consumer waits for them.
 */
type Guarantee = 'unordered' | 'ordered unless redelivered' | 'ordered' | 'exactly once'

const LISTENERS = ['amqp.port', 'mqtt.tcp_port', 'rocketmq.tls_port'] as const

interface Client {
  readonly name: string
  readonly jars: string
  readonly main: string
  readonly listener: (typeof LISTENERS)[number]
  readonly streams: Readonly<Record<string, Guarantee>>
}

const CLIENTS: readonly Client[] = [
  {
    name: "RabbitMQ's Java client",
    jars: 'rabbitmq',
    main: 'RabbitmqTraffic',
    listener: 'amqp.port',
    streams: { classic: 'ordered unless redelivered', quorum: 'ordered' },
  },
  {
    name: 'Spring AMQP',
    jars: 'spring-amqp',
    main: 'SpringAmqpTraffic',
    listener: 'amqp.port',
    streams: { confirmed: 'ordered unless redelivered', transacted: 'ordered unless redelivered' },
  },
  {
    name: "HiveMQ's MQTT client",
    jars: 'hivemq',
    main: 'HivemqTraffic',
    listener: 'mqtt.tcp_port',
    streams: { qos1: 'ordered', qos2: 'exactly once' },
  },
  {
    name: "RocketMQ's Java client",
    jars: 'rocketmq',
    main: 'RocketmqTraffic',
    listener: 'rocketmq.tls_port',
    streams: { push: 'ordered', simple: 'ordered', transactional: 'unordered' },
  },
]

const USER = { username: 'shop', password: 'the password of the shop' }
/** More than the backlog that Traffic.java allows, so that the producer must have made progress too. */
const PROGRESS = 50

class Program {
  readonly client: Client
  readonly java: JavaProcess

  constructor(client: Client, java: JavaProcess) {
    this.client = client
    this.java = java
  }

  /** The numbers in the complete lines that begin with one of the events and the stream. */
  numbers(stream: string, events: readonly string[] = ['received', 'redelivered']): number[] {
    const lines = this.java.stdout.matchAll(new RegExp(`^(?:${events.join('|')}) ${stream} (\\d+)\\n`, 'gm'))
    return Array.from(lines, ([, number]) => Number(number))
  }

  async untilReceived(stream: string, count: number): Promise<void> {
    const received = (): number => new Set(this.numbers(stream)).size
    await until(() => this.java.child.exitCode !== null || received() >= count, {
      what: () => `${this.client.name} has received ${received()} of ${count} messages of ${stream}`,
      intervalMs: 250,
    })
    assert.equal(this.java.child.exitCode, null, this.java.stderr)
  }

  async untilProgress(): Promise<void> {
    const streams = Object.keys(this.client.streams)
    await Promise.all(streams.map((stream) => this.untilReceived(stream, new Set(this.numbers(stream)).size + PROGRESS)))
  }
}

const distinct = (numbers: readonly number[]): number[] => [...new Set(numbers)]
const ascending = (numbers: readonly number[]): number[] => [...numbers].sort((a, b) => a - b)

/** Resolves with the number of messages that the broker has acknowledged. */
async function checkStream(program: Program, stream: string, guarantee: Guarantee): Promise<number> {
  const count = await until(() => program.numbers(stream, ['acknowledged'])[0], { what: `the producer of ${stream} stops` })
  await program.untilReceived(stream, count)
  const [sent, received] = [[...Array(count).keys()], program.numbers(stream)]
  assert.deepEqual(ascending(distinct(received)), sent)
  if (guarantee === 'exactly once') assert.deepEqual(received, sent)
  if (guarantee === 'ordered') assert.deepEqual(distinct(received), sent)
  if (guarantee === 'ordered unless redelivered') {
    const redelivered = new Set(program.numbers(stream, ['redelivered']))
    const others = distinct(received).filter((number) => !redelivered.has(number))
    assert.deepEqual(others, ascending(others))
  }
  return count
}

/** Resolves with the cluster and the comma-separated addresses of each listener. */
async function startCluster(context: TestScope): Promise<{ cluster: MetaCluster; addresses: (listener: Client['listener']) => string }> {
  const ports = new Map<string, readonly number[]>()
  for (const listener of LISTENERS) ports.set(listener, [await freePort(), await freePort(), await freePort()])
  const { cert, key } = new Authority(temporaryDirectory(context)).issue('node')
  const cluster = await MetaCluster.start(context, {
    settings: [ADMIN, 'roles=meta,broker,engine', `tls.cert=${cert}`, `tls.key=${key}`],
    settingsOf: (node) => Array.from(ports, ([listener, byNode]) => `${listener}=${byNode[node - 1]}`),
  })
  const api = await ConnectorApi.login(cluster.process(1).httpPort)
  await api.ask('POST', '/users', { ...USER, signingKey: true, allowAnonymous: false })
  return { cluster, addresses: (listener) => (ports.get(listener) ?? []).map((port) => `127.0.0.1:${port}`).join(',') }
}

test('Java clients lose nothing while each node is killed', { skip: withoutJava }, async (context) => {
  const { cluster, addresses } = await startCluster(context)
  const programs: Program[] = []
  for (const client of CLIENTS) {
    const { jars, main, listener } = client
    const sources = ['Traffic', main].map((source) => resolve(`test/cluster/java-clients/${source}.java`))
    const java = JavaProcess.start(context, {
      classPath: await compileJava(jars, sources),
      main,
      args: [addresses(listener), USER.username, USER.password],
      properties: { 'rocketmq.log.root': temporaryDirectory(context) },
    })
    const program = new Program(client, java)
    programs.push(program)
    await program.untilProgress()
  }

  for (const node of cluster.nodes) {
    await cluster.process(node).kill()
    const killedMs = Date.now()
    const resume = async (program: Program): Promise<void> => {
      await program.untilProgress()
      context.diagnostic(`${program.client.name} had resumed ${Date.now() - killedMs} ms after node ${node} was killed`)
    }
    await Promise.all(programs.map(resume))
    await (await cluster.spawn(node)).untilReady()
    await Promise.all(programs.map((program) => program.untilProgress()))
  }
  for (const { java } of programs) java.stdin.end()

  for (const program of programs)
    for (const [stream, guarantee] of Object.entries(program.client.streams))
      await context.test(`${program.client.name}, ${stream}: ${guarantee}`, async (scope) => {
        const count = await checkStream(program, stream, guarantee)
        scope.diagnostic(`${count} messages, ${program.numbers(stream).length - count} repeated`)
      })
})
