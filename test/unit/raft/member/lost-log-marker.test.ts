// SPDX-License-Identifier: Apache-2.0
// A node whose disk was rolled back learns of it from the leader, exits, and never participates again (R25, R46).
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isPlatformError } from '../../../../src/base/error.ts'
import { ERROR_CODES } from '../../../../src/base/error-code.ts'
import { FakeLogStore, RecordingMachine } from '../fakes.ts'
import { type Member, RaftCluster } from '../raft-cluster.ts'

async function applied(cluster: RaftCluster, ...commands: readonly string[]): Promise<void> {
  const leader = await cluster.leader()
  for (const name of commands) leader.group.propose(Buffer.from(name), leader.outcomes.waiter(name))
  await cluster.until(() => [...cluster.members.values()].every(({ machine }) => commands.every((name) => machine.commands.includes(name))))
}

/** Restarts one follower of three with a disk from before its last acknowledgements. */
async function restartWithStaleDisk(cluster: RaftCluster): Promise<Member> {
  for (const id of [1, 2, 3]) cluster.add(id)
  await applied(cluster, 'a')
  const leader = await cluster.leader()
  const follower = [...cluster.members.values()].find((member) => member !== leader) as Member
  const old = new FakeLogStore(new Map(follower.store.content))
  await applied(cluster, 'b', 'c')
  cluster.kill(follower.id)
  return cluster.add(follower.id, { store: old, disk: follower.disk, machine: new RecordingMachine() })
}

test('a node that lost acknowledged entries exits, reporting the group, both indexes and the remedy (R25, R46)', async () => {
  const cluster = new RaftCluster()
  const { id, group, disk, crashes } = await restartWithStaleDisk(cluster)
  await cluster.until(() => crashes.length > 0)
  const [reason] = crashes
  assert.ok(isPlatformError(reason, ERROR_CODES.dataDamaged), String(reason))
  assert.equal(reason.detail['group'], 1)
  assert.ok(Number(reason.detail['acknowledged']) > Number(reason.detail['found']))
  assert.match(reason.message, new RegExp(`cluster rejoin ${id} `))
  assert.equal(group.status().role, 'follower')
  assert.equal(disk.bytes('lost-log').toString(), `${reason.message}\n`)
})

test('a node that lost entries refuses to restart, even with no peer to tell it (R46)', async () => {
  const cluster = new RaftCluster()
  const { id, store, disk, crashes } = await restartWithStaleDisk(cluster)
  await cluster.until(() => crashes.length > 0)
  cluster.kill(id)
  cluster.wire.isolate(id)
  const again = cluster.add(id, { store: store.next(), disk, machine: new RecordingMachine() })
  await assert.rejects(again.starting, (error: Error) => {
    assert.ok(isPlatformError(error, ERROR_CODES.dataDamaged))
    assert.match(error.message, /\/data\/lost-log tells that this node has lost log/)
    return true
  })
})

test('a node exits even if it cannot write the lost-log marker', async () => {
  const cluster = new RaftCluster()
  const { disk, crashes } = await restartWithStaleDisk(cluster)
  disk.fail('open')
  await cluster.until(() => crashes.length > 0)
  assert.ok(isPlatformError(crashes[0], ERROR_CODES.dataDamaged))
  assert.deepEqual(disk.paths(), [])
})
