// SPDX-License-Identifier: Apache-2.0
// Durability: the process is killed repeatedly under load, and no acknowledged message is lost.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { untilMetric } from '../process-figures.ts'
import { assertDelivery, distinctReached, lastReached, Publisher, readAll, subscribeAndLeave } from '../publisher.ts'
import { ServerProcess, type TestScope, temporaryDirectory } from '../server-process.ts'

const PUBLISHERS = 4
const WINDOW = 200
/** Large enough to fill several segment files. */
const PAYLOAD_BYTES = 200
const ROUNDS = 4
/** Total acknowledged messages before the process is killed. */
const KILL_AFTER = 5_000
/** Small enough that each incarnation creates and deletes several files. */
const RETENTION = ['engine.retention.max_bytes=1MiB', 'engine.retention.check_interval=1s', 'engine.retention.unread=delete']

const STORAGE_VARIANTS = (['rocksdb', 'segment'] as const).flatMap((storage) =>
  (['shared', 'independent'] as const).map((model) => ({
    storage,
    where: `type ${storage}, model ${model}`,
    settings: [`engine.default_storage=${storage}`, `engine.default_model=${model}`, 'engine.segment_bytes=1MiB'],
  })),
)

interface KillLoop {
  readonly qos: 1 | 2
  readonly settings: readonly string[]
  /** Settings for the incarnations under load only. Later ones must not delete a publisher's last message, which the reader waits for. */
  readonly loadSettings?: readonly string[]
  /** A condition that each incarnation must reach before it is killed, besides the message count. */
  readonly until?: (server: ServerProcess) => Promise<unknown>
}

/** Publishes through repeated kills, and ends with every message acknowledged. */
async function publishAndKill(
  context: TestScope,
  { qos, settings, loadSettings = [], until }: KillLoop,
): Promise<{ readonly server: ServerProcess; readonly publishers: readonly Publisher[] }> {
  const directory = temporaryDirectory(context)
  const start = (added: readonly string[] = []): Promise<ServerProcess> =>
    ServerProcess.start({ directory, settings: [...settings, ...added], context })
  let server = await start(loadSettings)
  await subscribeAndLeave(server.port, 'reader', qos)
  let target = KILL_AFTER
  let reached = (): void => undefined
  let count = 0
  const onAck = (): void => {
    if (++count === target) reached()
  }
  const publishers = Array.from(
    { length: PUBLISHERS },
    (_, at) => new Publisher(`p${at}`, { qos, window: WINDOW, payloadBytes: PAYLOAD_BYTES, onAck }),
  )
  for (let round = 0; round < ROUNDS; round++) {
    const enough = new Promise<void>((resolve) => {
      reached = resolve
    })
    for (const publisher of publishers) await publisher.connect(server.port)
    await enough
    await until?.(server)
    await server.kill()
    for (const publisher of publishers) publisher.destroy()
    target = count + KILL_AFTER
    server = await start(round < ROUNDS - 1 ? loadSettings : [])
  }
  // The publishers reconnect and complete their in-flight messages, so that every message has a known outcome.
  for (const publisher of publishers) await publisher.finish(server.port)
  await server.kill()
  return { server: await start(), publishers }
}

for (const { storage, where, settings } of STORAGE_VARIANTS) {
  test(`Q1 kill -9 under load loses no acknowledged QoS 2 message of ${where}; the offline subscriber gets each exactly once, in order`, async (context) => {
    const { server, publishers } = await publishAndKill(context, { qos: 2, settings })
    const sent = publishers.reduce((sum, publisher) => sum + publisher.sent, 0)
    const received = await readAll(server.port, 'reader', distinctReached(sent))
    assertDelivery(publishers, received, { qos: 2 })
    assert.equal(await server.stop(), 0)
  })

  test(`Q1 L28 kill -9 under load, with retention running, loses no acknowledged QoS 1 message of ${where} that is newer than what retention removed`, async (context) => {
    const removal = `robustmq_engine_retention_records_total{storage="${storage}"}`
    const removed = (server: ServerProcess): Promise<number> => untilMetric(server, removal, (count) => count > 0)
    const { server, publishers } = await publishAndKill(context, { qos: 1, settings, loadSettings: RETENTION, until: removed })
    const received = await readAll(server.port, 'reader', lastReached(publishers))
    assertDelivery(publishers, received, { qos: 1, oldestRemoved: true })
    assert.equal(await server.stop(), 0)
  })
}

// Evenly spaced messages from many connections make the node coalesce its turns and sync on the event loop.
test('Q1 kill -9 under fleet traffic loses and reorders no acknowledged message', async (context) => {
  const options = { directory: temporaryDirectory(context), context }
  const server = await ServerProcess.start(options)
  await subscribeAndLeave(server.port, 'reader', 1)
  const devices = Array.from({ length: 500 }, (_, at) => new Publisher(`d${at}`, { qos: 1, window: 0 }))
  await Promise.all(devices.map((device) => device.connect(server.port)))
  const [count, gapMs] = [25_000, 0.2]
  for (let sent = 0, dueMs = performance.now(); sent < count; sent++, dueMs += gapMs) {
    while (performance.now() < dueMs) await nextTurn()
    devices[sent % devices.length]?.publish()
  }
  await devices[0]?.untilAcknowledged(count / devices.length)
  await server.kill()
  for (const device of devices) device.destroy()

  const { port } = await ServerProcess.start(options)
  await Promise.all(devices.map((device) => device.finish(port)))
  assertDelivery(devices, await readAll(port, 'reader', lastReached(devices)), { qos: 1 })
})
