// SPDX-License-Identifier: Apache-2.0
// A bit flips in a RocksDB table of a running standalone node, as docs/data/storage.md describes it under "Corruption".
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { flipBit, tablesIn } from '../../unit/runtime/rocksdb/sample-store.ts'
import { PASSWORD } from '../connector-api.ts'
import { eventually } from '../eventually.ts'
import type { CommandOutcome } from '../meta-cluster.ts'
import { done, refused } from '../operator-command.ts'
import { fetchText, metric } from '../process-figures.ts'
import { readAll, subscribeAndLeave } from '../publisher.ts'
import { RawClient } from '../raw-client.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'

const CONFIG = '[[topic]]\nfilter = "#"\nstorage = "rocksdb"\n'
const SETTINGS = ['engine.stripes=1', `admin.password=${PASSWORD}`]
/** Incompressible, and large enough for a chunk and a block each. */
const payloadOf = (name: string): Buffer =>
  Buffer.concat([Buffer.from(name), createHash('shake256', { outputLength: 140_000 }).update(name).digest()])
const NAMES = { a: ['a0', 'a1', 'a2', 'a3', 'a4', 'a5'], b: ['b0', 'b1', 'b2', 'b3', 'b4', 'b5'] }

async function run(...words: readonly string[]): Promise<CommandOutcome> {
  const command = await ServerProcess.run(words)
  return { code: await command.exited, stdout: command.stdout, stderr: command.stderr }
}

const ctl = ({ httpPort }: ServerProcess, ...words: readonly string[]): Promise<CommandOutcome> =>
  run('ctl', '--set', `http_port=${httpPort}`, '--set', `admin.password=${PASSWORD}`, ...words)

async function backlogOf({ port }: ServerProcess, topic: 'a' | 'b'): Promise<readonly string[]> {
  const received = await readAll(port, topic, (all) => all.at(-1)?.payload.toString('latin1', 0, 2) === NAMES[topic].at(-1))
  return [...new Set(received.map(({ payload }) => payload.toString('latin1', 0, 2)))]
}

test('no message is skipped, other topics are served, and everything else can be saved', { timeout: 300_000 }, async (context) => {
  const [directory, copy, files] = [temporaryDirectory(context), temporaryDirectory(context), temporaryDirectory(context)]
  const start = (at: string, ...more: string[]) =>
    ServerProcess.start({ directory: at, settings: [...SETTINGS, ...more], config: CONFIG, context })
  let node = await start(directory)
  for (const topic of ['a', 'b']) await subscribeAndLeave(node.port, topic, 1, topic)
  const { client } = await RawClient.connect(node.port, 'writer')
  for (const name of NAMES.a.flatMap((first, at) => [first, NAMES.b[at] as string])) {
    client.send({ cmd: 'publish', topic: name[0] as string, payload: payloadOf(name), qos: 1, dup: false, retain: false, messageId: 1 })
    await client.next('puback')
  }
  await node.stop()
  node = await start(directory)
  await eventually(async () => assert.ok((await metric(node, 'robustmq_engine_scrub_rounds_total')) > 0))
  await node.stop()
  node = await start(directory, 'engine.scrub_rate=0')
  const marker = payloadOf('a3').subarray(70_000, 70_016)
  const table = tablesIn(`${directory}/kv`).find((file) => readFileSync(file).includes(marker)) as string
  flipBit(table, (bytes) => bytes.indexOf(marker))

  await refused(ctl(node, 'backup', `${files}/whole`), /is corrupt \(\d+\.sst: .*log 0, topic id 0 at position.*--as-it-is/)
  const rescue = await ctl(node, 'backup', `${files}/rescue`, '--as-it-is')
  assert.equal(rescue.code, 0, rescue.stderr)
  assert.match(rescue.stderr, /warning: left out a corrupt part of the store: \d+\.sst: .*log 0, topic id 0 at position/)

  const { client: reader } = await RawClient.connect(node.port, 'a', { clean: false })
  await eventually(async () =>
    assert.match((await fetchText(node, '/health/ready')).text, /records of '…' at positions .* readers wait for corrupt/s),
  )
  const early = (await reader.drain()).flatMap((packet) => (packet.cmd === 'publish' ? packet.payload.toString('latin1', 0, 2) : []))
  assert.deepEqual(early, NAMES.a.slice(0, Math.min(3, early.length)))
  reader.destroy()
  assert.deepEqual(await backlogOf(node, 'b'), NAMES.b)
  await done(ctl(node, 'message-logs', 'remove-damaged', '0', '0', '12', '--yes'))
  const left = await backlogOf(node, 'a')
  assert.ok(!left.includes('a3') && left.length >= 4, left.join())
  await node.stop()

  await context.test('the rescue copy is restored', async () => {
    await done(run('restore', `${files}/rescue`, '--set', `data_path=${copy}`))
    const restored = await start(copy)
    assert.deepEqual([await backlogOf(restored, 'b'), await backlogOf(restored, 'a')], [NAMES.b, left])
  })

  await context.test('the node refuses to start, until it is recovered', async () => {
    const refusing = await ServerProcess.spawn({ directory, settings: SETTINGS, config: CONFIG, context })
    assert.equal(await refusing.exited, 1)
    assert.match(refusing.stderr, /is corrupt \(\d+\.sst.*robustmq recover/)
    const report = await done(run('recover', '--set', `data_path=${directory}`, '--set', 'engine.stripes=1'))
    assert.match(report, /left out a corrupt part of the store/)
    const { connack } = await RawClient.connect((await start(directory)).port, 'a', { clean: false })
    assert.ok(connack.sessionPresent)
  })
})
