// SPDX-License-Identifier: Apache-2.0
// Helpers that switch a test replica between full and partial, and backfill it.
import assert from 'node:assert/strict'
import { positionAt } from '../../../../src/engine/log/read/time-index.ts'
import { Backfill, type FullReplica, readForCopy } from '../../../../src/engine/log/replica/backfill.ts'
import { GROUP, type Replica, type StripeCluster } from './stripe-cluster.ts'

export async function order(cluster: StripeCluster, mode: 'partial' | 'backfilling', node = 4): Promise<void> {
  const leader = await cluster.led()
  let isDone = false
  void leader.stripe.setReplicaMode(node, mode).then(() => {
    isDone = true
  })
  await cluster.until(() => isDone, 'the order is committed')
}

/** The source is the current leader, unless one is given. */
export async function fill(cluster: StripeCluster, replica: Replica, pageBytes = 2500, source?: Replica): Promise<void> {
  const { machine } = replica.stripe
  if (machine.entries !== undefined) await runUntilDone(cluster, replica.host.locations.move(GROUP, 'retained'))
  const sourceMachine = async () => (source ?? (await cluster.led())).stripe.machine
  const others: FullReplica = {
    readAll: async (_log, from, bytesMax) => readForCopy(await sourceMachine(), from, Math.min(bytesMax, pageBytes), async () => {}),
    positionAt: async (_log, timeMs) => positionAt(await sourceMachine(), timeMs),
  }
  const filling = new Backfill(machine)
  for (let steps = 0; ; steps++) {
    assert.ok(steps < 200, 'filling comes to an end')
    const { own } = machine.tables.replicaModes
    assert.ok(own)
    const step = await runUntilDone(cluster, filling.step(others))
    if (step !== 'full') continue
    await runUntilDone(cluster, replica.stripe.completeBackfill(own))
    return
  }
}

/** Time passes until `work` is done. */
export async function runUntilDone<Result>(cluster: StripeCluster, work: Promise<Result>): Promise<Result> {
  let isOver = false
  const over = work.finally(() => {
    isOver = true
  })
  over.catch(() => {})
  await cluster.until(() => isOver, 'the work is done')
  return await over
}
