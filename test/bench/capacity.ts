// SPDX-License-Identifier: Apache-2.0
// Fills one node that has a limited heap with offline sessions and topics, kills it, and checks the restarted node: a random sample of
// sessions resumes with exactly the missed messages, and a will message and an expiry fire on time. Prints the cost per item.
//
//   node dist/test/bench/capacity.js [--sessions 2000000] [--topics 2000000] [--heap-mib 512] [--sample 1000] [--seed 1] [--keep NEW_DIRECTORY]
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { until } from '../cluster/eventually.ts'
import { GarbageCollection, metric, processorUs, untilMetric } from '../cluster/process-figures.ts'
import { RawClient } from '../cluster/raw-client.ts'
import { ServerProcess, type TestScope, temporaryDirectory } from '../cluster/server-process.ts'
import { LoadClient, type LoadMessage } from './load-client.ts'
import { bytesBelow } from './storage/million-topics.ts'

type Sizes = Readonly<Record<'sessions' | 'topics' | 'heapMib' | 'sample' | 'seed', number>>
type Usage = Readonly<Record<'heap' | 'rss' | 'disk', number>>

const LOADER = fileURLToPath(new URL('storage/load-sessions.js', import.meta.url))
const DEVICE = { protocolVersion: 5, clean: false, properties: { sessionExpiryInterval: 30 * 86_400 } } as const
const WILL = { topic: 'status/fragile', delaySeconds: 60 }
const EXPIRY = { topic: '$SYS/events/session_expired', seconds: 65 }
/** New topics are indexed after their messages are acknowledged. */
const INDEXING_MS_MAX = 900_000
const LATE_MS_MAX = 1_000
const SETTINGS = ['engine.retention.max_bytes=1TiB', 'mqtt.events.session_expired=true']

const idOf = (device: number): string => `device-${device}`
/** Alternates between a device's two subscriptions. */
const topicOf = (device: number): string => `fleet/${device}/${device % 2 === 0 ? 'command' : 'config/rate'}`
const payloadOf = (device: number): string => createHash('sha256').update(idOf(device)).digest('hex')
const print = (line: string): boolean => process.stdout.write(`${line}\n`)

async function createSessions(directory: string, count: number, environment: Readonly<Record<string, string>>): Promise<void> {
  const beganMs = performance.now()
  const words = [directory, String(count), 'device-{n}', 'fleet/{n}/command', 'fleet/{n}/config/#']
  const loader = await ServerProcess.run(words, LOADER, environment)
  assert.equal(await loader.exited, 0, loader.stderr)
  print(`${count} sessions loaded in ${Math.round((performance.now() - beganMs) / 1000)} s`)
}

async function createTopics(server: ServerProcess, count: number): Promise<void> {
  function* messages(): Generator<LoadMessage> {
    for (let device = 0; device < count; device++) yield { topic: topicOf(device), payload: Buffer.from(payloadOf(device)) }
  }
  const publisher = await LoadClient.connect(server.port, 'publisher', { clean: true })
  await publisher.publish(messages(), { retain: false })
  await publisher.disconnect()
  await until(async () => (await metric(server, 'robustmq_engine_backlog_bytes')) === 0, { timeoutMs: INDEXING_MS_MAX, intervalMs: 1_000 })
}

/** Drops a connection that has a delayed will message and a short expiry. Returns the time of the disconnect. */
async function startTimers(port: number): Promise<number> {
  const will = { topic: WILL.topic, payload: Buffer.from('gone'), qos: 1, properties: { willDelayInterval: WILL.delaySeconds } } as const
  const { client } = await RawClient.connect(port, 'fragile', { ...DEVICE, will, properties: { sessionExpiryInterval: EXPIRY.seconds } })
  const atMs = performance.now()
  client.destroy()
  return atMs
}

async function offlineCount(port: number): Promise<number> {
  const { client } = await RawClient.connect(port, 'counter')
  client.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: '$SYS/broker/clients/disconnected', qos: 0 }] })
  await client.next('suback')
  const { payload } = await until(() => client.next('publish'))
  await client.disconnect()
  return Number(String(payload))
}

/** Expects each timer to fire once while `others` keeps the node busy. */
async function checkTimers(port: number, disconnectedAtMs: number, others: () => Promise<void>): Promise<void> {
  const { client } = await RawClient.connect(port, 'observer')
  const fired: { readonly topic: string; readonly afterMs: number }[] = []
  client.onPacket = (packet) =>
    packet.cmd === 'publish' && fired.push({ topic: packet.topic, afterMs: performance.now() - disconnectedAtMs }) > 0
  client.send({ cmd: 'subscribe', messageId: 1, subscriptions: [WILL, EXPIRY].map(({ topic }) => ({ topic, qos: 0 })) })
  await client.next('suback')
  assert.ok(performance.now() - disconnectedAtMs < WILL.delaySeconds * 1000, 'the restart took longer than the will delay')
  await others()
  await until(() => fired.length >= 2)
  await client.disconnect()
  assert.deepEqual(
    fired.map(({ topic }) => topic),
    [WILL.topic, EXPIRY.topic],
  )
  for (const { topic, afterMs } of fired) {
    const lateMs = Math.round(afterMs - 1000 * (topic === WILL.topic ? WILL.delaySeconds : EXPIRY.seconds))
    print(`${topic}: ${lateMs} ms after its due time`)
    // Stored times are whole milliseconds.
    assert.ok(lateMs >= -2 && lateMs <= LATE_MS_MAX)
  }
}

async function resumeSample(port: number, { sessions, topics, sample, seed }: Sizes): Promise<void> {
  const draw = (at: number): number => createHash('sha256').update(`${seed} ${at}`).digest().readUInt32BE() % sessions
  const devices = new Set(Array.from({ length: sample }, (_, at) => draw(at)))
  const beganMs = performance.now()
  for (const device of devices) {
    const { client, connack } = await RawClient.connect(port, idOf(device), DEVICE)
    assert.equal(connack.sessionPresent, true, idOf(device))
    if (device < topics) {
      const { topic, payload, qos } = await until(() => client.next('publish'), { what: `the message of ${idOf(device)}` })
      assert.deepEqual([topic, String(payload), qos], [topicOf(device), payloadOf(device), 1])
    }
    assert.deepEqual(await client.drain(), [])
    await client.disconnect()
  }
  print(`${devices.size} sessions resumed with exact values, ${((performance.now() - beganMs) / devices.size).toFixed(1)} ms each`)
}

async function measure(sizes: Sizes, directory: string, context: TestScope): Promise<void> {
  const garbage = new GarbageCollection(context)
  const environment = { NODE_OPTIONS: `${garbage.environment['NODE_OPTIONS']} --max-old-space-size=${sizes.heapMib}` }
  const start = async (what: string): Promise<ServerProcess> => {
    const beganMs = performance.now()
    const started = await ServerProcess.start({ directory, settings: SETTINGS, environment, context })
    print(`${what}: ready in ${Math.round(performance.now() - beganMs)} ms, ${Math.round(processorUs(started) / 1000)} ms of CPU`)
    return started
  }
  let server = await start('empty')
  const report = async (what: string, before?: Usage, items = 1): Promise<Usage> => {
    const { heapUsed, external, rss } = await garbage.collect(server)
    const usage = { heap: heapUsed + external, rss, disk: bytesBelow(directory) }
    const each = (kind: keyof Usage): string => (before ? ` (${Math.round((usage[kind] - before[kind]) / items)} B each)` : '')
    print(
      `${what}: ${(['heap', 'rss', 'disk'] as const).map((kind) => `${kind} ${(usage[kind] / 2 ** 20).toFixed(1)} MiB${each(kind)}`).join(', ')}`,
    )
    return usage
  }
  const empty = await report('empty')
  assert.equal(await server.stop(), 0)
  await createSessions(directory, sizes.sessions, environment)
  server = await start('with the sessions')
  const withSessions = await report(`${sizes.sessions} sessions`, empty, sizes.sessions)
  await createTopics(server, sizes.topics)
  await report(`${sizes.topics} topics`, withSessions, sizes.topics)
  const disconnectedAtMs = await startTimers(server.port)
  await untilMetric(server, 'robustmq_sessions_connected', (count) => count === 0)
  await server.kill()

  server = await start('after a kill')
  assert.equal(await metric(server, 'robustmq_engine_topics'), sizes.topics)
  assert.equal(await offlineCount(server.port), sizes.sessions + 1)
  await report('restarted')
  await checkTimers(server.port, disconnectedAtMs, () => resumeSample(server.port, sizes))
  await report('after the sample')
  assert.equal(await server.stop(), 0)
}

const DEFAULTS = { sessions: 2_000_000, topics: 2_000_000, 'heap-mib': 512, sample: 1_000, seed: 1 }
const { values } = parseArgs({
  options: Object.fromEntries([...Object.keys(DEFAULTS), 'keep'].map((name) => [name, { type: 'string' } as const])),
})
function flag(name: keyof typeof DEFAULTS): number {
  const value = Number(values[name] ?? DEFAULTS[name])
  assert.ok(Number.isSafeInteger(value) && value > 0, `--${name} must be a positive integer`)
  return value
}
const cleanups: (() => Promise<void> | void)[] = []
try {
  const sizes = {
    sessions: flag('sessions'),
    topics: flag('topics'),
    heapMib: flag('heap-mib'),
    sample: flag('sample'),
    seed: flag('seed'),
  }
  const context: TestScope = { after: (cleanup) => cleanups.unshift(cleanup) }
  await measure(sizes, values['keep'] ?? temporaryDirectory(context), context)
} finally {
  for (const cleanup of cleanups) await cleanup()
}
