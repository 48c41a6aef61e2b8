// SPDX-License-Identifier: Apache-2.0
// Random transactions on a replicated log, compared with a model on replicas that lose power, install a snapshot or backfill.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { AppendOutcome } from '#contract/client/engine-client'
import type { MarkerBuilder } from '../../../../../src/engine/log/transaction/transaction-writer.ts'
import { packedBatch } from '../../packed-samples.ts'
import { fill, order, runUntilDone } from '../replica-moves.ts'
import { StripeCluster } from '../stripe-cluster.ts'

const buildMarker: MarkerBuilder = ({ producer, epoch, isCommit }) =>
  packedBatch('t', ['=marker'], { producer, producerEpoch: epoch, transaction: isCommit ? 'commit' : 'abort' })

class Workload {
  readonly #cluster: StripeCluster
  readonly #open = new Map<number, { readonly epoch: number; readonly positions: number[] }>()
  readonly #committed: number[] = []
  #epoch = 0

  constructor(cluster: StripeCluster) {
    this.#cluster = cluster
  }

  async run(steps: number): Promise<void> {
    const cluster = this.#cluster
    for (let left = steps; left > 0; left--) {
      const { stripe } = await cluster.led()
      const producer = cluster.random.range(1, 3)
      const open = this.#open.get(producer)
      const owner = { producer, epoch: open?.epoch ?? ++this.#epoch, coordinatorEpoch: 0 }
      if (open === undefined) {
        assert.equal(await runUntilDone(cluster, stripe.transactions.begin(owner, buildMarker)), 'done')
        this.#open.set(producer, { epoch: owner.epoch, positions: [] })
      } else if (open.positions.length < cluster.random.range(1, 3)) {
        const batch = packedBatch('t', ['=v'], {
          producer,
          producerEpoch: open.epoch,
          firstSequence: open.positions.length,
          transaction: 'data',
        })
        const outcome = await runUntilDone(cluster, new Promise<AppendOutcome>((resolve) => stripe.append(batch, resolve)))
        assert.equal(outcome.kind, 'appended')
        open.positions.push(outcome.basePosition)
      } else {
        const isCommit = cluster.random.range(1, 100) <= 40
        assert.equal(await runUntilDone(cluster, stripe.transactions.end({ ...owner, isCommit }, buildMarker)), 'done')
        if (isCommit) this.#committed.push(...open.positions)
        this.#open.delete(producer)
      }
    }
  }

  async verify(): Promise<void> {
    await this.#cluster.agreed()
    for (const replica of this.#cluster.replicas.values()) {
      const { start, end, stableEnd } = replica.stripe.machine
      assert.equal(stableEnd, Math.min(end, ...[...this.#open.values()].flatMap(({ positions }) => positions)))
      const visible = this.#committed.filter((position) => position >= start && position < stableEnd).sort((a, b) => a - b)
      assert.ok(visible.length > 0)
      assert.deepEqual(
        await replica.records(),
        visible.map((position) => `${position} t v`),
      )
    }
  }
}

test('all replicas show exactly the committed records', async () => {
  const cluster = new StripeCluster('segment', 1)
  const workload = new Workload(cluster)
  for (const id of [1, 2, 3]) cluster.begin(id)
  await workload.run(50)
  cluster.restart(cluster.stop((await cluster.led()).id), true)
  await workload.run(70)
  await workload.verify()

  const leader = await cluster.led()
  await runUntilDone(cluster, leader.retain(Math.floor((leader.stripe.machine.stored?.writer.storedBytes ?? 0) / 2)))
  await order(cluster, 'partial')
  for (const node of [4, 5]) {
    cluster.begin(node)
    await runUntilDone(cluster, leader.group.changeMembers([{ kind: 'addLearner', node }]))
  }
  await workload.run(15)
  await order(cluster, 'backfilling')
  await cluster.agreed()
  await fill(cluster, cluster.replica(4))
  await workload.verify()
  assert.equal(cluster.replica(5).reported[0]?.how, 'skipped', 'the replica replayed entries over the tables of a snapshot')
})
