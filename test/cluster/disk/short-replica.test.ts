// SPDX-License-Identifier: Apache-2.0
// With `unread = "delete"`, a cluster drops unread messages for lack of space only if most replicas lack it.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MetaCluster } from '../meta-cluster.ts'
import { assertDelivery, lastReached, Publisher, readAll, subscribeAndLeave } from '../publisher.ts'
import { SmallDisk } from './fault-disk.ts'

const DROPPED = 'is owed were removed'
/** More than a small disk holds. */
const MESSAGES = 1_200

test('one small disk drops nothing, and two drop the oldest messages', { timeout: 300_000 }, async (context) => {
  const [second, third] = [SmallDisk.mount(context, 512), SmallDisk.mount(context, 96)]
  if (second === undefined || third === undefined) return context.skip('mounting a file system needs root')
  const cluster = await MetaCluster.start(context, {
    settings: ['roles=meta,broker,engine', 'engine.stripes=1', 'engine.segment_bytes=4MiB', 'engine.retention.unread=delete'],
    settingsOf: (id) => (id === 1 ? [] : [`data_path=${(id === 2 ? second : third).directory}`]),
  })
  const { port } = cluster.process(1)
  // The second session never reads.
  for (const reader of ['first', 'second']) await subscribeAndLeave(port, reader, 1)
  await cluster.mustCtl('transfer', '1')
  const publisher = new Publisher('p', { qos: 1, window: 4, payloadBytes: 100_000 })
  await publisher.connect(port)
  await publisher.untilAcknowledged(MESSAGES)
  publisher.destroy()
  await publisher.finish(port)
  await cluster.process(3).untilWritten('the disk is nearly full')
  assertDelivery([publisher], await readAll(port, 'first', lastReached([publisher])), { qos: 1 })
  assert.ok(!cluster.process(3).stderr.includes(DROPPED))

  second.resize(160)
  await cluster.process(3).untilWritten(DROPPED)
})
