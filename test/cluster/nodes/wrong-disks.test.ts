// SPDX-License-Identifier: Apache-2.0
// Nodes started on an empty, stale or foreign disk are refused, and healthy members keep running (R35).
import assert from 'node:assert/strict'
import { cpSync, readdirSync, renameSync, rmSync } from 'node:fs'
import { test } from 'node:test'
import { eventually } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { refused } from '../operator-command.ts'
import { fetchText } from '../process-figures.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'

const KEY = Buffer.from('key')

test('three founders refuse every kind of wrong disk', { timeout: 300_000 }, async (context) => {
  const cluster = await MetaCluster.start(context)
  const shelf = temporaryDirectory(context)
  const copy = (node: number, name: string): void => cpSync(cluster.directoryOf(node), `${shelf}/${name}`, { recursive: true })
  const mount = (node: number, name: string): void => {
    cluster.wipe(node)
    cpSync(`${shelf}/${name}`, cluster.directoryOf(node), { recursive: true })
  }
  const isRefused = async (node: number, cause: RegExp, code = 1): Promise<void> => {
    const process = await cluster.spawn(node)
    assert.equal(await process.exited, code)
    assert.match(process.stderr, cause)
    assert.doesNotMatch(process.stderr, /restored groups/, 'consensus never started')
  }
  await cluster.process(3).stop()
  copy(3, 'stale')
  await (await cluster.spawn(3)).untilReady()
  await cluster.client(3).put(KEY, Buffer.from('kept'))
  await cluster.process(3).stop()
  copy(3, 'three')

  await context.test('an earlier copy', async () => {
    mount(3, 'stale')
    await isRefused(3, /has seen a later start of node 3.*robustmq ctl cluster rejoin 3/)
  })

  await context.test('an identity without its data', async () => {
    for (const kept of [['identity'], ['identity', 'peers']]) {
      mount(3, 'three')
      const directory = cluster.directoryOf(3)
      for (const name of readdirSync(directory)) if (!kept.includes(name)) rmSync(`${directory}/${name}`, { recursive: true })
      await isRefused(3, /(the data was lost|its log is missing).*robustmq ctl cluster rejoin 3/)
    }
  })

  await context.test('the data of a standalone node', async () => {
    const directory = temporaryDirectory(context)
    await (await ServerProcess.start({ directory, settings: ['node_id=3'], context })).stop()
    cpSync(directory, `${shelf}/standalone`, { recursive: true })
    mount(3, 'standalone')
    await isRefused(3, /node 3 has the data of cluster \w+, node \d that of cluster/)
  })

  await context.test('the data of another cluster with the same secret', async () => {
    const other = await MetaCluster.start(context)
    for (const node of other.nodes) await other.process(node).kill()
    cluster.wipe(3)
    renameSync(other.directoryOf(3), cluster.directoryOf(3))
    const foreign = await cluster.spawn(3)
    await foreign.untilWritten('node 3 has the data of cluster')
    await eventually(async () => {
      const { status, text } = await fetchText(foreign, '/health/ready')
      assert.equal(status, 503)
      assert.match(text, /node 3 has the data of cluster.*its own volume/)
    })
    await cluster.process(1).untilWritten('node 3 that of cluster')
    await foreign.kill()
    assert.equal(String((await cluster.client(1).get(KEY)).item?.value), 'kept')
  })

  await cluster.process(2).stop()
  copy(2, 'two')

  await context.test('the data of another node', async () => {
    mount(3, 'two')
    await isRefused(3, /node_id = 3, but the data was created with node_id = 2/, 2)
  })

  await context.test('two empty disks at once, also after the third member has gone down', async () => {
    for (const node of [2, 3]) cluster.wipe(node)
    const bothAreRefused = () => Promise.all([2, 3].map((node) => isRefused(node, /node 1 knows node \d with another disk/)))
    await bothAreRefused()
    await refused(cluster.ctl('rejoin', '3'), /has no quorum, since these voters do not answer: 2, 3/)
    assert.equal(await cluster.process(1).stop(), 0)
    await bothAreRefused()
  })

  await context.test('the right disks are accepted again', async () => {
    mount(2, 'two')
    mount(3, 'three')
    await Promise.all(cluster.nodes.map(async (node) => (await cluster.spawn(node)).untilReady()))
    assert.equal(String((await cluster.client(3).get(KEY)).item?.value), 'kept')
  })
})
