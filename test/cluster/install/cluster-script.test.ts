// SPDX-License-Identifier: Apache-2.0
// `npm run cluster`, as used to try out node failures.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { freePortsFrom, ServerProcess, temporaryDirectory } from '../server-process.ts'
import { StoredMessages } from './stored-messages.ts'

const SCRIPT = fileURLToPath(new URL('../../../scripts/cluster.js', import.meta.url))
const PORTS = 30
const SPLIT_PORTS = 80

async function runIn(directory: string, words: readonly string[], code = 0): Promise<string> {
  const script = await ServerProcess.run(['--directory', directory, ...words], SCRIPT)
  assert.equal(await script.exited, code, script.stdout + script.stderr)
  return script.stdout
}

test('three nodes start, one is killed and started again, Ctrl-C stops all', async (context) => {
  // Must run before the directory is deleted, because the nodes are found through it.
  context.after(() => command('stop'))
  const directory = temporaryDirectory(context)
  const command = (...words: readonly string[]): Promise<string> => runIn(directory, words)
  const cluster = await ServerProcess.run(
    ['--directory', directory, '--kafka', '--amqp', '--rocketmq', '--ports', String(await freePortsFrom(PORTS))],
    SCRIPT,
  )
  await cluster.untilWritten('Press Ctrl-C')
  for (const node of [1, 2, 3])
    assert.match(cluster.stdout, new RegExp(`^node ${node} is ready: http 127\\.0\\.0\\.1:.* amqp .* rocketmq .* kafka `, 'm'))

  await command('kill', '2')
  await cluster.untilWritten('node 2 has ended')
  assert.match(await command('status'), /^node 2 does not run$/m)

  assert.match(await command('start', '2'), /^node 2 is ready/m)
  await cluster.untilWritten('node 2 is back')
  assert.match(await command('status'), /^node 2 runs as process \d+: http (.*\n)+3 nodes/m)

  assert.equal(await cluster.stop('SIGINT'), 0)
  assert.equal(await command('status'), 'node 1 does not run\nnode 2 does not run\nnode 3 does not run\n')
})

test('a start that waits for a port says so', async (context) => {
  context.after(() => runIn(directory, ['stop']))
  const directory = temporaryDirectory(context)
  const peer = createServer((socket) => socket.on('error', () => undefined)).listen(0, '127.0.0.1')
  context.after(() => peer.close())
  await once(peer, 'listening')
  const holder = connect((peer.address() as AddressInfo).port, '127.0.0.1')
  context.after(() => holder.destroy())
  await once(holder, 'connect')
  // Only a port that the system has chosen blocks a listener. It becomes the first node's HTTP port.
  const port = (holder.localPort ?? 0) - 1
  const cluster = await ServerProcess.run(['--directory', directory, '--ports', String(port)], SCRIPT)
  await cluster.untilWritten('waiting for the port')
  assert.match(cluster.stdout, /^node 1 is not ready yet: .*waiting for the port/m)
  assert.equal(await cluster.stop('SIGINT'), 0)
})

test('the split layout survives the loss of one node of each role, and keeps its data apart from the other layout', async (context) => {
  context.after(() => command('stop'))
  const directory = temporaryDirectory(context)
  const command = (...words: readonly string[]): Promise<string> => runIn(directory, words)
  const port = await freePortsFrom(SPLIT_PORTS)
  const start = ['--background', '--ports', String(port)]
  const [broker1, broker2] = [
    { prefix: [], port },
    { prefix: [], port: port + 10 },
  ]
  await command('--split', ...start)
  assert.match(await command('status'), /^8 nodes/m)
  const messages = await StoredMessages.subscribe(broker1)
  await messages.publish(broker2, 'all up')
  assert.match(await runIn(directory, start, 1), /is running in .* Stop it first/)

  const killed = ['meta1', 'engine1', 'broker2']
  for (const name of killed) await command('kill', name)
  assert.match(await command('status'), /^node engine1 does not run$/m)
  await messages.publish(broker1, 'three down')
  for (const name of killed) assert.match(await command('start', name), new RegExp(`^node ${name} is ready`, 'm'))
  await command('stop')

  assert.match(await command(...start), /keeps its own data/)
  assert.match(await command('status'), /^3 nodes/m)
  await command('stop')
  await command('--split', ...start)
  await messages.verify(broker2)
})

test('usage is printed on request and after a typo', async () => {
  const help = await ServerProcess.run(['help'], SCRIPT)
  assert.equal(await help.exited, 0)
  assert.match(help.stdout, /npm run cluster -- kill N/)
  for (const words of [['restart'], ['kill', '4'], ['--port', '1'], ['--ports', 'x']]) {
    const script = await ServerProcess.run(words, SCRIPT)
    assert.equal(await script.exited, 2)
    assert.match(script.stderr, /npm run cluster -- kill N/)
  }
})
