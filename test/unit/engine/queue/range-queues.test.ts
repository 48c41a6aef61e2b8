// SPDX-License-Identifier: Apache-2.0
// Range queues against a model with one entry per position, and what the model leaves out: waiting, idle logs and lost processes.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { partitionPoint } from '#base/collection/binary-search'
import { type LeasePolicy, type Pull, RANGE_QUEUES_MAX, type Receipt } from '#contract/client/range-queue-client'
import type { LimitNotice, Span } from '../../../../src/engine/queue/core/range/record-source.ts'
import { SimRandom } from '../../../sim/world/random.ts'
import { LOG, QueueCluster } from './queue-cluster.ts'

const SEEDS = Number(process.env['QUEUE_MODEL_SEEDS'] ?? 4)
const QUEUE = { log: LOG, name: 'workers' }
const OPTIONS = { filter: 'jobs', start: 0, replaces: false }
const POLICY: LeasePolicy = { leaseMs: 60_000, attemptsMax: 3, unsettledMax: 12, isReadCommitted: false }
const MESSAGE_POLICY: LeasePolicy = { ...POLICY, attemptsMax: 1000, isReadCommitted: true, properties: { tag: 'tag', orderingKey: 'key' } }

const positionsIn = (from: number, to: number): number[] => Array.from({ length: to - from }, (_, at) => from + at)

class World {
  readonly spans: Span[] = []
  readonly notices: LimitNotice[] = []
  stableEnd = Number.POSITIVE_INFINITY
  spansPerScan = 4096
  scanned = 0
  readonly cluster = new QueueCluster(
    {},
    {
      endOf: (isReadCommitted) => Math.min(this.end, isReadCommitted ? this.stableEnd : this.end),
      report: (notice) => void this.notices.push(notice),
      scan: async ({ from }) => {
        const at = partitionPoint(0, this.spans.length, (index) => (this.spans[index] as Span).to <= from)
        const spans = this.spans.slice(at, at + this.spansPerScan).map((span) => ({ ...span, from: Math.max(from, span.from) }))
        this.scanned += spans.length
        return { spans, next: spans.at(-1)?.to ?? this.end }
      },
    },
  )

  static async create(): Promise<World> {
    const world = new World()
    await world.cluster.run(world.cluster.ranges(2).create(QUEUE, OPTIONS))
    return world
  }

  get end(): number {
    return this.spans.at(-1)?.to ?? 0
  }

  append(count: number, gap = 0): number[] {
    this.spans.push({ from: this.end + gap, to: this.end + gap + count, bytes: count })
    this.cluster.server(this.cluster.leader ?? 1).wake(LOG)
    return positionsIn(this.end - count, this.end)
  }

  appendMessage(fields: Partial<Span> = {}): void {
    this.spans.push({ from: this.end, to: this.end + 1, bytes: 1, ...fields })
  }

  async receive(pull: Partial<Pull> = {}, node = 2, policy = MESSAGE_POLICY): Promise<Receipt[]> {
    const defaults = { owner: 'a', count: 100, isBatchAligned: false, bytesMax: 1000 }
    const ranges = await this.cluster.run(this.cluster.ranges(node).acquire(QUEUE, policy, { ...defaults, ...pull }))
    assert.ok(ranges !== 'deleted')
    return ranges.map(({ from, attempt }) => ({ owner: 'a', position: from, attempt }))
  }

  /** Pulls until the queue is drained. */
  async receiveAll(pull: Partial<Pull> = {}, node = 2, policy = MESSAGE_POLICY): Promise<Receipt[]> {
    const receipts: Receipt[] = []
    do receipts.push(...(await this.receive(pull, node, policy)))
    while (this.cluster.ranges(node).mayBeReady(QUEUE, policy))
    return receipts
  }

  /** Formats each delivery as 'position/attempt'. */
  async acquire(owner: string, count: number, node = 2, policy = POLICY): Promise<string[]> {
    const ranges = await this.cluster.run(
      this.cluster.ranges(node).acquire(QUEUE, policy, { owner, count, isBatchAligned: false, bytesMax: 1000 }),
    )
    assert.ok(ranges !== 'deleted')
    return ranges.flatMap(({ from, to, attempt }) => positionsIn(from, to).map((position) => `${position}/${attempt}`))
  }
}

interface Modelled {
  readonly position: number
  attempt: number
  owner?: string | undefined
  untilMs?: number
}

for (let seed = 1; seed <= SEEDS; seed++)
  test(`lost frames, failed entries and elections are invisible to consumers (seed ${seed})`, async () => {
    const random = new SimRandom(seed)
    const world = await World.create()
    const { cluster } = world
    const { clock } = cluster
    const model = new Map<number, Modelled>()
    const delivered = (): Modelled[] => [...model.values()].filter(({ attempt }) => attempt > 0)
    const release = (record: Modelled): void => {
      record.owner = undefined
      if (record.attempt >= POLICY.attemptsMax) model.delete(record.position)
    }
    const append = async (): Promise<void> => {
      for (const position of world.append(random.range(1, 6), random.range(0, 1))) model.set(position, { position, attempt: 0 })
    }
    const acquire = async (owner: string): Promise<void> => {
      const count = random.range(1, 8)
      const ready = [...model.values()].slice(0, POLICY.unsettledMax).filter((record) => record.owner === undefined)
      const lastAttempt = ready.findIndex(({ attempt }) => attempt === POLICY.attemptsMax - 1)
      const taken = ready.slice(0, lastAttempt < 0 ? count : Math.min(count, Math.max(1, lastAttempt)))
      for (const record of taken) Object.assign(record, { owner, attempt: record.attempt + 1, untilMs: clock.wallMs + POLICY.leaseMs })
      assert.deepEqual(
        await world.acquire(owner, count, random.range(1, 3)),
        taken.map(({ position, attempt }) => `${position}/${attempt}`),
      )
    }
    const settle = async (owner: string): Promise<void> => {
      if (delivered().length === 0) return
      const from = random.pick(delivered()).position
      const to = from + random.range(1, 3)
      const action = random.pick(['accept', 'release', 'reject', 'renew'] as const)
      const held = delivered().filter((record) => record.position >= from && record.position < to && record.owner === owner)
      const outcome = await cluster.run(cluster.ranges(random.range(1, 3)).settle(QUEUE, POLICY, owner, [{ from, to, action }]))
      assert.equal(outcome, held.length === to - from ? 'done' : 'notLeased')
      for (const record of outcome === 'done' ? held : [])
        if (action === 'renew') record.untilMs = clock.wallMs + POLICY.leaseMs
        else if (action === 'release') release(record)
        else model.delete(record.position)
    }
    const wait = async (): Promise<void> => {
      clock.wallMs += POLICY.leaseMs / 3
      await clock.pass(500)
      await cluster.run(cluster.ranges(1).create(QUEUE, OPTIONS))
      for (const record of delivered()) if ((record.untilMs ?? 0) <= clock.wallMs) release(record)
      cluster.save()
    }
    cluster.fails = () => random.chance(0.05)
    for (let step = 0; step < 120; step++) {
      await random.pick([append, acquire, acquire, settle, settle, settle, settle, wait])(random.pick(['a', 'b']))
      assert.equal((await cluster.ranges(1).progress(QUEUE))?.unsettled, delivered().length)
    }
  })

for (const isFinalized of [true, false])
  test(`declined messages wait for another reader, without attempts or a busy loop; finalized: ${isFinalized}`, async () => {
    const world = await World.create()
    const { cluster } = world
    const queues = cluster.ranges(2)
    cluster.isFinalized = isFinalized
    for (let count = 0; count < 3; count++) world.appendMessage()
    const positionsFor = async (reader: string): Promise<number[]> =>
      (await world.receive({ reader, count: 2 })).map(({ position }) => position)
    const decline = async (positions: readonly number[]): Promise<void> => {
      const ranges = positions.map((from) => ({ from, to: from + 1, attempt: 1 }))
      queues.decline(QUEUE, MESSAGE_POLICY, 'denied', ranges)
      await cluster.run(queues.revoke(QUEUE, 'a', ranges))
    }
    await decline(await positionsFor('denied'))
    assert.deepEqual(await positionsFor('denied'), isFinalized ? [2] : [0, 1])
    if (isFinalized) assert.deepEqual(await positionsFor('denied'), [])
    else await decline([0, 1])
    const readiness = (): boolean[] => ['denied', 'other'].map((reader) => queues.mayBeReady(QUEUE, MESSAGE_POLICY, reader))
    assert.deepEqual(readiness(), [false, true])
    assert.deepEqual(await world.receive({ reader: 'other', count: 1 }), [{ owner: 'a', position: 0, attempt: 1 }])
    await cluster.clock.pass(30_000)
    assert.deepEqual(readiness(), [true, true])
    assert.equal((await positionsFor('denied'))[0], 1)
  })

test('waiting writes nothing and survives an election, and an unused log ends up without sessions', async () => {
  const world = await World.create()
  const { cluster } = world
  assert.deepEqual(await world.acquire('a', 5), [])
  let wakes = 0
  const unwatch = cluster.ranges(2).watch(QUEUE, () => wakes++)
  const unwatchOther = cluster.ranges(2).watch({ log: LOG, name: 'other' }, () => wakes++)
  cluster.elect(3)
  await cluster.clock.pass(1000)
  const entries = cluster.entries.length
  await cluster.clock.pass(125_000)
  assert.deepEqual([wakes, cluster.ranges(2).mayBeReady(QUEUE, POLICY)], [0, false])
  world.append(1)
  await cluster.clock.pass(10)
  assert.deepEqual([wakes, cluster.ranges(2).mayBeReady(QUEUE, POLICY), cluster.entries.length], [1, true, entries])
  unwatch()
  unwatchOther()
  await cluster.clock.pass(75_000)
  assert.equal(cluster.table.sessions.size, 0)
  assert.deepEqual(await world.acquire('a', 5), ['0/1'])
})

test('the leases of a fenced process end, and an owner that has moved keeps those from its new process', async () => {
  const world = await World.create()
  const { cluster } = world
  world.append(2)
  assert.deepEqual([await world.acquire('a', 1, 2), await world.acquire('a', 1, 3)], [['0/1'], ['1/1']])
  await cluster.run(cluster.ranges(2).releaseAll(QUEUE, 'a'))
  assert.deepEqual(await world.acquire('b', 5), ['0/2'])
  cluster.fenced.set(3, 1)
  await cluster.clock.pass(500)
  assert.deepEqual(await world.acquire('b', 5), ['1/2'])
})

test('a log has a limited number of queues, and deleting them removes their rows', async () => {
  const world = await World.create()
  const { cluster } = world
  world.append(3)
  await world.acquire('a', 2)
  const queues = positionsIn(0, RANGE_QUEUES_MAX).map((at) => ({ log: LOG, name: `${at}` }))
  const outcomes = await cluster.run(Promise.all(queues.map((queue) => cluster.ranges(2).create(queue, OPTIONS))))
  assert.deepEqual(outcomes.slice(-2), ['done', 'full'])
  cluster.save()
  await cluster.run(Promise.all([QUEUE, ...queues].map((queue) => cluster.ranges(2).delete(queue))))
  cluster.save()
  assert.deepEqual([...cluster.rows.values()].map((pair) => cluster.table.decodeRow(pair).kind).sort(), ['header', 'session'])
})

for (let seed = 1; seed <= SEEDS; seed++)
  test(`exactly the first unsettled message of each key is leased, whatever fails (seed ${seed})`, async () => {
    const random = new SimRandom(seed)
    const world = await World.create()
    const { cluster } = world
    world.spansPerScan = random.range(3, 20)
    for (let count = 0; count < 60; count++)
      world.appendMessage({ key: count % 8 === 0 ? undefined : random.range(1, 3), tag: random.pick(['x', 'x', 'y']) })
    let unsettled = world.spans.filter(({ tag }) => tag === 'x')
    const leased = new Set<Receipt>()
    cluster.fails = () => random.chance(0.05)
    while (unsettled.length > 0) {
      for (const receipt of await world.receiveAll({ tags: ['x'] }, random.range(1, 3))) leased.add(receipt)
      const heads = unsettled.filter((span) => span.key === undefined || span === unsettled.find(({ key }) => key === span.key))
      assert.deepEqual(
        [...leased].map(({ position }) => position).sort((a, b) => a - b),
        heads.map(({ from }) => from),
      )
      const receipt = random.pick([...leased])
      const { position } = receipt
      const client = cluster.ranges(random.range(1, 3))
      leased.delete(receipt)
      if (random.chance(0.3))
        await cluster.run(client.settle(QUEUE, MESSAGE_POLICY, 'a', [{ from: position, to: position + 1, action: 'release' }]))
      else {
        assert.equal(await cluster.run(client.accept(QUEUE, receipt)), 'done')
        unsettled = unsettled.filter(({ from }) => from !== position)
      }
      cluster.save()
    }
    assert.deepEqual(await world.receiveAll({ tags: ['x'] }), [])
    assert.equal((await cluster.ranges(1).progress(QUEUE))?.unsettled, 0)
    assert.ok(world.notices.some(({ kind }) => kind === 'parked'))
  })

test('detached and deferred leases outlive their process, and a receipt is valid for one attempt', async () => {
  const world = await World.create()
  const { cluster } = world
  const receipt = (position: number, attempt: number): Receipt => ({ owner: 'a', position, attempt })
  for (let count = 0; count < 3; count++) world.appendMessage()
  await world.receive({ count: 1, isDetached: true }, 3)
  await world.receive({}, 3)
  assert.equal(await cluster.run(cluster.ranges(2).defer(QUEUE, receipt(1, 1), 5000)), 'done')
  cluster.fenced.set(3, 1)
  await cluster.clock.pass(500)
  assert.deepEqual(await world.receive(), [receipt(2, 2)])
  cluster.clock.wallMs += 5000
  await cluster.clock.pass(500)
  assert.deepEqual(await world.receive(), [receipt(1, 2)])
  const receipts = [receipt(1, 1), receipt(1, 2), receipt(1, 2), receipt(0, 1), receipt(3, 1)]
  const outcomes = await cluster.run(Promise.all(receipts.map((one) => cluster.ranges(1).accept(QUEUE, one))))
  assert.deepEqual(outcomes, ['notLeased', 'done', 'done', 'done', 'notLeased'])
})

test('revoking an expired lease spares the next lease of the same owner', async () => {
  const world = await World.create()
  const { cluster } = world
  const revoke = (attempt: number) => cluster.run(cluster.ranges(2).revoke(QUEUE, 'a', [{ from: 0, to: 1, attempt }]))
  const second = [{ owner: 'a', position: 0, attempt: 2 }]
  world.appendMessage()
  await world.receive()
  cluster.clock.wallMs += MESSAGE_POLICY.leaseMs
  await cluster.clock.pass(500)
  assert.deepEqual(await world.receive(), second)
  await revoke(1)
  assert.deepEqual(await world.receive(), [])
  await revoke(2)
  assert.deepEqual(await world.receive(), second)
})

test('the size limit of a pull also bounds requeued messages', async () => {
  const world = await World.create()
  for (const bytes of [1500, 400, 400, 400]) world.appendMessage({ bytes })
  for (let round = 0; round < 2; round++) {
    for (const count of [1, 2, 1]) assert.equal((await world.receive()).length, count)
    await world.cluster.run(world.cluster.ranges(2).releaseAll(QUEUE, 'a'))
  }
})

for (const attemptsMax of [1, 2, 3, 5, 17])
  for (const ending of ['crash', 'timeout', 'release'] as const)
    test(`only bad records reach a delivery limit of ${attemptsMax} (${ending})`, async () => {
      const world = await World.create()
      const { cluster } = world
      const client = cluster.ranges(2)
      const policy = { ...POLICY, attemptsMax, unsettledMax: 100 }
      const bad = [0, 7, 19]
      const all = world.append(20)
      const accepted: number[] = []
      for (;;) {
        const ranges = await cluster.run(client.acquire(QUEUE, policy, { owner: 'a', count: 10, isBatchAligned: true, bytesMax: 1000 }))
        if (ranges === 'deleted' || ranges.length === 0) break
        const positions = ranges.flatMap(({ from, to }) => positionsIn(from, to))
        const action = positions.some((position) => bad.includes(position)) ? 'release' : 'accept'
        if (action === 'accept') accepted.push(...positions)
        if (action === 'accept' || ending === 'release')
          await cluster.run(
            client.settle(
              QUEUE,
              policy,
              'a',
              ranges.map((range) => ({ ...range, action })),
            ),
          )
        else if (ending === 'crash') await cluster.run(client.releaseAll(QUEUE, 'a'))
        else {
          cluster.clock.wallMs += policy.leaseMs
          await cluster.clock.pass(300)
        }
      }
      assert.deepEqual(
        accepted.sort((a, b) => a - b),
        all.filter((position) => !bad.includes(position)),
      )
      assert.equal(cluster.discarded, bad.length)
      assert.deepEqual(
        world.notices.map(({ kind, fields }) => `${kind} ${fields['offset']}`),
        bad.map((position) => `discarded ${position}`),
      )
    })

test('grants shrink long before a high delivery limit is reached', async () => {
  const world = await World.create()
  const sizes: number[] = []
  world.append(12)
  for (let round = 0; round < 6; round++) {
    sizes.push((await world.acquire('a', 12, 2, { ...POLICY, attemptsMax: 1000 })).length)
    await world.cluster.run(world.cluster.ranges(2).releaseAll(QUEUE, 'a'))
  }
  assert.deepEqual(sizes, [12, 12, 6, 3, 2, 1])
})

test('a single message comes alone on its last attempt, and is leased again instead of discarded', async () => {
  const world = await World.create()
  const grants: string[] = []
  for (let count = 0; count < 3; count++) world.appendMessage()
  for (let round = 0; round < 3; round++) {
    const receipts = await world.receive({}, 2, { ...MESSAGE_POLICY, attemptsMax: 2 })
    grants.push(receipts.map(({ position, attempt }) => `${position}/${attempt}`).join(' '))
    await world.cluster.run(world.cluster.ranges(2).releaseAll(QUEUE, 'a'))
  }
  assert.deepEqual(grants, ['0/1 1/1 2/1', '0/2', '0/3'])
})

test('a queue that is switched to read_committed holds back the requeued records of an open transaction', async () => {
  const world = await World.create()
  const { cluster } = world
  const committed = { ...POLICY, isReadCommitted: true }
  world.append(3)
  world.stableEnd = 1
  await world.acquire('a', 3)
  await cluster.run(cluster.ranges(2).releaseAll(QUEUE, 'a'))
  assert.deepEqual(await world.acquire('a', 3, 2, committed), ['0/2'])
  await cluster.clock.pass(500)
  assert.equal(cluster.ranges(2).mayBeReady(QUEUE, committed), false)
  world.stableEnd = 3
  await cluster.clock.pass(500)
  assert.equal(cluster.ranges(2).mayBeReady(QUEUE, committed), true)
  assert.deepEqual(await world.acquire('a', 3, 2, committed), ['1/2', '2/2'])
})

test('100,000 messages behind a blocked key hold up no other key, take few rows, and follow in order', async () => {
  const world = await World.create()
  const { cluster } = world
  const policy = { ...MESSAGE_POLICY, unsettledMax: 10_000 }
  const positionsOf = async (): Promise<number[]> => (await world.receiveAll({}, 2, policy)).map(({ position }) => position)
  const accept = (position: number) => cluster.run(cluster.ranges(2).accept(QUEUE, { owner: 'a', position, attempt: 1 }))
  for (let count = 0; count < 100_000; count++) world.appendMessage({ key: 1 })
  for (const key of [2, 2, undefined]) world.appendMessage({ key })
  assert.deepEqual(await positionsOf(), [0, 100_000, 100_002])
  await accept(100_000)
  cluster.save()
  cluster.elect(3)
  assert.deepEqual(await positionsOf(), [100_001])
  assert.ok(cluster.rows.size < 200, `${cluster.rows.size} rows`)
  assert.deepEqual(await cluster.ranges(1).progress(QUEUE), { start: 0, next: 100_003, unsettled: 100_002 })
  for (let position = 0; position < 400; position++) {
    await accept(position)
    assert.deepEqual(await positionsOf(), [position + 1])
  }
  assert.ok(world.scanned < 120_000, `${world.scanned} records were scanned`)
  await cluster.run(cluster.ranges(2).delete(QUEUE))
  cluster.save()
  assert.deepEqual([...cluster.rows.values()].map((pair) => cluster.table.decodeRow(pair).kind).sort(), ['header', 'session'])
})

test('the limit of unsettled messages is reported when it holds a message back', async () => {
  const world = await World.create()
  for (let key = 0; key <= POLICY.unsettledMax; key++) world.appendMessage({ key })
  assert.equal((await world.receive()).length, POLICY.unsettledMax)
  assert.deepEqual(world.notices, [{ kind: 'unsettled', fields: { queue: 'workers', topic: 'jobs', limit: POLICY.unsettledMax } }])
})

test('a release that fails for lack of a leader takes effect after the election', async () => {
  const world = await World.create()
  const { cluster } = world
  world.append(1)
  await world.acquire('a', 1)
  cluster.elect(undefined)
  await Promise.all([assert.rejects(cluster.ranges(2).releaseAll(QUEUE, 'a'), /no reachable leader/), cluster.clock.pass(11_000)])
  assert.match(cluster.lines.join(), /no reachable leader/)
  cluster.elect(1)
  assert.deepEqual(await world.acquire('b', 1), ['0/2'])
})
