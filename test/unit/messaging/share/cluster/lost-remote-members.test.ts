// SPDX-License-Identifier: Apache-2.0
// A node dies after it has told the broker that hands a shared group out of a member, and before that member has its seat.

import assert from 'node:assert/strict'
import { suite, type TestContext, test } from 'node:test'
import type { ClusterGroup } from '../../../../../src/messaging/share/cluster/cluster-group.ts'
import type { HeldRecord } from '../../../../../src/messaging/share/held-record.ts'
import { until } from '../../../../cluster/eventually.ts'
import { client } from '../../../meta/meta-node.ts'
import { LOG, ShareCluster, type ShareNode, TestMember } from './share-cluster.ts'

const NAME = '$share/g/t'
const SHARED = { name: NAME, group: 'g', filter: 't' }
const KEEPER = 'keeper'
const SAVED: HeldRecord = { log: LOG, position: 0, qos: 2 }
const UNSAVED: HeldRecord = { log: LOG, position: 1, qos: 2 }

function close({ shares }: ShareNode, group: ClusterGroup, member: TestMember): void {
  group.hold(member.uid, member.holds(group.number))
  group.markOffline(member.uid, member.qos)
  shares.left(member.uid, KEEPER, new Set([group]))
}

/** The client is back with what its session has saved, and takes nothing new. */
async function comeBack(node: ShareNode, uid: number): Promise<TestMember> {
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

/** A member on node 2 has two messages when node 1 dies. Node 3 takes over: node 2 answers it, and does nothing more. */
async function takeOver(t: TestContext, { persistent = true, isClosed = false, isPlaceSaved = true } = {}) {
  const cluster = await ShareCluster.start(3)
  t.after(() => cluster.stop())
  const [owner, guest, heir] = [cluster.node(1), cluster.node(2), cluster.node(3)]
  await owner.shares.pin(SHARED)
  const uid = persistent ? await cluster.storeMember(KEEPER, NAME) : 999
  const member = new TestMember(uid, { epoch: persistent ? await cluster.epochOf(KEEPER) : 1, qos: 2, persistent })
  member.isQuick = false
  const group = (await guest.join(NAME, member)) as ClusterGroup
  await group.save()
  if (!isPlaceSaved) owner.failingSaves = Number.POSITIVE_INFINITY
  cluster.publish(2, 2)
  await until(() => member.got.length === 2)
  if (isPlaceSaved) await group.save()
  t.mock.method(guest.shares, 'dispatcherLost', () => undefined)
  cluster.kill(owner.id)
  cluster.fence(owner.id)
  await until(() => group.dispatcher === undefined)
  if (isClosed) close(guest, group, member)
  const other = new TestMember(1_000, { qos: 2 })
  await heir.join(NAME, other)
  await until(() => heir.own.named(NAME)?.progress()[0]?.next === 2)
  const killGuest = (): void => {
    cluster.kill(guest.id)
    cluster.fence(guest.id)
  }
  /** What has come back to the group is handed out before a new message. */
  const gotOfTheTwo = async (): Promise<readonly number[]> => {
    cluster.publish(1, 2)
    await until(() => other.got.includes(2))
    return other.got.slice(0, -1)
  }
  return { heir, uid, killGuest, gotOfTheTwo }
}

suite('a node that dies before its member has a seat', { timeout: 120_000 }, () => {
  for (const [how, options] of [
    ['a connected member', {}],
    ['a member that has just left', { isClosed: true }],
    ['a member, beyond the saved place of the group', { isPlaceSaved: false }],
  ] as const) {
    test(`after a takeover only the unsaved QoS 2 message goes to others, once its client is back: ${how}`, async (t) => {
      const { heir, uid, killGuest, gotOfTheTwo } = await takeOver(t, options)
      killGuest()
      await comeBack(heir, uid)
      assert.deepEqual(await gotOfTheTwo(), [UNSAVED.position])
    })

    test(`after a takeover only the unsaved QoS 2 message goes to others, when its client is back before the fence: ${how}`, async (t) => {
      const { heir, uid, killGuest, gotOfTheTwo } = await takeOver(t, options)
      const back = await comeBack(heir, uid)
      back.finish()
      killGuest()
      assert.deepEqual(await gotOfTheTwo(), [UNSAVED.position])
    })
  }

  test('after a takeover the QoS 2 messages of a member without a lasting session go to nobody', async (t) => {
    const { killGuest, gotOfTheTwo } = await takeOver(t, { persistent: false })
    killGuest()
    assert.deepEqual(await gotOfTheTwo(), [])
  })

  for (const isFencedFirst of [true, false])
    test(`after a takeover the QoS 2 messages end with a session that ends ${isFencedFirst ? 'after' : 'before'} the fence`, async (t) => {
      const { heir, uid, killGuest, gotOfTheTwo } = await takeOver(t)
      if (isFencedFirst) killGuest()
      heir.shares.ended([uid])
      if (!isFencedFirst) killGuest()
      assert.deepEqual(await gotOfTheTwo(), [])
      assert.deepEqual(heir.own.named(NAME)?.progress()[0]?.open, [])
    })

  test('after a recall that found nothing the group ends with the session of its last member', async (t) => {
    const cluster = await ShareCluster.start(3)
    t.after(() => cluster.stop())
    const owner = cluster.node(1)
    const member = new TestMember(await cluster.storeMember(KEEPER, NAME), { persistent: true })
    close(owner, (await owner.join(NAME, member)) as ClusterGroup, member)
    const group = await cluster.node(2).shares.pin(SHARED)
    assert.ok(group)
    await group.recall({ uid: member.uid, epoch: 2 })
    cluster.kill(2)
    cluster.fence(2)
    await new Promise(setImmediate)
    assert.equal(owner.own.named(NAME)?.memberCount, 1)

    await cluster.meta.service.endSession(client(KEEPER), member.uid, await cluster.epochOf(KEEPER))
    await cluster.meta.idle()
    assert.equal(owner.own.size, 0)
  })
})

test('D-529 a fenced broker that answers a takeover is not believed: a QoS 2 message that its stored session lists goes to nobody else', async (t) => {
  const cluster = await ShareCluster.start(3)
  t.after(() => cluster.stop())
  const [owner, guest, heir] = [cluster.node(1), cluster.node(2), cluster.node(3)]
  await owner.shares.pin(SHARED)
  const uid = await cluster.storeMember(KEEPER, NAME)
  const member = new TestMember(uid, { epoch: await cluster.epochOf(KEEPER), qos: 2, persistent: true })
  member.isQuick = false
  const group = (await guest.join(NAME, member)) as ClusterGroup
  cluster.publish(1, 2)
  await until(() => member.got.length === 1)
  await group.save()
  const inFlight = [{ position: 0, packetId: 1, order: 0, qos: 2, released: false, share: group.uid }] as const
  await cluster.meta.service.saveCursors([{ uid, epoch: member.epoch, cursors: [{ log: LOG, next: 0, seen: 0, inFlight }] }])
  // The message was saved and not sent yet, so the session withdraws it when the group is lost.
  member.restore(group.number, [])
  t.mock.method(guest.shares, 'dispatcherLost', () => undefined)
  cluster.kill(owner.id)
  for (const { id } of [owner, guest]) cluster.fence(id)

  const other = new TestMember(1_000, { qos: 2 })
  await heir.join(NAME, other)
  cluster.publish(1, 2)
  await until(() => other.got.includes(1))
  assert.deepEqual(other.got, [1])
})
