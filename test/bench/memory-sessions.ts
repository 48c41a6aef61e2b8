// SPDX-License-Identifier: Apache-2.0
// Measures what memory sessions cost on one node: the fsyncs while connected ones exchange QoS 1 messages on a memory topic, and the
// memory of offline ones. Needs strace.
//
//   node dist/test/bench/memory-sessions.js [--connected 2000] [--rounds 10] [--offline 100000] [--storage memory]
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { parseArgs } from 'node:util'
import { GarbageCollection, metric, untilMetric } from '../cluster/process-figures.ts'
import { ServerProcess, type TestScope, temporaryDirectory } from '../cluster/server-process.ts'
import { Client } from '../conformance/harness/client.ts'

const CONNECTING_MAX = 500
const REPORTS = 5
const MIB = 1024 * 1024

const { values } = parseArgs({
  options: {
    connected: { type: 'string', default: '2000' },
    rounds: { type: 'string', default: '10' },
    offline: { type: 'string', default: '100000' },
    // "disk" gives the fsyncs for comparison, with --offline 0.
    storage: { type: 'string', default: 'memory' },
  },
})

/** Runs `work` for each number below `count`, a limited number at a time. */
async function forEach(count: number, work: (at: number) => Promise<void>): Promise<void> {
  let next = 0
  const worker = async (): Promise<void> => {
    while (next < count) await work(next++)
  }
  await Promise.all(Array.from({ length: CONNECTING_MAX }, worker))
}

async function subscribed(server: ServerProcess, clientId: string): Promise<Client> {
  const client = await Client.open(server.port)
  const { reasonCode } = await client.connect({ clientId, cleanStart: false, properties: [['sessionExpiry', 3600]] })
  if (reasonCode !== 0) throw new Error(`CONNECT was refused with ${reasonCode}`)
  await client.subscribe(`devices/${clientId}/commands`, 1)
  return client
}

async function subscribeAndLeave(server: ServerProcess, clientId: string): Promise<void> {
  await (await subscribed(server, clientId)).disconnect()
}

/** Counts the server's fsync and fdatasync calls during `work`. */
async function countSyncs({ pid }: ServerProcess, work: () => Promise<void>): Promise<number> {
  const strace = spawn('strace', ['-f', '-e', 'trace=fsync,fdatasync', '-p', String(pid)], { stdio: ['ignore', 'ignore', 'pipe'] })
  let output = ''
  strace.stderr.on('data', (chunk: Buffer) => {
    output += chunk.toString()
  })
  await once(strace.stderr, 'data')
  if (!output.includes('attached')) throw new Error(output)
  await work()
  strace.kill('SIGINT')
  await once(strace, 'close')
  return output.match(/\bf(?:data)?sync\(/g)?.length ?? 0
}

async function measureSyncs(server: ServerProcess, count: number, rounds: number): Promise<void> {
  const clients: Client[] = []
  await forEach(count, async (at) => {
    clients[at] = await subscribed(server, `connected-${at}`)
  })
  const exchange = async (client: Client, at: number): Promise<void> => {
    for (let round = 0; round < rounds; round++) {
      await client.publish(`devices/connected-${(at + 1) % count}/commands`, `${at} ${round}`, { qos: 1 })
      const { payload } = await client.receive()
      if (payload !== `${(at + count - 1) % count} ${round}`) throw new Error(`client ${at} received '${payload}' in round ${round}`)
    }
    await client.drain()
  }
  const startedMs = performance.now()
  const syncs = await countSyncs(server, async () => void (await Promise.all(clients.map(exchange))))
  const seconds = ((performance.now() - startedMs) / 1000).toFixed(1)
  console.log(`${count} sessions, ${count * rounds} QoS 1 messages in ${seconds} s: ${syncs} fsyncs`)
  await Promise.all(clients.map((client) => client.disconnect(0, [['sessionExpiry', 0]])))
}

async function measureMemory(server: ServerProcess, garbage: GarbageCollection, count: number): Promise<void> {
  await untilMetric(server, 'robustmq_sessions_connected', (connected) => connected === 0)
  const before = await garbage.collect(server)
  const step = Math.ceil(count / REPORTS)
  for (let first = 0; first < count; first += step) {
    await forEach(Math.min(step, count - first), (at) => subscribeAndLeave(server, `offline-${first + at}`))
    await untilMetric(server, 'robustmq_sessions_connected', (connected) => connected === 0)
    const after = await garbage.collect(server)
    const grown = (kind: keyof NodeJS.MemoryUsage): string => `+${((after[kind] - before[kind]) / MIB).toFixed(1)}`
    const held = await metric(server, 'robustmq_memory_sessions_offline')
    const charged = ((await metric(server, 'robustmq_memory_sessions_bytes')) / MIB).toFixed(1)
    console.log(`${held} offline, in MiB: heap ${grown('heapUsed')}, buffers ${grown('external')}, RSS ${grown('rss')}, charged ${charged}`)
  }
}

const cleanups: (() => Promise<void> | void)[] = []
const context: TestScope = { after: (cleanup) => void cleanups.unshift(cleanup) }
try {
  const garbage = new GarbageCollection(context)
  const server = await ServerProcess.start({
    directory: temporaryDirectory(context),
    settings: [`mqtt.session_storage=${values.storage}`, 'mqtt.max_connect_rate=100000'],
    config: '[[topic]]\nfilter = "devices/#"\nstorage = "memory"\n',
    environment: garbage.environment,
    context,
  })
  if (Number(values.connected) > 0) await measureSyncs(server, Number(values.connected), Number(values.rounds))
  if (Number(values.offline) > 0) await measureMemory(server, garbage, Number(values.offline))
} finally {
  for (const cleanup of cleanups) await cleanup()
}
