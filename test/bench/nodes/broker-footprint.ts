// SPDX-License-Identifier: Apache-2.0
// Compares the start-up time and memory of a worker and a broker-only node in an empty cluster with those in a full one. DIRECTORY
// comes from `capacity.js --keep`. The run adds retained messages and offline members of a shared subscription to it. Linux.
//
//   node dist/test/bench/nodes/broker-footprint.js DIRECTORY [RETAINED] [MEMBERS]
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { setTimeout } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { until } from '../../cluster/eventually.ts'
import { GarbageCollection, processorUs, untilMetric } from '../../cluster/process-figures.ts'
import { RawClient } from '../../cluster/raw-client.ts'
import { freePort, freePortsFrom, ServerProcess, type TestScope, temporaryDirectory } from '../../cluster/server-process.ts'
import { LoadClient, type LoadMessage } from '../load-client.ts'

const LOADER = fileURLToPath(new URL('../storage/load-sessions.js', import.meta.url))
const RETENTION = 'engine.retention.max_bytes=1TiB'
const SHARED = '$share/fleet/jobs'
const WORKERS = 2
/** Lets background work that follows a start show in the figures. */
const SETTLE_MS = 10_000
const HEAP_GROWTH_BYTES_MAX = 4 * 2 ** 20

const cleanups: (() => Promise<void> | void)[] = []
const context: TestScope = { after: (cleanup) => cleanups.unshift(cleanup) }
const garbage = new GarbageCollection(context)
const mib = (bytes: number): string => `${(bytes / 2 ** 20).toFixed(1)} MiB`

const spawn = (directory: string, ...settings: readonly string[]): Promise<ServerProcess> =>
  ServerProcess.spawn({ directory, settings: [RETENTION, ...settings], environment: garbage.environment, context })

async function fill(directory: string, retained: number, members: number): Promise<void> {
  const loader = await ServerProcess.run([directory, String(members), 'member-{n}', SHARED], LOADER)
  assert.equal(await loader.exited, 0, loader.stderr)
  function* messages(): Generator<LoadMessage> {
    for (let device = 0; device < retained; device++) yield { topic: `state/${device}`, payload: Buffer.alloc(64, device) }
  }
  const server = await spawn(directory)
  await server.untilReady()
  const publisher = await LoadClient.connect(server.port, 'publisher', { clean: true })
  await publisher.publish(messages(), { retain: true })
  await publisher.disconnect()
  await untilMetric(server, 'robustmq_meta_retained_messages', (count) => count >= retained)
  assert.equal(await server.stop(), 0)
}

/** Call when the processes have just been spawned. One of them then dispatches the shared subscription. Returns their largest heap. */
async function measure(what: string, server: ServerProcess, pids: readonly number[]): Promise<number> {
  const beganMs = performance.now()
  await server.untilReady()
  const readyMs = Math.round(performance.now() - beganMs)
  const cpuMs = (): number => Math.round(Math.max(...pids.map((pid) => processorUs({ pid }))) / 1000)
  const readyCpuMs = cpuMs()
  const { client } = await RawClient.connect(server.port, 'consumer')
  client.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: SHARED, qos: 1 }] })
  assert.deepEqual((await client.next('suback')).granted, [1])
  await setTimeout(SETTLE_MS)
  const times = `ready in ${readyMs} ms, ${readyCpuMs} ms of CPU, ${cpuMs()} ms once settled`
  const usages: NodeJS.MemoryUsage[] = []
  for (const pid of pids) usages.push(await garbage.collect(server, pid))
  const heap = Math.max(...usages.map(({ heapUsed, external }) => heapUsed + external))
  process.stdout.write(`${what}: ${times}, heap ${mib(heap)}, rss ${mib(Math.max(...usages.map(({ rss }) => rss)))}\n`)
  await client.disconnect()
  assert.equal(await server.stop(), 0)
  return heap
}

async function measureWorkers(state: string, directory: string): Promise<number> {
  const node = await spawn(directory, `broker.workers=${WORKERS}`, `grpc_port=${await freePortsFrom(WORKERS + 1)}`)
  const children = (): readonly number[] =>
    (readFileSync(`/proc/${node.pid}/task/${node.pid}/children`, 'latin1').match(/\d+/g) ?? []).map(Number)
  await until(() => children().length === WORKERS, { intervalMs: 10 })
  return measure(`worker, ${state}`, node, children())
}

async function measureBroker(state: string, directory: string): Promise<number> {
  const grpcPort = await freePort()
  const cluster = [`meta_addrs=1=127.0.0.1:${grpcPort}`, 'cluster.secret=a_secret_of_this_benchmark']
  const storage = await spawn(directory, ...cluster, 'roles=meta,engine', `grpc_port=${grpcPort}`)
  await storage.untilReady()
  const broker = await spawn(temporaryDirectory(context), ...cluster, 'roles=broker', `grpc_port=${await freePort()}`)
  const heap = await measure(`broker-only node, ${state}`, broker, [broker.pid])
  assert.equal(await storage.stop(), 0)
  return heap
}

try {
  const [full, retained = '500000', members = '100000'] = process.argv.slice(2)
  assert.ok(full !== undefined, 'usage: broker-footprint.js DIRECTORY [RETAINED] [MEMBERS]')
  const empty = temporaryDirectory(context)
  await fill(empty, 1, 1)
  await fill(full, Number(retained), Number(members))
  for (const heapOf of [measureWorkers, measureBroker]) {
    const before = await heapOf('empty', empty)
    const growth = (await heapOf('full', full)) - before
    assert.ok(growth < HEAP_GROWTH_BYTES_MAX, `the heap grew by ${mib(growth)}`)
  }
} finally {
  for (const cleanup of cleanups) await cleanup()
}
