// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { codeBlocksAfter, hasNetworkNamespaces, save, startManualNode } from '../manual-node.ts'
import { withoutClient } from './clients.ts'

const OPTIONS = { skip: withoutClient || (!hasNetworkNamespaces && 'it needs iproute2 and root') }
const START = 'robustmq robustmq.toml'

test("the manual's producer reaches an MQTT subscriber", OPTIONS, async (context) => {
  const [config = '', script = ''] = codeBlocksAfter('docs/protocols/rocketmq.md', '# RocketMQ')
  const run = await startManualNode(context, save('robustmq.toml', config) + save('send.cjs', script), START)
  const subscribe = 'robustmq sub -i shop -c -q 1 -t orders'
  assert.equal(await run(`${subscribe} -E && node send.cjs && ${subscribe} -C 1`), 'order 17')
})
