// SPDX-License-Identifier: Apache-2.0
// A backup of corrupt or unavailable logs says what it lacks: when it is taken, checked and restored.
import assert from 'node:assert/strict'
import { closeSync, openSync, readdirSync, readFileSync, writeSync } from 'node:fs'
import { type TestContext, test } from 'node:test'
import { until } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { readAll, subscribeAndLeave } from '../publisher.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'
import { publishAll } from '../transform/transform-fixture.ts'

async function run(exitCode: number, ...words: readonly string[]): Promise<string> {
  const command = await ServerProcess.run(words)
  assert.equal(await command.exited, exitCode, command.stderr)
  return command.stdout + command.stderr
}

const optionsFor = ({ httpPort }: ServerProcess, directory: string) => ['--set', `data_path=${directory}`, '--set', `http_port=${httpPort}`]

/** Resolves with the restored data directory. */
async function restoreWithWarning(context: TestContext, options: readonly string[], warning: RegExp): Promise<string> {
  const [file, directory] = [`${temporaryDirectory(context)}/backup`, temporaryDirectory(context)]
  assert.match(await run(0, 'ctl', 'backup', file, ...options), warning)
  assert.match(await run(0, 'restore', file, '--check'), warning)
  const report = await run(0, 'restore', file, '--set', `data_path=${directory}`)
  assert.match(report, warning)
  assert.doesNotMatch(report, /a cursor is at/)
  return directory
}

async function assertBacklog({ port }: ServerProcess, expected: readonly string[]): Promise<void> {
  const received = await readAll(port, 'reader', (all) => all.length >= expected.length)
  assert.deepEqual(received.map(({ topic, payload }) => `${topic} ${payload}`).sort(), expected)
}

test('corruption that no read has met fails a backup, and the next one saves everything else', async (context) => {
  const [directory, files] = [temporaryDirectory(context), temporaryDirectory(context)]
  const old = await ServerProcess.start({ directory, context })
  await publishAll(old.port, [['other/a', 'rotten']])
  await subscribeAndLeave(old.port, 'reader', 1)
  await publishAll(old.port, [['load/a', 'intact']])
  const segment = `${directory}/segments/${'0'.repeat(20)}.log`
  const file = openSync(segment, 'r+')
  writeSync(file, '!', readFileSync(segment).indexOf('rotten'))
  closeSync(file)

  const options = optionsFor(old, directory)
  assert.match(await run(1, 'ctl', 'backup', files, ...options), /is corrupt, so this backup cannot be restored/)
  assert.deepEqual(readdirSync(files), [])
  const restored = await restoreWithWarning(
    context,
    options,
    /warning: segments\/0+\.log of node 1: a record of raft group \d+ .* is corrupt/,
  )
  await assertBacklog(await ServerProcess.start({ directory: restored, context }), ['load/a intact'])
})

test('a skipped log is restored empty, and its subscribers miss no new message', { timeout: 300_000 }, async (context) => {
  const config = '[[topic]]\nfilter = "load/cheap/#"\nmodel = "independent"\nreplicas = 1\ncopies = 1\n'
  const settings = ['roles=meta,broker,engine', 'engine.stripes=1', 'meta.data_groups=1']
  const cluster = await MetaCluster.start(context, { config, settings })
  const { port } = cluster.process(1)
  await publishAll(port, [['load/cheap/a', 'lost']])
  await subscribeAndLeave(port, 'reader', 1)
  await publishAll(port, [['load/a', 'replicated']])
  const hasLog = (node: number): boolean =>
    readdirSync(cluster.directoryOf(node), { recursive: true, encoding: 'utf8' }).some((name) => name.startsWith('logs/'))
  const host = await until(() => cluster.nodes.find(hasLog))
  await cluster.process(host).stop()

  const other = host === 1 ? 2 : 1
  const options = [...optionsFor(cluster.process(other), cluster.directoryOf(other)), '--skip-unavailable']
  const directory = await restoreWithWarning(context, options, /warning: log \d+ \(topic "load\/cheap\/a"\) was unavailable/)
  const node = await ServerProcess.start({ directory, config, context })
  await publishAll(node.port, [['load/cheap/a', 'new']])
  await assertBacklog(node, ['load/a replicated', 'load/cheap/a new'])
})
