// SPDX-License-Identifier: Apache-2.0
// The shutdown of a broker-only node whose leave is not confirmed. Raft's own timeouts grow with its timers, but the deadline does not.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MetaCluster } from '../meta-cluster.ts'

const settings = ['engine.stripes=1', 'meta.heartbeat_interval=500ms', 'meta.election_timeout=5s']

test('a broker with slow Raft timers stops cleanly although its leave is not confirmed', async (context) => {
  const cluster = await MetaCluster.startLayout(context, { founders: ['meta,engine'], brokers: 1 }, { settings })
  const broker = cluster.brokers[0] ?? assert.fail()
  const { pid } = cluster.process(1)
  process.kill(pid, 'SIGSTOP')
  const code = await broker.stop().finally(() => process.kill(pid, 'SIGCONT'))
  assert.match(broker.stderr, /could not leave the cluster/)
  assert.equal(code, 0, broker.stderr)
})
