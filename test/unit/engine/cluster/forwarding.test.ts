// SPDX-License-Identifier: Apache-2.0
// Node 1 forwards unstored messages to node 2, over a stream whose frames the test delivers.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { asOneBuffer, type Gathered } from '#base/binary/gathered'
import type { Metrics } from '#base/port/metrics'
import type { DuplexListener, RpcClient, RpcDuplex } from '#contract/client/cluster/rpc'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { DEFAULT_TENANT } from '#contract/record/tenant'
import { Forwarding, type MemoryLogs } from '../../../../src/engine/cluster/forwarding.ts'
import { ManualClock } from '../../raft/log/manual-clock.ts'

const LOG = 1
const EMPTY = Buffer.alloc(0)
const METRICS = { counter: () => ({ add: () => undefined }) } as unknown as Metrics

function batchOf(...topics: readonly string[]): RecordBatch {
  const builder = new RecordBatchBuilder()
  for (const topic of topics) builder.append(builder.topic(topic), 0, 7, 0, -1, EMPTY, EMPTY, 0, 0)
  return builder.build()
}

class Link implements RpcDuplex {
  readonly frames: Buffer[] = []
  hasRoom = true

  write(pieces: Gathered): boolean {
    const frame = asOneBuffer(pieces)
    this.frames.push(frame)
    return this.hasRoom
  }

  end(): void {}
  pause(): void {}
  resume(): void {}
}

/** A log that commits on demand. */
class Logs implements MemoryLogs {
  readonly steps: (() => void)[] = []
  onCommitted: (batch: RecordBatch) => void = () => undefined

  appendForwarded(_log: number, batch: RecordBatch, done: () => void): void {
    this.steps.push(() => this.onCommitted(batch), done)
  }

  whenCommitted(done: () => void): void {
    if (this.steps.length === 0) done()
    else this.steps.push(done)
  }

  commit(): void {
    for (const step of this.steps.splice(0)) step()
  }
}

async function setUp() {
  const clock = new ManualClock()
  const [down, up, logs] = [new Link(), new Link(), new Logs()]
  let source: DuplexListener | undefined
  const duplex: RpcClient['duplex'] = (_node, _call, listener) => {
    source = listener
    return up
  }
  const sender = new Forwarding({ clock, metrics: METRICS, counterStart: 0 }, {} as RpcClient, new Logs(), async () => {})
  const receiver = new Forwarding(
    { clock, metrics: METRICS, counterStart: 0 },
    { duplex } as RpcClient,
    logs,
    () => new Promise<void>((done) => logs.steps.push(done)),
  )
  const target = sender.serve(down, { nodeId: 2, bootEpoch: 1 })
  const delivered: string[] = []
  logs.onCommitted = (batch) => {
    const rest = receiver.inOrder(LOG, batch)
    if (rest === undefined) return
    const cursor = new RecordCursor()
    for (cursor.reset(rest); cursor.next(); ) delivered.push(`${rest.topics[cursor.topic]} at ${cursor.position}`)
  }
  const settle = (): Promise<void> => new Promise(setImmediate)
  const carry = async (): Promise<void> => {
    while (up.frames.length + down.frames.length > 0) {
      for (const frame of up.frames.splice(0)) target.onMessage(frame)
      for (const frame of down.frames.splice(0)) source?.onMessage(frame)
    }
    await settle()
  }
  /** Forwards a message, and asks when a stored one may follow it. */
  const follow = (topic = 't/a'): { mayProceed: boolean } => {
    const stored = { mayProceed: false }
    sender.forward(LOG, batchOf('t/a'))
    sender.whenForwarded(DEFAULT_TENANT, [topic], () => {
      stored.mayProceed = true
    })
    return stored
  }
  receiver.filters.add('t/#')
  receiver.setNodes([1])
  await settle()
  await carry()
  return { clock, sender, receiver, target, down, logs, delivered, carry, settle, follow }
}

test('a will message waits until the peers with subscribers have caught up with its log, but not for a silent one', async () => {
  const { clock, sender, logs, carry, settle } = await setUp()
  const done: string[] = []
  const ask = (name: string, topic = 't/a'): void => void sender.whenDelivered(DEFAULT_TENANT, topic, 2).then(() => done.push(name))
  ask('wanted')
  ask('unwanted', 'other')
  await carry()
  assert.deepEqual(done, ['unwanted'])
  logs.commit()
  await settle()
  await carry()
  assert.deepEqual(done, ['unwanted', 'wanted'])
  ask('unanswered')
  clock.advance(1_000)
  ask('behind it')
  await settle()
  assert.equal(done.length, 4)
})

test('a stored batch waits until the peer has committed earlier forwarded messages, even behind a full stream', async () => {
  const { sender, target, down, logs, delivered, carry, follow } = await setUp()
  down.hasRoom = false
  sender.forward(LOG, batchOf('t/b'))
  const stored = follow()
  await carry()
  logs.commit()
  await carry()
  assert.equal(stored.mayProceed, false)
  down.hasRoom = true
  target.onDrain()
  await carry()
  assert.equal(stored.mayProceed, false)
  logs.commit()
  await carry()
  assert.deepEqual([stored.mayProceed, delivered], [true, ['t/b at 0', 't/a at 0']])
})

test('an unresponsive node is waited for once, and again only after it has answered', async () => {
  const { clock, logs, carry, settle, follow } = await setUp()
  const first = follow()
  clock.advance(500)
  await settle()
  assert.deepEqual([first.mayProceed, follow().mayProceed], [true, true])
  await carry()
  logs.commit()
  await carry()
  assert.equal(follow().mayProceed, false)
})

test('a closed stream, or a node without interest in the topic, is not waited for', async () => {
  const { target, settle, follow } = await setUp()
  assert.equal(follow('other').mayProceed, true)
  const stored = follow()
  target.onEnd(undefined)
  await settle()
  assert.equal(stored.mayProceed, true)
})

test('only overtaken messages are dropped, whether already received or still in transit', async () => {
  const { sender, receiver, logs, delivered, carry } = await setUp()
  sender.forward(LOG, batchOf('t/a'))
  await carry()
  sender.forward(LOG, batchOf('t/a', 't/b'))
  receiver.onFollowing(DEFAULT_TENANT, 1, batchOf('t/a'))
  receiver.onFollowing(DEFAULT_TENANT, 3, batchOf('t/b'))
  await carry()
  sender.forward(LOG, batchOf('t/c', 't/a'))
  await carry()
  logs.commit()
  assert.deepEqual(delivered, ['t/b at 1', 't/c at 0', 't/a at 1'])
})

test('a subscription waits for the peer only if its filter is new there', async () => {
  const { receiver, carry, settle } = await setUp()
  const subscribe = (filter: string): { isKnown: boolean } => {
    const subscription = { isKnown: false }
    receiver.filters.add(filter)
    void receiver.confirmed().then(() => Object.assign(subscription, { isKnown: true }))
    return subscription
  }
  const again = subscribe('t/#')
  await settle()
  assert.equal(again.isKnown, true)
  const first = subscribe('u/#')
  await settle()
  const second = subscribe('u/#')
  await settle()
  assert.deepEqual([first.isKnown, second.isKnown], [false, false])
  await carry()
  assert.deepEqual([first.isKnown, second.isKnown], [true, true])
})
