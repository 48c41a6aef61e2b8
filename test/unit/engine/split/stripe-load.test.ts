// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { stripeLoadProbe } from '#engine'
import { EngineNode, settled } from '../engine-node.ts'

const LOG = 0
const FIRST_GROUP = 4096

test("a stripe's load is what is appended during the measurement, on its leader", async () => {
  const node = await EngineNode.start()
  const write = (topics: readonly string[]): Promise<void> =>
    node.write(
      LOG,
      topics.map((topic) => ({ topic, payload: '.'.repeat(1000) })),
    )
  await write(['earlier'])
  const writing = settled().then(() => write(['hot', 'hot', 'cold', 'hot']))
  const [load, ...others] = await stripeLoadProbe(node.engine.measuredLogs, FIRST_GROUP, () => true)(writing)
  const { bytes = 0, ...counted } = load ?? {}
  assert.deepEqual([counted, others], [{ kind: 'stripes', group: FIRST_GROUP, writes: 4, hottestShare: 0.75 }, []])
  assert.ok(bytes > 4000 && bytes < 4400, String(bytes))
  assert.deepEqual(await stripeLoadProbe(node.engine.measuredLogs, FIRST_GROUP, () => false)(settled().then(() => write(['hot']))), [])
})
