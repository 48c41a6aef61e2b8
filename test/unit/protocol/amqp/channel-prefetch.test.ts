// SPDX-License-Identifier: Apache-2.0
// A channel's prefetch limit over queues in two logs, in virtual time. PREFETCH_SEEDS sets the number of seeds.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { LeaseHolder, QueueId, QueueMessage, QueueSettings } from '#contract/client/queue-client'
import { ChannelPrefetch } from '../../../../src/protocol/amqp/channel/channel-prefetch.ts'
import { Consumer, type ConsumerOwner } from '../../../../src/protocol/amqp/channel/consumer.ts'
import { EMPTY_TABLE } from '../../../../src/protocol/amqp/codec/field-table.ts'
import type { Method } from '../../../../src/protocol/amqp/codec/methods.ts'
import type { Queue } from '../../../../src/protocol/amqp/topology/model.ts'
import { SimRandom } from '../../../sim/world/random.ts'
import { numbers, QueueCluster, textsOf } from '../../engine/queue/queue-cluster.ts'

const SEEDS = Number(process.env['PREFETCH_SEEDS'] ?? 6)
const CONSUME = { noAck: false, exclusive: false, arguments: EMPTY_TABLE } as Method<'basic.consume'>

interface TestQueue {
  readonly log: QueueCluster
  readonly id: QueueId
}

/** Two logs with different leaders. */
class Logs {
  readonly all = [new QueueCluster(), new QueueCluster()] as const

  constructor() {
    this.all[1].elect(3)
  }

  async create(count: number, settings: Partial<QueueSettings> = {}): Promise<TestQueue[]> {
    const queues: TestQueue[] = []
    for (let at = 0; at < count; at++) {
      const log = this.all[at % 2] as QueueCluster
      queues.push({ log, id: await log.create(settings) })
    }
    return queues
  }

  async pass(ms: number): Promise<void> {
    for (let passed = 0; passed < ms; passed += 5) for (const log of this.all) await log.clock.pass(5)
  }
}

/** Fails at once if a delivery exceeds a limit, or is a redelivery. */
class TestChannel implements ConsumerOwner {
  readonly pool = new ChannelPrefetch(this)
  readonly consumers = new Map<Consumer, { readonly holder: LeaseHolder; readonly id: QueueId }>()
  readonly unacked: (readonly [Consumer, QueueMessage])[] = []
  readonly received: string[] = []
  readonly #logs: Logs
  #limit = 0

  constructor(logs: Logs) {
    this.#logs = logs
  }

  static async open(logs: Logs, limit: number, queues: readonly TestQueue[], prefetchOf = (): number => 0): Promise<TestChannel> {
    const channel = new TestChannel(logs)
    await channel.setLimit(limit)
    for (const [at, { log, id }] of queues.entries()) {
      const holder = log.node(2).openHolder(assert.fail)
      const consumer = new Consumer(channel, { type: 'classic' } as Queue, String(at), CONSUME)
      const source = await log.run(holder.consume(id, { priority: 0, isExclusive: false }, consumer))
      assert.ok(typeof source !== 'string')
      channel.consumers.set(consumer, { holder, id })
      consumer.start(source, prefetchOf(), false)
    }
    await logs.pass(200)
    return channel
  }

  get limitedUnacked(): number {
    return this.unacked.length
  }

  async setLimit(limit: number): Promise<void> {
    this.#limit = Math.max(this.#limit, limit)
    let isSet = false
    void this.pool.setLimit(limit, this.consumers.keys()).then(() => {
      this.#limit = limit
      isSet = true
    })
    while (!isSet) await this.#logs.pass(5)
  }

  ack(at = 0): void {
    for (const [consumer, message] of this.unacked.splice(at, 1)) {
      const { holder, id } = this.consumers.get(consumer) ?? assert.fail()
      holder.settle(id, message, 'accept')
      consumer.onSettled()
    }
  }

  onMessages(consumer: Consumer, messages: readonly QueueMessage[]): void {
    for (const message of messages) {
      assert.deepEqual([message.attempt, message.failures], [1, 0])
      this.unacked.push([consumer, message])
      this.received.push(`${consumer.tag}:${message.payload}`)
    }
    assert.ok(this.unacked.length <= this.#limit && consumer.unacked <= (consumer.prefetch || this.#limit), 'the limits hold')
  }

  onQueueDeleted(): void {
    assert.fail('no queue is deleted')
  }
}

test('one credit serves all queues in turn, also when their messages have to be read first', async () => {
  const logs = new Logs()
  const queues = await logs.create(4)
  for (const { log, id } of queues) await log.publish(id, ...numbers(20))
  for (const log of logs.all) log.elect(1)
  const channel = await TestChannel.open(logs, 1, queues)
  for (let count = 0; count < 20; count++) {
    channel.ack()
    await logs.pass(50)
  }
  assert.equal(channel.received.length, 21)
  for (const at of queues.keys()) assert.ok(channel.received.filter((text) => text.startsWith(`${at}:`)).length >= 4, `${channel.received}`)
})

test('the whole limit moves to the queue that has messages, and an idle channel commits nothing', async () => {
  const logs = new Logs()
  const queues = await logs.create(4)
  const channel = await TestChannel.open(logs, 10, queues)
  for (const { log, id } of queues) {
    await log.publish(id, ...numbers(10))
    await logs.pass(300)
    assert.equal(channel.unacked.length, 10)
    while (channel.unacked.length > 0) channel.ack()
    await logs.pass(100)
  }
  const entries = (): number[] => logs.all.map((log) => log.entries.length)
  const before = entries()
  await logs.pass(1000)
  assert.deepEqual(entries(), before)
})

test('a log without a leader does not keep the credit', async () => {
  const logs = new Logs()
  const [lost, healthy] = await logs.create(2)
  assert.ok(lost && healthy)
  const channel = await TestChannel.open(logs, 4, [lost, healthy])
  lost.log.elect(undefined)
  await healthy.log.publish(healthy.id, ...numbers(9))
  await logs.pass(300)
  assert.equal(channel.unacked.length, 4)
})

for (const settings of [{ messageTtlMs: 0 }, { lengthMax: 0 }]) {
  test(`with ${JSON.stringify(settings)}, a message waits for credit from another queue, but not for a full channel`, async () => {
    const logs = new Logs()
    const queues = await logs.create(2, { ...settings, hasDeadLetters: true })
    const channel = await TestChannel.open(logs, 2, queues)
    const { log, id } = queues[1] ?? assert.fail()
    await log.publish(id, ...'abc')
    await logs.pass(300)
    assert.deepEqual([channel.received, textsOf(log.deadLetters)], [['1:a', '1:b'], ['c']])
  })
}

test('a consumer without a limit does not take every turn', async () => {
  const logs = new Logs()
  const queues = await logs.create(2)
  const channel = await TestChannel.open(logs, 1, queues)
  const { log, id } = queues[1] ?? assert.fail()
  await log.consume(id, Number.POSITIVE_INFINITY)
  for (const text of 'abc') {
    await log.publish(id, text)
    await logs.pass(100)
  }
  assert.equal(channel.received.length, 1)
})

for (let seed = 1; seed <= SEEDS; seed++) {
  test(`seed ${seed}: changing limits hold, and are reached, while frames and leaders are lost`, async () => {
    const random = new SimRandom(seed)
    const logs = new Logs()
    const queues = await logs.create(random.range(2, 5), { hasSingleActiveConsumer: random.chance(0.2) })
    const open = (): Promise<TestChannel> => TestChannel.open(logs, random.range(1, 6), queues, () => random.pick([0, 0, 2]))
    const channels = [await open(), await open()]
    let published = 0
    for (const log of logs.all) log.fails = () => random.chance(0.02)
    for (let step = 0; step < 200; step++) {
      const channel = random.pick(channels)
      const { log, id } = random.pick(queues)
      const texts = numbers(random.range(1, 4)).map(() => String(published))
      if (random.chance(0.3)) {
        void log.enqueue(id, texts)
        published += texts.length
      } else if (random.chance(0.1)) await channel.setLimit(random.range(1, 6))
      else channel.ack(random.range(0, 2))
      await logs.pass(random.pick([0, 5, 20]))
    }
    for (const log of logs.all) log.fails = () => false
    await logs.pass(2000)

    for (const [at, { log, id }] of queues.entries()) {
      if ((await log.stats(id)).ready === 0) continue
      const isActive = log.table.queues.get(id.uid)?.settings.hasSingleActiveConsumer !== true
      for (const { consumers, unacked, pool } of isActive ? channels : channels.slice(0, 1)) {
        const consumer = [...consumers.keys()][at] ?? assert.fail()
        assert.ok(unacked.length >= pool.limit || (consumer.prefetch > 0 && consumer.unacked === consumer.prefetch), 'no credit is idle')
      }
    }
    while (channels.some(({ unacked }) => unacked.length > 0)) {
      for (const channel of channels) while (channel.unacked.length > 0) channel.ack()
      await logs.pass(100)
    }
    assert.equal(channels.flatMap(({ received }) => received).length, published)
  })
}
