// SPDX-License-Identifier: Apache-2.0
// Runs random operations against a queue and a plain array. Lost frames, failed entries, elections, spills and cache misses must not show.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { EnqueueOutcome, LeaseHolder, QueueMessage, QueueSettings, Settlement } from '#contract/client/queue-client'
import { SimRandom } from '../../../sim/world/random.ts'
import { messageOf, QueueCluster } from './queue-cluster.ts'

const SEEDS = Number(process.env['QUEUE_MODEL_SEEDS'] ?? 12)
const STEPS = 60
/** Longer than the outage for which a new leader spares expired messages. TTLs end in the middle of a period. */
const PERIOD_MS = 60_000
const NO_LIMIT = Number.POSITIVE_INFINITY

interface Item {
  readonly id: number
  readonly priority: number
  readonly expiresMs: number
  /** The order within the priority. */
  place: number
  attempt: number
  failures: number
}

class Model {
  ready: Item[] = []
  readonly leased = new Map<number, Item>()
  readonly deadLetters: string[] = []
  readonly consumed: string[] = []
  readonly totals = { enqueued: 0, delivered: 0, accepted: 0 }
  credit = 0
  nowMs = 0
  /** A postponed message whose grant is lost regains its original place, and so may overtake the others of its frame. */
  hasConsumedPostponed = false
  #lastPostponed = 0
  #lastId = 0
  readonly #settings: Partial<QueueSettings>

  constructor(settings: Partial<QueueSettings>) {
    this.#settings = settings
  }

  enqueue(id: number, priority: number, ttlMs = NO_LIMIT): EnqueueOutcome {
    const { overflow, lengthMax = NO_LIMIT, priorityMax = 0, messageTtlMs = NO_LIMIT } = this.#settings
    if (overflow === 'reject' && this.ready.length >= lengthMax) return 'full'
    const expiresMs = this.nowMs + Math.min(ttlMs, messageTtlMs)
    this.ready.push({ id, priority: Math.min(priority, priorityMax), expiresMs, place: id, attempt: 0, failures: 0 })
    this.#lastId = id
    this.totals.enqueued++
    // A consumer with credit has emptied the queue, and takes the message whatever its TTL and the length limit.
    if (this.credit > 0) this.#consume()
    this.advance()
    return 'stored'
  }

  lease(): string[] {
    const item = this.ready.shift()
    if (item === undefined) return []
    this.leased.set(item.id, item)
    this.totals.delivered++
    return [`${item.id} attempt ${++item.attempt} failures ${item.failures}`]
  }

  settle(id: number, settlement: Settlement): void {
    const item = this.leased.get(id) as Item
    this.leased.delete(id)
    item.place = settlement === 'postpone' ? this.#lastId + ++this.#lastPostponed / (STEPS + 1) : id
    if (settlement === 'accept') this.totals.accepted++
    else if (settlement === 'reject') this.deadLetters.push(`${id} rejected`)
    else if (settlement === 'fail' && ++item.failures > (this.#settings.failuresMax ?? NO_LIMIT)) this.deadLetters.push(`${id} failures`)
    else this.ready.push(item)
  }

  advance(): void {
    const { overflow, lengthMax = NO_LIMIT } = this.#settings
    this.ready.sort((a, b) => b.priority - a.priority || a.place - b.place)
    for (let [head] = this.ready; head !== undefined; [head] = this.ready) {
      if (head.expiresMs <= this.nowMs) this.deadLetters.push(`${this.ready.shift()?.id} expired`)
      else if (overflow !== 'reject' && this.ready.length > lengthMax) this.deadLetters.push(`${this.ready.shift()?.id} overflow`)
      else if (this.credit === 0) return
      else this.#consume()
    }
  }

  #consume(): void {
    this.credit--
    this.hasConsumedPostponed ||= this.ready[0]?.place !== this.ready[0]?.id
    this.consumed.push(...this.lease())
  }
}

const describe = ({ payload, attempt, failures }: QueueMessage): string => `${payload} attempt ${attempt} failures ${failures}`

const RUNS = (['segment', 'memory'] as const).flatMap((storage) => Array.from({ length: SEEDS }, (_, at) => ({ storage, seed: at + 1 })))

for (const { storage, seed } of RUNS)
  test(`a ${storage} queue behaves like its model under faults, seed ${seed}`, async () => {
    const random = new SimRandom(seed)
    const maybe = (min: number, max: number): number | undefined => (random.chance(0.4) ? random.range(min, max) : undefined)
    const maybeTtl = (): number | undefined => (random.chance(0.4) ? (random.range(1, 4) - 0.5) * PERIOD_MS : undefined)
    const settings: Partial<QueueSettings> = {
      priorityMax: maybe(1, 3),
      lengthMax: maybe(0, 8),
      overflow: random.chance(0.5) ? 'reject' : 'dropHead',
      messageTtlMs: random.chance(0.15) ? 0 : maybeTtl(),
      failuresMax: maybe(0, 2),
      hasDeadLetters: random.chance(0.7),
    }
    const cluster = new QueueCluster({ cacheBytes: random.pick([0, 1000, 1 << 20]) })
    const model = new Model(settings)
    const queue = await cluster.create(settings, storage)
    const pushed = await cluster.consume(queue, 0)
    const openHolder = (): LeaseHolder => cluster.node(random.range(1, 3)).openHolder(() => assert.fail('no holder is lost'))
    let puller = openHolder()
    let leases: { readonly holder: LeaseHolder; readonly message: QueueMessage }[] = []
    const ended: typeof leases = []
    let lastId = 0
    let faults = 0
    cluster.fails = () => random.chance(0.3) && faults-- > 0

    const publish = async (): Promise<void> => {
      // In a burst, a revoked grant or an unread head would let later messages compete with earlier ones.
      const isLimited = settings.lengthMax !== undefined && (settings.overflow !== 'reject' || settings.messageTtlMs === 0)
      const mayBurst = model.credit === 0 && !isLimited
      const messages = Array.from({ length: mayBurst ? random.range(1, 6) : 1 }, () =>
        messageOf(`${++lastId}`, { priority: random.range(0, 3), ttlMs: maybeTtl() }),
      )
      const expected = messages.map(({ payload, priority, ttlMs }) => model.enqueue(Number(payload), priority, ttlMs))
      assert.deepEqual(await cluster.run(cluster.enqueue(queue, messages, random.range(1, 3))), expected)
    }
    const pull = async (): Promise<void> => {
      const acquired = await cluster.run(puller.acquire(queue, 1))
      assert.ok(acquired !== 'deleted')
      assert.deepEqual(acquired.messages.map(describe), model.lease())
      leases.push(...acquired.messages.map((message) => ({ holder: puller, message })))
    }
    const settle = (): void => {
      for (const { holder, message } of ended) holder.settle(queue, message, 'accept')
      for (const lease of leases.splice(random.range(0, leases.length), 1)) {
        const settlement = random.pick(['accept', 'release', 'fail', 'reject', 'postpone', 'postpone'] as const)
        lease.holder.settle(queue, lease.message, settlement)
        model.settle(Number(lease.message.payload), settlement)
        ended.push(lease)
      }
    }
    const addCredit = (): void => {
      const credit = random.range(1, 4)
      pushed.consumer.addCredit(credit)
      model.credit += credit
    }
    const close = async (): Promise<void> => {
      await cluster.run(puller.close())
      for (const { holder, message } of leases) if (holder === puller) model.settle(Number(message.payload), 'fail')
      leases = leases.filter(({ holder }) => holder !== puller)
      puller = openHolder()
    }
    const purge = async (): Promise<void> => assert.equal(await cluster.run(cluster.node(1).purge(queue)), model.ready.splice(0).length)
    const wait = (): void => {
      cluster.clock.wallMs += PERIOD_MS
      model.nowMs += PERIOD_MS
    }
    const actions = [publish, publish, publish, publish, publish, pull, pull, settle, settle, settle, settle, addCredit, close, wait, purge]

    for (let step = 0; step < STEPS; step++) {
      faults = random.range(0, 2)
      const hasFaults = faults > 0
      await random.pick(actions)()
      await cluster.clock.pass(300)
      faults = 0
      await cluster.clock.pass(300)
      model.advance()
      if (random.chance(0.3)) cluster.save()

      const inOrder = (deliveries: string[]): string[] => (model.hasConsumedPostponed && hasFaults ? deliveries.sort() : deliveries)
      assert.deepEqual(inOrder(pushed.received.map(describe)), inOrder(model.consumed.splice(0)), `deliveries of step ${step}`)
      model.hasConsumedPostponed = false
      leases.push(...pushed.received.splice(0).map((message) => ({ holder: pushed.holder, message })))
      const texts = model.ready.map(({ id }) => `${id}`)
      const counts = { ready: texts.length, readyBytes: texts.join('').length, leased: model.leased.size, deadLetters: 0, consumers: 1 }
      assert.deepEqual(await cluster.stats(queue), { ...counts, ...model.totals }, `counts of step ${step}`)
      if (step % 5 === 0) assert.deepEqual(await cluster.ready(queue), texts)
    }

    // The target of dead letters drops a retry by its sequence.
    const forwarded: string[] = []
    let last = 0
    for (const { origin, payload, reason } of cluster.deadLetters) {
      if (origin.sequence > last) forwarded.push(`${payload} ${reason}`)
      last = Math.max(last, origin.sequence)
    }
    assert.deepEqual(forwarded.sort(), settings.hasDeadLetters ? model.deadLetters.sort() : [])
    cluster.save()
    assert.equal(cluster.records.length, storage === 'memory' ? 0 : model.ready.length + model.leased.size)
    assert.equal(await cluster.run(cluster.node(1).delete(queue, {})), model.ready.length)
    cluster.save()
    assert.equal(cluster.rows.size, storage === 'memory' ? 0 : 1 + cluster.table.sessions.size)
    await cluster.clock.pass(2_000)
    assert.deepEqual([cluster.budgets.get(1)?.memoryBytes, cluster.budgets.get(1)?.files.bytes], [0, 0])
    assert.deepEqual(pushed.events, ['deleted'])
  })
