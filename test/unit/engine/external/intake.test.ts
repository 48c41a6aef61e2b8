// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { type AppendOutcome, type LogDescription, type LogId, PROVISIONAL_LOGS } from '#contract/client/engine-client'
import type { Archive, PutOptions } from '#contract/client/pack-store'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { archiveIdOf, externalPayloadsOf, intakeNameOf, pointersIn } from '#contract/record/external-record'
import type { RecordBatch } from '#contract/record/record-batch'
import { DEFAULT_TENANT } from '#contract/record/tenant'
import { Allowances } from '../../../../src/engine/archive/allowances.ts'
import { ExternalStores } from '../../../../src/engine/external/external-stores.ts'
import { ExternalTopics } from '../../../../src/engine/external/external-topics.ts'
import { Intake } from '../../../../src/engine/external/intake.ts'
import { Draft } from '../../../../src/messaging/producer/draft.ts'
import { SimMetrics } from '../../../sim/port/metrics.ts'
import { SimRandom } from '../../../sim/world/random.ts'
import { scopeRig } from '../../broker/client/scope-rig.ts'
import { resolverOf } from '../../contract/topic/resolvers.ts'
import { HandClock } from '../../hand-clock.ts'
import { FakeShardStore } from '../../messaging/shard-store-fake.ts'
import { createMetaNode } from '../../meta/meta-node.ts'
import { MemoryStore } from '../archive/memory-store.ts'

const [LOCAL, STRIPE, DEDICATED, POND] = [0, 10, 11, 12]
const TENANTS = [1, 2]
const TENANT_STRIPES = 20
const FLUSH_MS = 250
const MIB = 1024 * 1024
const EMPTY = Buffer.alloc(0)
const APPENDED: AppendOutcome = { kind: 'appended', basePosition: 0 }
const LAKE_STRIPE = { storage: 'segment', model: 'shared', set: '3@lake', index: 0, archive: 'lake' } as const
const LOGS = new Map<LogId, Omit<LogDescription, 'id'>>([
  [LOCAL, { storage: 'segment', model: 'shared' }],
  [STRIPE, LAKE_STRIPE],
  [PROVISIONAL_LOGS, LAKE_STRIPE],
  [DEDICATED, { storage: 'segment', model: 'independent', topic: 'own' }],
  ...TENANTS.map((tenant) => [TENANT_STRIPES + tenant, { ...LAKE_STRIPE, tenant }] as const),
  [POND, { storage: 'segment', model: 'shared', set: '3@pond', index: 0, archive: 'pond' }],
])

function archivesOf(stores: Readonly<Record<string, MemoryStore>>, flushBytes = 8 * MIB) {
  const unused = { packBytes: 0, packAgeMs: 0, maxAgeMs: 0, deleteAfterMs: 0, snapshotIntervalMs: 0 }
  const all = Object.entries(stores).map(([name, store]): Archive => ({ name, store, flushBytes, flushIntervalMs: FLUSH_MS, ...unused }))
  return { all: () => all, get: (name: string) => all.find((archive) => archive.name === name) }
}

function rig(flushBytes?: number) {
  const clock = new HandClock()
  const stores = { lake: new MemoryStore(), pond: new MemoryStore() }
  const allowances = new Allowances()
  const topics = new ExternalTopics()
  topics.setTopics(DEFAULT_TENANT, resolverOf([{ filter: 'own', storage: 'external', archive: 'lake' }]))
  const logger = { log: () => {}, scope: () => logger }
  const cluster = { stamps: 0, answers: true }
  /** What reached the logs, with each pointer looked up in its store at that moment. */
  const appended: string[] = []
  const answers: ((outcome: AppendOutcome) => void)[] = []
  const outcomes: string[] = []
  const payloadsOf = (batch: RecordBatch): readonly unknown[] =>
    batch.hasPointers
      ? pointersIn(batch).map(({ object, offset, length }) => {
          const store = object.archive === archiveIdOf('lake') ? stores.lake : stores.pond
          return `->${store.objects.get(intakeNameOf(object))?.subarray(offset, offset + Math.min(length, 20))}`
        })
      : externalPayloadsOf(batch)
  const crash = (error: Error): never => assert.fail(error)
  const intake = new Intake(
    { clock, logger, metrics: new SimMetrics(), crash, probe: { reached: () => {}, fault: () => false } },
    {
      topics,
      allowances,
      stores: new ExternalStores(archivesOf(stores, flushBytes)),
      newObject: async () => ({ owner: 'a1b2c3d4e5f6', epoch: 1, stamp: String(++cluster.stamps).padStart(20, '0') }),
      remember: () => {},
      describe: (log) => LOGS.get(log),
      append: (_log, batch, done) => {
        appended.push(payloadsOf(batch).join(' '))
        if (cluster.answers) queueMicrotask(() => done(APPENDED))
        else answers.push(done)
      },
    },
  )
  const append = (log: LogId, text: string, appendTimeoutMs = 0): void => {
    const builder = new RecordBatchBuilder()
    builder.append(builder.topic('t'), 1, 1, 0, -1, EMPTY, Buffer.from(text), 0, text.length)
    intake.append(log, Object.assign(builder.build(), { appendTimeoutMs }), (outcome) =>
      outcomes.push(`${text} ${outcome.kind === 'rejected' ? outcome.reason : outcome.kind}`),
    )
  }
  const pass = async (ms: number): Promise<void> => {
    await turn()
    for (let left = ms; left > 0; left -= FLUSH_MS) {
      clock.pass(Math.min(left, FLUSH_MS))
      await turn()
    }
  }
  /** Holds each PUT to the lake until the test calls its function. */
  const holdPuts = (): readonly (() => void)[] => {
    const puts: (() => void)[] = []
    stores.lake.delay = () => new Promise((resolve) => puts.push(resolve))
    return puts
  }
  return { ...stores, clock, topics, allowances, cluster, intake, appended, answers, outcomes, append, pass, holdPuts }
}

test('the batches of all logs share one object per flush interval, and local logs do not wait', async () => {
  const { lake, appended, outcomes, append, pass } = rig()
  append(STRIPE, 'a')
  append(LOCAL, 'local')
  await pass(FLUSH_MS - 1)
  append(DEDICATED, 'b')
  assert.deepEqual([appended, lake.objects.size], [['local'], 0])
  await pass(1)
  assert.deepEqual([...lake.objects.values()].map(String), ['ab'])
  assert.deepEqual(appended, ['local', '->a', '->b'])
  assert.deepEqual(outcomes, ['local appended', 'a appended', 'b appended'])
})

test('uploads overlap, and a log keeps its order across its provisional id and a change of its storage', async () => {
  const { topics, appended, append, pass, holdPuts } = rig(1)
  const puts = holdPuts()
  append(PROVISIONAL_LOGS, 'first')
  append(DEDICATED, 'external')
  append(STRIPE, 'second')
  topics.setTopics(DEFAULT_TENANT, resolverOf([]))
  append(DEDICATED, 'inline')
  await pass(0)
  assert.equal(puts.length, 3)
  puts[2]?.()
  await pass(0)
  assert.deepEqual(appended, [])
  for (const finish of puts) finish()
  await pass(0)
  assert.deepEqual(appended, ['->first', '->second', '->external', 'inline'])
})

test('a lost reply and a hung request are retried under the same name', async () => {
  const { lake, appended, append, pass, holdPuts } = rig(1)
  lake.answersToLose = 2
  append(STRIPE, 'a')
  await pass(1_000)
  const puts = holdPuts()
  append(STRIPE, 'b')
  await pass(2_000)
  for (const finish of puts.toReversed()) finish()
  await pass(0)
  assert.deepEqual([puts.length, appended, [...lake.objects.values()].map(String)], [2, ['->a', '->b'], ['a', 'b']])
})

test('an outage rejects its own archive after the deadline, and ends without a publisher', async () => {
  const { lake, clock, intake, appended, outcomes, append, pass } = rig(1)
  lake.isDown = true
  for (const text of 'abcdef') append(STRIPE, text)
  append(POND, 'other')
  await pass(9_999)
  assert.deepEqual([outcomes, intake.failures()], [['other appended'], []])
  await pass(1)
  assert.deepEqual(
    outcomes.slice(1),
    [...'abcdef'].map((text) => `${text} busy`),
  )
  await pass(50_000)
  assert.match(intake.failures().join(), /archive 'lake' accept no messages: the archive in memory is down/)
  lake.isDown = false
  await pass(2_000)
  assert.deepEqual([intake.failures(), appended, clock.timerCount], [[], ['->other'], 0])
})

test('a batch that the log refuses takes the later ones with it', async () => {
  const { cluster, appended, answers, outcomes, append, pass } = rig()
  cluster.answers = false
  append(STRIPE, 'a')
  await pass(FLUSH_MS)
  append(STRIPE, 'b')
  answers[0]?.({ kind: 'unknown' })
  await pass(FLUSH_MS)
  assert.deepEqual([appended, outcomes], [['->a'], ['a unknown', 'b busy']])
})

test('abandoned and timed-out batches never reach the log', async () => {
  const { intake, appended, outcomes, append, pass, holdPuts } = rig(1)
  const puts = holdPuts()
  append(STRIPE, 'uploading')
  intake.of(STRIPE)?.beforeUpload(() => append(STRIPE, 'open'))
  await pass(0)
  intake.abandon()
  append(DEDICATED, 'late', 1_000)
  await pass(1_000)
  for (const finish of puts) finish()
  await pass(FLUSH_MS)
  assert.deepEqual([appended, outcomes], [[], ['uploading busy', 'open busy', 'late busy']])
})

test('a stopping node uploads what it has', async () => {
  const { clock, intake, outcomes, append, pass } = rig()
  append(STRIPE, 'last')
  await intake.drain()
  intake.stop()
  append(STRIPE, 'late')
  await pass(0)
  assert.deepEqual([outcomes, clock.timerCount], [['last appended', 'late stopping'], 0])
})

/** The lake's uploads share `bytesPerSecond`. With `isBuffered`, they report no progress. */
function slowRig(bytesPerSecond: number, isBuffered: boolean) {
  const parts = rig()
  const puts = new Set<PutOptions & { left: number; readonly resolve: () => void }>()
  const link = { bytes: 0 }
  parts.lake.transmit = (left, options) => new Promise((resolve) => puts.add({ ...options, left, resolve }))
  const run = async (seconds: number): Promise<void> => {
    for (let ms = 0; ms < seconds * 1000; ms += FLUSH_MS) {
      for (const put of puts) if (put.signal?.aborted === true || put.left === 0) puts.delete(put)
      for (const put of puts) {
        const bytes = Math.min(put.left, Math.ceil((bytesPerSecond * FLUSH_MS) / 1000 / puts.size))
        link.bytes += bytes
        put.left -= bytes
        if (!isBuffered) put.onProgress?.()
        if (put.left === 0) put.resolve()
      }
      await parts.pass(FLUSH_MS)
    }
  }
  return { ...parts, link, run }
}

test('a slow link stores a backlog at its speed, with a warning', async () => {
  for (const [rate, isBuffered, batchBytes] of [
    [MIB, true, MIB],
    [MIB / 4, true, MIB / 16],
    [MIB / 64, false, MIB / 2],
  ] as const) {
    const { intake, link, appended, append, run } = slowRig(rate, isBuffered)
    const count = (64 * rate) / batchBytes
    for (let at = 0; at < count; at++) append(STRIPE, 'x'.repeat(batchBytes))
    await run(20)
    assert.match(intake.warnings().join(), /archive 'lake' is too slow/)
    await run(52)
    assert.deepEqual([appended.length, link.bytes, intake.warnings()], [count, 64 * rate, []], `at ${rate} bytes a second`)
  }
})

test('a batch that its producer would not wait for is refused before it takes bandwidth', async () => {
  const { link, appended, outcomes, append, run } = slowRig(MIB / 4, false)
  for (let at = 0; at < 16; at++) append(STRIPE, 'x'.repeat(MIB), 30_000)
  await run(30)
  assert.ok(appended.length >= 5)
  assert.deepEqual([outcomes.length, link.bytes], [16, appended.length * MIB])
})

test('an upload that nobody waits for is cancelled', async () => {
  const { intake, link, append, run } = slowRig(MIB / 8, false)
  append(STRIPE, 'x'.repeat(MIB))
  await run(2)
  intake.abandon()
  await run(10)
  assert.ok(link.bytes <= MIB / 4)
})

test('a working store that rejects the key is retried, but not for ever', async () => {
  const { lake, outcomes, append, pass } = rig(1)
  for (const refusedMs of [0, 9_000, 11_000]) {
    if (refusedMs > 0)
      lake.transmit = async (_, { onProgress }) => {
        onProgress?.()
        throw new PlatformError(ERROR_CODES.configInvalid, 'unknown key')
      }
    append(STRIPE, `${refusedMs}`)
    await pass(refusedMs)
    lake.transmit = undefined
    await pass(1_000)
  }
  assert.deepEqual(outcomes, ['0 appended', '9000 appended', '11000 busy'])
})

function clientRig() {
  const parts = rig()
  const { clock, intake } = parts
  const store = Object.assign(new FakeShardStore(), {
    logOf: (storage: string, topic: string): LogId => (storage === 'memory' ? 1 : topic === 'external' ? STRIPE : LOCAL),
    append: intake.append.bind(intake),
    intakeOf: intake.of.bind(intake),
  })
  const { open, publisher } = scopeRig(clock, {}, store)
  const messageOf = (topic: string, payload: Buffer, sequence: number) => ({
    topic,
    qos: 1,
    retain: false,
    publisher: 1,
    expiryMs: 0,
    sequence,
    headers: EMPTY,
    payload,
  })
  const client = (topic: string) => {
    const scope = open('mqtt')
    const publish = (payload: Buffer, sequence = -1): string => {
      scope.publish(scope.target(topic), Draft.of(messageOf(topic, payload, sequence)), undefined, 0)
      clock.endTurn()
      return scope.charge(1, payload.length)
    }
    return { scope, publish }
  }
  return { ...parts, publisher, client }
}

test('the messages of many turns become one batch, in the next upload', async () => {
  const { appended, client, pass } = clientRig()
  const { publish } = client('external')
  for (const text of 'abcde') {
    publish(Buffer.from(text))
    await pass(FLUSH_MS / 5)
  }
  assert.deepEqual(appended, ['->a ->b ->c ->d ->e'])
})

test('a release waits for a retransmission of its sequence, and for nothing else', async () => {
  const { intake, appended, client, pass } = clientRig()
  client('external').publish(Buffer.from('again'), 19)
  const release = (name: string, publisher: number, sequence?: number): Promise<number> =>
    intake.afterSequences(DEFAULT_TENANT, [publisher], sequence, async () => appended.push(name))
  const releases = [release('same', 1, 19), release('all', 1), release('other sequence', 1, 20), release('other publisher', 2, 19)]
  await pass(FLUSH_MS)
  await Promise.all(releases)
  assert.deepEqual(appended, ['other sequence', 'other publisher', '->again', 'same', 'all'])
})

test('a full budget pauses only the publishers of that archive', async () => {
  const { lake, publisher, client, pass } = clientRig()
  const [external, local] = [client('external'), client('local')]
  const recover = lake.hang()
  const payload = Buffer.alloc(MIB)
  const pauses = Array.from({ length: 64 }, () => external.publish(payload))
  assert.deepEqual([pauses.indexOf('backlog'), publisher.pendingBytes, local.publish(Buffer.from('x'))], [63, 0, 'none'])
  const resumed = external.scope.resumed()
  recover()
  await pass(FLUSH_MS)
  await resumed
  assert.equal(external.scope.pause, 'none')
})

test('a node whose archive is another store is refused, even if it was the first to try', async () => {
  const { service } = await createMetaNode()
  const nodeWith = (lake: MemoryStore, seed: number): ExternalStores =>
    new ExternalStores(archivesOf({ lake }), {
      kv: service.kv,
      owner: { get: async () => 'plant-1' },
      restoration: { isReadOnly: false },
      random: new SimRandom(seed),
    })
  const [shared, other] = [new MemoryStore(), new MemoryStore()]
  const recover = other.hang()
  const stray = nodeWith(other, 1).verified('lake')
  await Promise.all([nodeWith(shared, 2).verified('lake'), nodeWith(shared, 3).verified('lake')])
  recover()
  await assert.rejects(stray, /archive 'lake' of this node is not the store that the cluster uses/)
  assert.deepEqual([shared.objects.size, other.objects.size], [1, 0])
})

test("tenants share one budget, and abandoning one tenant's batches spares the others", async () => {
  const { allowances, intake, outcomes, append, pass, holdPuts } = rig()
  const puts = holdPuts()
  const [acme, beta] = [TENANT_STRIPES + 1, TENANT_STRIPES + 2]
  const fullLogs = (): readonly LogId[] => [STRIPE, acme, beta].filter((log) => intake.of(log)?.isFull)
  for (const tenant of TENANTS) allowances.set(tenant, { archives: ['lake'], freeBytes: Number.POSITIVE_INFINITY })
  append(acme, 'a'.repeat(40 * MIB))
  append(STRIPE, 'default')
  assert.deepEqual(fullLogs(), [])
  append(beta, 'beta')
  assert.deepEqual(fullLogs(), [acme])
  intake.abandon(1)
  await pass(FLUSH_MS)
  for (const put of puts) put()
  await pass(0)
  assert.deepEqual(
    outcomes.map((outcome) => outcome.replace(/^a+/, 'acme')),
    ['acme busy', 'default appended', 'beta appended'],
  )
})
