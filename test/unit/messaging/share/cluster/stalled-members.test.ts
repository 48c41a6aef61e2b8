// SPDX-License-Identifier: Apache-2.0
// A node that stood still tells of a connection whose session has gone on elsewhere since. What that connection had not saved is with another member by now.
import assert from 'node:assert/strict'
import { suite, type TestContext, test } from 'node:test'
import type { ClusterGroup } from '../../../../../src/messaging/share/cluster/cluster-group.ts'
import { until } from '../../../../cluster/eventually.ts'
import { opening } from '../../../meta/meta-node.ts'
import { ShareCluster, type ShareNode, TestMember } from './share-cluster.ts'

const NAME = '$share/g/t'
const SHARED = { name: NAME, group: 'g', filter: 't' }
const KEEPER = 'keeper'

function close({ shares }: ShareNode, group: ClusterGroup, member: TestMember): void {
  group.hold(member.uid, member.holds(group.number))
  group.markOffline(member.uid, member.qos)
  shares.left(member.uid, KEEPER, new Set([group]))
}

/** Node 1 hands out. Node 2 stands still with a message that its member has not saved; the client connects to node 3, where another member gets that message. */
async function stall(t: TestContext) {
  const cluster = await ShareCluster.start(3)
  t.after(() => cluster.stop())
  const [owner, stalled, next] = [cluster.node(1), cluster.node(2), cluster.node(3)]
  await owner.shares.pin(SHARED)
  const uid = await cluster.storeMember(KEEPER, NAME)
  const first = new TestMember(uid, { epoch: await cluster.epochOf(KEEPER), windowMax: 1, qos: 2, persistent: true })
  first.isQuick = false
  const stale = (await stalled.join(NAME, first)) as ClusterGroup
  await stale.save()
  cluster.publish(1, 2)
  await until(() => first.got.length === 1)
  first.hasRoom = false
  t.mock.method(stalled.shares, 'dispatcherLost', () => undefined)
  cluster.breakStreams(owner.id, stalled.id)

  /** The client connects to node 3. Its session has nothing saved, and takes nothing new. */
  const connect = async (): Promise<TestMember> => {
    const { session } = await cluster.meta.service.openSession(opening(KEEPER))
    const member = new TestMember(uid, { epoch: session.epoch, windowMax: 0, qos: 2, persistent: true })
    member.hasRoom = false
    await next.shares.recall(group, member)
    group.addMember(member, member.target)
    for (const returned of next.shares.returned(uid)) returned.takeHeld(uid)
    return member
  }
  const other = new TestMember(1_000, { qos: 2, persistent: true })
  other.isQuick = false
  const group = (await next.join(NAME, other)) as ClusterGroup
  const second = await connect()
  await until(() => other.got.length === 1)
  await group.save()

  const killOwner = (): void => {
    cluster.kill(owner.id)
    cluster.fence(owner.id)
  }
  /** What has come back to the group is handed out before a new message. */
  const checkGotOnce = async (): Promise<void> => {
    await group.save()
    cluster.publish(1, 2)
    await until(() => other.got.includes(1))
    assert.deepEqual(other.got, [0, 1])
  }
  const closeFirst = (): void => close(stalled, stale, first)
  const closeSecond = (): void => close(next, group, second)
  return { cluster, stalled, next, stale, group, connect, closeFirst, closeSecond, killOwner, checkGotOnce }
}

suite('a node that stood still has no QoS 2 message handed out again', { timeout: 120_000 }, () => {
  for (const isClosed of [false, true]) {
    const when = isClosed ? 'after it has closed the connection' : 'before it has closed the connection'

    for (const dies of [true, false])
      test(`when it answers a takeover ${when}, and then ${dies ? 'dies' : 'joins'}`, async (t) => {
        const { cluster, stalled, next, stale, group, closeFirst, killOwner, checkGotOnce } = await stall(t)
        if (isClosed) closeFirst()
        killOwner()
        await until(() => next.own.named(NAME) !== undefined && group.dispatcher?.isLocal === true)
        if (dies) {
          cluster.kill(stalled.id)
          cluster.fence(stalled.id)
        } else await stale.save()
        await checkGotOnce()
      })

    test(`when it takes the group over ${when}`, async (t) => {
      const { stalled, next, group, closeFirst, killOwner, checkGotOnce } = await stall(t)
      const waits = t.mock.method(next.shares, 'dispatcherLost', () => undefined)
      if (isClosed) closeFirst()
      killOwner()
      await until(() => group.dispatcher === undefined)
      await stalled.shares.pin(SHARED)
      waits.mock.restore()
      await group.save()
      if (!isClosed) closeFirst()
      await checkGotOnce()
    })
  }

  test('when it joins again while the client is away', async (t) => {
    const { stale, group, connect, closeFirst, closeSecond, checkGotOnce } = await stall(t)
    closeSecond()
    await group.save()
    closeFirst()
    await stale.save()
    await connect()
    await checkGotOnce()
  })
})

for (const isClosed of [false, true]) {
  const when = isClosed ? 'after' : 'before'

  test(`nor when it was silent at a takeover, and joins ${when} it has closed the connection`, { timeout: 120_000 }, async (t) => {
    const cluster = await ShareCluster.start(3)
    t.after(() => cluster.stop())
    const [owner, stalled, next] = [cluster.node(1), cluster.node(2), cluster.node(3)]
    await owner.shares.pin(SHARED)
    const uid = await cluster.storeMember(KEEPER, NAME)
    const first = new TestMember(uid, { epoch: await cluster.epochOf(KEEPER), windowMax: 1, qos: 2, persistent: true })
    first.isQuick = false
    const stale = (await stalled.join(NAME, first)) as ClusterGroup
    await stale.save()
    cluster.publish(1, 2)
    await until(() => first.got.length === 1)
    first.hasRoom = false
    const other = new TestMember(1_000, { qos: 2, persistent: true })
    other.isQuick = false
    const group = (await next.join(NAME, other)) as ClusterGroup

    t.mock.method(stalled.shares, 'dispatcherLost', () => undefined)
    cluster.services.delete(stalled.id)
    cluster.kill(owner.id)
    cluster.fence(owner.id)
    await until(() => other.got.length === 1)
    if (!isClosed) await stale.save()
    close(stalled, stale, first)
    await stale.save()

    const { session } = await cluster.meta.service.openSession(opening(KEEPER))
    const second = new TestMember(uid, { epoch: session.epoch, windowMax: 0, qos: 2, persistent: true })
    second.hasRoom = false
    await next.shares.recall(group, second)
    group.addMember(second, second.target)
    for (const returned of next.shares.returned(uid)) returned.takeHeld(uid)
    await group.save()
    cluster.publish(1, 2)
    await until(() => other.got.includes(1))
    assert.deepEqual(other.got, [0, 1])
  })
}
