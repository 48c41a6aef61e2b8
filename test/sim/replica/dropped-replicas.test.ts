// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { GROUP } from '../../../roles/wiring/group-ids.ts'
import { isDeletionMarker } from '../../../src/meta/service/group/group-slot.ts'
import { survivorsOf } from '../../unit/garbage.ts'
import { machinesOf } from '../archive/archive-cluster.ts'
import type { BrokerNode } from '../cluster/broker/broker-cluster.ts'
import { SimDisk } from '../port/disk.ts'
import { World } from '../world/world.ts'
import { drawReplicaCluster, ReplicaCluster } from './replica-cluster.ts'

/** Long enough for released replicas to be deleted, and for periodic tasks to let go of them. */
const SETTLE_MS = 15_000

function watchReplicas({ program }: BrokerNode): ReadonlyMap<string, WeakRef<object>> {
  const groups = [...(program?.host.replicas.values() ?? [])].filter(({ id }) => id !== GROUP.metadata)
  const machines = program === undefined ? [] : machinesOf(program)
  return new Map<string, WeakRef<object>>([
    ...groups.map((group) => [`group ${group.id}`, new WeakRef(group)] as const),
    ...machines.map((machine) => [`state of log ${machine.log}`, new WeakRef(machine)] as const),
  ])
}

/** Four nodes, of which `node` has all replicas and `other` is drained. */
async function startCluster() {
  const world = new World({ seed: 1 })
  const { layout: _, ...drawn } = drawReplicaCluster(world.random, 4)
  const cluster = new ReplicaCluster(world, { ...drawn, voters: 4, brokers: 0, faults: {} })
  const { nodes, run } = cluster
  const [node = assert.fail(), other = assert.fail()] = nodes.nodes()
  await cluster.start()
  await run.finish('the node gets all replicas', nodes.order({ action: 'drain', node: other.id }))
  await cluster.produceToAll([node])
  await cluster.verify()
  return { world, cluster, node, other }
}

it('the replicas that a node has dropped are garbage-collected', async () => {
  const { world, cluster, node, other } = await startCluster()
  const { nodes, run } = cluster
  const replicas = watchReplicas(node)
  assert.equal(replicas.size, 16)

  await run.finish('the other node returns', nodes.order({ action: 'drain', node: other.id, isUndone: true }))
  await run.finish('the node loses its replicas', nodes.order({ action: 'drain', node: node.id }))
  await world.runFor(SETTLE_MS)

  assert.deepEqual(await survivorsOf(replicas), [])
})

/** Drains a node, and takes it back while `stallDeletion` holds up the deletion of one of its replicas. */
async function returnDuringDeletion(stallDeletion: (started: Awaited<ReturnType<typeof startCluster>>) => () => boolean): Promise<void> {
  const started = await startCluster()
  const { world, cluster, node, other } = started
  const { nodes, run } = cluster
  await run.finish('the other node returns', nodes.order({ action: 'drain', node: other.id, isUndone: true }))
  const isDeleting = stallDeletion(started)

  void nodes.order({ action: 'drain', node: node.id })
  await run.until('the node begins to delete a replica', isDeleting)
  await run.finish('the node returns', nodes.order({ action: 'drain', node: node.id, isUndone: true }))
  await run.finish('it gets all replicas back', nodes.order({ action: 'drain', node: other.id }))
  await world.runFor(2 * SETTLE_MS)

  assert.equal(watchReplicas(node).size, 16)
  await cluster.produceToAll([node])
  await cluster.verify()
}

it('a replica whose deletion waits for the disk acknowledges nothing when its log takes the node back', () =>
  returnDuringDeletion(({ world, cluster, node }) => {
    let isDeleting = false
    cluster.probe.watch((name) => {
      if (name !== 'raft.replica.muted' || world.eventIncarnation !== node.incarnation || isDeleting) return
      isDeleting = true
      node.stallDisk({ scope: 'store', syncMs: undefined }, SETTLE_MS)
    })
    return () => isDeleting
  }))

it('a replica whose deletion marker waits for the disk acknowledges nothing when its meta group takes the node back', (t) =>
  returnDuringDeletion(({ world, node }) => {
    let isDeleting = false
    const { open } = SimDisk.prototype
    t.mock.method(SimDisk.prototype, 'open', function (this: SimDisk, ...all: Parameters<typeof open>) {
      if (!isDeletionMarker(all[0]) || world.eventIncarnation !== node.incarnation) return open.apply(this, all)
      isDeleting = true
      return new Promise<void>((resolve) => world.schedule('fault', node.incarnation, 2 * SETTLE_MS, resolve)).then(() =>
        open.apply(this, all),
      )
    })
    return () => isDeleting
  }))

it('a deletion marker whose removal a kill has left unsynced does not return with a power loss and delete the next replica', async (t) => {
  const { world, cluster, node, other } = await startCluster()
  const { nodes, run } = cluster
  const { remove, crash } = SimDisk.prototype
  let isKilled = false
  t.mock.method(SimDisk.prototype, 'remove', async function (this: SimDisk, path: string) {
    const isFatal = isDeletionMarker(path) && world.eventIncarnation === node.incarnation && !isKilled
    await remove.call(this, path)
    // A later deletion would sync the directory.
    const isLast = !node.paths.some(isDeletionMarker) && [GROUP.data, GROUP.offset].every((id) => !node.program?.host.replicas.has(id))
    if (!isFatal || !isLast) return
    isKilled = true
    world.schedule('fault', undefined, 0, () => node.kill())
    await new Promise(() => {})
  })
  let markers: readonly string[] | undefined
  t.mock.method(SimDisk.prototype, 'crash', function (this: SimDisk, ...[random, _, options]: Parameters<typeof crash>) {
    const disk = crash.call(this, random, 'none', options)
    markers = disk.paths().filter(isDeletionMarker)
    return disk
  })
  await run.finish('the other node returns', nodes.order({ action: 'drain', node: other.id, isUndone: true }))
  void nodes.order({ action: 'drain', node: node.id })
  await run.until('the node has restarted', () => isKilled && node.incarnation.number > 1 && nodes.isServing)

  node.crash()
  await run.until('the node serves', () => markers !== undefined && nodes.isServing)
  assert.deepEqual(markers, [])
})
