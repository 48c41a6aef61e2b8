// SPDX-License-Identifier: Apache-2.0
// Forwarders that are replaced at random, against queues that refuse messages, lose answers or never answer.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { must } from '#base/assert'
import { LoopShare } from '#base/async/loop-share'
import { Semaphore } from '#base/async/semaphore'
import type { Random } from '#base/port/random'
import type { EnqueueOutcome } from '#contract/client/queue-client'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import type { Cursor } from '../../../../../src/protocol/amqp/topic/cursor-store.ts'
import { LogForwarder, type LogForwarderDeps } from '../../../../../src/protocol/amqp/topic/log-forwarder.ts'
import { TopicSelection } from '../../../../../src/protocol/amqp/topic/topic-selection.ts'
import type { Queue } from '../../../../../src/protocol/amqp/topology/model.ts'
import { SimRandom } from '../../../../sim/world/random.ts'
import { HandClock } from '../../../hand-clock.ts'

const EMPTY = Buffer.alloc(0)
const RECORDS = 120
const [HEALTHY, FLAKY, SILENT] = [1, 2, 3]
const TARGETS = [HEALTHY, FLAKY, SILENT].map((uid) => ({ kind: 'queue', uid }) as Queue)

class World {
  readonly clock = new HandClock()
  readonly stored = new Map<number, number[]>(TARGETS.map(({ uid }) => [uid, []]))
  end = 0
  hasFaults = true
  readonly #random: Random
  #cursor: Cursor = { next: 0, lagging: [] }
  #isRefusing = false

  constructor(random: Random) {
    this.#random = random
  }

  readonly deps: LogForwarderDeps = {
    clock: this.clock,
    share: new LoopShare(this.clock),
    lineage: undefined,
    reads: new Semaphore(2),
    isForwarded: () => true,
    topology: { upToDate: async () => {} },
    store: {
      extent: () => ({ first: 0, end: this.end }),
      read: async ({ from }) => {
        const next = Math.min(this.end, from + this.#random.range(1, 9))
        const builder = new RecordBatchBuilder(256)
        for (let at = from; at < next; at++) builder.append(builder.topic('a'), 1, 1, 0, -1, EMPTY, EMPTY, 0, 0)
        const batch = builder.build()
        batch.stamp(from, 0, 1)
        return { batches: [batch], from, next, atEnd: next === this.end }
      },
    },
    topics: {
      all: new TopicSelection(['a']),
      coverOf: () => ['a'],
      route: () => ({ message: { exchange: '', routingKey: 'a', properties: EMPTY, body: EMPTY }, targets: TARGETS }),
    },
    cursors: {
      load: async () => this.#cursor,
      save: async (_log, cursor) => {
        this.#cursor = cursor
      },
      originOf: (id, position) => ({ id, sequence: position + 1 }),
    },
    router: {
      forward: (target, _message, listener, origin) => {
        const { uid } = target as Queue
        if (uid === SILENT && this.hasFaults) return
        const outcome = this.#enqueue(uid, must(origin, 'forwarded messages have an origin').sequence)
        this.clock.after(uid === FLAKY && this.#random.chance(0.05) ? 800 : 0, () => listener.onEnqueued(0, outcome))
      },
    },
    onLost: (_log, _count, reason) => assert.fail(reason),
    onFailure: (_log, reason) => assert.fail(reason),
  }

  async step(): Promise<void> {
    this.#isRefusing = false
    this.clock.pass(100)
    this.clock.endTurn()
    await nextTurn()
  }

  #enqueue(uid: number, sequence: number): EnqueueOutcome {
    const stored = must(this.stored.get(uid), 'each queue has a list')
    const isFlaky = uid === FLAKY && this.hasFaults
    if (sequence <= (stored.at(-1) ?? 0)) return 'stored'
    this.#isRefusing ||= isFlaky && this.#random.chance(0.1)
    if (isFlaky && this.#isRefusing) return 'full'
    stored.push(sequence)
    return isFlaky && this.#random.chance(0.1) ? 'failed' : 'stored'
  }
}

test('every queue gets every record in order, and none waits for another', async () => {
  const all = Array.from({ length: RECORDS }, (_, at) => at + 1)
  for (let seed = 1; seed <= 20; seed++) {
    const random = new SimRandom(seed)
    const world = new World(random)
    let forwarder = new LogForwarder(0, world.deps)
    const failOver = (): void => {
      forwarder.stop()
      forwarder = new LogForwarder(0, world.deps)
      forwarder.wake()
    }
    const untilComplete = async (uid: number): Promise<void> => {
      for (let left = 1000; left > 0 && world.stored.get(uid)?.at(-1) !== RECORDS; left--) await world.step()
      assert.deepEqual(world.stored.get(uid), all, `seed ${seed}, queue ${uid}`)
    }
    while (world.end < RECORDS) {
      world.end = Math.min(RECORDS, world.end + random.range(0, 3))
      forwarder.wake()
      if (random.chance(0.3)) await forwarder.save()
      if (random.chance(0.05)) failOver()
      await world.step()
    }
    await untilComplete(HEALTHY)
    await untilComplete(FLAKY)
    await forwarder.save()
    world.hasFaults = false
    failOver()
    await untilComplete(SILENT)
  }
})
