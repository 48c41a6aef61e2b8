// SPDX-License-Identifier: Apache-2.0
// Replicated groups that are added and removed while the hosts run.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { NodeId } from '../../../src/raft/core/message.ts'
import type { RaftGroup } from '../../../src/raft/raft-group.ts'
import { Outcomes, RecordingMachine, settled } from './fakes.ts'
import { RaftCluster } from './raft-cluster.ts'

const LATE = 100
const NODES = [1, 2, 3]

interface Replica {
  readonly group: RaftGroup
  readonly machine: RecordingMachine
}

class LateGroupCluster extends RaftCluster {
  readonly replicas = new Map<NodeId, Replica>()

  static async running(): Promise<LateGroupCluster> {
    const cluster = new LateGroupCluster()
    for (const node of NODES) cluster.add(node)
    await cluster.leader()
    await Promise.all(NODES.map((node) => cluster.member(node).starting))
    return cluster
  }

  async addGroupOn(node: NodeId, voters: readonly NodeId[], machine = new RecordingMachine()): Promise<Replica> {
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
    await this.until(() => outcomes.notified.length > 0)
    assert.match(outcomes.notified[0] ?? '', /committed/)
  }

  commands(): readonly (readonly string[])[] {
    return [...this.replicas.values()].map(({ machine }) => machine.commands)
  }
}

for (const order of [
  [2, 1, 3],
  [1, 3, 2],
])
  test(`the first voter leads a new group without a tick, whichever node adds it first (${order.join(', ')})`, async () => {
    const cluster = await LateGroupCluster.running()
    for (const node of order) await cluster.addGroupOn(node, [2, 3, 1])
    for (let turn = 0; turn < 40 && !cluster.replica(2).group.isLeader; turn++) await settled()
    assert.equal(cluster.replica(2).group.isLeader, true)
    await cluster.write(1, 'a')
    await cluster.until(() => cluster.commands().every((commands) => commands.length === 1))
  })

test('a single-voter group contacts its initial learners', async () => {
  const cluster = await LateGroupCluster.running()
  for (const node of NODES) await cluster.addGroupOn(node, [3])
  await cluster.write(1, 'a')
  await cluster.until(() => cluster.commands().every((commands) => commands.join() === 'a'))
  assert.deepEqual(cluster.replica(1).group.status().conf, { voters: [3], learners: [1, 2], outgoing: [], learnersNext: [] })
})

test('a node that adds the group late catches up', async () => {
  const cluster = await LateGroupCluster.running()
  for (const node of [1, 2]) await cluster.addGroupOn(node, [1, 2, 3])
  await cluster.write(2, 'a')
  await cluster.addGroupOn(3, [1, 2, 3])
  await cluster.until(() => cluster.replica(3).machine.commands.length === 1)
})

test('R50: a removed group leaves nothing in the log, and its waiters are notified', async () => {
  const cluster = await LateGroupCluster.running()
  for (const node of NODES) await cluster.addGroupOn(node, [1, 2, 3])
  await cluster.write(1, 'a')
  for (const node of [2, 3]) await cluster.member(node).host.removeGroup(LATE)
  const outcomes = new Outcomes()
  cluster.replica(1).group.propose(Buffer.from('b'), outcomes.waiter('b'))
  await settled()
  assert.deepEqual(outcomes.notified, [])
  await cluster.member(1).host.removeGroup(LATE)
  assert.match(outcomes.notified[0] ?? '', /^b failed: outcome-unknown/)
  for (const node of NODES) {
    const { store, host, crashes } = cluster.member(node)
    assert.deepEqual([store.content.has(LATE), host.unclaimedGroups(), host.unready(), crashes], [false, [], undefined, []])
  }
})
