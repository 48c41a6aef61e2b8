// SPDX-License-Identifier: Apache-2.0
// Measures what tenants cost, and how well a rate quota protects a neighbour.
//
//   noisy        on three brokers, a tenant offers ten times its message rate over four protocols, while a neighbour measures its latency
//   throughput   the server's CPU time per MQTT message: without tenants, for `default` beside one, and for a tenant with and without quotas
//   archives     messages per second until they are packed, for archived and external topics: a tenant with a quota beside `default`
//   idle         the heap of tenants that were never used, and the heap and CPU time of those in use without clients
//
//   node dist/test/bench/tenants.js [--seconds 20] [--rate 1000] [--rounds 15] [--unused 10000] [--used 200] [noisy] [throughput] [archives] [idle]
import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { slicesOf } from '#base/collection/slices'
import { PRODUCE } from '../../src/protocol/kafka/produce/produce-api.ts'
import { eventually } from '../cluster/eventually.ts'
import { GarbageCollection, metric, processorUs } from '../cluster/process-figures.ts'
import { AMQP, KAFKA, MQTT, ROCKETMQ } from '../cluster/rules/drivers.ts'
import type { Login } from '../cluster/rules/matrix-node.ts'
import { type TestScope, temporaryDirectory } from '../cluster/server-process.ts'
import { TenantFixture } from '../cluster/tenants/tenant-fixture.ts'
import { sentBatch } from '../unit/protocol/kafka/record/sent-batch.ts'
import { LoadClient } from './load-client.ts'

const number = (value: number) => ({ type: 'string', default: String(value) }) as const
const { values: options, positionals } = parseArgs({
  allowPositionals: true,
  options: { seconds: number(20), rate: number(1000), rounds: number(15), unused: number(10_000), used: number(200) },
})
const SECONDS = Number(options.seconds)
const NODES = [1, 2, 3]
const VALUE = 'x'.repeat(64)
const TICK_MS = 50
/** A sender that was delayed sends what has become due, up to this. */
const BACKLOG_TICKS_MAX = 10
const WARM_UP_MS = 3_000
/** The server without tenants gets a third of the other's load, and so takes longer to compile its hot path. */
const WARM_UP_ROUNDS = 6
const MIB = 1024 * 1024

const percentile = (values: readonly number[], part: number): number =>
  [...values].sort((a, b) => a - b)[Math.floor(values.length * part)] ?? 0
const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0)

async function loginOf(fixture: TenantFixture, name: string, settings: Readonly<Record<string, unknown>> = {}): Promise<Login> {
  if (name !== 'default') await fixture.setTenant(name, settings)
  return await fixture.createUser(name, 'ann')
}

/** One sender for each protocol. A sender resolves when its messages are acknowledged, or one is refused. */
async function sendersOf(fixture: TenantFixture, login: Login, node: number): Promise<readonly ((count: number) => Promise<unknown>)[]> {
  const mqtt = await eventually(() => fixture.connect(MQTT, login, node))
  const [kafka, rocketmq] = [await fixture.connect(KAFKA, login, node), await fixture.connect(ROCKETMQ, login, node)]
  const channel = await (await fixture.connect(AMQP, login, node)).open()
  return [
    async (count) => {
      for (let at = 1; at <= count; at++)
        mqtt.raw.send({ cmd: 'publish', messageId: at, topic: 'a', payload: VALUE, qos: 1, dup: false, retain: false })
      for (let at = 1; at <= count; at++) await mqtt.raw.next('puback')
    },
    (count) => {
      const topics = [{ name: 'a', partitions: [{ index: 0, records: sentBatch(Array(count).fill(VALUE)) }] }]
      return kafka.wire.call(PRODUCE, { acks: -1, timeoutMs: 30_000, topics }, 9)
    },
    (count) => {
      for (let at = 0; at < count; at++) channel.publish('amq.topic', 'a', Buffer.from(VALUE), { persistent: true })
      return channel.waitForConfirms()
    },
    async (count) => {
      for (let at = 0; at < count; at++) await rocketmq.publish('a', VALUE)
    },
  ]
}

async function noisy(scope: TestScope): Promise<void> {
  const rate = Number(options.rate)
  const fixture = await TenantFixture.start(scope, { nodes: NODES.length })
  const login = await loginOf(fixture, 'noisy', { message_rate: rate })
  const neighbour = await fixture.connect(MQTT, await loginOf(fixture, 'quiet'))
  await KAFKA.createTopic(fixture.at(1, 'noisy'), 'a')
  const p99 = async (durationMs: number): Promise<number> => {
    const latencies: number[] = []
    for (const endMs = performance.now() + durationMs; performance.now() < endMs; await sleep(5)) {
      const startMs = performance.now()
      await neighbour.publish('a', VALUE)
      latencies.push(performance.now() - startMs)
    }
    return percentile(latencies, 0.99)
  }
  const senders = (await Promise.all(NODES.map((node) => sendersOf(fixture, login, node)))).flat()
  await p99(WARM_UP_MS)
  const alone = await p99(SECONDS * 1000)
  let isFlooding = true
  const perTick = Math.ceil((10 * rate * TICK_MS) / 1000 / senders.length)
  for (const send of senders)
    void (async () => {
      for (let ticks = 1; isFlooding; ) {
        const startMs = performance.now()
        await Promise.allSettled([send(perTick * ticks), sleep(TICK_MS)])
        ticks = Math.min(BACKLOG_TICKS_MAX, Math.round((performance.now() - startMs) / TICK_MS))
      }
    })()
  const series = 'robustmq_tenant_messages_received_total{tenant="noisy"}'
  const taken = async (): Promise<number> => sum(await Promise.all(NODES.map((node) => metric(fixture.at(node).process, series))))
  await p99(WARM_UP_MS)
  const [before, startMs] = [await taken(), performance.now()]
  const beside = await p99(SECONDS * 1000)
  const got = (((await taken()) - before) * 1000) / (performance.now() - startMs)
  isFlooding = false
  console.log(`noisy: ${got.toFixed(0)} messages/s with a quota of ${rate} (target: within 10 %)`)
  console.log(`noisy: the neighbour's p99 is ${alone.toFixed(1)} ms alone and ${beside.toFixed(1)} ms beside it (target: at most double)`)
}

async function throughput(scope: TestScope): Promise<void> {
  const [plain, shared] = [await TenantFixture.start(scope), await TenantFixture.start(scope)]
  const quotas = {
    connections: 1000,
    message_rate: 1_000_000_000,
    byte_rate: '1024GiB',
    delivery_byte_rate: '1024GiB',
    stored_bytes: '1TiB',
  }
  const pairOf = async (name: string, fixture: TenantFixture, login: Login) => {
    const connect = (id: string) => LoadClient.connect(fixture.at().process.port, id, { clean: true, login })
    const [publisher, subscriber] = [await connect('publisher'), await connect('subscriber')]
    await subscriber.subscribe('a', 1)
    return { name, server: fixture.at().process, publisher, subscriber }
  }
  const pairs = [
    await pairOf('without tenants', plain, await loginOf(plain, 'default')),
    await pairOf('default', shared, await loginOf(shared, 'default')),
    await pairOf('a tenant', shared, await loginOf(shared, 'free')),
    await pairOf('a tenant with quotas', shared, await loginOf(shared, 'limited', quotas)),
  ]
  const [burst, bursts] = [2000, 100]
  for (const qos of [0, 1] as const) {
    const costs = pairs.map((): number[] => [])
    for (let round = 1 - WARM_UP_ROUNDS; round <= Number(options.rounds); round++)
      for (const [at, { server, publisher, subscriber }] of pairs.entries()) {
        const packets = publisher.prepare({ topic: 'a', payload: Buffer.from(VALUE) }, qos, burst)
        const startUs = processorUs(server)
        for (let sent = 0; sent < bursts; sent++) {
          const [received, acknowledged] = [subscriber.received + burst, publisher.acknowledged + burst * qos]
          publisher.write(packets)
          await Promise.all([subscriber.untilReceived(received), publisher.until(() => publisher.acknowledged >= acknowledged)])
        }
        if (round > 0) costs[at]?.push((processorUs(server) - startUs) / (burst * bursts))
      }
    const medians = costs.map((values) => percentile(values, 0.5))
    for (const [at, cost] of medians.entries())
      console.log(
        `throughput, QoS ${qos}, ${pairs[at]?.name}: ${cost.toFixed(3)} µs (${((cost / (medians[0] ?? 0) - 1) * 100).toFixed(1)} %)`,
      )
  }
  console.log('throughput: the targets are under 2 % for default, and under 5 % for a tenant')
}

async function archives(scope: TestScope): Promise<void> {
  const archive = [{ name: 'lake', type: 'directory', path: temporaryDirectory(scope) }]
  const fixture = await TenantFixture.start(scope, { config: { archive } })
  const { process: server, api } = fixture.at()
  const topics = { archived: { archive: 'lake' }, external: { archive: 'lake', storage: 'external' } }
  const publishers: LoadClient[] = []
  for (const tenant of ['default', 'acme']) {
    const login = await loginOf(fixture, tenant, { archives: ['lake'], archived_bytes: '1TiB' })
    for (const [filter, settings] of Object.entries(topics))
      await fixture.at(1, tenant).api.ask('PUT', `/topic-settings/${filter}`, { settings: { filter, ...settings } })
    publishers.push(await LoadClient.connect(server.port, 'publisher', { clean: true, login }))
  }
  const [burst, bursts, payload] = [1000, 60, randomBytes(1024)]
  const measure = async (publisher: LoadClient, topic: string) => {
    const packets = publisher.prepare({ topic, payload }, 1, burst)
    const [startMs, startUs] = [performance.now(), processorUs(server)]
    for (let sent = 0; sent < bursts; sent++) {
      const acknowledged = publisher.acknowledged + burst
      publisher.write(packets)
      await publisher.until(() => publisher.acknowledged >= acknowledged)
    }
    await api.ask('POST', '/archives/snapshot')
    return { rate: (1000 * burst * bursts) / (performance.now() - startMs), us: (processorUs(server) - startUs) / (burst * bursts) }
  }
  for (const topic of Object.keys(topics)) {
    const results = publishers.map((): { rate: number; us: number }[] => [])
    for (let round = 0; round <= Number(options.rounds); round++)
      for (const at of round % 2 === 0 ? [0, 1] : [1, 0]) results[at]?.push(await measure(publishers[at] as LoadClient, topic))
    const mediansOf = (key: 'rate' | 'us') =>
      results.map((rounds) =>
        percentile(
          rounds.slice(1).map((round) => round[key]),
          0.5,
        ),
      )
    const [[ofDefault = 0, ofTenant = 0], costs] = [mediansOf('rate'), mediansOf('us').map((us) => us.toFixed(1))]
    const ratio = `${((100 * ofTenant) / ofDefault).toFixed(0)} % (target: 90 %)`
    console.log(
      `archives, ${topic}: default ${ofDefault.toFixed(0)}/s at ${costs[0]} µs, a tenant ${ofTenant.toFixed(0)}/s at ${costs[1]} µs: ${ratio}`,
    )
  }
}

async function idle(scope: TestScope): Promise<void> {
  const garbage = new GarbageCollection(scope)
  const fixture = await TenantFixture.start(scope, { environment: garbage.environment })
  const server = fixture.at().process
  const heapMib = async (): Promise<number> => (await garbage.collect(server)).heapUsed / MIB
  const idleUs = async (): Promise<number> => {
    await sleep(WARM_UP_MS)
    const startUs = processorUs(server)
    await sleep(SECONDS * 1000)
    return (processorUs(server) - startUs) / SECONDS
  }
  const names = Array.from({ length: Number(options.unused) }, (_, at) => `tenant-${at}`)
  const empty = await heapMib()
  for (const name of names) await fixture.setTenant(name, { connections: 100, message_rate: 1000, stored_bytes: '1GiB' })
  const [unusedUs, unused] = [await idleUs(), await heapMib()]
  console.log(`idle: ${names.length} unused tenants take ${(unused - empty).toFixed(1)} MiB of heap (target: 10,000 in 50 MiB)`)
  const inUse = names.slice(0, Number(options.used))
  const use = async (name: string): Promise<void> => {
    const client = await fixture.connect(MQTT, await fixture.createUser(name, 'ann'))
    await client.publish('a', VALUE)
    client.close()
  }
  for (const slice of slicesOf(inUse, 4)) await Promise.all(slice.map(use))
  const [usedUs, used] = [await idleUs(), await heapMib()]
  const [kib, us] = [((used - unused) * 1024) / inUse.length, (usedUs - unusedUs) / inUse.length]
  console.log(
    `idle: each of ${inUse.length} tenants in use takes ${kib.toFixed(0)} KiB of heap, and ${us.toFixed(0)} µs of CPU time per second`,
  )
}

for (const [name, run] of Object.entries({ noisy, throughput, archives, idle })) {
  if (positionals.length > 0 && !positionals.includes(name)) continue
  const cleanups: (() => Promise<void> | void)[] = []
  try {
    await run({ after: (cleanup) => void cleanups.push(cleanup) })
  } finally {
    for (const cleanup of cleanups.reverse()) await cleanup()
  }
}
process.exit(0)
