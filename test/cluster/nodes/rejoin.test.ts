// SPDX-License-Identifier: Apache-2.0
// A node that lost its data comes back under its id with an unchanged configuration, as docs/cluster/membership.md describes.
import assert from 'node:assert/strict'
import { readdirSync, writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { eventually } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { done, picture, refused } from '../operator-command.ts'
import { assertDelivery, lastReached, Publisher, readAll, subscribeAndLeave } from '../publisher.ts'

const ALL_ROLES = 'meta,broker,engine'
const SMALL = ['engine.stripes=1', 'meta.offset_groups=1', 'meta.data_groups=1']

async function publish(port: number, name: string): Promise<Publisher> {
  const publisher = new Publisher(name, { qos: 1, window: 5 })
  await publisher.connect(port)
  await publisher.untilAcknowledged(50)
  await publisher.finish(port)
  return publisher
}

/** Runs `ctl cluster rejoin` while the node is restarted after every exit, as a pod is. */
async function rejoin(cluster: MetaCluster, node: number, start = () => cluster.spawn(node), ...options: string[]): Promise<void> {
  const restartUntilReady = async (): Promise<void> => {
    const process = await start()
    await process.untilReady().catch(async () => {
      assert.match(process.stderr, new RegExp(`ctl cluster rejoin ${node}`))
      await restartUntilReady()
    })
  }
  await Promise.all([done(cluster.ctl('rejoin', String(node), '--timeout', '90s', ...options)), restartUntilReady()])
}

test('every founder loses its data in turn and is readmitted; no message is lost', { timeout: 300_000 }, async (context) => {
  const cluster = await MetaCluster.start(context, { settings: [`roles=${ALL_ROLES}`, ...SMALL] })
  await subscribeAndLeave(cluster.process(1).port, 'reader', 1)
  const publishers = [await publish(cluster.process(3).port, 'before')]
  await refused(cluster.ctl('rejoin', '3'), /node 3 is running/)
  await refused(cluster.ctl('rejoin', '7'), /node 7 is not a member/)

  await context.test('after losing its volume', async () => {
    await cluster.process(3).kill()
    cluster.wipe(3)
    await rejoin(cluster, 3)
    publishers.push(await publish(cluster.process(3).port, 'after'))
  })

  await context.test('after lost-log, by a command that fails halfway and is repeated', async () => {
    await cluster.process(2).stop()
    writeFileSync(`${cluster.directoryOf(2)}/lost-log`, '')
    await refused(cluster.ctl('rejoin', '2', '--timeout', '5s'), /Fix the cause and repeat the command/)
    await rejoin(cluster, 2)
    const directory = cluster.directoryOf(2)
    const discarded = readdirSync(directory).filter((name) => name.startsWith('discarded-'))
    assert.ok(readdirSync(`${directory}/${discarded[0]}`).includes('lost-log'))
  })

  await context.test('by remove, add and promote', async () => {
    await cluster.process(1).kill()
    cluster.wipe(1)
    await done(cluster.ctl('remove', '1'))
    const waiting = await cluster.spawn(1)
    await waiting.untilWritten('readmit it with: robustmq ctl cluster add 1')
    await done(cluster.ctl('add', '1', cluster.addressOf(1)))
    await done(cluster.ctl('promote', '1'))
    await waiting.untilReady()
  })

  for (const { voters, partial } of (await picture(cluster)).groups) assert.deepEqual([voters, partial], [[1, 2, 3], []])
  assertDelivery(publishers, await readAll(cluster.process(1).port, 'reader', lastReached(publishers)), { qos: 1 })

  await context.test('a readmission is good for one disk', async () => {
    await cluster.process(3).kill()
    cluster.wipe(3)
    const again = await cluster.spawn(3)
    assert.equal(await again.exited, 1)
    assert.match(again.stderr, /this disk is not the one that it rejoined with/)
  })
})

test('the emptied first node of a grown cluster forms no second one, and rejoins', { timeout: 300_000 }, async (context) => {
  const cluster = await MetaCluster.startLayout(context, { founders: ['meta'], joiners: ['meta', 'meta'] }, { settings: SMALL })
  const key = Buffer.from('key')
  await cluster.client(1).put(key, key)
  await cluster.process(1).kill()

  cluster.wipe(1)
  const heard = await cluster.spawn(1)
  assert.equal(await heard.exited, 1)
  assert.match(heard.stderr, /knows node 1 with another disk/)

  // With the manual's final configuration it waits, even while all other members are down.
  for (const node of [2, 3]) await cluster.process(node).kill()
  cluster.wipe(1)
  const joining = await cluster.spawnJoiner(1, 2)
  await joining.untilWritten('waiting to join the cluster')
  await joining.kill()

  // With only itself in meta_addrs the node cannot know of the cluster, and serves until the first member is back.
  const unaware = await cluster.spawn(1)
  await unaware.untilReady()
  const second = await cluster.spawnJoiner(2, 1)
  assert.equal(await unaware.exited, 1)
  assert.match(unaware.stderr, /node 1 has the data of cluster/)
  await (await cluster.spawnJoiner(3, 1)).untilReady()
  await second.untilReady()

  await rejoin(cluster, 1, undefined, '--node', `2=${cluster.addressOf(2)}`)
  await cluster.process(2).kill()
  assert.deepEqual((await cluster.client(1).get(key)).item?.value, key)
})

test('an engine rejoins while a member is down, which accepts the new disk later', { timeout: 300_000 }, async (context) => {
  const layout = { founders: [ALL_ROLES], joiners: ['engine', 'engine', 'meta', 'meta'] }
  const cluster = await MetaCluster.startLayout(context, layout, { settings: SMALL })
  await subscribeAndLeave(cluster.process(1).port, 'reader', 1)
  const publishers = [await publish(cluster.process(1).port, 'before')]
  for (const node of [3, 5]) await cluster.process(node).kill()
  cluster.wipe(3)

  await rejoin(cluster, 3, () => cluster.spawnJoiner(3, 1))
  for (const { voters, votesMax } of (await picture(cluster)).groups) assert.deepEqual(voters, votesMax > 0 ? [1, 2, 3] : [1, 4, 5])

  await (await cluster.spawnJoiner(5, 1)).untilReady()
  await done(cluster.ctl('transfer', '5'))
  await eventually(async () => assert.equal((await cluster.status(3))[0]?.leader, 5))
  await cluster.process(2).kill()
  publishers.push(await publish(cluster.process(1).port, 'after'))
  assertDelivery(publishers, await readAll(cluster.process(1).port, 'reader', lastReached(publishers)), { qos: 1 })
})
