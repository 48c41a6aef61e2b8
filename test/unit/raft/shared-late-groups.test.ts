// SPDX-License-Identifier: Apache-2.0
// Groups of several nodes that come and go while the hosts run.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { NodeId } from '../../../src/raft/core/message.ts'
import type { RaftGroup } from '../../../src/raft/raft-group.ts'
import { Outcomes, RecordingMachine, settled } from './fakes.ts'
import { Trio } from './trio.ts'

const LATE = 100
const NODES = [1, 2, 3]

interface Replica {
  readonly group: RaftGroup
  readonly machine: RecordingMachine
}

class LateTrio extends Trio {
  readonly replicas = new Map<NodeId, Replica>()

  static async running(): Promise<LateTrio> {
    const trio = new LateTrio()
    for (const node of NODES) trio.add(node)
    await trio.leader()
    await Promise.all(NODES.map((node) => trio.member(node).starting))
    return trio
  }

  async bring(node: NodeId, voters: readonly NodeId[], machine = new RecordingMachine()): Promise<Replica> {
    const members = { voters, learners: NODES.filter((other) => !voters.includes(other)) }
    const { group, serving } = this.member(node).host.addGroup({ id: LATE, machine, store: 'durable', members })
    await serving
    const replica = { group, machine }
    this.replicas.set(node, replica)
    return replica
  }

  replica(node: NodeId): Replica {
    return this.replicas.get(node) as Replica
  }

  async write(node: NodeId, command: string): Promise<void> {
    const outcomes = new Outcomes()
    await this.until(() => this.replica(node).group.leader !== 0)
    this.replica(node).group.propose(Buffer.from(command), outcomes.waiter(command))
    await this.until(() => outcomes.told.length > 0)
    assert.match(outcomes.told[0] ?? '', /committed/)
  }

  commands(): readonly (readonly string[])[] {
    return [...this.replicas.values()].map(({ machine }) => machine.commands)
  }
}

for (const order of [
  [2, 1, 3],
  [1, 3, 2],
])
  test(`the first voter leads a new group without a tick, whoever has it first (${order.join(', ')})`, async () => {
    const trio = await LateTrio.running()
    for (const node of order) await trio.bring(node, [2, 3, 1])
    for (let turn = 0; turn < 40 && !trio.replica(2).group.isLeader; turn++) await settled()
    assert.equal(trio.replica(2).group.isLeader, true)
    await trio.write(1, 'a')
    await trio.until(() => trio.commands().every((commands) => commands.length === 1))
  })

test('a group with one voter tells the learners that it began with', async () => {
  const trio = await LateTrio.running()
  for (const node of NODES) await trio.bring(node, [3])
  await trio.write(1, 'a')
  await trio.until(() => trio.commands().every((commands) => commands.join() === 'a'))
  assert.deepEqual(trio.replica(1).group.status().conf, { voters: [3], learners: [1, 2], outgoing: [], learnersNext: [] })
})

test('a node that has the group late is sent what it missed', async () => {
  const trio = await LateTrio.running()
  for (const node of [1, 2]) await trio.bring(node, [1, 2, 3])
  await trio.write(2, 'a')
  await trio.bring(3, [1, 2, 3])
  await trio.until(() => trio.replica(3).machine.commands.length === 1)
})

test('R50: a removed group leaves nothing in the log, and who waits for it is told', async () => {
  const trio = await LateTrio.running()
  for (const node of NODES) await trio.bring(node, [1, 2, 3])
  await trio.write(1, 'a')
  for (const node of [2, 3]) await trio.member(node).host.removeGroup(LATE)
  const outcomes = new Outcomes()
  trio.replica(1).group.propose(Buffer.from('b'), outcomes.waiter('b'))
  await settled()
  assert.deepEqual(outcomes.told, [])
  await trio.member(1).host.removeGroup(LATE)
  assert.match(outcomes.told[0] ?? '', /^b failed: outcome-unknown/)
  for (const node of NODES) {
    const { store, host, crashes } = trio.member(node)
    assert.deepEqual([store.content.has(LATE), host.unclaimedGroups(), host.unready(), crashes], [false, [], undefined, []])
  }
})
