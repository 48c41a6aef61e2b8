// SPDX-License-Identifier: Apache-2.0
// Each way of choosing `copies = 1` in a cluster warns that messages can be lost.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { finished } from '../../unit/roles/robustmq-process.ts'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { freePort, ServerProcess, temporaryDirectory } from '../server-process.ts'

const WARNING = /only one copy of each message is kept/

test('the start, --check and ctl warn of one copy, but only in a cluster', async (context) => {
  const [directory, peerPort] = [temporaryDirectory(context), await freePort()]
  const cluster = [`grpc_port=${peerPort}`, `meta_addrs=1=127.0.0.1:${peerPort}`]
  const config = '[[topic]]\nfilter = "cheap/#"\nreplicas = 1\ncopies = 1\n'
  const check = async (settings: readonly string[]): Promise<string> => {
    const command = await ServerProcess.spawn({ directory, config, settings, options: ['--check'] })
    assert.equal(await command.exited, 0, command.stderr)
    return command.stderr
  }
  assert.doesNotMatch(await check([]), WARNING)
  assert.match(
    await check([...cluster, 'engine.default_replicas=1', 'engine.default_copies=1']),
    /warning: only one copy .* engine.default_copies, .*'cheap\/#'/,
  )

  const node = await ServerProcess.start({ context, directory, config, settings: [...cluster, `admin.password=${PASSWORD}`] })
  assert.match(node.stderr, WARNING)
  const key = await (await ConnectorApi.login(node.httpPort)).createKey('tests', 'admin')
  const environment = { ROBUSTMQ_URL: `http://127.0.0.1:${node.httpPort}`, ROBUSTMQ_TOKEN: `tests:${key}` }
  for (const line of [
    'topic-settings update more filter=more/# replicas=1 copies=1',
    'config set engine.default_replicas=1 engine.default_copies=1',
  ])
    assert.match((await finished(['ctl', ...line.split(' ')], environment, directory)).stderr, WARNING, line)
})
