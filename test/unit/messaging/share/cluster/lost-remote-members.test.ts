// SPDX-License-Identifier: Apache-2.0
// A node dies after reporting a member to the owner of a shared subscription, but before the member has joined.

import assert from 'node:assert/strict'
import { suite, type TestContext, test } from 'node:test'
import type { ClusterGroup } from '../../../../../src/messaging/share/cluster/cluster-group.ts'
import type { HeldRecord } from '../../../../../src/messaging/share/held-record.ts'
import { until } from '../../../../cluster/eventually.ts'
import { client } from '../../../meta/meta-node.ts'
import { LOG, ShareCluster, type ShareNode, TestMember } from './share-cluster.ts'

const NAME = '$share/g/t'
const SHARED = { name: NAME, group: 'g', filter: 't' }
const PERSISTENT_MEMBER = 'keeper'
const SAVED: HeldRecord = { log: LOG, position: 0, qos: 2 }
const UNSAVED: HeldRecord = { log: LOG, position: 1, qos: 2 }

function close({ shares }: ShareNode, group: ClusterGroup, member: TestMember): void {
  group.hold(member.uid, member.holds(group.number))
  group.markOffline(member.uid, member.qos)
  shares.left(member.uid, PERSISTENT_MEMBER, new Set([group]))
}

/** Reconnects the client with its saved session state and no capacity for new messages. */
async function reconnect(node: ShareNode, uid: number): Promise<TestMember> {
  const member = new TestMember(uid, { epoch: 1_000, qos: 2, persistent: true })
  member.node = node
  member.hasRoom = false
  const group = await node.shares.pin(SHARED)
  assert.ok(group)
  await node.shares.recall(group, member)
  member.restore(group.number, [SAVED])
  group.addMember(member, member.target)
  for (const returned of node.shares.returned(uid)) returned.takeHeld(uid)
  node.shares.unpin(group, true, member)
  return member
}

/** A member on node 2 holds two messages when node 1 dies. Node 3 becomes the owner; node 2 answers it and then hangs. */
async function takeOver(t: TestContext, { persistent = true, isClosed = false, isCursorSaved = true } = {}) {
  const cluster = await ShareCluster.start(3)
  t.after(() => cluster.stop())
  const [owner, remote, successor] = [cluster.node(1), cluster.node(2), cluster.node(3)]
  await owner.shares.pin(SHARED)
  const uid = persistent ? await cluster.storeMember(PERSISTENT_MEMBER, NAME) : 999
  const member = new TestMember(uid, { epoch: persistent ? await cluster.epochOf(PERSISTENT_MEMBER) : 1, qos: 2, persistent })
  member.autoAck = false
  const group = (await remote.join(NAME, member)) as ClusterGroup
  await group.save()
  if (!isCursorSaved) owner.failingSaves = Number.POSITIVE_INFINITY
  cluster.publish(2, 2)
  await until(() => member.got.length === 2)
  if (isCursorSaved) await group.save()
  t.mock.method(remote.shares, 'dispatcherLost', () => undefined)
  cluster.kill(owner.id)
  cluster.fence(owner.id)
  await until(() => group.dispatcher === undefined)
  if (isClosed) close(remote, group, member)
  const other = new TestMember(1_000, { qos: 2 })
  await successor.join(NAME, other)
  await until(() => successor.own.named(NAME)?.progress()[0]?.next === 2)
  const killRemote = (): void => {
    cluster.kill(remote.id)
    cluster.fence(remote.id)
  }
  /** Requeued messages are dispatched before a new message. */
  const gotOfTheTwo = async (): Promise<readonly number[]> => {
    cluster.publish(1, 2)
    await until(() => other.got.includes(2))
    return other.got.slice(0, -1)
  }
  return { successor, uid, killRemote, gotOfTheTwo }
}

suite('a node that dies before its member has joined', { timeout: 120_000 }, () => {
  for (const [how, options] of [
    ['a connected member', {}],
    ['a member that has just left', { isClosed: true }],
    ['a member, beyond the saved place of the group', { isCursorSaved: false }],
  ] as const) {
    test(`after failover only the unsaved QoS 2 message is requeued, once its client reconnects: ${how}`, async (t) => {
      const { successor, uid, killRemote, gotOfTheTwo } = await takeOver(t, options)
      killRemote()
      await reconnect(successor, uid)
      assert.deepEqual(await gotOfTheTwo(), [UNSAVED.position])
    })

    test(`after failover only the unsaved QoS 2 message is requeued, if its client reconnects before fencing: ${how}`, async (t) => {
      const { successor, uid, killRemote, gotOfTheTwo } = await takeOver(t, options)
      const back = await reconnect(successor, uid)
      back.finish()
      killRemote()
      assert.deepEqual(await gotOfTheTwo(), [UNSAVED.position])
    })
  }

  test('after failover the QoS 2 messages of a non-persistent member are not redelivered', async (t) => {
    const { killRemote, gotOfTheTwo } = await takeOver(t, { persistent: false })
    killRemote()
    assert.deepEqual(await gotOfTheTwo(), [])
  })

  for (const isFencedFirst of [true, false])
    test(`after failover the QoS 2 messages are dropped with a session that ends ${isFencedFirst ? 'after' : 'before'} the fence`, async (t) => {
      const { successor, uid, killRemote, gotOfTheTwo } = await takeOver(t)
      if (isFencedFirst) killRemote()
      successor.shares.ended([uid])
      if (!isFencedFirst) killRemote()
      assert.deepEqual(await gotOfTheTwo(), [])
      assert.deepEqual(successor.own.named(NAME)?.progress()[0]?.open, [])
    })

  test('after a recall that found nothing the group ends with the session of its last member', async (t) => {
    const cluster = await ShareCluster.start(3)
    t.after(() => cluster.stop())
    const owner = cluster.node(1)
    const member = new TestMember(await cluster.storeMember(PERSISTENT_MEMBER, NAME), { persistent: true })
    close(owner, (await owner.join(NAME, member)) as ClusterGroup, member)
    const group = await cluster.node(2).shares.pin(SHARED)
    assert.ok(group)
    await group.recall({ uid: member.uid, epoch: 2 })
    cluster.kill(2)
    cluster.fence(2)
    await new Promise(setImmediate)
    assert.equal(owner.own.named(NAME)?.memberCount, 1)

    await cluster.meta.service.defaultTenant.endSession(client(PERSISTENT_MEMBER), member.uid, await cluster.epochOf(PERSISTENT_MEMBER))
    await cluster.meta.idle()
    assert.equal(owner.own.size, 0)
  })
})

test("D-529 a fenced broker's failover report is ignored: a QoS 2 message in its stored session is not redelivered", async (t) => {
  const cluster = await ShareCluster.start(3)
  t.after(() => cluster.stop())
  const [owner, remote, successor] = [cluster.node(1), cluster.node(2), cluster.node(3)]
  await owner.shares.pin(SHARED)
  const uid = await cluster.storeMember(PERSISTENT_MEMBER, NAME)
  const member = new TestMember(uid, { epoch: await cluster.epochOf(PERSISTENT_MEMBER), qos: 2, persistent: true })
  member.autoAck = false
  const group = (await remote.join(NAME, member)) as ClusterGroup
  cluster.publish(1, 2)
  await until(() => member.got.length === 1)
  await group.save()
  const inFlight = [{ position: 0, packetId: 1, order: 0, qos: 2, released: false, share: group.uid }] as const
  await cluster.meta.service.defaultTenant.saveCursors([{ uid, epoch: member.epoch, cursors: [{ log: LOG, next: 0, seen: 0, inFlight }] }])
  // The message was saved and not sent yet, so the session withdraws it when the group is lost.
  member.restore(group.number, [])
  t.mock.method(remote.shares, 'dispatcherLost', () => undefined)
  cluster.kill(owner.id)
  for (const { id } of [owner, remote]) cluster.fence(id)

  const other = new TestMember(1_000, { qos: 2 })
  await successor.join(NAME, other)
  cluster.publish(1, 2)
  await until(() => other.got.includes(1))
  assert.deepEqual(other.got, [1])
})
