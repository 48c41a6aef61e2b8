// SPDX-License-Identifier: Apache-2.0
// One shared subscription with members on several nodes.
import assert from 'node:assert/strict'
import { mock, suite, test } from 'node:test'
import type { ClusterGroup } from '../../../../../src/messaging/share/cluster/cluster-group.ts'
import type { ShareGroup } from '../../../../../src/messaging/share/share-group.ts'
import { until } from '../../../../cluster/eventually.ts'
import { recordHolds } from '../../../recorded-holds.ts'
import { LATE_LOG, LOG, ShareCluster, type ShareNode, TestMember } from './share-cluster.ts'

const NAME = '$share/g/t'
const SHARED = { name: NAME, group: 'g', filter: 't' }
const range = (count: number, from = 0): readonly number[] => Array.from({ length: count }, (_, at) => from + at)
const sorted = (members: readonly TestMember[]): readonly number[] => members.flatMap(({ got }) => got).sort((a, b) => a - b)

async function startWith(nodes: readonly number[], about: ConstructorParameters<typeof TestMember>[1] = {}, counterStart = 0) {
  const cluster = await ShareCluster.start(3, {}, counterStart)
  const members = nodes.map((_, at) => new TestMember(at + 1, about))
  await Promise.all(members.map((member, at) => cluster.node(nodes[at] as number).join(NAME, member)))
  const owner = [...cluster.nodes.values()].find(({ own }) => own.named(NAME) !== undefined)
  assert.ok(owner)
  await until(() => owner.own.named(NAME)?.connectedCount === nodes.length)
  return { cluster, members, owner }
}

suite('a shared subscription across nodes', { timeout: 120_000 }, () => {
  test('members receive and finish messages after the numbers of members and groups have passed 2^32', async () => {
    const { cluster, members } = await startWith([1, 1, 2, 2], { qos: 1 }, 2 ** 32 - 1)
    cluster.publish(300, 1)
    await until(() => sorted(members).length >= 300)
    assert.deepEqual(sorted(members), range(300))
    for (const { got } of members) assert.ok(got.length > 0)
    cluster.stop()
  })

  for (const qos of [0, 1, 2]) {
    test(`members that join concurrently on three nodes receive each QoS ${qos} message once`, async () => {
      const { cluster, members } = await startWith([1, 2, 3], { qos, persistent: true })
      assert.equal([...cluster.nodes.values()].filter(({ own }) => own.named(NAME) !== undefined).length, 1)
      for (let turn = 0; turn < 10; turn++) {
        cluster.publish(30, qos)
        await new Promise(setImmediate)
      }
      await until(() => sorted(members).length >= 300)
      assert.deepEqual(sorted(members), range(300))
      for (const { got } of members) assert.ok(got.length >= 50, `all take part: ${members.map((member) => member.got.length)}`)
      for (const { got } of members)
        assert.deepEqual(
          got,
          [...got].sort((a, b) => a - b),
        )
      cluster.stop()
    })
  }

  test('the group ends when its last member has left, wherever that was', async () => {
    const { cluster, members, owner } = await startWith([1, 2, 3])
    for (const member of members) {
      const { shares } = member.node ?? owner
      const group = await shares.pin(SHARED)
      assert.ok(group)
      shares.leave(group, member.uid)
      shares.unpin(group, false, member)
    }
    await until(() => owner.own.size === 0)
    assert.equal(cluster.node(1).shares.memberCount, 0)
    cluster.stop()
  })

  test('after a failed first save, a group saves its cursor before admitting a member, and the next owner resumes there', async (t) => {
    const cluster = await ShareCluster.start(3)
    t.after(() => cluster.stop())
    cluster.publish(5)
    cluster.node(2).failingSaves = 2
    await cluster.node(2).join(NAME, new TestMember(1, { persistent: true }))
    cluster.kill(2)
    cluster.fence(2)
    cluster.publish(3)
    const member = new TestMember(1, { persistent: true })
    await cluster.node(3).join(NAME, member)
    cluster.publish(1)
    await until(() => member.got.includes(8))
    assert.deepEqual(member.got, range(4, 5))
  })

  test('a group whose first save failed ends with its last member', async (t) => {
    const cluster = await ShareCluster.start(3)
    t.after(() => cluster.stop())
    const node = cluster.node(1)
    node.failingSaves = 1
    const group = await node.join(NAME, new TestMember(1))
    node.shares.leave(group as ClusterGroup, 1)
    assert.equal(node.own.size, 0)
  })

  test('a reconnected client keeps its in-flight messages if the stream breaks before it has joined', async (t) => {
    const cluster = await ShareCluster.start(3)
    t.after(() => cluster.stop())
    const [other, returning] = [new TestMember(1, { qos: 2 }), new TestMember(2, { qos: 2, persistent: true })]
    other.hasRoom = false
    returning.autoAck = false
    const others = await cluster.node(1).join(NAME, other)
    const left = (await cluster.node(2).join(NAME, returning)) as ClusterGroup
    cluster.publish(2, 2)
    await until(() => returning.got.length === 2)
    left.hold(returning.uid, returning.holds(left.number))
    left.markOffline(returning.uid, 2)
    cluster.node(2).shares.left(returning.uid, returning.clientId, new Set([left]))
    await until(() => cluster.node(1).own.offlineUid(returning.clientId) !== undefined)
    other.hasRoom = true
    others.resume()

    const group = await cluster.node(3).shares.pin(left.shared)
    assert.ok(group)
    await group.recall(returning)
    cluster.breakStreams(1, 3)
    await group.recall(returning)
    assert.deepEqual(
      group.held(returning.uid).map(({ position }) => position),
      [0, 1],
    )
    cluster.publish(1, 2)
    await until(() => other.got.includes(2))
    assert.deepEqual(other.got, [2])
  })

  test('a blocked member holds at most its window, and receives the rest when it resumes', async () => {
    const { cluster, members } = await startWith([1, 2, 3], { windowMax: 10 })
    const [stuck, ...others] = members as [TestMember, ...TestMember[]]
    stuck.autoAck = false
    for (let turn = 0; turn < 20; turn++) {
      cluster.publish(10)
      await new Promise(setImmediate)
    }
    await until(() => sorted(others).length >= 190)
    assert.equal(stuck.got.length, 10)
    assert.deepEqual(sorted(members), range(200))
    stuck.autoAck = true
    stuck.finish()
    cluster.publish(30)
    await until(() => sorted(members).length >= 230)
    assert.ok(stuck.got.length > 10)
    cluster.stop()
  })

  test('killing the owner fails over without loss, and without duplicates for surviving members', async () => {
    const { cluster, members, owner } = await startWith([1, 2, 3], { qos: 2, persistent: true })
    const living = members.filter(({ node }) => node !== owner)
    for (const member of living) member.autoAck = false
    cluster.publish(60, 2)
    await until(() => sorted(members).length >= 60)
    living[0]?.finish()
    // The owner knows that the members hold the messages, as it must before any QoS 2 PUBLISH is sent.
    await Promise.all(living.map(({ node }) => node?.shares.groupOf(owner.own.named(NAME)?.recordUid ?? 0)?.save?.()))
    const before = sorted(members)
    const epoch = owner.own.named(NAME)?.epoch ?? 0
    cluster.kill(owner.id)
    cluster.publish(60, 2)
    for (const member of living) member.autoAck = true
    await until(() => sorted(members).length >= 120)
    const successors = [...cluster.nodes.values()].flatMap(({ own, isAlive }) => (isAlive ? (own.named(NAME) ?? []) : []))
    assert.deepEqual(
      successors.map(({ epoch }) => epoch),
      [epoch + 1],
      'one broker takes the group over, once',
    )
    assert.deepEqual(before, range(60))
    cluster.fence(owner.id)
    living[1]?.finish()
    cluster.publish(10, 2)
    const lost = members.find(({ node }) => node === owner)?.got ?? []
    await until(() => new Set(sorted(living)).size + lost.length >= 130)
    const twice = sorted(living).filter((position, at, all) => all[at - 1] === position)
    assert.deepEqual(twice, [])
    cluster.stop()
  })

  test('a group keeps its cursor for a member whose node reported it at failover and was fenced before it joined', async (t) => {
    const cluster = await ShareCluster.start(3)
    t.after(() => cluster.stop())
    const owner = cluster.node(1)
    const first = (await owner.join(NAME, new TestMember(999))) as ClusterGroup
    const member = new TestMember(await cluster.storeMember('keeper', NAME), { persistent: true })
    member.hasRoom = false
    const stale = (await cluster.node(2).join(NAME, member)) as ClusterGroup
    owner.shares.leave(first, 999)
    cluster.publish(3)
    await owner.saver.saveNow(owner.own.named(NAME) as ShareGroup)
    // The node answers the new owner and then hangs.
    t.mock.method(stale, 'dispatcherLost', () => undefined)
    cluster.kill(owner.id)
    cluster.fence(owner.id)
    cluster.fence(2)
    const successor = cluster.node(3)
    const passing = new TestMember(1_000)
    passing.hasRoom = false
    successor.shares.leave((await successor.join(NAME, passing)) as ClusterGroup, passing.uid)

    const back = new TestMember(member.uid, { epoch: 1_000, persistent: true })
    await successor.join(NAME, back)
    cluster.publish(1)
    await until(() => back.got.includes(3))
    assert.deepEqual(back.got, range(4))
  })

  test('a stopping broker hands over its groups before its streams close', async () => {
    const { cluster, members, owner } = await startWith([1, 2, 3], { qos: 2, persistent: true })
    cluster.publish(30, 2)
    await until(() => sorted(members).length >= 30)
    await owner.shares.stop()
    // The broker's logs deliver no more records.
    owner.isAlive = false
    cluster.publish(30, 2)
    await until(() => sorted(members).length >= 60)
    assert.deepEqual(sorted(members), range(60))
    cluster.stop()
  })

  test('a client keeps its in-flight messages when it reconnects to another node', async () => {
    const { cluster, members, owner } = await startWith([1, 2, 3], { persistent: true })
    const mover = members.find(({ node }) => node !== owner) as TestMember
    mover.autoAck = false
    cluster.publish(30)
    await until(() => sorted(members).length >= 30)
    const from = mover.node ?? owner
    const group = from.shares.groupOf(owner.own.named(NAME)?.recordUid ?? 0)
    assert.ok(group)
    const held = mover.holds(group.number)
    assert.equal(held.length, 10)
    group.hold(mover.uid, held)
    group.markOffline(mover.uid, 1)
    from.shares.left(mover.uid, mover.clientId, new Set([group]) as never)
    const to = [...cluster.nodes.values()].find((node) => node !== owner && node !== from)
    const claimed = await to?.shares.pin(SHARED)
    assert.ok(to && claimed)
    await to.shares.recall(claimed, mover)
    assert.deepEqual(
      claimed.held(mover.uid).map(({ log, position }) => [log, position]),
      held.map(({ position }) => [LOG, position]),
    )
    cluster.stop()
  })

  test('saving a closed session does not take the group away from open sessions', async () => {
    const { cluster, members, owner } = await startWith([1, 2])
    const leaving = members.find(({ node }) => node !== owner) as TestMember
    const { shares } = leaving.node as ShareNode
    const uid = owner.own.named(NAME)?.recordUid ?? 0
    const before = shares.groupOf(uid) as ClusterGroup
    before.leave(leaving.uid)
    shares.releaseIfUnused(before)
    assert.equal(shares.groupOf(uid), undefined)
    const group = await shares.pin(SHARED)
    assert.notEqual(group, before)
    await before.save()
    assert.equal(shares.groupOf(uid), group)
    cluster.stop()
  })

  test('saving a closed session while another joins causes only one ownership change', async () => {
    const { cluster, members, owner } = await startWith([1, 2])
    const leaving = members.find(({ node }) => node !== owner) as TestMember
    const successor = leaving.node as ShareNode
    const { recordUid = 0, epoch = 0 } = owner.own.named(NAME) ?? {}
    const before = successor.shares.groupOf(recordUid) as ClusterGroup
    before.leave(leaving.uid)
    successor.shares.releaseIfUnused(before)
    await owner.shares.stop()
    const next = new TestMember(11)
    await Promise.all([before.save(), successor.join(NAME, next)])
    assert.equal(successor.own.named(NAME)?.epoch, epoch + 1)
    cluster.publish(10)
    await until(() => next.got.length === 10)
    cluster.stop()
  })

  test('members resume without loss after a stream breaks', async () => {
    const { cluster, members, owner } = await startWith([1, 2, 3])
    for (let turn = 0; turn < 40; turn++) {
      cluster.publish(10)
      if (turn % 10 === 5) for (const { id } of cluster.nodes.values()) if (id !== owner.id) cluster.breakStreams(owner.id, id)
      await new Promise(setImmediate)
    }
    await until(() => new Set(sorted(members)).size >= 400)
    cluster.publish(30)
    await until(() => new Set(sorted(members)).size >= 430)
    cluster.stop()
  })

  test('messages in transit to a member survive when its node fails to save and looks up the owner again', async () => {
    const { cluster, members, owner } = await startWith([1, 2], { windowMax: 10 })
    const remote = members.find(({ node }) => node !== owner) as TestMember
    const group = remote.node?.shares.groupOf(owner.own.named(NAME)?.recordUid ?? 0) as ClusterGroup
    for (let turn = 0; turn < 10; turn++) {
      cluster.publish(10)
      await new Promise(setImmediate)
      group.dispatcherLost()
    }
    await until(() => new Set(sorted(members)).size >= 100)
    await until(() => owner.own.named(NAME)?.progress()[0]?.open.length === 0)
    assert.deepEqual(sorted(members), range(100))
    cluster.stop()
  })

  test('a QoS 2 message dispatched to a dead node reaches the member on its new node', async () => {
    const { cluster, members, owner } = await startWith([1, 2, 3], { qos: 2, persistent: true })
    const [mover, ...others] = members.filter(({ node }) => node !== owner) as [TestMember, TestMember]
    const from = mover.node as ShareNode
    cluster.hang(from.id)
    cluster.publish(30, 2)
    // The session has saved none of the messages dispatched to that node.
    const again = new TestMember(mover.uid, { qos: 2, persistent: true })
    await owner.join(NAME, again)
    cluster.kill(from.id)
    cluster.fence(from.id)
    const living = [again, ...others, ...members.filter(({ node }) => node === owner)]
    await until(() => sorted(living).length >= 30)
    assert.deepEqual(sorted(living), range(30))
    cluster.stop()
  })

  for (const isAtOwner of [true, false])
    test(`a member that moved stays in the group and gets its unsent messages when ${isAtOwner ? 'the owner' : 'a remote node'} closes its connection late`, async (t) => {
      const { cluster, members, owner } = await startWith([1], { qos: 2, persistent: true })
      t.after(() => cluster.stop())
      for (const member of members) member.hasRoom = false
      const from = cluster.node(isAtOwner ? 1 : 2)
      const [earlier, later] = [2, 3].map((epoch) => new TestMember(7, { epoch, qos: 2, persistent: true })) as [TestMember, TestMember]
      earlier.autoAck = false
      const group = (await from.join(NAME, earlier)) as ClusterGroup
      await until(() => owner.own.named(NAME)?.epochOf(7) === 2)
      cluster.publish(2, 2)
      await until(() => earlier.got.length === 2)
      await cluster.node(3).join(NAME, later)
      await until(() => owner.own.named(NAME)?.epochOf(7) === 3)

      group.addMember(earlier, earlier.target)
      group.hold(7, earlier.holds(group.number))
      group.markOffline(7, 2)
      from.shares.left(7, earlier.clientId, new Set([group]))
      await until(() => later.got.length === 2)
      cluster.publish(1, 2)
      await until(() => later.got.length === 3)
      assert.deepEqual(later.got, range(3))
    })

  test('the last save of a closed session is refused once the owner that tracked its messages has been replaced', async (t) => {
    const { cluster, members, owner } = await startWith([1, 2, 3], { qos: 2, persistent: true })
    t.after(() => cluster.stop())
    const recordUid = owner.own.named(NAME)?.recordUid ?? 0
    const remotes = members.flatMap(({ node }) => (node === undefined || node === owner ? [] : [node]))
    const closed = remotes.map(({ id, shares }) => {
      const session = { uid: 100 + id, epoch: 1 }
      shares.groupOf(recordUid)?.watchDispatcher?.(session)
      return { ...session, cursors: [] }
    })
    cluster.kill(owner.id)
    await until(() => remotes.some(({ own }) => own.named(NAME)?.stored === true))
    assert.deepEqual(
      await cluster.meta.service.defaultTenant.saveCursors(closed),
      closed.map(({ uid }) => uid),
    )
  })

  test('a node that has left a group does not claim it when the owner dies', async () => {
    const { cluster, owner } = await startWith([1])
    const remote = cluster.node(owner.id === 2 ? 3 : 2)
    const member = new TestMember(11)
    const group = (await remote.join(NAME, member)) as ClusterGroup
    remote.shares.leave(group, member.uid)
    assert.equal(remote.shares.group(group.number), undefined)
    const notified = mock.method(group, 'dispatcherLost')
    cluster.breakStreams(owner.id, remote.id)
    assert.equal(notified.mock.callCount(), 0)
    cluster.stop()
  })

  test('in-flight messages of a log created during failover are not redelivered to other members', async () => {
    const { cluster, members, owner } = await startWith([1])
    cluster.publish(3, 2)
    await until(() => sorted(members).length >= 3)
    const session = owner.own.named(NAME)?.record
    const successor = [...cluster.nodes.values()].find((node) => node !== owner)
    assert.ok(successor && session)
    successor.hasLateLog = true
    const cursors = [{ log: LOG, next: 3, seen: 3, inFlight: [] }]
    const group = await successor.own.restore(SHARED, { session, cursors }, [], {
      uids: new Set([1]),
      epochs: new Map(),
      held: [{ log: LATE_LOG, position: 0, qos: 2 }],
      done: [{ log: LATE_LOG, position: 1, qos: 2 }],
    })
    const other = new TestMember(2, { qos: 2 })
    group.addMember(other, other.target)
    await until(() => other.got.includes(2))
    assert.deepEqual(other.got, [2])
    cluster.stop()
  })

  test("a node with members in several groups reports acks to each group's owner", async () => {
    const { cluster, owner } = await startWith([1])
    const remote = cluster.node(2)
    const members = [new TestMember(11), new TestMember(12)] as const
    await remote.join(NAME, members[0])
    await remote.join('$share/h/u', members[1])
    cluster.publish(20)
    cluster.publish(20, 1, 'u')
    await until(() => sorted([members[1]]).length >= 20)
    const isAllFinished = (group = remote.own.named('$share/h/u')): boolean =>
      group?.progress().every(({ open, next }) => open.length === 0 && next === 40) === true
    await until(isAllFinished)
    await until(() => owner.own.named(NAME)?.progress()[0]?.open.length === 0)
    cluster.stop()
  })

  test("any node can report a group's backlog", async () => {
    const { cluster, members, owner } = await startWith([1], { windowMax: 10 })
    for (const member of members) member.autoAck = false
    cluster.publish(30)
    await owner.saver.saveNow(owner.own.named(NAME) as never)
    const holds = await recordHolds((sink) => cluster.node(3).shares.reportRetentionHolds(sink))
    const positions = [...holds.owed, ...holds.needed].map(({ filter, reached }) => [filter, reached.get(LOG)])
    assert.deepEqual(positions, [['t', 10]])
    assert.deepEqual(
      [...holds.owedRecords, ...holds.neededRecords].map(({ position }) => position),
      range(10),
    )
    cluster.stop()
  })
})

test('a node that has registered again after a fence keeps its in-flight messages when its stream breaks', async (t) => {
  const { cluster, members, owner } = await startWith([1])
  t.after(() => cluster.stop())
  const [local, remote, holder] = [members[0] as TestMember, cluster.node(2), new TestMember(11)]
  const untilJoined = () => until(() => owner.own.named(NAME)?.connectedCount === 2)
  await remote.shares.pin(SHARED)
  cluster.fence(2)
  Object.assign(remote.identity, { bootEpoch: 2 })
  local.hasRoom = false
  holder.autoAck = false
  await remote.join(NAME, holder)
  await untilJoined()
  cluster.publish(1)
  await until(() => holder.got.length === 1)
  local.hasRoom = true
  owner.own.named(NAME)?.resume()
  cluster.breakStreams(1, 2)
  await untilJoined()
  cluster.publish(2)
  await until(() => [1, 2].every((position) => sorted([local, holder]).includes(position)))
  assert.deepEqual(sorted([local, holder]), [0, 1, 2])
})

test('messages in transit are requeued when the owner notices the end of a stream only after its node has rejoined', async (t) => {
  const cluster = await ShareCluster.start(2)
  t.after(() => cluster.stop())
  const [owner, member] = [cluster.node(1), new TestMember(1)]
  await owner.shares.pin(SHARED)
  await cluster.node(2).join(NAME, member)
  const group = owner.own.named(NAME) ?? assert.fail()
  await until(() => group.connectedCount === 1)
  const notice = cluster.dropStreams(2)
  cluster.publish(3)
  await until(() => group.progress()[0]?.open.length === 3)
  const before = group.memberOf(member.uid)
  notice(2)
  await until(() => group.memberOf(member.uid) !== before)

  notice(1)

  cluster.publish(1)
  await until(() => member.got.includes(3))
  assert.deepEqual(sorted([member]), range(4))
})

test('a new owner fences the members of a silent node, which then cannot save messages that went to others', async (t) => {
  const cluster = await ShareCluster.start(2)
  t.after(() => cluster.stop())
  const uid = await cluster.storeMember('silent', NAME)
  const epoch = await cluster.epochOf('silent')
  await cluster.node(1).join(NAME, new TestMember(uid, { epoch, qos: 2, persistent: true }))
  const fencedBySave = () => cluster.meta.service.defaultTenant.saveCursors([{ uid, epoch, cursors: [] }])
  assert.deepEqual(await fencedBySave(), [])
  cluster.kill(1)
  cluster.fence(1)

  await cluster.node(2).join(NAME, new TestMember(1_000, { qos: 2 }))

  assert.deepEqual(await fencedBySave(), [uid])
})

test('a QoS 2 message that a returning remote member has not saved goes to another member', async (t) => {
  const cluster = await ShareCluster.start(2)
  t.after(() => cluster.stop())
  const [owner, remote] = [cluster.node(1), cluster.node(2)]
  const [other, member] = [new TestMember(1, { qos: 2 }), new TestMember(2, { qos: 2, persistent: true })]
  other.hasRoom = member.autoAck = false
  await owner.join(NAME, other)
  const local = (await owner.join(NAME, member)) as ClusterGroup
  cluster.publish(2, 2)
  await until(() => member.got.length === 2)
  local.hold(member.uid, member.holds(local.number))
  local.markOffline(member.uid, 2)
  owner.shares.left(member.uid, member.clientId, new Set([local]))
  other.hasRoom = true

  const returned = new TestMember(member.uid, { epoch: 2, qos: 2, persistent: true, windowMax: 1 })
  const group = (await remote.shares.pin(SHARED)) ?? assert.fail()
  returned.restore(group.number, [{ log: LOG, position: 0, qos: 2 }])
  group.addMember(returned, returned.target)
  await until(() => owner.own.named(NAME)?.connectedCount === 2)

  cluster.publish(1, 2)
  await until(() => other.got.includes(2))
  assert.deepEqual(sorted([other]), [1, 2])
})
