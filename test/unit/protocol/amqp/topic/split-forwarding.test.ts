// SPDX-License-Identifier: Apache-2.0
// The forwarder of a split's child, whose parent is forwarded on another node.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { LoopShare } from '#base/async/loop-share'
import { Semaphore } from '#base/async/semaphore'
import type { Cursor } from '../../../../../src/protocol/amqp/topic/cursor-store.ts'
import { LogForwarder } from '../../../../../src/protocol/amqp/topic/log-forwarder.ts'
import { TopicSelection } from '../../../../../src/protocol/amqp/topic/topic-selection.ts'
import type { Queue } from '../../../../../src/protocol/amqp/topology/model.ts'
import { batchOf } from '../../../engine/engine-node.ts'
import { HandClock } from '../../../hand-clock.ts'

const EMPTY = Buffer.alloc(0)
const [PARENT, CHILD] = [0, 9]
const SPLIT_AT = 50
const [HEALTHY, FULL] = [1, 2]

test("each queue gets the child's records only after the parent's, and a full queue delays no other", async () => {
  const clock = new HandClock()
  const cursors = new Map<number, Cursor>([[PARENT, { next: SPLIT_AT - 1, lagging: [] }]])
  const delivered: string[] = []
  const batch = batchOf([{ topic: 'a' }])
  batch.stamp(0, 0, 1)
  const start = (): LogForwarder => {
    const forwarder = new LogForwarder(CHILD, {
      clock,
      share: new LoopShare(clock),
      reads: new Semaphore(1),
      lineage: { originOf: (log) => (log === CHILD ? { parent: PARENT, position: SPLIT_AT, offsetBase: SPLIT_AT } : undefined) },
      isForwarded: () => true,
      topology: { upToDate: async () => {} },
      store: { extent: () => ({ first: 0, end: 1 }), read: async ({ from }) => ({ batches: [batch], from, next: 1, atEnd: true }) },
      topics: {
        all: new TopicSelection(['a']),
        coverOf: () => ['a'],
        route: () => ({
          message: { exchange: '', routingKey: 'a', properties: EMPTY, body: EMPTY },
          targets: [HEALTHY, FULL].map((uid) => ({ kind: 'queue', uid }) as Queue),
        }),
      },
      cursors: {
        load: async (log) => cursors.get(log) ?? { next: 0, lagging: [] },
        save: async (log, cursor) => void cursors.set(log, cursor),
        originOf: (id, position) => ({ id, sequence: position + 1 }),
      },
      router: {
        forward: (target, _message, listener, origin) => {
          delivered.push(`${origin.sequence} to ${(target as Queue).uid}`)
          clock.after(0, () => listener.onEnqueued(0, 'stored'))
        },
      },
      onLost: (_log, _count, reason) => assert.fail(reason),
      onFailure: (_log, reason) => assert.fail(reason),
    })
    forwarder.wake()
    return forwarder
  }
  const deliveredLater = async (): Promise<readonly string[]> => {
    for (let step = 0; step < 30; step++) {
      clock.pass(100)
      clock.endTurn()
      await nextTurn()
    }
    return delivered.splice(0)
  }

  const first = start()
  assert.deepEqual(await deliveredLater(), [])
  cursors.set(PARENT, { next: SPLIT_AT, lagging: [[FULL, SPLIT_AT - 1]] })
  assert.deepEqual(await deliveredLater(), [`1 to ${HEALTHY}`])
  await first.save()
  first.stop()
  start()
  assert.deepEqual(await deliveredLater(), [])
  cursors.set(PARENT, { next: SPLIT_AT + 9, lagging: [[FULL, SPLIT_AT]] })
  assert.deepEqual(await deliveredLater(), [`1 to ${FULL}`])
})
