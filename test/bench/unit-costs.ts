// SPDX-License-Identifier: Apache-2.0
// What one session, one connection and one PING cost a node: memory, disk and CPU time. docs/cluster/sizing.md uses these figures.
//
//   node dist/test/bench/unit-costs.js [SESSIONS = 60000] [CONNECTIONS = 15000]
import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { processorUs, residentKiB } from '../cluster/process-figures.ts'
import { ServerProcess } from '../cluster/server-process.ts'
import { LoadClient } from './load-client.ts'

const AT_ONCE = 200
/** Long enough for background work to finish and unused memory to be released. */
const SETTLE_MS = 5_000
const PINGS = 4

const [sessions = 60_000, connections = 15_000] = process.argv.slice(2).map(Number)
const directory = mkdtempSync(join(tmpdir(), 'robustmq-costs-'))
const server = await ServerProcess.start({ directory })

const diskKiB = (): number => Number(execFileSync('du', ['-sk', directory]).toString().split('\t', 1)[0])

async function connect(name: string, count: number, clean: boolean): Promise<readonly LoadClient[]> {
  const clients: LoadClient[] = []
  while (clients.length < count) {
    const numbers = Array.from({ length: Math.min(AT_ONCE, count - clients.length) }, (_, at) => clients.length + at)
    const connected = await Promise.all(numbers.map((at) => LoadClient.connect(server.port, `${name}-${at}`, { clean })))
    await Promise.all(connected.map((client, at) => client.subscribe(`plant/${name}/${clients.length + at}/command`, 1)))
    if (!clean) await Promise.all(connected.map((client) => client.disconnect()))
    clients.push(...connected)
  }
  return clients
}

async function measure(what: string, count: number, work: () => Promise<unknown>): Promise<void> {
  await sleep(SETTLE_MS)
  const before = { memory: residentKiB(server).now, disk: diskKiB(), processor: processorUs(server) }
  await work()
  await sleep(SETTLE_MS)
  const each = (value: number, unit: number): string => ((value * unit) / count).toFixed(0)
  const memory = each(residentKiB(server).now - before.memory, 1024)
  const disk = each(diskKiB() - before.disk, 1024)
  console.log(
    `${what}: ${memory} bytes of memory, ${disk} on disk, ${each(processorUs(server) - before.processor, 1)} us of processor time`,
  )
}

await connect('first', 1_000, false)
await measure('an offline session, with one subscription', sessions, () => connect('away', sessions, false))
let clients: readonly LoadClient[] = []
await measure('a connection, with one subscription', connections, async () => {
  clients = await connect('here', connections, true)
})
await measure('a PING', PINGS * connections, async () => {
  for (let round = 0; round < PINGS; round++) await Promise.all(clients.map((client) => client.ping()))
})
for (const client of clients) client.destroy()
await server.stop()
rmSync(directory, { recursive: true })
