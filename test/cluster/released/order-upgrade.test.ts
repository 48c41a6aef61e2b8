// SPDX-License-Identifier: Apache-2.0
// Ordering keys in an installation of 0.2.0, whose stripes hash whole topics.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { subscriber } from '../bridging/bridge-fixture.ts'
import { assertInOrder, numbered } from '../clients/ordered-traffic.ts'
import { eventually } from '../eventually.ts'
import { ctl } from '../nodes/stripe-traffic.ts'
import { done } from '../operator-command.ts'
import { type TestScope, temporaryDirectory } from '../server-process.ts'
import { publishAll, readStored, startNode } from '../transform/transform-fixture.ts'
import { RELEASE_0_2_0 } from './commits.ts'
import { buildReleased } from './program.ts'

const { executable } = buildReleased(RELEASE_0_2_0)
const TOPIC = 'spBv1.0/g/t0/n/d0'

async function upgraded(context: TestScope, config = '') {
  const directory = temporaryDirectory(context)
  const { node: previous } = await startNode(context, { directory, executable })
  await publishAll(previous.port, [[TOPIC, 'old']])
  await previous.stop()
  const { node, api } = await startNode(context, { directory, config })
  return { node, api, explain: () => done(ctl(node, 'topics', 'explain', TOPIC)) }
}

test('order_by and the default for Sparkplug begin when the upgrade is finalized', async (context) => {
  const { node, api, explain } = await upgraded(context, '[[topic]]\nfilter = "line/#"\norder_by = []\n')
  await assert.rejects(api.ask('PUT', '/topic-settings/a', { settings: { filter: 'a/#', order_by: [] } }), /order_by is available once/)
  const health = await fetch(`http://127.0.0.1:${node.httpPort}/health/ready`)
  assert.match(await health.text(), /order_by of .* is available once/)

  await done(ctl(node, 'cluster', 'finalize'))
  await eventually(async () => assert.match(await explain(), /the default for Sparkplug/))

  const host = await subscriber(context, node.port)
  for (const root of ['spBv1.0', 'line']) {
    await publishAll(node.port, [...numbered(root, 0, 100, [0]), ...numbered(root, 100, 200)])
    await assertInOrder(host, root, 200)
  }
  assert.equal((await readStored(api, TOPIC))[0]?.payload, 'old')
})

test('Sparkplug topics stay in their stripes if a view reads them', async (context) => {
  const { node, explain } = await upgraded(context, '[[kafka.topic]]\nname = "all"\nfilter = "#"\n')
  await done(ctl(node, 'cluster', 'finalize'))
  await eventually(() => assert.match(node.stderr, /Sparkplug topics stay in their stripes/))
  assert.match(await explain(), /order +per topic/)
})
