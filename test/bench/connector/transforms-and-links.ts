// SPDX-License-Identifier: Apache-2.0
// The costs of transforms and links. Each scenario prints one line of JSON.
//
//   node dist/test/bench/connector/transforms-and-links.js [SCENARIO...]
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { connectAsync } from 'mqtt'
import { WebSocket } from 'ws'
import { encodeControl, FrameParser } from '../../../src/connector/link/frames.ts'
import { until } from '../../cluster/eventually.ts'
import { edgeConfig, hubConfig, Installation, SITE, untilLink } from '../../cluster/link/link-fixture.ts'
import { processorUs, residentKiB } from '../../cluster/process-figures.ts'
import type { TestScope } from '../../cluster/server-process.ts'
import type { Input } from '../../cluster/transform/transform-fixture.ts'

const RULE = {
  type: 'republish',
  filter: 'plant/+',
  where: 'payload.temp > 0',
  set: { f: 'payload.temp * 1.8 + 32' },
  payload: '${fields}',
}
const MIB = 1024 * 1024

const readingOf = (n: number): Input => [
  `plant/${n % 50}`,
  JSON.stringify({ device: `meter-${n % 50}`, at: Date.now(), temp: Math.round(200 + 100 * Math.random()) / 10, rpm: 1400 + (n % 97) }),
]

async function publishReadings(node: Installation, count: number): Promise<void> {
  for (let at = 0; at < count; at += 10_000) await node.publish(...Array.from({ length: 10_000 }, (_, n) => readingOf(at + n)))
}

/** Publishes `rate` messages per second, in bursts every 10 ms. */
async function publishSteadily(node: Installation, rate: number, seconds: number, inputOf: (n: number) => Input): Promise<void> {
  const client = await connectAsync(`mqtt://127.0.0.1:${node.process.port}`, { protocolVersion: 5 })
  const startMs = performance.now()
  for (let sent = 0; sent < rate * seconds; await sleep(10))
    for (; sent < ((performance.now() - startMs) * rate) / 1000; sent++) client.publish(...(inputOf(sent) as [string, string]), { qos: 1 })
  await client.endAsync()
}

async function cpuPercent(node: Installation, work: Promise<unknown>): Promise<number> {
  const [beforeUs, startMs] = [processorUs(node.process), performance.now()]
  await work
  return Math.round((processorUs(node.process) - beforeUs) / (performance.now() - startMs)) / 10
}

/** A TCP proxy that counts the bytes of both directions. */
async function meter(scope: TestScope, target: number) {
  const counted = { port: 0, bytes: 0 }
  const server = createServer((client) => {
    const upstream = connect(target, '127.0.0.1')
    for (const [from, to] of [
      [client, upstream],
      [upstream, client],
    ] as const) {
      from
        .setNoDelay(true)
        .on('error', () => {})
        .on('close', () => to.destroy())
        .pipe(to)
      from.on('data', ({ length }) => {
        counted.bytes += length
      })
    }
  })
  await once(server.listen(0, '127.0.0.1').unref(), 'listening')
  scope.after(() => void server.close())
  counted.port = (server.address() as AddressInfo).port
  return counted
}

/** An edge that only keeps its connection open. */
async function idleSite(scope: TestScope, port: number, username: string): Promise<void> {
  const socket = new WebSocket(`ws://127.0.0.1:${port}/link`, 'robustmq-link.v1')
  const routes = (filter: string) => [{ filter, priority: 0 }]
  const hello = { link: 'cloud', cluster: username, run: 'run', up: routes('plant/#'), down: routes(`${username}/cmd/#`) }
  const pings = setInterval(() => socket.send(encodeControl({ type: 'ping' })), 10_000)
  scope.after(() => {
    clearInterval(pings)
    socket.terminate()
  })
  await once(socket, 'open')
  socket.send(encodeControl({ type: 'hello', ...hello, username, password: SITE.password }))
  const parser = new FrameParser()
  await new Promise<void>((resolve) =>
    socket.on('message', (chunk: Buffer) => {
      for (const { type } of parser.push(chunk)) {
        if (type === 'welcome') socket.send(encodeControl({ type: 'state', cluster: username, generation: 0, sequence: 1 }))
        if (type === 'status') resolve()
      }
    }),
  )
}

const SCENARIOS: Record<string, (scope: TestScope) => Promise<object>> = {
  async throughput(scope) {
    const [node, count] = [await Installation.start(scope, ''), 300_000]
    await publishReadings(node, count)
    const rates = []
    for (const name of ['cold', 'warm']) {
      const beforeUs = processorUs(node.process)
      await node.api.set(name, { ...RULE, topic: `${name}/\${topic.1}`, start: 'earliest' })
      await until(async () => ((await node.api.ask('GET', `/connectors/${name}`)) as { written: number }).written === count, {
        intervalMs: 500,
      })
      rates.push(Math.round((count * 1e6) / (processorUs(node.process) - beforeUs)))
    }
    return { messagesPerCpuSecond: rates }
  },

  async latency(scope) {
    const node = await Installation.start(scope, '')
    await node.api.set('rule', { ...RULE, set: { at: 'payload.at' }, topic: 'out/${topic.1}' })
    await node.api.until('rule', ({ state }) => state === 'running')
    const subscriber = await connectAsync(`mqtt://127.0.0.1:${node.process.port}`)
    const delays: number[] = []
    subscriber.on('message', (_, payload) => delays.push(Date.now() - JSON.parse(String(payload)).at))
    await subscriber.subscribeAsync('out/#')
    await publishSteadily(node, 1000, 25, readingOf)
    await subscriber.endAsync()
    const warm = delays.slice(5000).sort((a, b) => a - b)
    return { p50Ms: warm[warm.length >> 1], p99Ms: warm[Math.floor(warm.length * 0.99)] }
  },

  async 'idle-transforms'(scope) {
    const node = await Installation.start(scope, '')
    await sleep(10_000)
    const without = await cpuPercent(node, sleep(15_000))
    for (let n = 0; n < 100; n++) await node.api.set(`rule${n}`, { ...RULE, filter: `in/${n}`, topic: `out/${n}` })
    await sleep(20_000)
    return { cpuPercent: { without, with100: await cpuPercent(node, sleep(20_000)) } }
  },

  async bytes(scope) {
    const hub = await Installation.start(scope, hubConfig())
    const [link, sink] = [await meter(scope, hub.wsPort), await meter(scope, hub.process.port)]
    const edge = await Installation.start(scope, edgeConfig(link.port))
    await edge.api.set('sink', { type: 'mqtt', filter: 'plant/#', url: `mqtt://127.0.0.1:${sink.port}`, topic: 'copy/${topic}' })
    let total = 0
    const ratioOf = async (work: () => Promise<void>) => {
      await edge.connected()
      const before = [link.bytes, sink.bytes] as const
      await work()
      await untilLink(edge.api, ({ outgoing }) => outgoing.backlog === 0)
      const { written } = await edge.api.until('sink', ({ lag }) => lag?.records === 0)
      const perMessage = (bytes: number): number => Math.round((10 * bytes) / (written - total)) / 10
      const result = { link: perMessage(link.bytes - before[0]), mqttSink: perMessage(sink.bytes - before[1]) }
      total = written
      return result
    }
    const burst = await ratioOf(() => publishReadings(edge, 20_000))
    const at1000 = await ratioOf(() => publishSteadily(edge, 1000, 8, readingOf))
    const at20 = await ratioOf(() => publishSteadily(edge, 20, 8, readingOf))
    await edge.process.reload(edgeConfig(link.port, { batch_time: '1s' }))
    await sleep(3000)
    return { bytesPerMessage: { burst, at1000, at20, at20WithBatchTime: await ratioOf(() => publishSteadily(edge, 20, 8, readingOf)) } }
  },

  async 'idle-sites'(scope) {
    const names = Array.from({ length: 1000 }, (_, n) => `site${n}`)
    const hub = await Installation.start(scope, hubConfig(names.map((name) => ({ user_name: name, password: SITE.password, link: true }))))
    const busy = () => cpuPercent(hub, publishSteadily(hub, 1000, 10, readingOf))
    await busy()
    const [busyWithout, beforeKiB] = [await busy(), residentKiB(hub.process).now]
    for (let at = 0; at < names.length; at += 50)
      await Promise.all(names.slice(at, at + 50).map((name) => idleSite(scope, hub.wsPort, name)))
    await sleep(15_000)
    const idle = await cpuPercent(hub, sleep(15_000))
    const addedMiB = Math.round((residentKiB(hub.process).now - beforeKiB) / 1024)
    return { addedMiB, cpuPercent: { idle, at1000: await busy(), at1000WithoutSites: busyWithout } }
  },

  async priority(scope) {
    const hub = await Installation.start(scope, hubConfig())
    const up = [{ filter: 'alarm', priority: 1 }, { filter: 'plant/#' }]
    const edge = await Installation.start(scope, edgeConfig(hub.wsPort, { up, byte_rate: '64KiB' }))
    await edge.connected()
    await edge.api.ask('POST', '/connectors/cloud/pause')
    const payload = randomBytes(MIB / 16)
    for (let mib = 0; mib < 1024; mib += 16) await edge.publish(...Array.from({ length: 256 }, (): Input => ['plant/bulk', payload]))
    await edge.process.stop()
    await edge.start()
    const beforeKiB = residentKiB(edge.process).now
    await edge.api.ask('POST', '/connectors/cloud/resume')
    const subscriber = await connectAsync(`mqtt://127.0.0.1:${hub.process.port}`)
    await subscriber.subscribeAsync('alarm')
    await edge.connected()
    const delaysMs = []
    for (let round = 0; round < 8; round++, await sleep(1500)) {
      const startMs = Date.now()
      await Promise.all([once(subscriber as never, 'message'), edge.publish(['alarm', 'fire'])])
      delaysMs.push(Date.now() - startMs)
    }
    await subscriber.endAsync()
    return { delaysMs, addedMiB: Math.round((residentKiB(edge.process).now - beforeKiB) / 1024) }
  },
}

for (const name of process.argv.length > 2 ? process.argv.slice(2) : Object.keys(SCENARIOS)) {
  const cleanups: (() => unknown)[] = []
  try {
    const result = await SCENARIOS[name]?.({ after: (cleanup) => void cleanups.push(cleanup) })
    console.log(JSON.stringify({ scenario: name, ...result }))
  } finally {
    for (const cleanup of cleanups.reverse()) await cleanup()
  }
}
