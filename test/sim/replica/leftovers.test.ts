// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { GROUP } from '../../../roles/wiring/group-ids.ts'
import { LogKeys } from '../../../src/engine/log/store/key-layout.ts'
import { GroupKeys } from '../../../src/meta/codec/key.ts'
import type { BrokerNode } from '../cluster/broker/broker-cluster.ts'
import { World } from '../world/world.ts'
import { drawReplicaCluster, ReplicaCluster } from './replica-cluster.ts'

/** Long enough for state to be written, and for released replicas to be deleted. */
const SETTLE_MS = 5_000

const stateKeyOf = (group: number): string =>
  (group < GROUP.log ? new GroupKeys(group).applied : new LogKeys(group - GROUP.log).state).toString('latin1')

for (const moment of ['at its start', 'while it runs'] as const)
  it(`a node that an earlier release left with state but no log takes its replicas back ${moment}`, async () => {
    const world = new World({ seed: 1 })
    const { layout: _, ...drawn } = drawReplicaCluster(world.random, 4)
    const cluster = new ReplicaCluster(world, { ...drawn, voters: 4, brokers: 0, faults: {} })
    const { nodes, run, probe } = cluster
    const [node = assert.fail(), other = assert.fail()] = nodes.nodes()
    const hosted = (): readonly number[] => [...(node.program?.host.replicas.keys() ?? [])].filter((id) => id !== GROUP.metadata)
    const moveReplicas = async (from: BrokerNode, to: BrokerNode): Promise<void> => {
      assert.ok(await nodes.order({ action: 'drain', node: to.id, isUndone: true }))
      assert.ok(await nodes.order({ action: 'drain', node: from.id }))
    }
    await cluster.start()
    await run.finish('the node gets all replicas', moveReplicas(other, node))
    await world.runFor(SETTLE_MS)
    const [groups, before] = [hosted(), node.stored.fork()]
    await run.finish('the node loses its replicas', moveReplicas(node, other))
    await world.runFor(SETTLE_MS)
    assert.deepEqual(hosted(), [])

    const plantLeftovers = (): void => {
      for (const key of groups.map(stateKeyOf)) node.stored.set(key, before.get(key) ?? assert.fail('every replica had state'))
    }
    if (moment === 'while it runs') plantLeftovers()
    const created = (): number => probe.counts().get('replica.log-created') ?? 0
    const [createdBefore, returning] = [created(), moveReplicas(other, node)]
    if (moment === 'at its start') {
      await world.run(() => created() > createdBefore)
      node.kill()
      plantLeftovers()
    }
    await run.finish('the replicas return', returning)

    await run.until('the node serves', () => node.serving)
    // A drain does not wait for a successor that is down.
    await run.finish('the remaining replicas return', moveReplicas(other, node))
    assert.deepEqual([...hosted()].sort(), [...groups].sort())
    assert.ok(probe.counts().has('raft.replica.leftover'))
    await cluster.produceToAll([node])
    await cluster.verify()
  })
