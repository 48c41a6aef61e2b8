// SPDX-License-Identifier: Apache-2.0
// What the surveys of readers cost on a disk at its limit. Many offline sessions are stored, and a forgotten one fills the disk until its
// publisher is refused. The node's CPU time and a client's longest wait are then compared with those before, both under the same light
// unrelated traffic. Requires root to mount a file system.
//
//   node dist/test/bench/storage/unread-survey.js [SESSIONS = 100000] [SECONDS = 180] [MIB = 512]
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { SmallDisk } from '../../cluster/disk/fault-disk.ts'
import { processorUs } from '../../cluster/process-figures.ts'
import { subscribeAndLeave } from '../../cluster/publisher.ts'
import { RawClient } from '../../cluster/raw-client.ts'
import { ServerProcess } from '../../cluster/server-process.ts'

const [sessions = 100_000, seconds = 180, sizeMiB = 512] = process.argv.slice(2).map(Number)
const LOADER = fileURLToPath(new URL('load-sessions.js', import.meta.url))
const INTERVAL_MS = 20

async function publish(client: RawClient, topic: string, bytes: number): Promise<boolean> {
  client.send({ cmd: 'publish', messageId: 1, topic, payload: randomBytes(bytes), qos: 1, dup: false, retain: false })
  return ((await client.next('puback')).reasonCode ?? 0) < 0x80
}

async function measure(name: string, node: ServerProcess, client: RawClient, durationS: number): Promise<void> {
  const [cpuBefore, startMs] = [processorUs(node), performance.now()]
  let longestMs = 0
  while (performance.now() - startMs < durationS * 1000) {
    const sentMs = performance.now()
    assert.ok(await publish(client, 'other', 1000), 'unrelated messages are accepted')
    longestMs = Math.max(longestMs, performance.now() - sentMs)
    await sleep(INTERVAL_MS)
  }
  const percent = (100 * (processorUs(node) - cpuBefore)) / (1000 * (performance.now() - startMs))
  console.log(`${name}: ${percent.toFixed(1)} % of a core, longest wait for a PUBACK ${longestMs.toFixed(0)} ms`)
}

const cleanups: (() => Promise<void> | void)[] = []
const scope = { after: (cleanup: () => Promise<void> | void) => void cleanups.unshift(cleanup) }
try {
  const { directory } = SmallDisk.mount(scope, sizeMiB) ?? assert.fail('mounting a file system needs root')
  execFileSync(process.execPath, [LOADER, directory, String(sessions), 'device-{n}', 'fleet/{n}/commands'], { stdio: 'inherit' })
  const node = await ServerProcess.start({ directory, context: scope })
  await subscribeAndLeave(node.port, 'forgotten', 1, 'plant/#')
  const { client } = await RawClient.connect(node.port, 'publisher', { protocolVersion: 5 })
  scope.after(() => client.destroy())
  await measure('warming up', node, client, 10)
  await measure('ample space', node, client, seconds / 6)
  let mebibytes = 0
  while (await publish(client, 'plant/1', 1 << 20)) await sleep(INTERVAL_MS).then(() => mebibytes++)
  console.log(`refused after ${mebibytes} MiB`)
  await measure('at the limit', node, client, seconds)
} finally {
  for (const cleanup of cleanups) await cleanup()
}
