// SPDX-License-Identifier: Apache-2.0
// The listing of a large archive is paced, and resumes after a restart.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formatPackName, packPrefixOf } from '../../../../src/engine/archive/pack-name.ts'
import { ArchivingNode, OWNER, PLANT, SECOND } from './archiving-node.ts'

const LOG = 2
const OBJECTS = 3500
const PREFIX = packPrefixOf(OWNER)

/** The first listing begins after 5 s, and takes a step every 5 s. */
async function withLargeArchive() {
  const one = await ArchivingNode.start([PLANT])
  for (let at = 0; at < OBJECTS; at++) one.cold.objects.set(`${PREFIX}${at}.other`, Buffer.of(1))
  // Before its first heartbeat, a cluster looks for its objects.
  await one.pass(2 * SECOND)
  const counts = { listed: 0 }
  const list = one.cold.list.bind(one.cold)
  one.cold.list = async (prefix, after) => {
    const objects = await list(prefix, after)
    if (prefix === PREFIX) counts.listed += objects.filter(({ name }) => name.endsWith('.other')).length
    return objects
  }
  const restart = async (): Promise<void> => {
    await one.node.flush()
    await one.restart()
  }
  return { one, counts, restart }
}

test('a listing pauses after each thousand objects, and a restart neither repeats it nor begins the next one', async () => {
  const { one, counts, restart } = await withLargeArchive()
  await one.pass(6 * SECOND)
  assert.equal(counts.listed, 1000)
  await restart()
  await one.pass(30 * SECOND)
  assert.equal(counts.listed, OBJECTS)
  await restart()
  await one.pass(30 * SECOND)
  assert.equal(counts.listed, OBJECTS)
  await one.pass(96 * 5 * SECOND)
  assert.equal(counts.listed, 2 * OBJECTS)
})

test('an orphan that was found before a restart is deleted after it', async () => {
  const { one, restart } = await withLargeArchive()
  await one.write(LOG, ['plant/1'], 30)
  const orphan = formatPackName({ owner: OWNER, log: LOG, series: 0, from: 0, to: 1, stamp: 'ff' })
  one.cold.objects.set(orphan, Buffer.of(1))
  await one.pass(3 * SECOND)
  await restart()
  assert.ok(one.cold.objects.has(orphan))
  await one.pass(7 * SECOND)
  assert.ok(!one.cold.objects.has(orphan))
})

test('before an upgrade is finalized, nothing is saved and a restart lists the archive again', async () => {
  const { one, counts, restart } = await withLargeArchive()
  one.installation.setFinalized(false)
  await one.pass(6 * SECOND)
  await restart()
  await one.pass(30 * SECOND)
  assert.equal(counts.listed, 1000 + OBJECTS)
})
