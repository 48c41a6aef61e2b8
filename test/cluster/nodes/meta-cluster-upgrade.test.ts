// SPDX-License-Identifier: Apache-2.0
// R55: a rolling upgrade under load. Features of the new release stay disabled until the last node is upgraded.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { MetaMembers } from '#contract/client/meta-admin-client'
import { until } from '../eventually.ts'
import { MetaCluster, Registers } from '../meta-cluster.ts'
import { EMULATED_VERSIONS } from '../release.ts'

test('R55 after a rolling upgrade of three nodes under load, the version gate opens and the older release is refused', async (context) => {
  const cluster = await MetaCluster.start(context, { release: 'older', settings: ['cluster.finalize_after=0s'] })
  /** An entry with an unknown command would crash node 1, which is upgraded last. */
  const first = cluster.process(1)
  const ended = first.exited.then((code) => assert.fail(`node 1 ended with ${code}: ${first.stderr}`))
  const registers = new Registers()
  for (const node of cluster.nodes) registers.run(cluster.client(node), `client ${node}`, ['a', 'b', 'c'])
  await Promise.race([registers.progress(30), ended])
  for (const node of [2, 3]) {
    await cluster.process(node).stop()
    await Promise.race([registers.progress(20), ended])
    await Promise.race([cluster.spawn(node, 'newer').then((process) => process.untilReady()), ended])
    await Promise.race([registers.progress(30), ended])
    const { clusterVersion, members } = await cluster.admin(node).members()
    assert.equal(clusterVersion, EMULATED_VERSIONS.older)
    assert.equal(members.find((member) => member.node === node)?.programVersion, EMULATED_VERSIONS.newer)
    await assert.rejects(cluster.admin(node).setAddress(9, 'nowhere:1'), (error) => isPlatformError(error, ERROR_CODES.notReady))
  }
  await cluster.process(1).kill()
  await registers.progress(20)
  await (await cluster.spawn(1, 'newer')).untilReady()
  await registers.progress(30)
  const isDone = ({ clusterVersion, members }: MetaMembers): boolean =>
    clusterVersion === EMULATED_VERSIONS.newer && members.every(({ node, address }) => address === cluster.addressOf(node))
  for (const node of cluster.nodes) await until(async () => isDone(await cluster.admin(node).members()))
  await registers.stop()
  assert.ok(registers.check() > 100)

  await cluster.process(3).stop()
  const older = await cluster.spawn(3, 'older')
  assert.equal(await older.exited, 1)
  assert.match(older.stderr, /run a newer one/)
})
