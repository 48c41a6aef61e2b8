// SPDX-License-Identifier: Apache-2.0
// The leader may drop a leaving broker before that broker has seen its last commit. Raft's timeouts grow with its timers, but the
// deadline of a shutdown does not.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MetaCluster } from '../meta-cluster.ts'

/** Several brokers leave together, because only some lose the race. */
const BROKERS = 4
const ROUNDS = 3
const settings = ['engine.stripes=1', 'meta.heartbeat_interval=500ms', 'meta.election_timeout=5s']

test('brokers with slow Raft timers stop cleanly, whether or not their leave is confirmed', async (context) => {
  const cluster = await MetaCluster.startLayout(context, { founders: ['meta,engine', 'meta,engine', 'meta,engine'] }, { settings })
  let unconfirmed = 0
  const startAndStop = async (name: string): Promise<void> => {
    const broker = await cluster.spawnBroker(name, { settings })
    await broker.untilReady()
    assert.equal(await broker.stop(), 0, broker.stderr)
    if (broker.stderr.includes('could not leave the cluster')) unconfirmed++
  }
  for (let round = 0; round < ROUNDS; round++)
    await Promise.all(Array.from({ length: BROKERS }, (_, at) => startAndStop(`broker-${round}-${at}`)))
  context.diagnostic(`${unconfirmed} of ${BROKERS * ROUNDS} leaves were not confirmed`)
})
