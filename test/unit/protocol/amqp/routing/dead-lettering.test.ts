// SPDX-License-Identifier: Apache-2.0
// Dead letters that their targets do not take, with the real topology, router and queue engine in virtual time.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { type EnqueueOutcome, UNROUTABLE } from '#contract/client/queue-client'
import { nextRebuildCount, REBUILD_COUNT_KEY } from '#messaging'
import { Forwarding, heldBytesOf } from '../../../../../src/engine/queue/leader/forwarding.ts'
import { integerField, stringField } from '../../../../../src/protocol/amqp/codec/field-table.ts'
import { causeOf } from '../../../../../src/protocol/amqp/routing/dead-letter-lanes.ts'
import type { Queue } from '../../../../../src/protocol/amqp/topology/model.ts'
import { OrderedWriter } from '../../../../../src/protocol/amqp/transfer/ordered-writer.ts'
import { SimRandom } from '../../../../sim/world/random.ts'
import { numbers, QueueCluster, textsOf } from '../../../engine/queue/queue-cluster.ts'
import { bindingOf, messageTo, policyOf, queueNamed, topologyNodes } from '../topology/topology-nodes.ts'

const SEEDS = Number(process.env['QUEUE_MODEL_SEEDS'] ?? 6)
const EXCHANGE = 'amq.direct'
const AT_LEAST_ONCE = { 'x-queue-type': 'quorum', 'x-dead-letter-strategy': 'at-least-once', 'x-overflow': 'reject-publish' }
const bounded = (length: number): Arguments => ({ 'x-max-length': length, 'x-overflow': 'reject-publish' })

type Arguments = Readonly<Record<string, string | number>>

/** Every message that is published to the source expires at once, and goes to the exchange with its routing key. */
async function setUp(sourceArguments: Arguments = AT_LEAST_ONCE, cluster = new QueueCluster({ unsettledMax: 20 })) {
  const lines: string[] = []
  const logger = { log: (_level: string, text: string) => void lines.push(text), scope: () => logger }
  const { topology, router, owner, meta } = await topologyNodes({ queues: cluster.node(1), clock: cluster.clock, logger })
  for (const node of [1, 2, 3]) cluster.node(node).setOwner('amqp', owner)
  const declare = async (name: string, table: Arguments, ...keys: readonly string[]): Promise<Queue> => {
    const fields = Object.entries(table).map(
      ([key, value]) => [key, typeof value === 'string' ? stringField(value) : integerField(value)] as const,
    )
    const { queue } = await cluster.run(topology.declareQueue(queueNamed(name, { arguments: new Map(fields) }), 1))
    for (const key of keys) await cluster.run(topology.bind(bindingOf(EXCHANGE, name, key), 1))
    return queue
  }
  const source = await declare('source', { ...sourceArguments, 'x-message-ttl': 0, 'x-dead-letter-exchange': EXCHANGE })
  const publishOne = ([key, text]: readonly [string, string]): Promise<EnqueueOutcome> =>
    new Promise((resolve) => {
      const message = { ...messageTo('', key), body: Buffer.from(text) }
      router.deliver([source], message, { onEnqueued: (_tag, outcome) => resolve(outcome) }, 0)
    })
  const settle = async (seconds = 1): Promise<void> => {
    for (let left = 2 * seconds; left > 0; left--) await cluster.wait(500)
  }
  const publish = async (...messages: readonly (readonly [key: string, text: string])[]): Promise<EnqueueOutcome[]> => {
    const outcomes = await cluster.run(Promise.all(messages.map(publishOne)))
    await settle()
    return outcomes
  }
  const take = async ({ id }: Queue): Promise<string[]> => {
    const texts: string[] = []
    const holder = cluster.node(2).openHolder(assert.fail)
    for (;;) {
      const acquired = await cluster.run(holder.acquire(id, 1000))
      if (acquired === 'deleted' || acquired.messages.length === 0) return texts
      texts.push(...textsOf(acquired.messages))
      for (const message of acquired.messages) holder.settle(id, message, 'accept')
    }
  }
  const waiting = async (): Promise<string[]> => {
    const letters = await cluster.run(cluster.node(3).peekDeadLetters(source.id, 1000, 1 << 20))
    assert.ok(letters !== 'deleted')
    return letters.map(({ payload, lane, reason }) => `${payload} ${reason} ${causeOf(lane)}`)
  }
  const remove = (name: string): Promise<number> => cluster.run(topology.deleteQueue('/', name, {}, 1))
  return { cluster, topology, router, meta, lines, source, declare, remove, publish, settle, take, waiting }
}

const to = (key: string, texts: Iterable<string>) => Array.from(texts, (text) => [key, text] as const)

test('ten times more unroutable letters than may be in transit block no other, take no rows, and arrive in order once bound', async () => {
  const { cluster, lines, source, declare, publish, settle, take } = await setUp()
  const healthy = await declare('healthy', {}, 'healthy')
  await publish(...numbers(100).flatMap((text) => [['missing', text] as const, ['healthy', text] as const]))
  assert.deepEqual(await take(healthy), numbers(100))
  assert.deepEqual(lines, ['holding dead letters: the dead-letter exchange is missing or has no route'])
  cluster.save()
  assert.deepEqual([(await cluster.stats(source.id)).deadLetters, cluster.table.queues.get(source.uid)?.pages], [100, undefined])

  cluster.elect(2)
  await declare('unrelated', {}, 'other')
  await settle(3)
  const [entries, reads, end] = [cluster.entries.length, cluster.reads, cluster.records.length]
  await settle(20)
  assert.deepEqual([cluster.entries.length, cluster.reads, cluster.records.length], [entries, reads, end], 'waiting costs nothing')

  const missing = await declare('missing', {}, 'missing')
  await settle(3)
  assert.deepEqual([await take(missing), (await cluster.stats(source.id)).deadLetters], [numbers(100), 0])
  await settle()
  cluster.save()
  assert.equal(cluster.records.length, 0)
})

test('a dead letter that becomes routable overtakes earlier unroutable ones', async () => {
  const { declare, publish, settle, take, waiting } = await setUp()
  await publish(...to('never', 'abcd'), ['late', 'x'], ['never', 'e'])
  const late = await declare('late', {}, 'late')
  await settle(3)
  assert.deepEqual([await take(late), await waiting()], [['x'], Array.from('abcde', (text) => `${text} expired unroutable`)])
})

test('a full target gets its letters in order, while another target of the same letters gets each once', async () => {
  const { declare, publish, settle, take, waiting } = await setUp()
  const [small, large] = [await declare('small', bounded(2), 'both'), await declare('large', {}, 'both')]
  await publish(...to('both', 'abc'))
  await publish(...to('both', 'de'))
  assert.deepEqual([await take(large), await waiting()], [[...'abcde'], Array.from('cde', (text) => `${text} expired target`)])
  const received: string[] = []
  for (let round = 0; round < 3; round++) {
    received.push(...(await take(small)))
    await settle(6)
  }
  assert.deepEqual([received, await take(large), await waiting()], [[...'abcde'], [], []])
})

test('when a full target is deleted, only the letters that no other queue has are routed again', async () => {
  const { declare, remove, publish, settle, take } = await setUp()
  await declare('full', bounded(0), 'both', 'one')
  const other = await declare('other', {}, 'both')
  await publish(['both', 'a'], ['one', 'b'])
  await remove('full')
  await settle(6)
  const replacement = await declare('full', {}, 'both', 'one')
  await settle(3)
  assert.deepEqual([await take(replacement), await take(other)], [['b'], ['a']])
})

test('a letter that can never fit its target does not block smaller ones', async () => {
  const { declare, publish, take, waiting } = await setUp()
  const target = await declare('target', { 'x-max-length-bytes': 3, 'x-overflow': 'reject-publish' }, 'key')
  await publish(['key', 'large'], ['key', 'a'])
  assert.deepEqual([await take(target), await waiting()], [['a'], ['large expired oversized']])
})

for (const strategy of [{}, AT_LEAST_ONCE])
  test(`a target that does not answer delays no other, and gets each letter once, with ${JSON.stringify(strategy)}`, async (context) => {
    const { cluster, declare, publish, settle, take } = await setUp(strategy)
    const [stalled, healthy] = [await declare('stalled', {}, 'stalled'), await declare('healthy', {}, 'healthy')]
    const client = cluster.node(1)
    const enqueue = client.enqueue.bind(client)
    const unanswered: Parameters<typeof enqueue>[] = []
    const { mock } = context.mock.method(client, 'enqueue', (...call: Parameters<typeof enqueue>) =>
      call[0].uid === stalled.uid ? void unanswered.push(call) : enqueue(...call),
    )
    await publish(['stalled', 'a'])
    await settle(2)
    await publish(['stalled', 'b'], ['healthy', 'x'])
    await settle(20)
    assert.deepEqual([await take(healthy), unanswered.length], [['x'], 1])

    mock.restore()
    for (const call of unanswered) enqueue(...call)
    await settle(6)
    assert.deepEqual(await take(stalled), ['a', 'b'])
  })

test('by default a letter is dropped without a route or at a full target', async () => {
  const { declare, publish, take, waiting } = await setUp({})
  const target = await declare('target', bounded(1), 'key')
  await publish(['missing', 'a'], ...to('key', 'bc'))
  assert.deepEqual([await take(target), await waiting()], [['b'], []])
})

test("held letters count towards the source's length limit until they are purged", async () => {
  const { cluster, source, declare, publish, waiting } = await setUp({ ...AT_LEAST_ONCE, 'x-max-length': 2 })
  await declare('full', bounded(0), 'full')
  assert.deepEqual(
    [await publish(['missing', 'a']), await publish(['full', 'b']), await publish(['full', 'c'])],
    [['stored'], ['stored'], ['full']],
  )
  const purge = (lane?: number): Promise<number | 'deleted'> => cluster.run(cluster.node(3).purgeDeadLetters(source.id, lane))
  assert.deepEqual([await purge(UNROUTABLE), await waiting()], [1, ['b expired target']])
  assert.deepEqual([await purge(), await waiting()], [1, []])
  cluster.save()
  assert.deepEqual([cluster.records.length, await publish(['full', 'd'])], [0, ['stored']])
})

test('a dead letter with an uncommitted hold is not mistaken for a duplicate by a target that has later ones', async (context) => {
  const { declare, publish, settle, take } = await setUp()
  await declare('target', {}, 'early')
  const { run } = Forwarding.prototype
  context.mock.method(Forwarding.prototype, 'run', async function (this: Forwarding, ...task: Parameters<typeof run>) {
    const outcome = await run.apply(this, task)
    if (outcome.kind === 'forwarded' && heldBytesOf(outcome.results) > 0)
      throw new PlatformError(ERROR_CODES.notReady, 'no space to hold them')
    return outcome
  })
  await publish(['early', 'a'], ['late', 'b'], ['early', 'c'])
  const target = await declare('target', {}, 'late')
  await settle(6)
  assert.deepEqual(await take(target), [...'abc'])
})

test('letters that a full disk cannot hold in a lane are listed and purged too', async (context) => {
  const { cluster, source, publish, waiting } = await setUp()
  context.mock.method(cluster, 'fails', (point: string) => {
    cluster.isDiskFull ||= point === 'commit'
    return false
  })
  await publish(['missing', 'a'])
  assert.deepEqual(await waiting(), ['a expired forwarding'])
  assert.deepEqual([await cluster.run(cluster.node(3).purgeDeadLetters(source.id)), await waiting()], [1, []])
})

for (let seed = 1; seed <= SEEDS; seed++)
  test(`every target gets each of its letters exactly once under faults, seed ${seed}`, async () => {
    const random = new SimRandom(seed)
    const cluster = new QueueCluster({ unsettledMax: 20, cacheBytes: random.pick([0, 1 << 20]) })
    const { source, declare, publish, settle, take } = await setUp(AT_LEAST_ONCE, cluster)
    const routes = { small: ['small', 'both'], large: ['large', 'both'], late: ['late'], later: ['later'] }
    const queues = [await declare('small', bounded(3), ...routes.small), await declare('large', {}, ...routes.large)]
    const received = new Map(Object.keys(routes).map((name) => [name, [] as string[]]))
    const takeFrom = async (queue: Queue): Promise<unknown> => received.get(queue.name)?.push(...(await take(queue)))
    const sent: (readonly [string, string])[] = []
    let faults = 0
    cluster.fails = () => random.chance(0.1) && faults-- > 0
    for (let step = 0; step < 12; step++) {
      const keys = Array.from({ length: random.range(1, 8) }, () => random.pick(Object.values(routes).flat()))
      const burst = keys.map((key, at) => [key, `${sent.length + at}`] as const)
      faults = random.range(0, 4)
      sent.push(...burst)
      assert.deepEqual(new Set(await publish(...burst)), new Set(['stored']))
      if (step === 5) queues.push(await declare('late', bounded(3), ...routes.late))
      if (step === 9) queues.push(await declare('later', {}, ...routes.later))
      if (random.chance(0.4)) await takeFrom(random.pick(queues))
      if (random.chance(0.3)) cluster.save()
    }
    for (let round = 0, left = 1; left > 0; round++) {
      assert.ok(round < 50, 'the dead letters are forwarded')
      await settle(3)
      left = (await cluster.stats(source.id)).deadLetters
      for (const queue of queues) await takeFrom(queue)
    }
    for (const [name, keys] of Object.entries(routes)) {
      const texts = received.get(name) ?? []
      // A new letter passes the unroutable ones until they are replayed.
      if (name.startsWith('late')) texts.sort((a, b) => Number(a) - Number(b))
      assert.deepEqual(
        texts,
        sent.filter(([key]) => keys.includes(key)).map(([, text]) => text),
        name,
      )
    }
  })

test('letters for a full target stay held when the policy with their exchange is deleted', async () => {
  const { cluster, topology, declare, publish, settle } = await setUp()
  const definition = { 'dead-letter-exchange': EXCHANGE, 'dead-letter-routing-key': 'out', 'dead-letter-strategy': 'at-least-once' }
  await cluster.run(topology.policies.put(policyOf('p', definition, { pattern: '^governed' })))
  const governed = await declare('governed', { 'x-queue-type': 'quorum', 'x-message-ttl': 0 }, 'in')
  await declare('full', bounded(0), 'out')
  await publish(...to('in', 'abc'))
  assert.equal((await cluster.stats(governed.id)).deadLetters, 3)
  await cluster.run(topology.policies.delete('/', 'p'))
  await settle(12)
  assert.equal((await cluster.stats(governed.id)).deadLetters, 3)
})

test("held letters follow a policy that changes their target's byte limit", async () => {
  const { cluster, topology, declare, publish, settle, take } = await setUp()
  const target = await declare('target', { 'x-overflow': 'reject-publish' }, 'key')
  const limit = async (definition: Arguments): Promise<void> => {
    await cluster.run(topology.policies.put(policyOf('p', definition, { pattern: '^target' })))
    await settle(8)
  }
  await limit({ 'max-length': 0 })
  await publish(['key', 'large'], ['key', 'a'])
  await limit({ 'max-length-bytes': 3 })
  assert.deepEqual(await take(target), ['a'])
  await limit({ 'max-length-bytes': 100 })
  assert.deepEqual(await take(target), ['large'])
})

test('the letters of a queue that a recovery has lost are not taken for its earlier ones', async () => {
  const { cluster, source, declare, publish, take } = await setUp()
  const target = await declare('target', {}, 'key')
  await publish(...to('key', 'ab'))
  await cluster.run(cluster.node(1).delete(source.id, {}))
  assert.deepEqual([await publish(['key', 'c']), await publish(['key', 'c'])], [['failed'], ['stored']])
  assert.deepEqual(await take(target), [...'abc'])
})

test('a rebuilt cluster forwards letters whose sequences the target has seen in the old one', async () => {
  const { cluster, router, meta, source, declare, publish, take } = await setUp()
  const target = await declare('target', {}, 'key')
  const old = { ...messageTo('', 'target'), body: Buffer.from('old') }
  await cluster.run(new Promise((onEnqueued) => router.deliver([target], old, { onEnqueued }, 0, { id: source.uid, sequence: 2 ** 52 })))
  await meta.kv.put(REBUILD_COUNT_KEY, nextRebuildCount(undefined))
  await publish(['key', 'new'])
  assert.deepEqual(await take(target), ['old', 'new'])
})

test('no letter moves while a backup pauses the leaders, and all do afterwards', async () => {
  const { cluster, declare, publish, settle, take } = await setUp()
  const target = await declare('target', {}, 'out')
  await declare('delay', { 'x-message-ttl': 2000, 'x-dead-letter-exchange': EXCHANGE, 'x-dead-letter-routing-key': 'out' }, 'in')
  await publish(...to('in', 'ab'))
  const before = [...cluster.records]
  for (const gate of cluster.gates.values()) await gate.pause('backup')
  await settle(3)
  assert.deepEqual(cluster.records, before)
  for (const gate of cluster.gates.values()) gate.resume('backup')
  await settle()
  assert.deepEqual(await take(target), [...'ab'])
})

test("a move's batch that was stored late needs no capacity for its retry", async () => {
  const { cluster, topology, router, declare, settle, take } = await setUp()
  const target = await declare('target', bounded(2))
  const deps = { topology, router, engine: { queues: cluster.node(1) }, ports: { clock: cluster.clock, random: new SimRandom(2) } }
  const writer = new OrderedWriter(deps as never, { refusal: () => undefined, charge: () => 'none' } as never)
  const batch = Array.from('ab', (key) => ({ key, targets: [target], message: { ...messageTo('', 'target'), body: Buffer.from(key) } }))
  cluster.isDiskFull = true
  assert.equal((await cluster.run(writer.write(batch))).count, 0)
  cluster.isDiskFull = false
  await settle()
  assert.deepEqual([(await cluster.run(writer.write(batch))).count, await take(target)], [2, ['a', 'b']])
})
