// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { existsSync, readFileSync } from 'node:fs'
import { test } from 'node:test'
import { hasNetworkNamespaces, printedBy, startManualNode } from '../manual-node.ts'

const MANUAL = readFileSync(new URL('../../../../docs/protocols/amqp.md', import.meta.url), 'utf8')
const canRun = existsSync('/usr/bin/amqp-get') && hasNetworkNamespaces

test("the manual's first five lines work as written", { skip: !canRun && 'it needs amqp-tools, iproute2 and root' }, async (context) => {
  const [configure = '', start = '', ...commands] = /## Enabling AMQP\n.*?```\n(.*?)\n```/s.exec(MANUAL)?.[1]?.split('\n') ?? []
  const run = await startManualNode(context, configure, start)
  assert.equal(commands.length, 3)
  for (const command of commands) assert.equal(await run(command), printedBy(command))
})
