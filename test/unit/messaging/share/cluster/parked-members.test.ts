// SPDX-License-Identifier: Apache-2.0
// Idle offline members leave their owner's memory, and still keep the group and its backlog.
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { must } from '#base/assert'
import { EXPIRY_NEVER } from '#contract/record/session'
import type { ClusterGroup } from '../../../../../src/messaging/share/cluster/cluster-group.ts'
import { PARK_AFTER_MS } from '../../../../../src/messaging/share/member-parking.ts'
import { TenantClient } from '../../../../../src/meta/service/tenant/tenant-client.ts'
import { until } from '../../../../cluster/eventually.ts'
import { client, NOW_MS, opening } from '../../../meta/meta-node.ts'
import { LOG, ShareCluster, TestMember } from './share-cluster.ts'

const NAME = '$share/g/t'
const KEY = client('device')

/** Node 1 owns the group. Its only member is connected to node `at` and acknowledges nothing. */
async function start(t: TestContext, at = 1) {
  const cluster = await ShareCluster.start(3, { sharedRedeliveryAfter: Number.POSITIVE_INFINITY })
  t.after(() => cluster.stop())
  const { service } = cluster.meta
  if (at !== 1) await cluster.node(1).shares.pin({ name: NAME, group: 'g', filter: 't' })
  const uid = await cluster.storeMember(KEY.clientId, NAME)
  const epoch = await cluster.epochOf(KEY.clientId)
  const member = new TestMember(uid, { epoch, qos: 2, persistent: true })
  member.autoAck = false
  const group = (await cluster.node(at).join(NAME, member)) as ClusterGroup
  await group.save()
  const closeSession = () =>
    service.defaultTenant.closeSession({ ...KEY, epoch, nowMs: NOW_MS, expirySeconds: EXPIRY_NEVER, keepWill: false })
  const passDelay = async (): Promise<void> => {
    for (let round = 0; round < 2; round++) {
      cluster.clock.pass(PARK_AFTER_MS)
      await cluster.meta.idle()
    }
  }
  const goOffline = async (): Promise<void> => {
    group.hold(uid, member.holds(group.number))
    group.markOffline(uid, member.qos)
    cluster.node(at).shares.left(uid, KEY.clientId, new Set([group]))
    await closeSession()
    await passDelay()
  }
  const receiveOne = async (qos: number): Promise<void> => {
    cluster.publish(1, qos)
    await until(() => member.got.length === 1)
  }
  /** The earlier positions that a new member receives. */
  const backlogAt = async (node: number): Promise<readonly number[]> => {
    const other = new TestMember(1_000, { qos: 2 })
    await cluster.node(node).join(NAME, other)
    const marker = cluster.log.end
    cluster.publish(1)
    await until(() => other.got.includes(marker))
    return other.got.slice(0, -1)
  }
  return { cluster, service, owner: cluster.node(1).own, uid, epoch, group, closeSession, passDelay, goOffline, receiveOne, backlogAt }
}

test('a parked member keeps the backlog through a failover, and neither owner has it in memory', async (t) => {
  const { cluster, owner, goOffline, backlogAt } = await start(t)
  await goOffline()
  assert.deepEqual([owner.offlineMembers.size, owner.named(NAME)?.memberCount, owner.named(NAME)?.offlineCount], [0, 0, 1])
  cluster.publish(3)
  cluster.kill(1)
  cluster.fence(1)
  assert.deepEqual(await backlogAt(2), [0, 1, 2])
  assert.equal(cluster.node(2).own.offlineMembers.size, 0)
})

test('the group survives while its parked member is reopened and has not rejoined', async (t) => {
  const { cluster, service, goOffline, passDelay, backlogAt } = await start(t)
  await goOffline()
  cluster.publish(2)
  await service.defaultTenant.openSession(opening(KEY.clientId))
  await passDelay()
  assert.deepEqual(await backlogAt(2), [0, 1])
})

test('the group ends with its last parked member', async (t) => {
  const { service, owner, uid, epoch, goOffline, passDelay } = await start(t)
  await goOffline()
  await service.defaultTenant.endSession(KEY, uid, epoch)
  await passDelay()
  assert.equal(owner.size, 0)
})

test('parked members are not counted again while only other sessions change', async (t) => {
  const { service, goOffline, passDelay } = await start(t)
  await goOffline()
  const counts = t.mock.method(TenantClient.prototype, 'sharedMemberCounts')
  await service.defaultTenant.openSession(opening('other'))
  await passDelay()
  assert.equal(counts.mock.callCount(), 0)
})

for (const node of [1, 2])
  test(`a subscriber on node ${node} gets no backlog right after the last parked member has ended`, async (t) => {
    const { cluster, service, uid, epoch, goOffline, backlogAt } = await start(t)
    await goOffline()
    cluster.publish(2)
    await service.defaultTenant.endSession(KEY, uid, epoch)
    assert.deepEqual(await backlogAt(node), [])
  })

for (const qos of [1, 2] as const)
  test(`a member keeps its unacknowledged QoS ${qos} message and is not parked`, async (t) => {
    const { service, uid, epoch, group, goOffline, receiveOne, backlogAt } = await start(t)
    await receiveOne(qos)
    const inFlight = [{ position: 0, packetId: 1, order: 0, qos, released: false, share: must(group.recordUid, 'the group is stored') }]
    await service.defaultTenant.saveCursors([{ uid, epoch, cursors: [{ log: LOG, next: 0, seen: 0, inFlight }] }])
    await goOffline()
    assert.equal((await service.defaultTenant.sharedMembers(undefined, 10)).length, 1)
    assert.deepEqual(await backlogAt(1), [])
  })

test('parking requeues a QoS 2 message that the session never saved', async (t) => {
  const { goOffline, receiveOne, backlogAt } = await start(t)
  await receiveOne(2)
  await goOffline()
  assert.deepEqual(await backlogAt(1), [0])
})

test('a new owner ignores the QoS 2 message that a stalled node reports for a parked member', async (t) => {
  const { cluster, service, uid, closeSession, receiveOne, backlogAt } = await start(t, 2)
  await receiveOne(2)
  t.mock.method(cluster.node(2).shares, 'dispatcherLost', () => undefined)
  await closeSession()
  assert.equal(await service.defaultTenant.parkSharedMember(KEY, uid, [NAME]), 'parked')
  cluster.kill(1)
  cluster.fence(1)
  assert.deepEqual(await backlogAt(3), [0])
})
