// SPDX-License-Identifier: Apache-2.0
// An HTTP sink delivers every message, in order per topic, through an outage of the service and a kill of the node.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type Server } from 'node:http'
import { test } from 'node:test'
import { connectAsync } from 'mqtt'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { until } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { freePort, type TestScope } from '../server-process.ts'

const TOPICS = 20
/** Messages in each phase of the test. */
const MESSAGES = 1_000

interface Arrived {
  readonly id: string
  readonly topic: string
  readonly payload: number
}

/** A web service that can be taken down. It refuses messages that are divisible by 250, and loses some of its answers. */
class Hook {
  readonly arrived: Arrived[] = []
  readonly refused = new Set<number>()
  readonly #port: number
  #server: Server | undefined
  #count = 0

  constructor(port: number) {
    this.#port = port
  }

  async open(): Promise<void> {
    this.#server = createServer((request, response) => {
      const chunks: Buffer[] = []
      request.on('data', (chunk: Buffer) => chunks.push(chunk))
      request.on('end', () => {
        const records = JSON.parse(Buffer.concat(chunks).toString()) as readonly Arrived[]
        const bad = records.find(({ payload }) => payload % 250 === 0)
        if (bad !== undefined) {
          if (records.length === 1) this.refused.add(bad.payload)
          response.writeHead(422).end('not this one')
          return
        }
        this.arrived.push(...records)
        if (++this.#count % 10 === 0) response.destroy()
        else response.end()
      })
    })
    this.#server.listen(this.#port, '127.0.0.1')
    await once(this.#server, 'listening')
  }

  close(): void {
    this.#server?.close()
    this.#server?.closeAllConnections()
  }
}

async function openHook(context: TestScope): Promise<{ readonly hook: Hook; readonly url: string }> {
  const port = await freePort()
  const hook = new Hook(port)
  await hook.open()
  context.after(() => hook.close())
  return { hook, url: `http://127.0.0.1:${port}/in` }
}

test('a service outage and a killed node neither lose messages nor reorder a topic', async (context) => {
  const { hook, url } = await openHook(context)
  const cluster = await MetaCluster.start(context, { settings: ['roles=meta,broker,engine', `admin.password=${PASSWORD}`] })
  const api = await ConnectorApi.login(cluster.process(1).httpPort)
  await api.set('hook', { type: 'http', filter: 'plant/#', url, array: true, batch_time: '20ms' })
  const running = await api.until('hook', ({ state }) => state === 'running')
  const other = cluster.process((Number(running.node) % 3) + 1)
  api.port = other.httpPort
  const publisher = await connectAsync({ host: '127.0.0.1', port: other.port, protocolVersion: 5 })
  context.after(() => publisher.end(true))
  let sent = 0
  const publishSome = async (): Promise<void> => {
    const first = sent + 1
    sent += MESSAGES
    const numbers = Array.from({ length: MESSAGES }, (_, at) => first + at)
    // QoS 0 in one topic out of four.
    await Promise.all(numbers.map((n) => publisher.publishAsync(`plant/${n % TOPICS}`, String(n), { qos: n % 4 === 0 ? 0 : 1 })))
  }
  await publishSome()
  await api.until('hook', ({ written }) => written > MESSAGES / 2)
  hook.close()
  await publishSome()
  await api.until('hook', ({ state }) => state === 'retrying')
  await cluster.process(Number(running.node)).kill()
  await publishSome()
  await api.until('hook', ({ node }) => node !== undefined && node !== running.node)
  await hook.open()
  const isThere = (): boolean => new Set(hook.arrived.map(({ id }) => id)).size + hook.refused.size === sent
  await until(isThere)
  const end = await api.until('hook', ({ deadLetters }) => deadLetters >= hook.refused.size)
  assert.equal(end.lost, 0)
  assert.equal(hook.refused.size, sent / 250)
  assert.equal(new Set(hook.arrived.map(({ payload }) => payload)).size, sent - sent / 250)
  const last = new Map<string, number>()
  const seen = new Set<string>()
  for (const { id, topic, payload } of hook.arrived) {
    if (seen.has(id)) continue
    seen.add(id)
    assert.ok(payload > (last.get(topic) ?? 0), `${payload} came after ${last.get(topic)} in ${topic}`)
    last.set(topic, payload)
  }
  context.diagnostic(`${hook.arrived.length - seen.size} of ${sent} came twice`)
})
