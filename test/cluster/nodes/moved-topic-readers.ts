// SPDX-License-Identifier: Apache-2.0
// Checks every kind of reader while a split or a handover moves topics that are under QoS 2 load.
import assert from 'node:assert/strict'
import { existsSync, readFileSync } from 'node:fs'
import type { TestContext } from 'node:test'
import { connectAmqp, endpointAt, openChannel } from '../amqp/amqp-nodes.ts'
import { ConnectorApi } from '../connector-api.ts'
import { eventually } from '../eventually.ts'
import type { ServerProcess } from '../server-process.ts'
import { assertReceived, type Kind, type Message, openReader, StripeTraffic } from './stripe-traffic.ts'

const RETAINED_TOPICS = Array.from({ length: 16 }, (_, at) => `state/${at}`)

interface Site {
  readonly kinds: readonly Kind[]
  /** The nodes that clients use. The first serves AMQP. */
  readonly brokers: readonly [ServerProcess, ...ServerProcess[]]
  readonly amqpPort: number
  /** Where a file connector may write. */
  readonly directories: readonly string[]
  /** Moves topics of every kind. */
  readonly move: (traffic: StripeTraffic) => Promise<unknown>
}

interface Page {
  readonly data: readonly Message[]
  readonly meta: { readonly next?: string }
}

async function readPages(api: ConnectorApi, query: string, count: number): Promise<readonly Message[]> {
  const found: Message[] = []
  for (let after = ''; found.length < count; ) {
    const { data, meta } = (await api.ask('GET', `/messages?limit=500&${query}${after}`)) as Page
    found.push(...data.map(({ topic, payload }) => ({ topic, payload })))
    if (meta.next === undefined || (data.length === 0 && after === `&after=${meta.next}`)) break
    after = `&after=${meta.next}`
  }
  return found
}

/** Returns a list that grows as messages arrive. */
async function consumeBoundQueue(context: TestContext, amqpPort: number): Promise<readonly Message[]> {
  const amqp = await connectAmqp(endpointAt(amqpPort))
  context.after(() => amqp.close().catch(() => {}))
  const channel = await openChannel(amqp)
  const queued: Message[] = []
  await channel.assertQueue('bound')
  await channel.bindQueue('bound', 'amq.topic', 'load.#')
  await channel.consume(
    'bound',
    (message) => message && queued.push({ topic: message.fields.routingKey.replaceAll('.', '/'), payload: String(message.content) }),
    { noAck: true },
  )
  return queued
}

export async function verifyReaders(context: TestContext, { kinds, brokers, amqpPort, directories, move }: Site): Promise<void> {
  const portOf = (at: number): number => (brokers[at % brokers.length] as ServerProcess).port
  const api = await ConnectorApi.login(brokers[0].httpPort)
  const retain = (payload: string): Promise<unknown> =>
    Promise.all(RETAINED_TOPICS.map((topic) => api.ask('POST', '/publish', { topic, payload, qos: 1, retain: true })))
  const live = await openReader(context, portOf(0), 'live', 'load/#')
  const shared = await openReader(context, portOf(1), 'member', '$share/workers/load/#')
  await (await openReader(context, portOf(0), 'offline', 'load/#')).client.disconnect()
  await (await openReader(context, portOf(0), 'offline member', '$share/later/load/#')).client.disconnect()
  const queued = await consumeBoundQueue(context, amqpPort)
  await retain('before')
  const traffic = new StripeTraffic(context, kinds)
  await traffic.start(portOf)

  const startedMs = performance.now()
  await move(traffic)
  context.diagnostic(`the move took ${Math.round(performance.now() - startedMs)} ms`)

  await traffic.progress()
  context.diagnostic(`the longest pause between two acknowledgements: ${Math.round(traffic.longestPauseMs)} ms`)
  const sent = await traffic.stop()
  await assertReceived('a connected subscriber', live.messages, sent)
  await assertReceived('a shared subscription', shared.messages, sent)
  await assertReceived('a bound queue', () => queued, sent)
  await assertReceived('an offline session', (await openReader(context, portOf(1), 'offline')).messages, sent)
  await assertReceived('an offline shared subscription', (await openReader(context, portOf(1), 'offline member')).messages, sent)
  const replay = await openReader(context, portOf(1), 'replay', 'load/#', 'earliest')
  await assertReceived('a replay', replay.messages, sent)
  for (const query of ['topic=load/%23&from=earliest', 'topic=load/%23&order=oldest&where=true']) {
    const found = await readPages(api, query, sent.length)
    await assertReceived(query, () => found, sent)
  }

  await api.set('copy', { type: 'file', file: 'copy', filter: 'load/#', start: 'earliest', batch_time: '10ms' })
  await api.until('copy', ({ written }) => written >= sent.length)
  const lines = directories.flatMap((directory) =>
    existsSync(`${directory}/export/copy`) ? readFileSync(`${directory}/export/copy`, 'utf8').trim().split('\n') : [],
  )
  await assertReceived('a connector', () => lines.map((line) => JSON.parse(line) as Message), sent)

  await retain('after')
  const retained = RETAINED_TOPICS.map((topic) => ({ topic, payload: 'after' }))
  await assertReceived('retained messages', (await openReader(context, portOf(1), 'state', 'state/#')).messages, retained)

  // Each set has a moved topic, whose offsets rise across the move and which is deleted from all of its logs.
  for (const kind of kinds) {
    const { data } = (await api.ask('GET', `/topics?limit=100&filter=load/${kind}/%23`)) as { data: readonly Message[] }
    const moved = data.find(({ topic }, at) => data.findIndex((other) => other.topic === topic) < at)?.topic
    assert.ok(moved !== undefined, `a topic of ${kind} has moved`)
    const ofTopic = replay.packets.filter(({ topic }) => topic === moved)
    const offsets = ofTopic.map(({ properties }) => Number(new Map(Object.entries(properties?.userProperties ?? {})).get('offset')))
    assert.deepEqual(
      offsets,
      [...new Set(offsets)].sort((a, b) => a - b),
    )
    for (const skipped of [1, ofTopic.length - 1]) {
      const resumed = await openReader(context, portOf(0), `resumed ${kind} ${skipped}`, moved, String(offsets[skipped]))
      await assertReceived('a resumed replay', resumed.messages, sent.filter(({ topic }) => topic === moved).slice(skipped))
    }
    await api.ask('DELETE', `/topics/${encodeURIComponent(moved)}`)
    await eventually(async () => assert.deepEqual(await readPages(api, `topic=${moved}&from=earliest`, 1), []), { timeoutMs: 180_000 })
  }
}
