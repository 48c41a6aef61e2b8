// SPDX-License-Identifier: Apache-2.0
// Membership changes with the real `ctl`: a lost node is replaced, and a node that was down meanwhile rejoins.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { until } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { done, picture, refused } from '../operator-command.ts'

test('a node that lost its disk is replaced by remove, add and promote; the new node has all data, and its peers find it (R34, R35)', async (context) => {
  const cluster = await MetaCluster.start(context)
  const client = cluster.client(1)
  const keys = Array.from({ length: 100 }, (_, count) => Buffer.from(`key ${count}`))
  for (const key of keys) await client.put(key, key)

  await cluster.process(3).kill()
  cluster.wipe(3)
  const wiped = await cluster.spawn(3)
  assert.equal(await wiped.exited, 1)
  assert.match(wiped.stderr, /robustmq ctl cluster rejoin 3/)

  await done(cluster.ctl('remove', '3'))
  assert.match(await done(cluster.ctl('remove', '3')), /nothing to do/)
  await refused(cluster.ctl('promote', '4', '--timeout', '1s'), /first, robustmq ctl cluster add 4/)
  const joiner = await cluster.spawnJoiner(4, 1)
  await done(cluster.ctl('add', '4', cluster.addressOf(4)))
  await done(cluster.ctl('add', '4', cluster.addressOf(4)))
  await done(cluster.ctl('promote', '4'))
  await done(cluster.ctl('promote', '4'))
  await joiner.untilReady()

  const { nodes, groups } = await picture(cluster)
  assert.deepEqual(
    nodes.map(({ node, problem }) => [node, problem]),
    [
      [1, undefined],
      [2, undefined],
      [4, undefined],
    ],
  )
  for (const { voters, learners } of groups) assert.deepEqual([voters, learners], [[1, 2, 4], []])

  // Node 2 knows node 4's address only from the metadata, and after a restart from its saved copy.
  await cluster.process(1).kill()
  await cluster.process(2).kill()
  await (await cluster.spawn(2)).untilReady()
  const rest = cluster.client(4)
  for (const key of keys) assert.deepEqual((await rest.get(key)).item?.value, key)
  await rest.put(Buffer.from('after'), Buffer.from('all'))
})

test('a node that was down while the others were replaced finds the cluster through a member unknown to it (R32, R46)', async (context) => {
  const cluster = await MetaCluster.start(context)
  await cluster.process(2).kill()
  const joiner = await cluster.spawnJoiner(4, 1)
  await done(cluster.ctl('add', '4', cluster.addressOf(4)))
  await done(cluster.ctl('promote', '4'))
  await joiner.untilReady()
  await done(cluster.ctl('remove', '3'))
  await cluster.process(3).kill()
  await done(cluster.ctl('transfer', '4'))
  await cluster.client(4).put(Buffer.from('a'), Buffer.from('1'))
  const knows2 = async (): Promise<boolean> =>
    (await cluster.admin(4).members()).members.some(({ node, address }) => node === 2 && address !== '')
  await until(knows2)
  // Node 2 knows the addresses of 1 and 3, and needs entries from node 4 to learn node 4's address.
  await cluster.process(1).kill()
  await (await cluster.spawn(2)).untilReady()
  await cluster.client(4).put(Buffer.from('a'), Buffer.from('2'))
  assert.equal(String((await cluster.client(2).get(Buffer.from('a'))).item?.value), '2')
})
