// SPDX-License-Identifier: Apache-2.0
// A long history behind a small disk. Sessions are offline while gigabytes pass through the node into an archive; midway the archive is
// down for a while, and the node is killed. Then the sessions catch up, and every message must come, in order. With `none` the same history
// stays on a large disk, for comparison. Requires root to mount a file system.
//
//   node dist/test/bench/storage/archive-history.js directory|s3|none [MB = 5000] [TOPICS = 1000] [SECONDS AWAY = 60] [DISK MIB = 2048]
// [key=value …]
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { renameSync } from 'node:fs'
import { type TestContext, test } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { FaultProxy } from '../../cluster/fault-proxy.ts'
import { fetchText, metrics, processorUs, residentKiB } from '../../cluster/process-figures.ts'
import { ServerProcess, temporaryDirectory } from '../../cluster/server-process.ts'
import { createBucket, startSeaweedfs } from '../../cluster/sinks/message-servers.ts'
import { LoadClient } from '../load-client.ts'
import { waitingTimes } from '../overload/waiting-times.ts'
import { ImageDisk } from './image-disk.ts'

const PAYLOAD_BYTES = 1000
const BURST = 2000
const NOISE = randomBytes(1 << 20)
const [type = 'directory', mb = '5000', topicsGiven = '1000', outageSeconds = '60', diskMiB = '2048', ...settings] = process.argv.slice(2)
const topics = Number(topicsGiven)
const total = Math.ceil((Number(mb) * 1e6) / PAYLOAD_BYTES / BURST) * BURST

const say = (words: string): void => void process.stdout.write(`${words}\n`)
const topicOf = (number: number): string => `plant/${Math.floor((number % topics) / (topics / 10))}/${number % topics}/temp`

interface Backend {
  /** Tables of the configuration. */
  readonly config: string
  setDown(isDown: boolean): void
}

async function openBackend(context: TestContext): Promise<Backend> {
  const topic = '[[topic]]\nfilter = "plant/#"\narchive = "cold"\nmax_age = "1825d"\n[[archive]]\nname = "cold"\n'
  if (type === 'none') return { config: '[engine.retention]\nmax_bytes = "1TiB"\n', setDown: () => {} }
  if (type === 'directory') {
    const root = temporaryDirectory(context)
    const path = `${root}/cold`
    renameSync(temporaryDirectory(context), path)
    return {
      config: `${topic}type = "directory"\npath = "${path}"\n`,
      setDown: (isDown) => renameSync(isDown ? path : `${path}.away`, isDown ? `${path}.away` : path),
    }
  }
  const server = await startSeaweedfs(context, 1024)
  assert.ok(server !== undefined, 'seaweedfs is not installed')
  await createBucket(server, 'plant')
  const proxy = await FaultProxy.open(context, server.port)
  const place = `type = "s3"\nurl = "http://127.0.0.1:${proxy.port}"\nbucket = "plant"\naccess_key = "admin"\nsecret_key = "secret"\n`
  return { config: topic + place, setDown: (isDown) => (isDown ? proxy.inject({ kind: 'stop' }) : proxy.heal()) }
}

/** Each message begins with its number. */
async function publish(port: number, from: number, to: number, onBurst: (next: number) => void = () => {}): Promise<void> {
  const client = await LoadClient.connect(port, 'publisher', { clean: true })
  for (let next = from; next < to; next += BURST) {
    const messages = Array.from({ length: BURST }, (_, at) => {
      const payload = Buffer.from(NOISE.subarray((next + at) % 1e6, ((next + at) % 1e6) + PAYLOAD_BYTES))
      payload.writeUInt32BE(next + at)
      return { topic: topicOf(next + at), payload }
    })
    await client.publish(messages, { window: BURST })
    onBurst(next + BURST)
  }
  await client.disconnect()
}

async function catchUp(server: ServerProcess, filter: string, count: number): Promise<void> {
  const series = ['robustmq_archive_read_requests_total', 'robustmq_archive_read_bytes_total']
  const [requestsBefore = 0, bytesBefore = 0] = await metrics(server, ...series)
  const bystander = await LoadClient.connect(server.port, 'bystander', { clean: true })
  const next = Array.from({ length: topics }, (_, at) => at)
  const [beganMs, beganUs] = [performance.now(), processorUs(server)]
  let wrong = 0
  const client = await LoadClient.connect(server.port, filter, {
    clean: false,
    onPayload: (bytes, at) => {
      const number = bytes.readUInt32BE(at)
      if (number !== next[number % topics]) wrong++
      next[number % topics] = number + topics
    },
  })
  const pings = await waitingTimes(
    () => client.received >= count,
    () => bystander.ping(),
  )
  const seconds = (client.lastAtMs - beganMs) / 1000
  const [requests = 0, bytes = 0] = await metrics(server, ...series)
  say(
    `${filter}: ${count} messages in ${seconds.toFixed(1)} s, ${((count * PAYLOAD_BYTES) / seconds / 1e6).toFixed(1)} MB/s, the first after ${Math.round(client.firstAtMs - beganMs)} ms; ` +
      `${((processorUs(server) - beganUs) / 1e6).toFixed(1)} s of processor; ${requests - requestsBefore} requests for ${Math.round((bytes - bytesBefore) / 1e6)} MB; PING of another client ${pings}`,
  )
  assert.deepEqual({ wrong, received: client.received }, { wrong: 0, received: count })
  await Promise.all([client.disconnect(), bystander.disconnect()])
}

test(`${mb} MB of ${topics} topics, archive ${type}`, async (context) => {
  const backend = await openBackend(context)
  const disk = type === 'none' ? undefined : new ImageDisk(Number(diskMiB))
  const options = { directory: disk?.directory ?? temporaryDirectory(context), config: backend.config, settings, context }
  let server = await ServerProcess.start(options)
  context.after(() => disk?.remove())
  const sessions = [
    [topicOf(7), total / topics],
    ['plant/3/#', total / 10],
    ['plant/#', total],
  ] as const
  for (const [filter] of sessions) {
    const client = await LoadClient.connect(server.port, filter, { clean: false })
    await client.subscribe(filter, 1)
    await client.disconnect()
  }
  const beganMs = performance.now()
  const [outageFrom, killedAt] = [0.2, 0.7].map((part) => Math.floor((total * part) / BURST) * BURST) as [number, number]
  let [lastMs, longestMs, freeMiB] = [beganMs, 0, Number.POSITIVE_INFINITY]
  const note = (next: number): void => {
    longestMs = Math.max(longestMs, performance.now() - lastMs)
    lastMs = performance.now()
    freeMiB = Math.min(freeMiB, disk?.freeMiB ?? 0)
    if (next === outageFrom && disk !== undefined) void runOutage()
  }
  const runOutage = async (): Promise<void> => {
    backend.setDown(true)
    await pause(Number(outageSeconds) * 1000)
    say(`after ${outageSeconds} s without the archive, ${disk?.freeMiB} MiB free: ${(await fetchText(server, '/health/ready')).text}`)
    backend.setDown(false)
  }
  await publish(server.port, 0, killedAt, note)
  await server.kill()
  server = await ServerProcess.start(options)
  await publish(server.port, killedAt, total, note)
  const seconds = (performance.now() - beganMs) / 1000
  say(
    `published in ${seconds.toFixed(0)} s, longest wait ${(longestMs / 1000).toFixed(1)} s, least room ${freeMiB} MiB, at most ${Math.round(residentKiB(server).peak / 1024)} MiB resident`,
  )
  for (const [filter, count] of sessions) await catchUp(server, filter, count)
  say(`at most ${Math.round(residentKiB(server).peak / 1024)} MiB resident; ${(await fetchText(server, '/health/ready')).text}`)
  assert.equal(await server.stop(), 0)
})
