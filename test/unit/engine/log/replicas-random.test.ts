// SPDX-License-Identifier: Apache-2.0
// Random histories of a replicated log: retries, partitions, kills, power losses, truncation and a joining node. In the end all replicas
// must agree, and hold every acknowledged record once and in order.
// Full tier only: it runs long random histories.
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { settled } from '../engine-node.ts'
import { type Replica, type StoredType, StripeCluster } from './stripe-cluster.ts'
import { TestLane, TestProducer } from './test-producer.ts'
import { TestWriter } from './test-writer.ts'

const STEPS = 120
const SEEDS = Number(process.env['SEEDS'] ?? 6)
const FIRST_SEED = Number(process.env['SEED'] ?? 1)

/** `producerCount`: producers of packed records beside the writers. */
async function live(storage: StoredType, seed: number, producerCount: number): Promise<void> {
  const cluster = new StripeCluster(storage, seed)
  const { random } = cluster
  for (const id of [1, 2, 3]) cluster.begin(id, random.range(0, 5000))
  await cluster.led()
  const writers = [1, 2, 3].map((node) => new TestWriter(node))
  const producers = Array.from({ length: producerCount }, (_, at) => new TestProducer(at + 1))
  const lanes = [11, 12].map((node) => new TestLane(node))
  let epoch = 0
  let down: Replica | undefined
  const steps: readonly (readonly [weight: number, step: () => Promise<void> | void])[] = [
    [60, () => writers[random.range(0, 2)]?.append(cluster)],
    [4, () => writers[random.range(0, 2)]?.giveUp()],
    [15, () => releaseNewest(cluster, random.range(1, 3), ++epoch + random.range(0, 3))],
    [2, () => cluster.wire.isolate(random.range(1, 3))],
    [6, () => cutOffLeader(cluster, writers)],
    [4, () => cluster.wire.heal()],
    [3, () => void cluster.leader?.group.transferLeadership(random.range(1, 3)).catch(() => {})],
    [
      6,
      async () => {
        const replica = cluster.replicas.get(random.range(1, 3))
        if (replica?.hasStarted) await Promise.race([replica.retain(20_000), cluster.pass(300)])
      },
    ],
    [
      4,
      () => {
        if (down !== undefined) return
        down = cluster.stop(random.range(1, 3))
        writers[down.id - 1]?.restart()
      },
    ],
    [
      8,
      () => {
        if (down !== undefined) cluster.restart(down, random.chance(0.5))
        down = undefined
      },
    ],
  ]
  const weights = steps.reduce((sum, [weight]) => sum + weight, 0)
  for (let count = 0; count < STEPS; count++) {
    let draw = random.range(0, weights - 1)
    const step = steps.find(([weight]) => {
      draw -= weight
      return draw < 0
    })
    await step?.[1]()
    for (const writer of writers) writer.send(cluster)
    for (const producer of producers) producer.produce(cluster)
    produce(cluster, producers, lanes)
    if (random.chance(0.6)) await cluster.pass()
  }
  cluster.wire.heal()
  if (down !== undefined) cluster.restart(down, false)
  const leader = await cluster.led()
  cluster.begin(4)
  await joined(cluster, leader)
  await cluster.until(() => {
    for (const writer of writers) writer.send(cluster)
    produce(cluster, producers, lanes)
    return [...writers, ...producers].every(({ isIdle }) => isIdle) && lanes.every(({ lane }) => lane.isEmpty)
  }, 'every batch is answered')
  await cluster.agreed()
  await verifyRecovery(cluster, writers, producers)
}

/** Releases from ever newer connections, and sometimes from a superseded one. */
function releaseNewest({ leader }: StripeCluster, publisher: number, epoch: number): void {
  const sequence = leader?.stripe.machine.tables.sequences.committed(publisher, leader.stripe.machine.end).at(-1)
  if (sequence !== undefined) void leader?.stripe.release(publisher, sequence, epoch).catch(() => {})
}

/** Each lane sends to any replica that believes it is the leader. A partitioned one has a stale producer table. */
function produce(cluster: StripeCluster, producers: readonly TestProducer[], lanes: readonly TestLane[]): void {
  const leading = [...cluster.replicas.values()].filter(({ stripe }) => stripe.leading)
  for (const [at, lane] of lanes.entries()) lane.direct(leading[at % leading.length])
  for (const producer of producers) producer.send(cluster, lanes)
}

/** Partitions the leader while batches are in flight, so followers may have batches that it cannot acknowledge. */
async function cutOffLeader(cluster: StripeCluster, writers: readonly TestWriter[]): Promise<void> {
  for (const writer of writers) {
    writer.append(cluster)
    writer.send(cluster)
  }
  for (let turns = cluster.random.range(0, 5); turns > 0; turns--) await settled()
  if (cluster.leader !== undefined) cluster.wire.isolate(cluster.leader.id)
}

async function joined(cluster: StripeCluster, leader: Replica): Promise<void> {
  let isOver = false
  const join = (): void =>
    void (cluster.leader ?? leader).group.changeMembers([{ kind: 'addLearner', node: 4 }]).then(
      () => {
        isOver = true
      },
      () => {},
    )
  for (let tick = 0; !isOver; tick++) {
    assert.ok(tick < 600, `node 4 has not joined: ${cluster.describe()}`)
    if (tick % 20 === 0) join()
    await cluster.pass()
  }
}

async function verifyRecovery(cluster: StripeCluster, writers: readonly TestWriter[], producers: readonly TestProducer[]): Promise<void> {
  const replicas = [...cluster.replicas.values()]
  const byPosition = new Map<number, string>()
  for (const { id, stripe, reported } of replicas) {
    const { machine } = stripe
    const lines = await (cluster.replica(id) as Replica).records()
    for (const line of lines) {
      const position = Number(line.split(' ')[0])
      assert.equal(byPosition.get(position) ?? line, line, `node ${id} has the same record at ${position}`)
      byPosition.set(position, line)
    }
    assert.equal(
      lines.length,
      machine.end - machine.start,
      `node ${id} has a record at each position from ${machine.start} to ${machine.end}`,
    )
    reported.reduce((to, { from, to: next }, at) => {
      assert.ok(at === 0 || from === to, `the ranges reported to node ${id} have no gap`)
      return next
    }, 0)
  }
  const [first, ...others] = replicas.map(({ stripe: { machine } }) => ({
    end: machine.end,
    writers: machine.tables.writers.all(),
    producers: machine.tables.producers.all(),
    sequences: [1, 2, 3].map((node) =>
      machine.tables.sequences
        .committed(node, machine.end)
        .map((sequence) => [sequence, machine.tables.sequences.position(node, sequence)]),
    ),
  }))
  for (const other of others) assert.deepEqual(other, first)
  const payloads = [...byPosition.values()].map((line) => line.split(' ')[2])
  assert.equal(new Set(payloads).size, payloads.length, 'nothing is stored twice')
  const kept = Math.min(...replicas.map(({ stripe }) => stripe.machine.start))
  for (const { id, all } of producers)
    for (const [index, { base = -1, values, firstSequence }] of all.entries()) {
      assert.ok(base > (all[index - 1]?.base ?? -1), `the batches of producer ${id} are in their order`)
      for (const [at, value] of values.entries())
        if (base + at >= kept)
          assert.equal(byPosition.get(base + at)?.split(' ')[2], value, `message ${firstSequence + at} of producer ${id}`)
    }
  for (const { node, all } of writers) {
    let before = -1
    for (const { number, payloads: sent, base, isAbandoned } of all) {
      if (base === undefined) {
        assert.ok(isAbandoned, `batch ${number} of node ${node} is answered`)
        continue
      }
      assert.ok(base > before, `the batches of node ${node} are in their order`)
      before = base
      for (const [at, payload] of sent.entries())
        if (base + at >= kept)
          assert.equal(byPosition.get(base + at)?.split(' ')[2], payload, `record ${at} of batch ${number} of node ${node}`)
    }
  }
}

for (const storage of ['rocksdb', 'segment'] as const)
  describe(`random histories of a replicated log of type ${storage}`, () => {
    for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) test(`seed ${seed}`, () => live(storage, seed, 0))
    for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS / 2; seed++) test(`seed ${seed}, with producers`, () => live(storage, seed, 2))
  })
