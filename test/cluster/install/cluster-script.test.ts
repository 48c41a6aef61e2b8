// SPDX-License-Identifier: Apache-2.0
// npm run cluster, as somebody uses it who tries out what happens when a node dies.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { freePortsFrom, ServerProcess, temporaryDirectory } from '../server-process.ts'

const SCRIPT = fileURLToPath(new URL('../../../scripts/cluster.js', import.meta.url))
const PORTS = 30

test('three nodes start, one is killed and started again, Ctrl-C stops all', async (context) => {
  // Before the directory goes, in which the nodes are found.
  context.after(() => command('stop'))
  const directory = temporaryDirectory(context)
  const command = async (...words: readonly string[]): Promise<string> => {
    const script = await ServerProcess.run(['--directory', directory, ...words], SCRIPT)
    assert.equal(await script.exited, 0, script.stdout + script.stderr)
    return script.stdout
  }
  const cluster = await ServerProcess.run(['--directory', directory, '--ports', String(await freePortsFrom(PORTS))], SCRIPT)
  await cluster.untilWritten('Press Ctrl-C')
  for (const node of [1, 2, 3]) assert.match(cluster.stdout, new RegExp(`^node ${node} is ready: http 127\\.0\\.0\\.1:`, 'm'))

  await command('kill', '2')
  await cluster.untilWritten('node 2 has ended')
  assert.match(await command('status'), /^node 2 does not run$/m)

  assert.match(await command('start', '2'), /^node 2 is ready/m)
  await cluster.untilWritten('node 2 is back')
  assert.match(await command('status'), /^node 2 runs as process \d+: http (.*\n)+3 nodes/m)

  assert.equal(await cluster.stop('SIGINT'), 0)
  assert.equal(await command('status'), 'node 1 does not run\nnode 2 does not run\nnode 3 does not run\n')
})

test('help is there for those who ask, and for those who mistype', async () => {
  const help = await ServerProcess.run(['help'], SCRIPT)
  assert.equal(await help.exited, 0)
  assert.match(help.stdout, /npm run cluster -- kill N/)
  for (const words of [['restart'], ['kill', '4'], ['--port', '1'], ['--ports', 'x']]) {
    const script = await ServerProcess.run(words, SCRIPT)
    assert.equal(await script.exited, 2)
    assert.match(script.stderr, /npm run cluster -- kill N/)
  }
})
