// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Alarms } from '#base/alarms'
import { ERROR_CODES } from '#base/error-code'
import type { ReadRequest } from '#contract/client/engine-client'
import { pointersIn } from '#contract/record/external-record'
import type { RecordBatch, RecordCursor } from '#contract/record/record-batch'
import type { StripeMachine } from '../../../../src/engine/log/stripe-machine.ts'
import { SECOND } from '../archive/archiving-node.ts'
import { ExternalLog, textsOf } from '../archive/intake/external-node.ts'
import { batchOf, recordsOf } from '../engine-node.ts'
import { packedBatch } from '../packed-samples.ts'

const KIB = 1024

const textsIn = (batches: readonly RecordBatch[]): string[] => recordsOf(batches).map(({ payload }) => payload)

/** From here on, the node has to fetch every payload, like one that did not upload it. */
function forgetUploads({ node }: ExternalLog): void {
  node.engine.payloads.remember = () => {}
}

const readPage = ({ node, id, topic }: ExternalLog, request: Partial<ReadRequest>) =>
  node.during(node.engine.defaultTenant.read({ log: id, from: 0, filters: [topic], bytesMax: 1 << 20, ...request }))

const intakeReads = ({ node }: ExternalLog): number => node.cold.reads.filter(({ name }) => name.startsWith('intake/')).length

/** Makes reads of intake objects wait, while uploads succeed. */
function holdReads({ node }: ExternalLog): () => void {
  const release = node.cold.hang()
  const { delay } = node.cold
  node.cold.delay = async (call) => (call === 'read' ? await delay?.(call) : undefined)
  return release
}

test('pages, keys and positions of packed records are read from intake objects, and then from packs', async () => {
  const log = await ExternalLog.partition()
  const { node, id } = log
  forgetUploads(log)
  await log.append(packedBatch('orders', ['a=0', 'b=1', 'a=2']))
  await log.append(packedBatch('orders', ['b=3', 'a=4']))
  const check = async (): Promise<void> => {
    const byKey = node.engine.defaultTenant.readKey({ log: id, topic: 'orders', key: Buffer.from('a'), from: 1, bytesMax: KIB })
    assert.deepEqual(textsIn((await node.during(byKey)).batches), ['2', '4'])
    assert.deepEqual(textsIn(await node.during(node.engine.defaultTenant.fetch(id, [1, 2, 4]))), ['1', '2', '4'])
    const page = await readPage(log, { from: 1, recordsMax: 1 })
    assert.deepEqual([textsIn(page.batches), page.next, page.atEnd], [['1'], 2, false])
    assert.deepEqual(textsIn((await readPage(log, { from: 4, asStored: true })).batches), ['[[0,"b","3"],[1,"a","4"]]'])
  }
  await check()
  await log.settle()
  await check()
})

test('a page is limited by its payloads, and a reader with little credit costs one request per page', async () => {
  const log = await ExternalLog.stripe()
  forgetUploads(log)
  const texts = textsOf(0, 64, 16 * KIB)
  await log.append(batchOf(texts.map((payload) => ({ topic: log.topic, payload }))))
  const { engine } = log.node
  const received: string[] = []
  while (received.length < texts.length) {
    const page = await engine.defaultTenant.read({ log: log.id, from: received.length, filters: ['#'], bytesMax: KIB, recordsMax: 1 })
    assert.ok(page.batches.reduce((sum, { bytes }) => sum + bytes.length, 0) < 300 * KIB)
    received.push(...textsIn(page.batches).slice(0, 1))
  }
  assert.deepEqual(received, texts)
  assert.equal(intakeReads(log), 4)
})

test('a pack serves the pointers that it covers while they are still on the disk, together with later ones', async () => {
  const log = await ExternalLog.stripe(undefined, { retention: { maxAgeMs: 0, maxBytes: 0, intervalMs: 3_600 * SECOND } })
  forgetUploads(log)
  const texts = textsOf(0, 6)
  await log.send(texts.slice(0, 4))
  await log.settle()
  await log.send(texts.slice(4))
  await log.restart()
  log.node.cold.reads = []
  assert.deepEqual(await log.read(), texts)
  assert.deepEqual(textsIn(await log.node.during(log.node.engine.defaultTenant.fetch(log.id, [1, 3, 4]))), [texts[1], texts[3], texts[4]])
  assert.ok(log.node.node.reached.includes('engine.external.packed-pointers'))
  assert.equal(intakeReads(log), 2)
})

test('a fetch finds a record whose pack is applied, but not yet listed in the store', async () => {
  const log = await ExternalLog.stripe()
  const { node } = log
  await log.send(['first'])
  const machine = node.node.group(log.id).machine as StripeMachine
  while (!machine.archive.hasPacks) await node.pass(10)
  assert.ok(machine.stored !== undefined && machine.stored.writer.writtenIndex < machine.archive.index)
  assert.deepEqual(textsIn(await node.during(node.engine.defaultTenant.fetch(log.id, [0]))), ['first'])
})

test('a reader that gets a deleted pointer from a lagging replica finds the pack', async (context) => {
  const log = await ExternalLog.stripe()
  const { engine } = log.node
  await log.send(['first'])
  const { catchUp } = log.node.node.group(log.id).machine as StripeMachine
  const stale = await catchUp.read({ from: 0, filters: ['#'], bytesMax: KIB })
  await log.settle()
  // Empties the cache.
  for (const { object } of stale.batches.flatMap(pointersIn)) engine.payloads.remember(object, Buffer.alloc(0))
  context.mock.method(log.node.archives.reads, 'read', async () => stale, { times: 1 })
  assert.deepEqual(await log.read(), ['first'])
  assert.ok(log.node.node.reached.includes('engine.external.missing'))
})

test('a lost object is reported and never skipped, and an outage is no corruption', async () => {
  const log = await ExternalLog.stripe()
  const { cold, engine } = log.node
  forgetUploads(log)
  await log.send(['a', 'b', 'c'])
  cold.isDown = true
  await assert.rejects(log.read(), { code: ERROR_CODES.notReady })
  cold.isDown = false
  const name = log.objects[1] as string
  const bytes = cold.objects.get(name) as Buffer
  cold.objects.delete(name)
  await assert.rejects(log.read(), { code: ERROR_CODES.dataDamaged })
  assert.ok(engine.warnings().some((warning) => warning.includes(name)))
  cold.objects.set(name, bytes)
  assert.deepEqual(await log.read(), ['a', 'b', 'c'])
})

test('the first read of a lost object raises an alarm, whose command discards no other message', async () => {
  const log = await ExternalLog.stripe()
  const { cold, engine } = log.node
  forgetUploads(log)
  await log.send(['a', 'b', 'c'])
  cold.objects.delete(log.objects[1] as string)
  await assert.rejects(log.read(), { code: ERROR_CODES.dataDamaged })
  const alarms = new Map<string, string>()
  engine.reportAlarms({ report: alarms.set.bind(alarms) } as unknown as Alarms)
  assert.match(alarms.get('blocked_readers') ?? '', new RegExp(`remove-damaged ${log.id} 0 3$`))
  await log.node.during(engine.removeCorrupt(log.id, 0, 3))
  await log.settle()
  assert.deepEqual(await log.read(), ['a', 'c'])
})

test('live delivery waits in order, and neither liveEnd nor a shared subscription passes an undelivered record', async () => {
  const log = await ExternalLog.stripe()
  const { engine } = log.node
  forgetUploads(log)
  await log.send(['before'])
  const [live, shared]: [string[], string[]] = [[], []]
  engine.defaultTenant.attach({ onCommitted: (_log, batch, isLate) => void live.push(`${textsIn([batch])}${isLate ? ' late' : ''}`) })
  for (const filter of ['logs/a', 'local']) await engine.defaultTenant.register(filter)
  const sink = {
    offer: (_log: number, { bytes }: RecordBatch, { payloadStart, end }: RecordCursor) =>
      shared.push(bytes.toString('utf8', payloadStart, end)) > 0,
    creditBytes: () => KIB,
    missed: () => assert.fail('nothing is lost'),
    failed: assert.ifError,
  }
  const group = await engine.defaultTenant.openShare('logs/a', sink, [])
  const release = holdReads(log)
  await log.send(['unwanted'], 'logs/b')
  assert.deepEqual(engine.defaultTenant.extent(log.id), { first: 0, end: 2 })
  await log.send(['one'])
  await log.append(batchOf([{ topic: 'logs/a', payload: 'inline', retain: true }]))
  await log.node.node.write(engine.defaultTenant.logOf('rocksdb', 'local'), [{ topic: 'local', payload: 'local' }])
  assert.deepEqual([live, shared], [['local'], []])
  assert.deepEqual(engine.defaultTenant.extent(log.id), { first: 0, end: 4, liveEnd: 2 })
  assert.equal(group.progress([log.id])[0]?.next, 2)
  release()
  await log.node.pass(1)
  assert.deepEqual(
    [live.slice(1), shared],
    [
      ['one late', 'inline late'],
      ['one', 'inline'],
    ],
  )
  assert.deepEqual(engine.defaultTenant.extent(log.id), { first: 0, end: 4 })
})

test('the end of a transaction makes subscribers read from the first batch that still waits', async () => {
  const log = await ExternalLog.partition()
  const { node, id } = log
  forgetUploads(log)
  await log.send(['before'])
  const events: string[] = []
  node.engine.defaultTenant.attach({
    onCommitted: () => void events.push('live'),
    onDeferred: (_log, from) => void events.push(`read from ${from}`),
  })
  await node.engine.defaultTenant.register('orders')
  const release = holdReads(log)
  await log.send(['waits'])
  await node.during(node.engine.defaultTenant.partitions.beginTransaction(id, 1, 0, 0))
  await log.append(packedBatch('orders', ['k=aborted'], { producer: 1, transaction: 'data' }))
  await node.during(
    node.engine.defaultTenant.partitions.endTransaction(id, { producer: 1, epoch: 0, coordinatorEpoch: 0, isCommit: false }),
  )
  release()
  await node.pass(1)
  assert.deepEqual(events, ['read from 1'])
  assert.deepEqual(await log.read(), ['before', 'waits'])
})

test("a topic's size counts its external payloads, and the topic tree shows the last", async () => {
  const log = await ExternalLog.stripe()
  const { engine } = log.node
  const texts = textsOf(0, 2, 200)
  await log.send(texts)
  for (const payload of texts) await log.node.node.write(engine.defaultTenant.logOf('segment', 'disk/a'), [{ topic: 'disk/a', payload }])
  const sizeOf = async (topic: string) => (await log.node.during(engine.defaultTenant.topics.measureTopic(topic))).map(({ size }) => size)
  assert.deepEqual(await sizeOf('logs/a'), await sizeOf('disk/a'))
  const [child] = await log.node.during(engine.defaultTenant.topics.topicLevel({ parent: 'logs/', from: '', count: 1 }))
  assert.deepEqual([child?.last?.preview, child?.last?.payloadBytes], [texts[1], 200])
})
