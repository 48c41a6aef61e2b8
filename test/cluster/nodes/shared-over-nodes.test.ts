// SPDX-License-Identifier: Apache-2.0
// A shared subscription with third-party clients on three nodes: each message reaches one member, even when the dispatching node dies.
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { createInterface } from 'node:readline'
import { test } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import mqtt, { type MqttClient } from 'mqtt'
import { PARK_AFTER_MS } from '../../../src/messaging/share/member-parking.ts'
import { until } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import type { TestScope } from '../server-process.ts'

const MESSAGES = 5_000
/** Messages that are published at the same time. */
const CONCURRENT_PUBLISHES = 50
const PACKET_ID_NOT_FOUND = 0x92
// Into a pipe mosquitto_sub writes whole blocks, unless stdbuf tells it otherwise.
const withoutMosquitto = spawnSync('stdbuf', ['-oL', 'mosquitto_sub', '--help']).status === 127 && 'there is no mosquitto_sub command here'

type Qos = 0 | 1 | 2

/** Counts the deliveries of each message. */
class DeliveryCounts {
  readonly #counts = new Map<string, number>()

  readonly note = (payload: string): void => {
    this.#counts.set(payload, (this.#counts.get(payload) ?? 0) + 1)
  }

  get size(): number {
    return this.#counts.size
  }

  get repeated(): readonly string[] {
    return [...this.#counts].filter(([, count]) => count > 1).map(([payload]) => payload)
  }

  /** Resolves when the given number of distinct messages has arrived. */
  async reaches(count: number): Promise<void> {
    await until(() => this.size >= count)
  }
}

/** A client with a persistent session that fails over to the next node. */
async function connect(context: TestScope, ports: readonly number[], clientId: string): Promise<MqttClient> {
  const servers = ports.map((port) => ({ host: '127.0.0.1', port, protocol: 'mqtt' as const }))
  const client = await mqtt.connectAsync({
    servers,
    clientId,
    protocolVersion: 5,
    clean: false,
    reconnectPeriod: 200,
    // A node that cannot reach the others refuses clients for a while.
    reconnectOnConnackError: true,
    resubscribe: false,
    properties: { sessionExpiryInterval: 600 },
  })
  client.on('error', () => undefined)
  context.after(() => void client.end(true))
  return client
}

async function join(context: TestScope, ports: readonly number[], name: string, qos: Qos, account: DeliveryCounts): Promise<void> {
  const client = await connect(context, ports, `member at ${ports[0]} of ${name}`)
  client.on('message', (_topic, payload) => account.note(payload.toString()))
  await client.subscribeAsync(name, { qos })
}

async function publish(client: MqttClient, topic: string, qos: Qos, from: number, to: number): Promise<void> {
  let next = from
  const work = async (): Promise<void> => {
    while (next < to) {
      try {
        await client.publishAsync(topic, String(next++), { qos })
      } catch (error) {
        // A PUBREL that is repeated after a reconnect means that the message is stored.
        assert.equal((error as { readonly code?: unknown }).code, PACKET_ID_NOT_FOUND)
      }
    }
  }
  await Promise.all(Array.from({ length: CONCURRENT_PUBLISHES }, work))
}

async function start(context: TestScope) {
  const cluster = await MetaCluster.start(context, { settings: ['roles=meta,broker,engine'] })
  const ports = cluster.nodes.map((node) => cluster.process(node).port)
  /** The nodes in rotation, starting at the given one. */
  const from = (node: number): readonly number[] => [...ports.slice(node - 1), ...ports.slice(0, node - 1)]
  return { cluster, from }
}

test('members on three nodes get each message once, whatever its QoS', async (context) => {
  const { from } = await start(context)
  const publisher = await connect(context, from(2), 'publisher')
  for (const qos of [0, 1, 2] as const) {
    const account = new DeliveryCounts()
    for (const node of [1, 2, 3]) await join(context, from(node), `$share/g/qos/${qos}`, qos, account)
    await publish(publisher, `qos/${qos}`, qos, 0, MESSAGES)
    await account.reaches(MESSAGES)
    assert.deepEqual(account.repeated, [])
  }
})

for (const qos of [1, 2] as const) {
  test(`the dispatching node is killed under load at QoS ${qos}: the members continue, and nothing is lost`, async (context) => {
    const { cluster, from } = await start(context)
    const account = new DeliveryCounts()
    // The first member creates the group, so its broker becomes the dispatcher.
    for (const node of [1, 2, 3]) await join(context, from(node), '$share/g/work', qos, account)
    const publisher = await connect(context, from(2), 'publisher')
    const published = publish(publisher, 'work', qos, 0, MESSAGES)
    await account.reaches(MESSAGES / 2)
    await cluster.process(1).kill()
    await published
    await account.reaches(MESSAGES)
    context.diagnostic(`${account.repeated.length} of ${MESSAGES} messages came twice`)
    if (qos === 2) assert.deepEqual(account.repeated, [])
  })
}

test('a parked member gets the backlog of its group after the dispatching node is killed', async (context) => {
  const { cluster, from } = await start(context)
  const member = await connect(context, from(1), 'member')
  await member.subscribeAsync('$share/g/work', { qos: 2 })
  await member.endAsync()
  // Parking follows a timer, and clients cannot observe it.
  await pause(1.5 * PARK_AFTER_MS)
  const publisher = await connect(context, from(2), 'publisher')
  await publish(publisher, 'work', 2, 0, 50)
  await cluster.process(1).kill()
  await publish(publisher, 'work', 2, 50, 100)

  const received: number[] = []
  const resumed = mqtt.connect({ ...member.options, servers: [{ host: '127.0.0.1', port: cluster.process(3).port }] })
  resumed.on('message', (_topic, payload) => received.push(Number(payload))).on('error', () => undefined)
  context.after(() => void resumed.end(true))

  await until(() => received.length >= 100)
  assert.deepEqual(
    received.toSorted((a, b) => a - b),
    [...Array(100).keys()],
  )
})

test('the dispatching node is paused for ten seconds under load: no QoS 2 message is lost or duplicated', async (context) => {
  const { cluster, from } = await start(context)
  const account = new DeliveryCounts()
  for (const node of [1, 2, 3]) await join(context, from(node), '$share/g/work', 2, account)
  const publisher = await connect(context, from(2), 'publisher')
  const published = publish(publisher, 'work', 2, 0, MESSAGES)
  await account.reaches(MESSAGES / 4)
  const { pid } = cluster.process(1)
  process.kill(pid, 'SIGSTOP')
  await pause(10_000)
  process.kill(pid, 'SIGCONT')
  await published
  await account.reaches(MESSAGES)
  assert.deepEqual(account.repeated, [])
})

test('mosquitto_sub on each node: messages are distributed among the three', { skip: withoutMosquitto }, async (context) => {
  const { from } = await start(context)
  const account = new DeliveryCounts()
  const counts = [0, 0, 0]
  const subscribed = [1, 2, 3].map((node, at) => {
    const words = ['-oL', 'mosquitto_sub', '-p', String(from(node)[0]), '-V', '5', '-q', '1', '-t', '$share/m/jobs/#', '-d']
    const member = spawn('stdbuf', words, { stdio: ['ignore', 'pipe', 'inherit'] })
    context.after(() => void member.kill())
    return new Promise<void>((resolve) => {
      createInterface({ input: member.stdout }).on('line', (line) => {
        if (line.startsWith('Subscribed')) resolve()
        if (!/^\d+$/.test(line)) return
        account.note(line)
        counts[at] = (counts[at] ?? 0) + 1
      })
    })
  })
  await Promise.all(subscribed)
  await publish(await connect(context, from(3), 'publisher'), 'jobs/1', 1, 0, 300)
  await account.reaches(300)
  assert.deepEqual(account.repeated, [])
  assert.ok(Math.min(...counts) > 50, `all take part: ${counts}`)
})
