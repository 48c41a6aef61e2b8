// SPDX-License-Identifier: Apache-2.0
// Two connections of one session, on two nodes, that come back to a shared group at about the same time. Node 1 hands it out.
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

/** Does what a session does, step by step. Each step has reached the node that hands out when it resolves. */
class Connection {
  readonly member: TestMember
  readonly group: ClusterGroup
  readonly #node: ShareNode

  /** By default it has room for the saved message alone: what is given up does not come back to it. */
  static async open(node: ShareNode, epoch: number, windowMax = 1): Promise<Connection> {
    const group = await node.shares.pin(SHARED)
    assert.ok(group)
    return new Connection(node, group, new TestMember(UID, { epoch, windowMax, qos: 2, persistent: true }))
  }

  private constructor(node: ShareNode, group: ClusterGroup, member: TestMember) {
    this.#node = node
    this.group = group
    this.member = member
    this.member.isQuick = false
    this.member.hasRoom = false
  }

  recall(): Promise<void> {
    return this.#node.shares.recall(this.group, this.member)
  }

  /** `saved`: what it has found in its session. */
  async sit(saved: readonly HeldRecord[]): Promise<void> {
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
  await first.sit([])
  cluster.publish(2, 2)
  await until(() => first.member.got.length === 2)
  const own = cluster.node(1).own.named(NAME)
  assert.ok(own)
  const givenUp = t.mock.method(own, 'abandon')
  /** Only what the session has not saved has gone to others, and once. */
  const check = (): void => {
    assert.deepEqual(
      givenUp.mock.calls.flatMap(({ arguments: [records] }) => records.map(({ position }) => position)),
      [UNSAVED.position],
    )
  }
  return { cluster, first, check }
}

suite('a session that is back twice', { timeout: 120_000 }, () => {
  for (const [earlierAt, laterAt] of [
    [1, 2],
    [2, 1],
    [2, 3],
  ] as const) {
    const where = `on node ${earlierAt}, the later one on node ${laterAt}`

    test(`an earlier connection takes nothing from a later one that the group knows of: ${where}`, async (t) => {
      const { cluster, first, check } = await start(t, laterAt)
      await first.close()
      const earlier = await Connection.open(cluster.node(earlierAt), 1)
      await earlier.recall()
      await earlier.sit([SAVED])
      await earlier.close()
      const later = await Connection.open(cluster.node(laterAt), 3)
      await later.recall()
      assert.deepEqual(
        later.group.held(UID).map(({ position }) => position),
        [SAVED.position, UNSAVED.position],
      )
      await later.sit([SAVED])
      check()
    })

    for (const epoch of [1, 3])
      test(`a connection of epoch ${epoch} comes and goes between the recall and the seat of a later one: ${where}`, async (t) => {
        const { cluster, first, check } = await start(t, laterAt)
        await first.close()
        const later = await Connection.open(cluster.node(laterAt), 4)
        await later.recall()
        const earlier = await Connection.open(cluster.node(earlierAt), epoch)
        await earlier.recall()
        await earlier.sit([SAVED])
        await earlier.close()
        await later.sit([SAVED])
        check()
      })

    test(`a connection that has its seat ends between the recall and the seat of a later one: ${where}`, async (t) => {
      const { cluster, first, check } = await start(t, earlierAt)
      const later = await Connection.open(cluster.node(laterAt), 3)
      await later.recall()
      await first.close()
      await later.sit([SAVED])
      check()
    })
  }

  test('a node that was out of reach tells of its seat between the recall and the seat of a later connection', async (t) => {
    const { cluster, first, check } = await start(t, 2)
    const lookAgain = t.mock.method(cluster.node(2).shares, 'dispatcherLost', () => undefined)
    cluster.breakStreams(1, 2)
    lookAgain.mock.restore()
    const later = await Connection.open(cluster.node(3), 3)
    await later.recall()
    assert.equal(later.group.held(UID).length, 2)
    await first.group.save()
    await later.sit([SAVED])
    await first.close()
    check()
  })
})
