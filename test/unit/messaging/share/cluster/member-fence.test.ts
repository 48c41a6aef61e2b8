// SPDX-License-Identifier: Apache-2.0
// Two connections of one session race to rejoin a shared subscription from two nodes. Node 1 is the owner.
import assert from 'node:assert/strict'
import { suite, type TestContext, test } from 'node:test'
import type { ClusterGroup } from '../../../../../src/messaging/share/cluster/cluster-group.ts'
import type { HeldRecord } from '../../../../../src/messaging/share/held-record.ts'
import { until } from '../../../../cluster/eventually.ts'
import { LOG, ShareCluster, type ShareNode, TestMember } from './share-cluster.ts'

const NAME = '$share/g/t'
const SHARED = { name: NAME, group: 'g', filter: 't' }
const UID = 7
const SAVED: HeldRecord = { log: LOG, position: 0, qos: 2 }
const UNSAVED: HeldRecord = { log: LOG, position: 1, qos: 2 }

/** Performs a session's steps one at a time. Each step resolves once it has reached the owner. */
class Connection {
  readonly member: TestMember
  readonly group: ClusterGroup
  readonly #node: ShareNode

  /** By default the member has capacity only for the saved message, so requeued messages go to others. */
  static async open(node: ShareNode, epoch: number, windowMax = 1): Promise<Connection> {
    const group = await node.shares.pin(SHARED)
    assert.ok(group)
    return new Connection(node, group, new TestMember(UID, { epoch, windowMax, qos: 2, persistent: true }))
  }

  private constructor(node: ShareNode, group: ClusterGroup, member: TestMember) {
    this.#node = node
    this.group = group
    this.member = member
    this.member.autoAck = false
    this.member.hasRoom = false
  }

  recall(): Promise<void> {
    return this.#node.shares.recall(this.group, this.member)
  }

  /** `saved`: the in-flight messages found in the stored session. */
  async join(saved: readonly HeldRecord[]): Promise<void> {
    this.member.restore(this.group.number, saved)
    this.group.addMember(this.member, this.member.target)
    for (const group of this.#node.shares.returned(UID)) group.takeHeld(UID)
    await this.group.save()
  }

  async close(): Promise<void> {
    this.group.hold(UID, this.member.holds(this.group.number))
    this.group.markOffline(UID, 2)
    this.#node.shares.left(UID, this.member.clientId, new Set([this.group]))
    await this.group.save()
  }
}

/** The first connection of the session has been given two messages, and has saved one. */
async function start(t: TestContext, node: number) {
  const cluster = await ShareCluster.start(3)
  t.after(() => cluster.stop())
  await cluster.node(1).shares.pin(SHARED)
  const first = await Connection.open(cluster.node(node), 2, 2)
  first.member.hasRoom = true
  await first.join([])
  cluster.publish(2, 2)
  await until(() => first.member.got.length === 2)
  const own = cluster.node(1).own.named(NAME)
  assert.ok(own)
  const requeued = t.mock.method(own, 'abandon')
  /** Checks that only the unsaved message was redelivered, and only once. */
  const check = (): void => {
    assert.deepEqual(
      requeued.mock.calls.flatMap(({ arguments: [records] }) => records.map(({ position }) => position)),
      [UNSAVED.position],
    )
  }
  return { cluster, first, check }
}

suite('a session that reconnects twice concurrently', { timeout: 120_000 }, () => {
  for (const [earlierAt, laterAt] of [
    [1, 2],
    [2, 1],
    [2, 3],
  ] as const) {
    const where = `on node ${earlierAt}, the later one on node ${laterAt}`

    test(`an older connection cannot take messages from a newer one that the group knows: ${where}`, async (t) => {
      const { cluster, first, check } = await start(t, laterAt)
      await first.close()
      const earlier = await Connection.open(cluster.node(earlierAt), 1)
      await earlier.recall()
      await earlier.join([SAVED])
      await earlier.close()
      const later = await Connection.open(cluster.node(laterAt), 3)
      await later.recall()
      assert.deepEqual(
        later.group.held(UID).map(({ position }) => position),
        [SAVED.position, UNSAVED.position],
      )
      await later.join([SAVED])
      check()
    })

    for (const epoch of [1, 3])
      test(`a connection of epoch ${epoch} opens and closes between a later connection's recall and join: ${where}`, async (t) => {
        const { cluster, first, check } = await start(t, laterAt)
        await first.close()
        const later = await Connection.open(cluster.node(laterAt), 4)
        await later.recall()
        const earlier = await Connection.open(cluster.node(earlierAt), epoch)
        await earlier.recall()
        await earlier.join([SAVED])
        await earlier.close()
        await later.join([SAVED])
        check()
      })

    test(`a joined connection closes between a later connection's recall and join: ${where}`, async (t) => {
      const { cluster, first, check } = await start(t, earlierAt)
      const later = await Connection.open(cluster.node(laterAt), 3)
      await later.recall()
      await first.close()
      await later.join([SAVED])
      check()
    })
  }

  test("a previously unreachable node reports its member between a later connection's recall and join", async (t) => {
    const { cluster, first, check } = await start(t, 2)
    const lookAgain = t.mock.method(cluster.node(2).shares, 'dispatcherLost', () => undefined)
    cluster.breakStreams(1, 2)
    lookAgain.mock.restore()
    const later = await Connection.open(cluster.node(3), 3)
    await later.recall()
    assert.equal(later.group.held(UID).length, 2)
    await first.group.save()
    await later.join([SAVED])
    await first.close()
    check()
  })
})
