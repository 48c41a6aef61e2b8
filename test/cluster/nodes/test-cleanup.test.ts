// SPDX-License-Identifier: Apache-2.0
// A failed test must end its file, although its other branches are still restarting nodes and retrying.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MetaCluster } from '../meta-cluster.ts'
import { chooseListeners, ProtocolTraffic } from '../protocol-traffic.ts'

test('after its cleanup, a test starts no node, and its commands and clients give up', async () => {
  const hooks: (() => Promise<void> | void)[] = []
  const scope = { after: (hook: () => Promise<void> | void) => void hooks.push(hook) }
  const cluster = await MetaCluster.plan(scope)
  const broker = { ...(await chooseListeners()), process: await cluster.spawn(1) }
  const waiting = cluster.ctl('wait')
  const sending = assert.rejects(new ProtocolTraffic(scope, 'late', () => [broker]).progress(), /the test has ended/)
  await new Promise(setImmediate)
  for (const hook of hooks) await hook()
  await assert.rejects(cluster.spawn(2), /the test has ended/)
  await sending
  assert.equal((await waiting).code, 'SIGKILL')
})
