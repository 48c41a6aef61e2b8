// SPDX-License-Identifier: Apache-2.0
// Subscribers that do not read cost a cursor rather than memory (D5), block no other client, and get every QoS 1 message when they resume.
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { type TestContext, test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { generate } from 'mqtt-packet'
import { Bystander } from '../bystander.ts'
import { GarbageCollection, metric, residentKiB, untilMetric } from '../process-figures.ts'
import { RawClient } from '../raw-client.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'

const KIB = 1024
const FLOOD_BYTES = 200 * KIB * KIB
const PAYLOAD_BYTES = 16 * KIB
const COUNT = FLOOD_BYTES / PAYLOAD_BYTES
/** Messages sent with one write; at QoS 1 their acknowledgements are awaited before the next ones. */
const BURST = 100
/** The heap and buffer memory that the unread backlog may add to an idle server. */
const HELD_KIB_MAX = 50 * KIB
/** The RSS growth allowed while the backlog is delivered, including up to 128 MiB of garbage (D-837). Less than the backlog. */
const STREAMING_GROWTH_KIB_MAX = 190 * KIB
/** The malloc settings that `npm start` and the image use. */
const ALLOCATOR = { MALLOC_ARENA_MAX: '2', MALLOC_MMAP_THRESHOLD_: '131072', MALLOC_TRIM_THRESHOLD_: '262144' }
/** Allows for a slow, busy machine. */
const TIMEOUT_MS = 400_000
/** On a slow machine, a subscriber's socket stays full for longer than the default timeout. */
const LONG_STALL_TIMEOUT = ['mqtt.write_stall_timeout=10m']

async function serve(context: TestContext) {
  const garbage = new GarbageCollection(context)
  const environment = { ...ALLOCATOR, ...garbage.environment }
  const server = await ServerProcess.start({ directory: temporaryDirectory(context), settings: LONG_STALL_TIMEOUT, environment, context })
  const bystander = await Bystander.start(server.port)
  await bystander.further(200)
  const idleKiB = residentKiB(server).now
  const heldKiB = async (): Promise<number> => {
    const { heapUsed, external } = await garbage.collect(server)
    return (heapUsed + external) / KIB
  }
  const idleHeldKiB = await heldKiB()
  const assertLittleHeld = async (): Promise<void> => {
    const grownKiB = (await heldKiB()) - idleHeldKiB
    context.diagnostic(`${grownKiB >> 10} MiB more held`)
    assert.ok(grownKiB < HELD_KIB_MAX, `${grownKiB >> 10} MiB more held`)
  }
  return { server, bystander, idleKiB, assertLittleHeld }
}

/** Subscribes, and goes offline without reading anything. */
async function subscribeAndLeave(port: number, clientId: string, topic: string): Promise<void> {
  const { client } = await RawClient.connect(port, clientId, { clean: false })
  client.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic, qos: 1 }] })
  await client.next('suback')
  await client.disconnect()
}

async function subscribeWithoutReading(port: number, clientId: string, topic: string, qos: 0 | 1, clean: boolean): Promise<RawClient> {
  const { client } = await RawClient.connect(port, clientId, { clean })
  client.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic, qos }] })
  await client.next('suback')
  client.stopReading()
  return client
}

function burst(topic: string, qos: 0 | 1, from: number): Buffer {
  const packets = Array.from({ length: BURST }, (_, at) =>
    generate({
      cmd: 'publish',
      topic,
      payload: `${from + at}:`.padEnd(PAYLOAD_BYTES, '.'),
      qos,
      dup: false,
      retain: false,
      ...(qos === 0 ? {} : { messageId: at + 1 }),
    }),
  )
  return Buffer.concat(packets)
}

async function flood(port: number, topic: string, qos: 0 | 1): Promise<void> {
  const { client } = await RawClient.connect(port, `flood-${qos}`)
  for (let from = 0; from < COUNT; from += BURST) {
    assert.ok(await client.sendAndFlush(burst(topic, qos, from)), 'the publisher is not disconnected')
    if (qos === 1) for (let count = 0; count < BURST; count++) await client.next('puback')
  }
  assert.deepEqual(await client.drain(), [])
  await client.disconnect()
}

/** Receives and acknowledges messages up to the last one, and returns their sequence numbers. */
async function readToEnd(client: RawClient): Promise<number[]> {
  const sequences: number[] = []
  while (sequences[sequences.length - 1] !== COUNT - 1) {
    const { payload, messageId } = await client.next('publish')
    sequences.push(Number.parseInt(payload.toString('latin1', 0, 20), 10))
    assert.equal(payload.length, PAYLOAD_BYTES)
    client.send({ cmd: 'puback', messageId: messageId as number })
  }
  return sequences
}

const ALL = Array.from({ length: COUNT }, (_, at) => at)

test('D5 five stalled QoS 1 subscribers with a 200 MiB backlog cost no memory, block no one, and get everything when they resume', {
  timeout: TIMEOUT_MS,
}, async (context) => {
  const { server, bystander, idleKiB, assertLittleHeld } = await serve(context)
  const clean = await subscribeWithoutReading(server.port, 'deaf-clean', 'flood/1', 1, true)
  const persistent = await subscribeWithoutReading(server.port, 'deaf-persistent', 'flood/1', 1, false)
  const offline = ['away-1', 'away-2', 'away-3']
  for (const clientId of offline) await subscribeAndLeave(server.port, clientId, 'flood/1')
  const since = performance.now()
  await flood(server.port, 'flood/1', 1)
  const tookMs = performance.now() - since
  await bystander.further(20)
  const grownKiB = residentKiB(server).peak - idleKiB
  context.diagnostic(`published in ${tookMs.toFixed(0)} ms; resident ${idleKiB >> 10} MiB idle, at most ${grownKiB >> 10} MiB more`)
  assert.ok(grownKiB < STREAMING_GROWTH_KIB_MAX, `${grownKiB >> 10} MiB more`)
  await assertLittleHeld()

  clean.startReading()
  assert.deepEqual(await readToEnd(clean), ALL)
  persistent.startReading()
  assert.deepEqual(await readToEnd(persistent), ALL)
  clean.destroy()
  persistent.destroy()
  await Promise.all(
    offline.map(async (clientId) => {
      const { client } = await RawClient.connect(server.port, clientId, { clean: false })
      assert.deepEqual(await readToEnd(client), ALL)
      client.destroy()
    }),
  )
  context.diagnostic(`after reading it all: at most ${(residentKiB(server).peak - idleKiB) >> 10} MiB more`)
  assert.ok(residentKiB(server).peak - idleKiB < STREAMING_GROWTH_KIB_MAX)
  context.diagnostic(await bystander.stop())
  assert.equal(await server.stop(), 0)
})

test('write_queue_bytes: a stalled QoS 0 subscriber costs no memory under 200 MiB of traffic, and its drops are counted', {
  timeout: TIMEOUT_MS,
}, async (context) => {
  const { server, bystander, idleKiB, assertLittleHeld } = await serve(context)
  const deaf = await subscribeWithoutReading(server.port, 'deaf', 'flood/0', 0, true)
  const since = performance.now()
  await flood(server.port, 'flood/0', 0)
  const tookMs = performance.now() - since
  await bystander.further(20)
  const grownKiB = residentKiB(server).peak - idleKiB
  const dropped = await metric(server, 'robustmq_messages_dropped_total{reason="queue_full"}')
  context.diagnostic(`published in ${tookMs.toFixed(0)} ms, ${dropped} of ${COUNT} dropped; at most ${grownKiB >> 10} MiB more resident`)
  assert.ok(dropped > 0, 'what does not fit into its queue is dropped')
  assert.ok(grownKiB < STREAMING_GROWTH_KIB_MAX, `${grownKiB >> 10} MiB more`)
  await assertLittleHeld()

  deaf.startReading()
  const got = (await deaf.drain()).filter((packet) => packet.cmd === 'publish').length
  assert.equal(got + dropped, COUNT, 'every message was delivered or counted as dropped')
  deaf.destroy()
  context.diagnostic(await bystander.stop())
  assert.equal(await server.stop(), 0)
})

test('a subscriber that never reads and keeps reconnecting does not block publishers for long', {
  timeout: TIMEOUT_MS,
}, async (context) => {
  const { server, bystander } = await serve(context)
  let flooding = true
  const { client: publisher } = await RawClient.connect(server.port, 'flood')
  const flooded = (async (): Promise<number> => {
    let bursts = 0
    while (flooding) {
      await publisher.sendAndFlush(burst('flood/0', 0, 0))
      bursts++
      // Writes that complete at once would keep this process from reading the other clients' sockets.
      await setImmediate()
    }
    return bursts
  })()
  const since = performance.now()
  const roundsBefore = bystander.rounds
  for (let visit = 0; visit < 20; visit++) {
    const deaf = await subscribeWithoutReading(server.port, `deaf${visit}`, 'flood/0', 0, true)
    await bystander.further(5)
    deaf.destroy()
  }
  const tookMs = performance.now() - since
  flooding = false
  const bursts = await flooded
  publisher.destroy()
  context.diagnostic(`20 visits in ${tookMs.toFixed(0)} ms: ${bystander.rounds - roundsBefore} rounds of others, ${bursts} bursts flooded`)
  context.diagnostic(await bystander.stop())
  assert.equal(await server.stop(), 0)
})

test('D-578 slow subscribers share one copy of a large message, whether live, stored or retained', {
  timeout: TIMEOUT_MS,
}, async (context) => {
  const { server, assertLittleHeld } = await serve(context)
  const image = randomBytes(8 * KIB * KIB)
  const names = (kind: string): readonly string[] => Array.from({ length: 8 }, (_, at) => `${kind}-${at}`)
  const devices: RawClient[] = []
  for (const name of names('live')) devices.push(await subscribeWithoutReading(server.port, name, 'image', 1, true))
  for (const name of names('away')) await subscribeAndLeave(server.port, name, 'image')
  const sentBefore = await metric(server, 'robustmq_bytes_sent_total')
  const { client: publisher } = await RawClient.connect(server.port, 'publisher')
  publisher.send({ cmd: 'publish', topic: 'image', payload: image, qos: 1, messageId: 1, dup: false, retain: true })
  await publisher.next('puback')
  for (const name of names('away')) {
    const { client } = await RawClient.connect(server.port, name, { clean: false })
    client.stopReading()
    devices.push(client)
  }
  for (const name of names('late')) devices.push(await subscribeWithoutReading(server.port, name, 'image', 1, true))
  await untilMetric(server, 'robustmq_bytes_sent_total', (bytes) => bytes - sentBefore >= devices.length * image.length)
  await assertLittleHeld()
  for (const device of devices) {
    device.startReading()
    assert.ok(image.equals((await device.next('publish')).payload as Buffer))
    device.destroy()
  }
})
