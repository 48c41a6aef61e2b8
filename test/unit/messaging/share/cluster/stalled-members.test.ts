// SPDX-License-Identifier: Apache-2.0
// A stalled node reports a connection whose session has since moved. That connection's unsaved messages now belong to another member.
import assert from 'node:assert/strict'
import { suite, type TestContext, test } from 'node:test'
import type { ClusterGroup } from '../../../../../src/messaging/share/cluster/cluster-group.ts'
import { until } from '../../../../cluster/eventually.ts'
import { opening } from '../../../meta/meta-node.ts'
import { ShareCluster, type ShareNode, TestMember } from './share-cluster.ts'

const NAME = '$share/g/t'
const SHARED = { name: NAME, group: 'g', filter: 't' }
const PERSISTENT_MEMBER = 'keeper'

function close({ shares }: ShareNode, group: ClusterGroup, member: TestMember): void {
  group.hold(member.uid, member.holds(group.number))
  group.markOffline(member.uid, member.qos)
  shares.left(member.uid, PERSISTENT_MEMBER, new Set([group]))
}

/**
 * Node 1 is the owner. Node 2 stalls with an unsaved message; the client reconnects to node 3, where another member receives that message.
 */
async function stall(t: TestContext) {
  const cluster = await ShareCluster.start(3)
  t.after(() => cluster.stop())
  const [owner, stalled, next] = [cluster.node(1), cluster.node(2), cluster.node(3)]
  await owner.shares.pin(SHARED)
  const uid = await cluster.storeMember(PERSISTENT_MEMBER, NAME)
  const first = new TestMember(uid, { epoch: await cluster.epochOf(PERSISTENT_MEMBER), windowMax: 1, qos: 2, persistent: true })
  first.autoAck = false
  const stale = (await stalled.join(NAME, first)) as ClusterGroup
  await stale.save()
  cluster.publish(1, 2)
  await until(() => first.got.length === 1)
  first.hasRoom = false
  t.mock.method(stalled.shares, 'dispatcherLost', () => undefined)
  cluster.breakStreams(owner.id, stalled.id)

  /** Reconnects the client to node 3, with no saved messages and no capacity for new ones. */
  const connect = async (): Promise<TestMember> => {
    const { session } = await cluster.meta.service.defaultTenant.openSession(opening(PERSISTENT_MEMBER))
    const member = new TestMember(uid, { epoch: session.epoch, windowMax: 0, qos: 2, persistent: true })
    member.hasRoom = false
    await next.shares.recall(group, member)
    group.addMember(member, member.target)
    for (const returned of next.shares.returned(uid)) returned.takeHeld(uid)
    return member
  }
  const other = new TestMember(1_000, { qos: 2, persistent: true })
  other.autoAck = false
  const group = (await next.join(NAME, other)) as ClusterGroup
  const second = await connect()
  await until(() => other.got.length === 1)
  await group.save()

  const killOwner = (): void => {
    cluster.kill(owner.id)
    cluster.fence(owner.id)
  }
  /** Requeued messages are dispatched before a new message. */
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

suite('a stalled node causes no QoS 2 redelivery', { timeout: 120_000 }, () => {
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

  test('when it rejoins while the client is offline', async (t) => {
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

  test(`when it was unresponsive during failover, and joins ${when} it has closed the connection`, { timeout: 120_000 }, async (t) => {
    const cluster = await ShareCluster.start(3)
    t.after(() => cluster.stop())
    const [owner, stalled, next] = [cluster.node(1), cluster.node(2), cluster.node(3)]
    await owner.shares.pin(SHARED)
    const uid = await cluster.storeMember(PERSISTENT_MEMBER, NAME)
    const first = new TestMember(uid, { epoch: await cluster.epochOf(PERSISTENT_MEMBER), windowMax: 1, qos: 2, persistent: true })
    first.autoAck = false
    const stale = (await stalled.join(NAME, first)) as ClusterGroup
    await stale.save()
    cluster.publish(1, 2)
    await until(() => first.got.length === 1)
    first.hasRoom = false
    const other = new TestMember(1_000, { qos: 2, persistent: true })
    other.autoAck = false
    const group = (await next.join(NAME, other)) as ClusterGroup

    t.mock.method(stalled.shares, 'dispatcherLost', () => undefined)
    cluster.services.delete(stalled.id)
    cluster.kill(owner.id)
    cluster.fence(owner.id)
    await until(() => other.got.length === 1)
    if (!isClosed) await stale.save()
    close(stalled, stale, first)
    await stale.save()

    const { session } = await cluster.meta.service.defaultTenant.openSession(opening(PERSISTENT_MEMBER))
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
