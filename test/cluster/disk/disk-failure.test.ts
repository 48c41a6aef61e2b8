// SPDX-License-Identifier: Apache-2.0
// Disks that fill up, fail an fsync or lose unsynced writes. A node waits for space (R49), and exits with the reason after a failed fsync
// (R48). Every acknowledged message survives.
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { mkdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { until } from '../eventually.ts'
import { fetchText } from '../process-figures.ts'
import { assertDelivery, distinctReached, Publisher, readAll, subscribeAndLeave } from '../publisher.ts'
import { RawClient } from '../raw-client.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'
import { FaultySync, SmallDisk } from './fault-disk.ts'

const lastLine = ({ stderr }: ServerProcess): string => stderr.trimEnd().split('\n').at(-1) ?? ''

/** The publishers resend their unacknowledged messages, and the reader must get every message. */
async function assertNothingLost(server: ServerProcess, publishers: readonly Publisher[]): Promise<void> {
  for (const publisher of publishers) await publisher.finish(server.port)
  const sent = publishers.reduce((sum, publisher) => sum + publisher.sent, 0)
  assertDelivery(publishers, await readAll(server.port, 'reader', distinctReached(sent)), { qos: 1 })
}

const countAcknowledged = (publishers: readonly Publisher[]): number =>
  publishers.reduce((sum, { acknowledged }) => sum + acknowledged.size, 0)

const DISK_MIB = 160

async function connected(server: ServerProcess, payloadBytes: number): Promise<readonly Publisher[]> {
  const publishers = ['p0', 'p1'].map((name) => new Publisher(name, { qos: 1, payloadBytes, window: 100 }))
  for (const publisher of publishers) await publisher.connect(server.port)
  return publishers
}

/** Waits until each publisher has received the given number of further acknowledgements. */
const untilMore = async (publishers: readonly Publisher[], count: number): Promise<void> => {
  await Promise.all(publishers.map((publisher) => publisher.untilAcknowledged(publisher.acknowledged.size + count)))
}

for (const { storage, model } of [
  { storage: 'segment', model: 'shared' },
  { storage: 'segment', model: 'independent' },
  { storage: 'rocksdb', model: 'shared' },
  { storage: 'rocksdb', model: 'independent' },
]) {
  const settings = [`engine.default_storage=${storage}`, `engine.default_model=${model}`]

  test(`R49 another program fills the disk (type ${storage}, model ${model}): publishers block, resume when space is freed, and lose nothing`, {
    timeout: 240_000,
  }, async (context) => {
    const disk = SmallDisk.mount(context, DISK_MIB)
    if (disk === undefined) return context.skip('mounting a file system takes root')
    const options = { directory: join(disk.directory, 'data'), settings, context }
    const server = await ServerProcess.start(options)
    await subscribeAndLeave(server.port, 'reader', 1)
    const publishers = await connected(server, 1_000)
    for (let round = 1; round <= 2; round++) {
      await whileAlive(server, untilMore(publishers, 500))
      await surviveFullDisk(server, disk)
      disk.clear()
    }
    await whileAlive(server, untilMore(publishers, 500))
    // Messages are acknowledged before RocksDB has them, but a subscription is answered only after it was written there.
    await whileAlive(server, subscribeAndLeave(server.port, 'witness', 1, 'nothing'))
    context.diagnostic(`${countAcknowledged(publishers)} acknowledged`)
    for (const publisher of publishers) publisher.destroy()
    await assertNothingLost(server, publishers)
    assert.equal(await server.stop(), 0)
  })

  test(`R49 a node started on a full disk (type ${storage}, model ${model}) reports it, and becomes ready when space is freed`, {
    timeout: 240_000,
  }, async (context) => {
    const disk = SmallDisk.mount(context, DISK_MIB)
    if (disk === undefined) return context.skip('mounting a file system takes root')
    const directory = join(disk.directory, 'data')
    let server = await ServerProcess.start({ directory, settings, context })
    await subscribeAndLeave(server.port, 'reader', 1)
    const publishers = await connected(server, 1_000)
    await untilMore(publishers, 500)
    await server.kill()
    for (const publisher of publishers) await publisher.untilClosed()
    // Simulates an earlier start that has already used up the spare file.
    rmSync(join(directory, 'spare'), { force: true })
    disk.fill()
    server = await ServerProcess.spawn({ directory, settings, context })
    await server.untilWritten('The node starts as soon as space is freed')
    assert.ok(server.stderr.includes(directory), 'the log names the directory')
    await untilReadinessReports(server, /the disk .* is full/, 503)
    disk.clear()
    await server.untilReady()
    await assertNothingLost(server, publishers)
    assert.equal(await server.stop(), 0)
  })
}

test('R49 a full disk refuses new clients with a reason and keeps existing ones; all are served once space is freed', {
  timeout: 240_000,
}, async (context) => {
  const disk = SmallDisk.mount(context, DISK_MIB)
  if (disk === undefined) return context.skip('mounting a file system takes root')
  const server = await ServerProcess.start({ directory: join(disk.directory, 'data'), context })
  const { client: early } = await RawClient.connect(server.port, 'early')
  // Also fills any space that the node releases.
  const filling = setInterval(() => disk.fill(), 50)
  try {
    await untilReadinessReports(server, /clients cannot connect/)
    const { connack: old } = await RawClient.connect(server.port, 'late', { protocolVersion: 4 })
    assert.equal(old.returnCode, 3)
    const { connack } = await RawClient.connect(server.port, 'late', { protocolVersion: 5 })
    assert.equal(connack.reasonCode, 0x88)
    early.send({ cmd: 'pingreq' })
    await early.next('pingresp')
  } finally {
    clearInterval(filling)
  }
  disk.clear()
  await until(async () => (await RawClient.connect(server.port, 'late')).connack.returnCode === 0)
  assert.equal(await server.stop(), 0)
})

test('R49 retained messages fill the disk: their publisher is blocked, a consumer continues, and publishing resumes when there is space', {
  timeout: 240_000,
}, async (context) => {
  const sizeMiB = 80
  const disk = SmallDisk.mount(context, sizeMiB)
  if (disk === undefined) return context.skip('mounting a file system takes root')
  const server = await ServerProcess.start({ directory: join(disk.directory, 'data'), context })
  const { client: publisher } = await RawClient.connect(server.port, 'camera', { keepalive: 0 })
  const { client: consumer } = await RawClient.connect(server.port, 'viewer', { keepalive: 0 })
  // Incompressible, and more than the disk holds. Retention never removes retained messages.
  const payload = createHash('shake256', { outputLength: 256 * 1024 })
    .update('seed')
    .digest()
  const count = sizeMiB * 4
  const publishAll = async (): Promise<void> => {
    for (let messageId = 1; messageId <= count; messageId++) {
      publisher.send({ cmd: 'publish', topic: `photo/${messageId}`, payload, qos: 1, dup: false, retain: true, messageId })
      await publisher.next('puback')
    }
  }
  const assertRetained = async (messageId: number): Promise<void> => {
    consumer.send({ cmd: 'subscribe', messageId, subscriptions: [{ topic: `photo/${messageId}`, qos: 0 }] })
    await consumer.next('suback')
    assert.deepEqual((await consumer.next('publish')).payload, payload)
  }
  const publishing = publishAll()
  await untilReadinessReports(server, /publishers are paused/)
  await whileAlive(server, assertRetained(1))
  disk.resize(8 * sizeMiB)
  await whileAlive(server, publishing)
  for (let messageId = 2; messageId <= count; messageId++) await assertRetained(messageId)
  assert.equal(await server.stop(), 0)
})

async function whileAlive(server: ServerProcess, work: Promise<unknown>): Promise<void> {
  const code = await Promise.race([work.then(() => undefined), server.exited])
  assert.equal(code, undefined, `the node ended: ${lastLine(server)}`)
}

/** Fills the disk from outside. The node must stay up and report it. */
async function surviveFullDisk(server: ServerProcess, disk: SmallDisk): Promise<void> {
  disk.fill()
  await untilReadinessReports(server, /disk/)
  // Also fills any space that the node releases.
  disk.fill()
  await untilReadinessReports(server, /the disk is nearly full/)
  const { status } = await fetchText(server, '/health/live')
  assert.equal(status, 200)
}

/** Polls /health/ready until it gives the expected answer. */
async function untilReadinessReports(server: ServerProcess, words: RegExp, wanted = 200): Promise<void> {
  const tells = async (): Promise<boolean> => {
    const answer = await fetchText(server, '/health/ready').catch(() => undefined)
    return answer?.status === wanted && words.test(answer.text)
  }
  await whileAlive(server, until(tells, { what: `/health/ready has not said ${words}` }))
}

function faultySync(context: TestContext): { readonly faulty: FaultySync; readonly directory: string } | undefined {
  const root = temporaryDirectory(context)
  const directory = join(root, 'data')
  mkdirSync(directory)
  const faulty = FaultySync.build(root)
  if (faulty === undefined) context.skip('a sync that fails takes Linux and a C compiler')
  return faulty && { faulty, directory }
}

for (const { storage, log } of [
  { storage: 'segment', log: 'segments' },
  { storage: 'rocksdb', log: 'wal' },
]) {
  const settings = [`engine.default_storage=${storage}`]

  test(`R48 a failed fsync of a ${storage} log stops acknowledgements and ends the process, and nothing acknowledged is lost`, async (context) => {
    const { faulty, directory } = faultySync(context) ?? {}
    if (faulty === undefined || directory === undefined) return
    let server = await ServerProcess.start({ directory, settings, environment: faulty.environment(`/${log}/`), context })
    await subscribeAndLeave(server.port, 'reader', 1)
    const publisher = new Publisher('p0', { qos: 1 })
    await publisher.connect(server.port)
    await publisher.untilAcknowledged(2_000)
    const { client: late } = await RawClient.connect(server.port, 'late')
    faulty.breakDisk()
    late.send({ cmd: 'publish', topic: 'load/late', payload: 'late:1', qos: 1, dup: false, retain: false, messageId: 1 })
    assert.deepEqual(await late.untilClosed(), [], 'a message that was sent after the disk had failed is not acknowledged')
    await assertFailed(server)
    context.diagnostic(lastLine(server))
    assert.match(lastLine(server), /^robustmq: fatal: .*(EIO|sync)/i)
    assert.ok(lastLine(server).includes(join(directory, log)), 'the last line names the file')

    await publisher.untilClosed()
    server = await ServerProcess.start({ directory, settings, context })
    await assertNothingLost(server, [publisher])
    assert.equal(await server.stop(), 0)
  })

  test(`Q1 every acknowledged ${storage} message survives repeated power cuts that discard unsynced writes`, {
    timeout: 240_000,
  }, async (context) => {
    const { faulty, directory } = faultySync(context) ?? {}
    if (faulty === undefined || directory === undefined) return
    const environment = faulty.environment('/none/')
    let server = await ServerProcess.start({ directory, settings, environment, context })
    await subscribeAndLeave(server.port, 'reader', 1)
    // The window is so large that entries are written ahead of their sync (D-236).
    const publishers = ['p0', 'p1'].map((name) => new Publisher(name, { qos: 1, window: 400, payloadBytes: 1_000 }))
    for (let round = 1; round <= 4; round++) {
      for (const publisher of publishers) await publisher.connect(server.port)
      for (const publisher of publishers) await publisher.untilAcknowledged(round * 3_000)
      await server.kill()
      for (const publisher of publishers) publisher.destroy()
      const { files, bytesLost } = faulty.cutPower(directory)
      context.diagnostic(`the cut took ${bytesLost} bytes of ${files} files`)
      server = await ServerProcess.start({ directory, settings, environment, context })
    }
    await assertNothingLost(server, publishers)
    assert.equal(await server.stop(), 0)
  })
}

test('R48 a sync of the store fails while stopping: the process says so and fails, and nothing acknowledged is lost', async (context) => {
  const { faulty, directory } = faultySync(context) ?? {}
  if (faulty === undefined || directory === undefined) return
  let server = await ServerProcess.start({ directory, environment: faulty.environment('/kv/'), context })
  await subscribeAndLeave(server.port, 'reader', 1)
  const publisher = new Publisher('p0', { qos: 1 })
  await publisher.connect(server.port)
  await publisher.untilAcknowledged(2_000)
  faulty.breakDisk()
  assert.equal(await server.stop(), 1)
  context.diagnostic(lastLine(server))
  assert.match(server.stderr, /EIO|Input\/output error/i)

  await publisher.untilClosed()
  server = await ServerProcess.start({ directory, context })
  await assertNothingLost(server, [publisher])
  assert.equal(await server.stop(), 0)
})

test('R48 a sync of a table of the store fails under load: the process ends by itself and names the store, and nothing acknowledged is lost', {
  timeout: 240_000,
}, async (context) => {
  const { faulty, directory } = faultySync(context) ?? {}
  if (faulty === undefined || directory === undefined) return
  const environment = faulty.environment('.sst')
  const settings = ['engine.wal_bytes=16MiB', 'engine.default_storage=rocksdb']
  let server = await ServerProcess.start({ directory, environment, context, settings })
  await subscribeAndLeave(server.port, 'reader', 1)
  faulty.breakDisk()
  const publisher = new Publisher('p0', { qos: 1, payloadBytes: 60_000 })
  await publisher.connect(server.port)
  await assertFailed(server)
  context.diagnostic(`${publisher.acknowledged.size} acknowledged; ${lastLine(server)}`)
  // RocksDB silently retries the flush forever, so only the call deadline ends the process.
  assert.match(lastLine(server), /^robustmq: fatal: .*(EIO|Input\/output error|the store in .* has not answered)/i)

  await publisher.untilClosed()
  server = await ServerProcess.start({ directory, settings, context })
  await assertNothingLost(server, [publisher])
  assert.equal(await server.stop(), 0)
})

/** Expects exit code 1, or a self-kill if the store hangs, because a normal exit would wait for its threads. */
async function assertFailed(server: ServerProcess): Promise<void> {
  const end = await server.exited
  assert.ok(end === 1 || end === 'SIGKILL', `the process ended with ${end}`)
}
