// SPDX-License-Identifier: Apache-2.0
// Stress-tests a connector: its sink is slow, loses responses, rejects every thousandth message and is down for minutes, while messages of
// every QoS keep arriving and the connector's nodes are killed. Prints a table row. No message may be missing, reordered, or duplicated in
// a sink that deduplicates by id.
//
//   node dist/test/bench/connector/connector-stress.js TYPE [--messages 200000] [--outage SECONDS = 120] [--kills 2]
//
// TYPE is http, postgresql, mysql, influxdb, redis or mqtt. Messages are spread evenly from shortly before the outage until shortly after
// it. On a busy machine the outage may last longer than requested.
import type { TestContext } from 'node:test'
import { parseArgs } from 'node:util'
import { connect, type MqttClient } from 'mqtt'
import { type Connector, ConnectorApi, PASSWORD } from '../../cluster/connector-api.ts'
import { MetaCluster } from '../../cluster/meta-cluster.ts'
import { residentKiB } from '../../cluster/process-figures.ts'
import { openLossyProxy } from './lossy-proxy.ts'
import { type Arrival, STRESS_TARGETS, type StressTarget } from './stress-target.ts'

const NAME = 'judged'
const KEYS = 60
const REFUSED_EVERY = 1000
/** The maximum number of concurrent publishes. */
const WINDOW = 1000
const TICK_MS = 50
const UNCERTAIN_MS = 5000
const LATEST_MAX = 20_000
/** The share of messages that is published before the outage, and after it. */
const SHARE_OUTSIDE_OUTAGE = 0.1
const CATCH_UP_MS_MAX = 3_600_000
const PROXY_FAULTS = { delayMs: 5, lossMs: 2000 }

const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms))
const say = (line: string): void => void process.stderr.write(`${new Date().toISOString().slice(11, 19)} ${line}\n`)

/** Retries, because an overloaded node may refuse a connection. */
async function connectTo(port: number): Promise<MqttClient> {
  const client = connect(`mqtt://127.0.0.1:${port}`, { protocolVersion: 5, reconnectPeriod: 200, reconnectOnConnackError: true })
  client.on('error', ({ message }) => say(`the publisher: ${message}`))
  await new Promise<unknown>((resolve) => client.once('connect', resolve))
  return client
}

/** Publishes message after message, at a steady pace, through a node that is not about to die. */
class Publisher {
  readonly #count: number
  readonly #refused: unknown
  #client: MqttClient
  #port: number
  #isMoving = false
  readonly #inFlight = new Set<number>()
  sent = 0
  /** Messages that were in flight when the connection ended, and may not have been stored. */
  readonly uncertain = new Set<number>()
  #latest: { readonly n: number; readonly atMs: number }[] = []

  constructor(client: MqttClient, port: number, count: number, refused: unknown) {
    this.#client = client
    this.#port = port
    this.#count = count
    this.#refused = refused
    this.#watch()
  }

  async run(perSecond: number): Promise<void> {
    const beganMs = performance.now()
    while (this.sent < this.#count) {
      const due = Math.min(this.#count, ((performance.now() - beganMs) * perSecond) / 1000)
      while (this.sent < due && this.#inFlight.size < WINDOW && !this.#isMoving) this.#publish(++this.sent)
      await pause(TICK_MS)
    }
    await this.#settled()
  }

  async moveTo(port: number): Promise<void> {
    this.#isMoving = true
    await this.#settled()
    await this.#client.endAsync()
    // The node may still have to store what was published at QoS 0.
    await pause(2000)
    this.#port = port
    await this.#connect()
  }

  async #connect(): Promise<void> {
    this.#client = await connectTo(this.#port)
    this.#watch()
    this.#isMoving = false
  }

  /** The client's own reconnect would resend in-flight messages one at a time, which takes minutes. */
  #watch(): void {
    this.#client.once('close', () => {
      if (this.#isMoving || (this.sent >= this.#count && this.#inFlight.size === 0)) return
      this.#isMoving = true
      say('the publisher has lost its connection')
      this.#client.end(true)
      for (const { n, atMs } of this.#latest) if (performance.now() - atMs < UNCERTAIN_MS) this.uncertain.add(n)
      for (const n of this.#inFlight) this.uncertain.add(n)
      this.#inFlight.clear()
      void this.#connect()
    })
  }

  /** All messages of a key have the same QoS, because MQTT guarantees order only within a QoS. */
  #publish(n: number): void {
    const key = n % KEYS
    const payload = JSON.stringify({ n, v: n % REFUSED_EVERY === 0 ? this.#refused : n })
    this.#inFlight.add(n)
    if (key % 3 === 0) {
      this.#latest.push({ n, atMs: performance.now() })
      if (this.#latest.length > 2 * LATEST_MAX) this.#latest = this.#latest.slice(-LATEST_MAX)
    }
    this.#client.publish(`${NAME}/${key}`, payload, { qos: (key % 3) as 0 | 1 | 2 }, (error) => {
      if (error) this.uncertain.add(n)
      this.#inFlight.delete(n)
    })
  }

  async #settled(): Promise<void> {
    while (this.#inFlight.size > 0) await pause(TICK_MS)
  }
}

/** Kills the node that runs the connector, and starts it again some seconds later. */
async function killRunner(cluster: MetaCluster, api: ConnectorApi, publisher: Publisher): Promise<void> {
  const { node: runner } = await api.until(NAME, ({ node }) => node !== undefined)
  const other = cluster.process((Number(runner) % cluster.nodes.length) + 1)
  await publisher.moveTo(other.port)
  api.port = other.httpPort
  say(`node ${runner} is killed`)
  await cluster.process(Number(runner)).kill()
  await api.until(NAME, ({ node }) => node !== undefined && node !== runner)
  await cluster.spawn(Number(runner))
  await cluster.process(Number(runner)).untilReady()
}

interface Verdict {
  readonly missing: number
  readonly twice: number
  readonly misplaced: number
}

function evaluate(arrivals: readonly Arrival[], count: number, uncertain: ReadonlySet<number>): Verdict {
  const seen = new Set<number>()
  const last = new Map<string, number>()
  let misplaced = 0
  for (const { key, n } of arrivals) {
    if (seen.has(n)) continue
    seen.add(n)
    if (n < (last.get(key) ?? 0)) misplaced++
    last.set(key, n)
  }
  let missing = 0
  for (let n = 1; n <= count; n++) if (n % REFUSED_EVERY !== 0 && !seen.has(n) && !uncertain.has(n)) missing++
  const ids = new Set(arrivals.map(({ id, n }) => id ?? n))
  return { missing, twice: ids.size - seen.size, misplaced }
}

async function run(context: TestContext, type: string, count: number, outageMs: number, kills: number): Promise<void> {
  const open = STRESS_TARGETS[type]
  if (open === undefined) throw new Error(`TYPE is one of ${Object.keys(STRESS_TARGETS).join(', ')}`)
  const target: StressTarget = await open(context)
  const way = await openLossyProxy(context, target.port, PROXY_FAULTS)
  const cluster = await MetaCluster.start(context, { settings: ['roles=meta,broker,engine', `admin.password=${PASSWORD}`] })
  const api = await ConnectorApi.login(cluster.process(1).httpPort)
  await api.set(NAME, { ...target.settings(way), filter: `${NAME}/#` })
  const { node: first } = await api.until(NAME, ({ state }) => state === 'running')
  const other = cluster.process((Number(first) % cluster.nodes.length) + 1)
  const publisher = new Publisher(await connectTo(other.port), other.port, count, target.refused)
  const publishing = publisher.run((count * (1 - 2 * SHARE_OUTSIDE_OUTAGE) * 1000) / outageMs)

  while (publisher.sent < count * SHARE_OUTSIDE_OUTAGE) await pause(TICK_MS)
  const memory: string[] = []
  const noteMemory = (): void => {
    memory.push(cluster.nodes.map((node) => Math.round(residentKiB(cluster.process(node)).now / 1024)).join('/'))
    say(`memory of the nodes: ${memory.at(-1)} MiB, ${publisher.sent} messages`)
  }
  noteMemory()
  say('the target goes')
  await target.stop()
  const backAtMs = performance.now() + outageMs
  await pause(Math.min(10_000, outageMs / 4))
  if (kills > 0) await killRunner(cluster, api, publisher)
  noteMemory()
  while (performance.now() < backAtMs) {
    await pause(Math.min(30_000, Math.max(0, backAtMs - performance.now())))
    noteMemory()
  }
  while (publisher.sent < count * (1 - SHARE_OUTSIDE_OUTAGE)) await pause(TICK_MS)
  noteMemory()
  await target.restart()
  say('the target is back')
  const backMs = performance.now()
  const behind = publisher.sent
  if (kills > 1) {
    await api.until(NAME, ({ written }) => written > behind / 2, CATCH_UP_MS_MAX)
    await killRunner(cluster, api, publisher)
  }
  await publishing
  let shown = 0
  const end = await api.until(
    NAME,
    (now) => {
      if (performance.now() - shown > 10_000) {
        shown = performance.now()
        say(JSON.stringify(now))
      }
      return isDone(now)
    },
    CATCH_UP_MS_MAX,
  )
  const seconds = (performance.now() - backMs) / 1000
  const arrivals = await target.arrivals()
  noteMemory()
  const { missing, twice, misplaced } = evaluate(arrivals, count, publisher.uncertain)
  const repeats = arrivals.length - new Set(arrivals.map(({ n }) => n)).size
  const letters = `${end.deadLetters} of ${Math.floor(count / REFUSED_EVERY)}`
  const figures = [type, count, `${outageMs / 1000} s`, kills, missing, twice, misplaced, repeats, letters]
  say(`${publisher.uncertain.size} messages may not have reached the nodes, and count as there`)
  process.stdout.write(`| ${[...figures, `${Math.round(seconds)} s`, `${memory[0]} → ${memory.at(-1)}`].join(' | ')} |\n`)
}

const isDone = ({ lag }: Connector): boolean => lag?.records === 0

async function main(): Promise<void> {
  const options = { messages: { type: 'string' }, outage: { type: 'string' }, kills: { type: 'string' } } as const
  const { positionals, values } = parseArgs({ options, allowPositionals: true })
  const endings: (() => Promise<void> | void)[] = []
  const context = { after: (end: () => Promise<void> | void) => endings.push(end), skip: say } as unknown as TestContext
  try {
    const { messages = '200000', outage = '120', kills = '2' } = values
    await run(context, positionals[0] ?? '', Number(messages), Number(outage) * 1000, Number(kills))
  } finally {
    for (const end of endings.reverse()) await end()
  }
  process.exit()
}

await main()
