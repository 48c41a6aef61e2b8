// SPDX-License-Identifier: Apache-2.0
// Until a restored recovery point has repeated its removals, no kind of reader gets a message that retention had removed.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ArchivingNode, SECOND } from '../archive/archiving-node.ts'
import { recordsOf } from '../engine-node.ts'

const LOG = 2
const POLICY = { leaseMs: 60_000, attemptsMax: 5, unsettledMax: 100, isReadCommitted: true }
const PULL = { owner: 'member', count: 10, isBatchAligned: false, bytesMax: 1 << 20 }

test('reads, leases and the last message of a topic wait for the repeated removals', async () => {
  const one = await ArchivingNode.start([], { retention: { maxAgeMs: SECOND, maxBytes: 0, intervalMs: 3_600_000 } })
  const { defaultTenant: tenant, removals } = one.engine
  const queues = [undefined, { tag: 'tag', orderingKey: 'group' }].map((properties, at) => ({ log: LOG, name: `group ${at}`, properties }))
  await one.write(LOG, ['plant'], 2)
  await one.pass(5 * SECOND)
  removals.begin(one.node.clock.realtime())

  const leases = queues.map(async ({ properties, ...queue }) => {
    await tenant.rangeQueues.create(queue, { filter: 'plant', start: 0, replaces: false })
    return await tenant.rangeQueues.acquire(queue, { ...POLICY, ...(properties && { properties }) }, PULL)
  })
  const served = Promise.all([
    one.node.readAll(LOG, ['#']),
    tenant.fetch(LOG, [0, 1]).then(recordsOf),
    tenant.topics.topicLevel({ parent: '', from: '', count: 10 }).then((children) => children.flatMap(({ last }) => last ?? [])),
    ...leases,
  ])
  await one.pass(SECOND)
  await one.during(removals.repeat(0))
  assert.deepEqual(await one.during(served), [[], [], [], [], []])
})
