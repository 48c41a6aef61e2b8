// SPDX-License-Identifier: Apache-2.0
// An operator installs another release over a running node, as docs/guide/upgrade.md says, and restarts it later.
import assert from 'node:assert/strict'
import { cpSync, rmSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { connectAsync } from 'mqtt'
import { programPath } from '../../../src/runtime/program/program-files.ts'
import { eventually } from '../eventually.ts'
import { childrenOf } from '../process-figures.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'

const EXECUTABLE = 'dist/roles/robustmq.cjs'

test('a node whose files are gone still loads chunks, starts threads and replaces its workers', async (context) => {
  const root = temporaryDirectory(context)
  for (const name of ['package.json', EXECUTABLE, 'dist/program', 'dist/console'])
    cpSync(programPath(name), join(root, name), { recursive: true })
  symlinkSync(programPath('node_modules'), join(root, 'node_modules'))
  const options = { directory: temporaryDirectory(context), settings: ['broker.workers=2'], config: '', environment: { TMPDIR: root } }
  const node = await ServerProcess.start({ ...options, executable: join(root, EXECUTABLE), context })
  rmSync(join(root, 'dist'), { recursive: true })

  for (const worker of childrenOf(node)) process.kill(worker, 'SIGKILL')
  const client = await eventually(() => connectAsync(`mqtt://127.0.0.1:${node.port}`, { reconnectPeriod: 0 }), { timeoutMs: 60_000 })
  for (const level of [1, 2]) await client.publishAsync('tank', JSON.stringify({ level }), { qos: 1 })
  await client.endAsync()

  const query = new URLSearchParams({ topic: 'tank', where: 'payload.level > 1' })
  const headers = { authorization: `Bearer ${node.localToken}` }
  const response = await fetch(`http://127.0.0.1:${node.httpPort}/api/v1/messages?${query}`, { headers })
  assert.match(await response.text(), /^\{"data":\[\{[^{]*"payload":"\{\\"level\\":2\}"/)
})
