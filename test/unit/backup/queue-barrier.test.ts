// SPDX-License-Identifier: Apache-2.0
// The pause of queue leaders is verified, because it can miss a node or end early.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { QueueBarrier } from '#backup'
import { WriteGate } from '#base/async/write-gate'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { QueryHandlers } from '#contract/client/cluster/cluster-queries'
import { SimRandom } from '../../sim/world/random.ts'
import { HandClock } from '../hand-clock.ts'
import { SILENT } from '../protocol/kafka/topic/topic-nodes.ts'

const NO_TRANSACTIONS = { pause: async () => ({ isUnchanged: async () => true, resume: async () => {} }) }

/** Node 1 takes the backup. Node 2 leads a queue. */
const LIMITS = { maxMs: 200, silent: [] }

function setUp() {
  const handlers = new Map<number, QueryHandlers>()
  const down = new Set<number>()
  const at = async (node: number, method: string, parameters: never[]) => {
    if (down.has(node)) throw new PlatformError(ERROR_CODES.unreachable, 'down')
    return await handlers.get(node)?.[method]?.(...parameters)
  }
  const start = (node: number) => {
    const gate = new WriteGate({ clock: new HandClock(), logger: SILENT }, 'queues')
    const nodes = { share: (_name: string, own: QueryHandlers) => handlers.set(node, own) && { at } }
    const local = { gate, leasedLogs: () => [10 * node] }
    return { gate, barrier: new QueueBarrier(new SimRandom(node), NO_TRANSACTIONS, nodes as never, () => [1, 2], local) }
  }
  const { gate } = start(2)
  assert.ok(gate.tryPass())
  return { barrier: start(1).barrier, gate, down }
}

test('a pause delays the writes of other nodes, and notices those after it', async () => {
  const { barrier, gate } = setUp()
  const pause = await barrier.pause(LIMITS)
  assert.deepEqual([gate.tryPass(), await pause.isUnchanged(), [...barrier.leasedLogs]], [false, true, [10, 20]])
  await pause.resume()
  assert.deepEqual([await pause.isUnchanged(), gate.tryPass(), await pause.isUnchanged()], [true, true, false])
})

test('a node that stays down is ignored, but not one that returns or fails meanwhile', async () => {
  const { barrier, down } = setUp()
  const whileUp = await barrier.pause(LIMITS)
  down.add(2)
  const whileDown = await barrier.pause(LIMITS)
  assert.deepEqual([await whileUp.isUnchanged(), await whileDown.isUnchanged()], [false, true])
  down.clear()
  assert.equal(await whileDown.isUnchanged(), false)
})
