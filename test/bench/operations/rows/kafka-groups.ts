// SPDX-License-Identifier: Apache-2.0
// Kafka's consumer groups and share groups, beside Apache Kafka.
import assert from 'node:assert/strict'
import { KAFKA_ERROR } from '../../../../src/protocol/kafka/codec/kafka-error.ts'
import {
  CONSUMER_GROUP_DESCRIBE,
  DELETE_GROUPS,
  DESCRIBE_GROUPS,
  LIST_GROUPS,
} from '../../../../src/protocol/kafka/group/message/admin-messages.ts'
import {
  CONSUMER_GROUP_HEARTBEAT,
  HEARTBEAT,
  JOIN_GROUP,
  LEAVE_GROUP,
  SYNC_GROUP,
} from '../../../../src/protocol/kafka/group/message/member-messages.ts'
import { OFFSET_COMMIT, OFFSET_DELETE, OFFSET_FETCH } from '../../../../src/protocol/kafka/group/message/offset-messages.ts'
import {
  ALTER_SHARE_GROUP_OFFSETS,
  DELETE_SHARE_GROUP_OFFSETS,
  DESCRIBE_SHARE_GROUP_OFFSETS,
  SHARE_GROUP_DESCRIBE,
  SHARE_GROUP_HEARTBEAT,
} from '../../../../src/protocol/kafka/share/share-api.ts'
import { configure } from '../../../cluster/kafka/share-setup.ts'
import type { WireClient } from '../../../cluster/kafka/wire-client.ts'
import { ACK, WireShareConsumer } from '../../../cluster/kafka/wire-share-consumer.ts'
import { ask, connect, coordinatorOf, coordinatorPort, createTopic, fetchFrom, fill, patiently, type Topic } from '../clients/kafka.ts'
import { counting, once, type Run, row, type Suite, times, unique } from '../operation.ts'
import { apacheKafka } from '../peers.ts'

const LEAVING = -1

/** A member of a classic group. */
class Member {
  readonly wire: WireClient
  ids: { readonly groupId: string; readonly memberId: string; readonly generation: number }

  constructor(wire: WireClient, groupId: string) {
    this.wire = wire
    this.ids = { groupId, memberId: '', generation: -1 }
  }

  /** Resolves with the members if this one leads them. */
  async join(): Promise<readonly { readonly memberId: string }[]> {
    const timeouts = { sessionTimeoutMs: 300_000, rebalanceTimeoutMs: 10_000 }
    // New metadata starts a rebalance.
    const protocols = [{ name: 'range', metadata: Buffer.from(unique('')) }]
    const { error, memberId, generation, members } = await this.wire.call(
      JOIN_GROUP,
      { ...this.ids, ...timeouts, protocolType: 'bench', protocols },
      5,
    )
    this.ids = { ...this.ids, memberId, generation }
    if (error === KAFKA_ERROR.memberIdRequired) return await this.join()
    assert.equal(error, 0)
    return members
  }

  async rejoin(): Promise<void> {
    const assignments = (await this.join()).map(({ memberId }) => ({ memberId, assignment: Buffer.from(memberId) }))
    assert.equal(String((await ask(this.wire, SYNC_GROUP, { ...this.ids, assignments }, 3)).assignment), this.ids.memberId)
  }

  leave(): Promise<unknown> {
    return ask(this.wire, LEAVE_GROUP, this.ids, 2)
  }
}

const topicWith = (run: Run, partitions: number): Promise<Topic> =>
  run.server.fixture(`${partitions} partitions`, () => createTopic(run, partitions))

const commit = (wire: WireClient, groupId: string, name: string, partitionCount: number, offset: number): Promise<unknown> => {
  const topics = [{ name, partitions: times(partitionCount, (index) => ({ index, offset, metadata: '' })) }]
  return ask(wire, OFFSET_COMMIT, { groupId, generation: -1, memberId: '', topics }, 8)
}

/** An operation beside other groups that have offsets. */
const besideGroups = (name: string, unit: string, prepare: (run: Run, topic: Topic) => Promise<() => Promise<number>>) =>
  row(name, unit, [100, 'groups'], async (run) => {
    const topic = await topicWith(run, 1)
    await run.server.populate('groups', run.size, (at) =>
      patiently(async () => commit(await coordinatorOf(run, `idle${at}`), `idle${at}`, topic.name, 1, 0)),
    )
    return await prepare(run, topic)
  })

/** A group of `size` members that use heartbeats to join, as in KIP-848 and share groups. */
const heartbeatGroup = (
  name: string,
  api: typeof CONSUMER_GROUP_HEARTBEAT | typeof SHARE_GROUP_HEARTBEAT,
  describe: typeof CONSUMER_GROUP_DESCRIBE | typeof SHARE_GROUP_DESCRIBE,
) => {
  const prepare = async (run: Run) => {
    const [groupId, topic] = [unique('group'), await topicWith(run, 10)]
    const wire = await coordinatorOf(run, groupId)
    const beat = (memberId: string, epoch: number) => {
      const joining = { topicNames: [topic.name], rebalanceTimeoutMs: 60_000, owned: [] }
      return ask(wire, api as typeof CONSUMER_GROUP_HEARTBEAT, { groupId, memberId, epoch, ...(epoch === 0 && joining) })
    }
    for (let at = 0; at < run.size; at++) await patiently(() => beat(`member${at}`, 0))
    return { groupId, wire, beat }
  }
  return [
    row(`${name}-join`, 'cycle', [10, 'members'], async (run) => {
      const { beat } = await prepare(run)
      return once(async () => {
        const memberId = unique('visitor')
        await beat(memberId, (await beat(memberId, 0)).epoch)
        await beat(memberId, LEAVING)
      })
    }),
    row(`${name}-describe`, 'member', [10, 'members'], async (run) => {
      const { groupId, wire } = await prepare(run)
      return counting(run.size, async () => {
        const { groups } = await ask(wire, describe as typeof CONSUMER_GROUP_DESCRIBE, { groupIds: [groupId] })
        assert.equal(groups[0]?.members.length, run.size)
      })
    }),
  ]
}

export const KAFKA_GROUPS: Suite = {
  name: 'kafka-groups',
  peer: apacheKafka(),
  rows: [
    besideGroups('find-coordinator', 'request', async (run) => once(() => coordinatorPort(run, unique('group')))),
    besideGroups('group-join', 'join', async (run, { name, wire }) =>
      once(async () => {
        const groupId = unique('joined')
        const member = new Member(await coordinatorOf(run, groupId), groupId)
        await member.rejoin()
        await ask(member.wire, OFFSET_FETCH, { groupId, topics: [{ name, partitions: [0] }] }, 7)
        await fetchFrom({ wire, indexes: [0] }, name, () => 0)
        await member.leave()
      }),
    ),
    besideGroups('heartbeat', 'request', async (run) => {
      const groupId = unique('group')
      const member = new Member(await coordinatorOf(run, groupId), groupId)
      await member.rejoin()
      return once(() => ask(member.wire, HEARTBEAT, member.ids))
    }),
    besideGroups('list-groups', 'group', async (run) => {
      const wire = await coordinatorOf(run, 'idle0')
      return async () => (await ask(wire, LIST_GROUPS, {})).groups.length
    }),
    besideGroups('describe-groups', 'request', async (run) => {
      const wire = await coordinatorOf(run, 'idle0')
      return once(async () => assert.equal((await ask(wire, DESCRIBE_GROUPS, { groupIds: ['idle0'] })).groups[0]?.state, 'Empty'))
    }),
    besideGroups('delete-group', 'cycle', async (run, { name }) =>
      once(async () => {
        const groupId = unique('brief')
        const wire = await coordinatorOf(run, groupId)
        await commit(wire, groupId, name, 1, 0)
        await ask(wire, DELETE_GROUPS, { groupIds: [groupId] })
      }),
    ),
    besideGroups('delete-offsets', 'cycle', async (run, { name }) => {
      const [groupId, kept] = [unique('group'), await topicWith(run, 10)]
      const wire = await coordinatorOf(run, groupId)
      await commit(wire, groupId, kept.name, 1, 0)
      return once(async () => {
        await commit(wire, groupId, name, 1, 0)
        await ask(wire, OFFSET_DELETE, { groupId, topics: [{ name, partitions: [{ index: 0 }] }] })
      })
    }),
    row('rebalance', 'member', [5, 'members'], async (run) => {
      const groupId = unique('group')
      const port = await coordinatorPort(run, groupId)
      const members = await Promise.all(times(run.size, async () => new Member(await connect(run, port), groupId)))
      // The first generation may lack the members that joined late.
      const joined: Member[] = []
      for (const member of members) {
        const joining = member.rejoin()
        if (joined.length > 0)
          await patiently(async () => assert.notEqual((await joined[0]?.wire.call(HEARTBEAT, joined[0].ids))?.error, 0))
        await Promise.all([joining, ...joined.map((other) => other.rejoin())])
        joined.push(member)
      }
      return counting(run.size, () => Promise.all(members.map((member) => member.rejoin())))
    }),
    row('offset-commit', 'request', [10, 'partitions'], async (run) => {
      const [groupId, { name }] = [unique('group'), await topicWith(run, run.size)]
      const wire = await coordinatorOf(run, groupId)
      await commit(wire, groupId, name, run.size, 0)
      let offset = 0
      return once(() => commit(wire, groupId, name, 1, ++offset))
    }),
    row('offset-fetch', 'partition', [10, 'partitions'], async (run) => {
      const [groupId, { name }] = [unique('group'), await topicWith(run, run.size)]
      const wire = await coordinatorOf(run, groupId)
      await commit(wire, groupId, name, run.size, 7)
      return async () =>
        (await ask(wire, OFFSET_FETCH, { groupId, topics: null }, 7)).topics[0]?.partitions.filter(({ offset }) => offset === 7).length ?? 0
    }),
    ...heartbeatGroup('consumer', CONSUMER_GROUP_HEARTBEAT, CONSUMER_GROUP_DESCRIBE),
    ...heartbeatGroup('share', SHARE_GROUP_HEARTBEAT, SHARE_GROUP_DESCRIBE),
    row('share-consume', 'record', [2000, 'records'], async (run) => {
      const topic = await createTopic(run)
      const coordinator = await coordinatorOf(run, topic.name)
      assert.equal(await configure(coordinator, topic.name, { 'auto.offset.reset': 'earliest' }), 0)
      const consumer = await new WireShareConsumer(await connect(run, topic.wire.socket.remotePort), topic.name, unique('member')).join([
        coordinator,
      ])
      const round = counting(run.size, async () => {
        for (let left = run.size; left > 0; )
          left -= await consumer.request({ waitMsMax: 500 }).then((response) => accept(consumer, response))
      })
      return { before: () => fill(topic, run.size), round }
    }),
    row('share-offsets', 'partition', [10, 'partitions'], async (run) => {
      const [groupId, { name }] = [unique('group'), await topicWith(run, run.size)]
      const [wire, partitions] = [await coordinatorOf(run, groupId), times(run.size, (index) => ({ index, offset: 0 }))]
      return counting(run.size, async () => {
        await ask(wire, ALTER_SHARE_GROUP_OFFSETS, { groupId, topics: [{ name, partitions }] })
        const { groups } = await ask(wire, DESCRIBE_SHARE_GROUP_OFFSETS, { groups: [{ groupId, topics: null }] })
        assert.equal(groups[0]?.topics[0]?.partitions.length, run.size)
        await ask(wire, DELETE_SHARE_GROUP_OFFSETS, { groupId, topics: [{ name }] })
      })
    }),
  ],
}

/** Acknowledges the acquired records, and resolves with their number. */
async function accept(consumer: WireShareConsumer, { topics }: Awaited<ReturnType<WireShareConsumer['request']>>): Promise<number> {
  const acquired = topics[0]?.partitions[0]?.acquired ?? []
  const count = acquired.reduce((sum, { first, last }) => sum + last - first + 1, 0)
  if (acquired[0] !== undefined) assert.equal(await consumer.acknowledge(acquired[0].first, ...Array(count).fill(ACK.accept)), 0)
  return count
}
