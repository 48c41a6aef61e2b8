// SPDX-License-Identifier: Apache-2.0
// The listing of a large archive is paced, and resumes after a restart. A candidate that is added again waits again.

import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { must } from '#base/assert'
import { DEFAULT_TENANT } from '#contract/record/tenant'
import { formatPackName } from '../../../../src/engine/archive/pack-name.ts'
import { Sweeper } from '../../../../src/engine/archive/write/sweeper.ts'
import { ArchivingNode, OWNER, PLANT, SECOND } from './archiving-node.ts'

const LOG = 2
const OBJECTS = 3500
const PREFIX = `${OWNER}/logs/`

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
  const orphan = formatPackName({ owner: OWNER, tenant: DEFAULT_TENANT, log: LOG, series: 0, from: 0, to: 1, stamp: 'ff' })
  one.cold.objects.set(orphan, Buffer.of(1))
  await one.pass(3 * SECOND)
  await restart()
  assert.ok(one.cold.objects.has(orphan))
  await one.pass(7 * SECOND)
  assert.ok(!one.cold.objects.has(orphan))
})

const DELETE_AFTER_MS = 20 * SECOND

async function passUntil(one: ArchivingNode, isReached: () => boolean): Promise<void> {
  for (let steps = 0; !isReached(); steps++) {
    assert.ok(steps < 200, `${isReached} is not reached`)
    await one.pass(SECOND / 4)
  }
}

/** After the first listing, a listed pack and an orphan become candidates, as they do when the outcome of a proposal is unknown. */
async function withListedCandidate(context: TestContext) {
  const runs = context.mock.method(Sweeper.prototype, 'run').mock
  const one = await ArchivingNode.start([PLANT])
  one.relocateCold(one.cold, { deleteAfterMs: DELETE_AFTER_MS })
  await one.write(LOG, ['plant/1'], 3)
  await one.pass(DELETE_AFTER_MS + 5 * SECOND)
  const pack = must(one.cold.packs[0], 'the records are archived')
  const orphan = formatPackName({ owner: OWNER, tenant: DEFAULT_TENANT, log: LOG, series: 0, from: 0, to: 1, stamp: 'ff' })
  one.cold.objects.set(orphan, Buffer.of(1))
  const sweeper = runs.calls.at(-1)?.this as Sweeper
  await sweeper.addCandidates('cold', [pack, orphan])
  const expire = (): Promise<void> => {
    one.setTopics([{ ...PLANT, maxAge: 15 * SECOND }])
    return passUntil(one, () => one.archives.report()[0]?.records === 0)
  }
  return { one, pack, orphan, expire }
}

test('a pack that expires while the sweeper examines it is deleted without another listing', async (context) => {
  const { one, pack, orphan, expire } = await withListedCandidate(context)
  // The sweeper has found the pack listed by the time it deletes the orphan.
  const remove = one.cold.remove.bind(one.cold)
  const held: (() => void)[] = []
  one.cold.remove = async (names) => {
    if (names.includes(orphan)) await new Promise<void>((resolve) => held.push(resolve))
    await remove(names)
  }
  await passUntil(one, () => held.length > 0)
  await expire()
  assert.ok(one.cold.objects.has(pack))
  for (const resume of held) resume()
  await one.pass(DELETE_AFTER_MS + 2 * SECOND)
  assert.deepEqual(one.cold.packs, [])
})

test('a pack that expires while it is a candidate stays for the whole of delete_after', async (context) => {
  const { one, pack, expire } = await withListedCandidate(context)
  await one.pass(DELETE_AFTER_MS / 4)
  await expire()
  await one.pass(DELETE_AFTER_MS - 2 * SECOND)
  assert.deepEqual(one.cold.packs, [pack])
  await one.pass(4 * SECOND)
  assert.deepEqual(one.cold.packs, [])
})
