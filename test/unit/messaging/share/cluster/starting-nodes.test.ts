// SPDX-License-Identifier: Apache-2.0
// Nodes that are asked about a shared subscription which they do not dispatch.
import assert from 'node:assert/strict'
import { suite, type TestContext, test } from 'node:test'
import { holdingsHandler } from '../../../../../src/messaging/share/cluster/share-recovery.ts'
import { until } from '../../../../cluster/eventually.ts'
import { ShareCluster, ShareNode, TestMember } from './share-cluster.ts'

const NAME = '$share/g/t'

/** The group's record names node 1, which is alive but knows nothing of the group. */
async function withStaleRecord(t: TestContext): Promise<{ readonly cluster: ShareCluster; readonly named: ShareNode }> {
  const cluster = await ShareCluster.start(2)
  const former = cluster.node(1)
  t.after(() => {
    void former.shares.stop()
    cluster.stop()
  })
  await former.join(NAME, new TestMember(1))
  cluster.kill(1)
  const named = new ShareNode(cluster, 1, {})
  cluster.nodes.set(1, named)
  return { cluster, named }
}

async function assertServed(cluster: ShareCluster, member: TestMember): Promise<void> {
  cluster.publish(1)
  await until(() => member.got.length > 0)
  assert.deepEqual(member.got, [0])
}

suite('a node that does not dispatch a shared subscription', { timeout: 10_000 }, () => {
  test('releases a record that names it, so that clients of other nodes can subscribe', async (t) => {
    const { cluster, named } = await withStaleRecord(t)
    await named.shares.start()
    const member = new TestMember(2)
    await cluster.node(2).join(NAME, member)
    await assertServed(cluster, member)
  })

  test('refuses joins while it has not registered, and releases the record afterwards', async (t) => {
    const { cluster, named } = await withStaleRecord(t)
    named.isRegistered = false
    const lookups = t.mock.method(named.own, 'named')
    const member = new TestMember(2)
    const joined = cluster.node(2).join(NAME, member)
    await until(() => lookups.mock.callCount() > 6)
    named.isRegistered = true
    await named.shares.start()
    await joined
    await assertServed(cluster, member)
  })

  test('reports no holdings to a new owner while it has not registered', async () => {
    const report = holdingsHandler(
      () => assert.fail('the node has no incarnation'),
      () => undefined,
    )
    const reply = await report(Buffer.from(JSON.stringify([NAME])), { nodeId: 2, bootEpoch: 1 })
    assert.deepEqual(JSON.parse(reply.toString()).groups, {})
  })
})
