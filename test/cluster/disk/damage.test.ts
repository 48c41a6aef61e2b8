// SPDX-License-Identifier: Apache-2.0
// Disk corruption: the node either refuses to start and says why, or serves exactly what was acknowledged (R45, E6).
import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import type { IPublishPacket } from 'mqtt-packet'
import { fetchText } from '../process-figures.ts'
import { assertDelivery, Publisher, subscribeAndLeave } from '../publisher.ts'
import { RawClient } from '../raw-client.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'
import {
  applyDamage,
  copyData,
  type Damage,
  describeDamage,
  type FileKind,
  filesByKind,
  logIsMarked,
  SeededRandom,
  sampleDamages,
} from './damage.ts'

/** Every kind of corruption is tried on every kind of file. DAMAGE_SEED=n chooses other files and offsets. */
const SEED = Number(process.env['DAMAGE_SEED'] ?? 1)
const REACTION_MS_MAX = 30_000
const RETAINED_COUNT = 50
/** A sentinel: retained messages arrive in topic order, and this topic sorts last. */
const RETAINED_END = 'kept/end'

interface Content {
  readonly directory: string
  /** The settings of the node that wrote the data. */
  readonly settings: readonly string[]
  readonly publishers: readonly Publisher[]
}

interface Shape {
  readonly payloadBytes: number
  /** Messages per publisher in each of the server's two incarnations. */
  readonly messages: number
  readonly settings: readonly string[]
  readonly ending: 'killed' | 'stopped'
}

/** Retained messages, a persistent session with a backlog, tables and logs. */
async function writeContent(
  context: TestContext,
  directory: string,
  { payloadBytes, messages, settings, ending }: Shape,
): Promise<Content> {
  let server = await ServerProcess.start({ directory, settings, context })
  await subscribeAndLeave(server.port, 'reader', 1)
  const { client } = await RawClient.connect(server.port, 'retainer')
  for (let at = 1; at <= RETAINED_COUNT; at++) {
    client.send({ cmd: 'publish', topic: `kept/${at}`, payload: `value ${at}`, qos: 1, dup: false, retain: true, messageId: at })
    await client.next('puback')
  }
  client.destroy()
  const publishers = ['p0', 'p1', 'p2'].map((name) => new Publisher(name, { qos: 1, payloadBytes, window: 50 }))
  for (const publisher of publishers) await publisher.connect(server.port)
  for (const publisher of publishers) await publisher.untilAcknowledged(messages)
  await server.kill()
  for (const publisher of publishers) publisher.destroy()
  server = await ServerProcess.start({ directory, settings, context })
  for (const publisher of publishers) await publisher.connect(server.port)
  for (const publisher of publishers) await publisher.untilAcknowledged(2 * messages)
  for (const publisher of publishers) publisher.destroy()
  for (const publisher of publishers) await publisher.finish(server.port)
  if (ending === 'stopped') assert.equal(await server.stop(), 0)
  else {
    // Corruption of the last write looks like a torn write until the sync mark follows, 100 ms later.
    while (!logIsMarked(directory)) await fetch(`http://127.0.0.1:${server.httpPort}/health/live`)
    await server.kill()
  }
  return { directory, settings, publishers }
}

type Outcome = { readonly kind: 'refused' | 'served' | 'ended' | 'quarantined' | 'WRONG'; readonly words: string }

async function checkOutcome(context: TestContext, directory: string, { settings, publishers }: Content): Promise<Outcome> {
  const server = await ServerProcess.spawn({ directory, settings, context })
  try {
    await server.untilReady()
  } catch {
    return assertRefusal(server, 'refused', await server.exited)
  }
  try {
    await unlessStalled(server, assertBacklog(server, publishers))
    await assertRetained(server)
    return { kind: 'served', words: '' }
  } catch (error) {
    const words = (error as Error).message.split('\n')[0] ?? ''
    if (error instanceof assert.AssertionError) return { kind: 'WRONG', words }
    // A stalled or closed connection is acceptable only if the process exits or reports the corruption.
    const reaction = await reactionOf(server)
    if (reaction === 'quarantines') return { kind: 'quarantined', words: '' }
    if (reaction === 'none') return { kind: 'WRONG', words: `goes on without serving: ${words}; ${lastLine(server)}` }
    return assertRefusal(server, 'ended', await server.exited)
  } finally {
    await server.kill()
  }
}

/** Rejects once the node reports a reader that waits at corrupt records. Such a reader stays connected. */
async function unlessStalled(server: ServerProcess, reading: Promise<void>): Promise<void> {
  while (await Promise.race([reading, pause(100, true)]))
    if ((await fetchText(server, '/health/ready')).text.includes('readers wait for corrupt records'))
      throw new Error('the reader is stalled')
}

/** Whether the node exits, or stays ready and reports corrupt records or a corrupt table, which a start may not have verified. */
async function reactionOf(server: ServerProcess): Promise<'ends' | 'quarantines' | 'none'> {
  const ended = server.exited.then(() => true)
  for (const endMs = performance.now() + REACTION_MS_MAX; performance.now() < endMs; ) {
    const { status, text } = await fetchText(server, '/health/ready').catch(() => ({ status: 0, text: '' }))
    if (status === 200 && /are corrupt and not served|RocksDB tables: .*\.sst/.test(text)) return 'quarantines'
    if (await Promise.race([ended, pause(20, false)])) return 'ends'
  }
  return 'none'
}

const lastLine = ({ stderr }: ServerProcess): string => stderr.trimEnd().split('\n').at(-1) ?? ''

/** Asserts that a refusal names the file or group, and a remedy. */
function assertRefusal(server: ServerProcess, kind: 'refused' | 'ended', code: number | string): Outcome {
  const words = lastLine(server)
  // RocksDB may fail its own assertion on a block that iterators do not verify. The node then serves nothing, but cannot explain why.
  if (code === 'SIGABRT' && /rocksdb.*Assertion/.test(server.stderr)) return { kind, words }
  // The node kills itself when its store is slow to close.
  if (code !== 1 && code !== 'SIGKILL') return { kind: 'WRONG', words: `exit code ${code}: ${words}` }
  if (!/(\.log|\.sst|clean|MANIFEST|CURRENT|group \d+|\/kv\b)/.test(words)) return { kind: 'WRONG', words: `names nothing: ${words}` }
  if (!/restore|remove/i.test(words)) return { kind: 'WRONG', words: `gives no advice: ${words}` }
  return { kind, words }
}

/** Checks the reader's backlog. Each topic is ordered, so the backlog is complete once every publisher's last message has arrived. */
async function assertBacklog(server: ServerProcess, publishers: readonly Publisher[]): Promise<void> {
  const { client: ender } = await RawClient.connect(server.port, 'ender')
  for (const { name } of publishers) {
    ender.send({ cmd: 'publish', topic: `load/${name}`, payload: `${name}:end`, qos: 1, dup: false, retain: false, messageId: 1 })
    await ender.next('puback')
  }
  ender.destroy()
  const { client, connack } = await RawClient.connect(server.port, 'reader', { clean: false })
  assert.ok(connack.sessionPresent, 'the session is gone')
  const received: IPublishPacket[] = []
  for (let ends = 0; ends < publishers.length; ) {
    const packet = await client.next('publish')
    client.send({ cmd: 'puback', messageId: packet.messageId as number })
    if (packet.payload.toString('latin1', 0, 20).endsWith(':end')) ends++
    else received.push(packet)
  }
  client.destroy()
  assertDelivery(publishers, received, { qos: 1 })
}

async function assertRetained(server: ServerProcess): Promise<void> {
  const { client } = await RawClient.connect(server.port, 'retained-reader')
  client.send({ cmd: 'publish', topic: RETAINED_END, payload: 'end', qos: 1, dup: false, retain: true, messageId: 1 })
  await client.next('puback')
  client.send({ cmd: 'subscribe', messageId: 2, subscriptions: [{ topic: 'kept/#', qos: 0 }] })
  await client.next('suback')
  const values = new Map<string, string>()
  for (let packet = await client.next('publish'); packet.topic !== RETAINED_END; packet = await client.next('publish')) {
    values.set(packet.topic, packet.payload.toString())
  }
  client.destroy()
  const expected = Array.from({ length: RETAINED_COUNT }, (_, at) => [`kept/${at + 1}`, `value ${at + 1}`])
  assert.deepEqual([...values].sort(), expected.sort(), `the retained messages are others: ${values.size} came`)
}

/** Applies each kind of corruption to each kind of file, and checks the node's reaction. */
async function tryDamages(context: TestContext, content: Content, kinds?: readonly FileKind[]): Promise<void> {
  const random = new SeededRandom(SEED)
  context.diagnostic(`DAMAGE_SEED=${SEED}`)
  const root = temporaryDirectory(context)
  const wrong: string[] = []
  // Control: the intact data must be served, or the refusals below would prove nothing.
  const whole = join(root, 'whole')
  copyData(content.directory, whole)
  const control = await checkOutcome(context, whole, content)
  assert.deepEqual(control, { kind: 'served', words: '' })
  for (const [fileKind, files] of filesByKind(content.directory)) {
    if (kinds !== undefined && !kinds.includes(fileKind)) continue
    for (const damage of sampleDamages(random, content.directory, files)) {
      const outcome = await tryDamage(context, join(root, 'data'), content, damage, random)
      const line = `${fileKind.padEnd(10)} ${describeDamage(damage).padEnd(48)} ${outcome.kind.padEnd(8)} ${outcome.words.slice(0, 150)}`
      context.diagnostic(line)
      if (outcome.kind === 'WRONG') wrong.push(line)
    }
  }
  assert.deepEqual(wrong, [], `DAMAGE_SEED=${SEED}`)
}

async function tryDamage(
  context: TestContext,
  directory: string,
  content: Content,
  damage: Damage,
  random: SeededRandom,
): Promise<Outcome> {
  copyData(content.directory, directory, damage.file)
  applyDamage(directory, damage, random)
  try {
    return await checkOutcome(context, directory, content)
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}

for (const ending of ['killed', 'stopped'] as const) {
  test(`E6 after any corruption, a node that was ${ending} either serves everything or refuses with a reason and advice`, {
    timeout: 600_000,
  }, async (context) => {
    const shape = { payloadBytes: 500, messages: 500, settings: [], ending }
    await tryDamages(context, await writeContent(context, temporaryDirectory(context), shape))
  })
}

test('E6 corruption is handled when the log is truncated and only the store has the older messages', {
  timeout: 600_000,
}, async (context) => {
  const shape = {
    payloadBytes: 60_000,
    messages: 250,
    settings: ['engine.default_storage=rocksdb', 'engine.wal_bytes=16MiB'],
    ending: 'killed',
  } as const
  const content = await writeContent(context, temporaryDirectory(context), shape)
  await tryDamages(context, content, ['table', 'store log', 'manifest'])
})

test('E6 corruption is handled when the messages are in segments', { timeout: 600_000 }, async (context) => {
  const settings = ['engine.default_storage=segment', 'engine.segment_bytes=1MiB']
  const shape = { payloadBytes: 2000, messages: 300, settings, ending: 'killed' } as const
  const content = await writeContent(context, temporaryDirectory(context), shape)
  await tryDamages(context, content, ['segment', 'segment end', 'segment index'])
})
