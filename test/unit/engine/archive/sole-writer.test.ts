// SPDX-License-Identifier: Apache-2.0
// A node that runs on a copy of another's disk deletes none of its objects.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Archive } from '#contract/client/pack-store'
import { ArchivingNode, PLANT, SECOND } from './archiving-node.ts'
import { AT_REST_MS, ExternalLog, textsOf } from './intake/external-node.ts'

const SEGMENT = 2
const isBeat = (name: string): boolean => name.includes('/writers/')

function copyOf(one: ArchivingNode): () => Promise<void> {
  const [start, restoreRoot] = [one.node.backup(), one.root.backup()]
  return () => {
    restoreRoot()
    return one.restart(start)
  }
}

function dropBeats({ cold }: ArchivingNode): void {
  for (const name of cold.objects.keys()) if (isBeat(name)) cold.objects.delete(name)
}

for (const hasBeats of [true, false]) {
  const original = hasBeats ? 'the original' : 'an original without heartbeats'

  test(`a copy keeps the packs of ${original} until it is told to claim the archive`, async () => {
    const one = await ArchivingNode.start([PLANT])
    const write = async (batches: number): Promise<void> => {
      await one.write(SEGMENT, ['plant/1'], batches)
      await one.pass(30 * SECOND)
    }
    await write(5)
    const startCopy = copyOf(one)
    await write(5)
    const foreign = one.cold.packs.at(-1) ?? ''
    if (!hasBeats) dropBeats(one)
    await startCopy()
    await write(hasBeats ? 10 : 1)
    await one.restart()
    await one.pass(30 * SECOND)
    assert.ok(one.cold.objects.has(foreign))
    assert.match(one.archives.warnings().join(), /another writer.*ctl archive claim cold/)

    await one.during(one.archives.writer.claim({ name: 'cold', store: one.cold } as unknown as Archive))
    await one.pass(30 * SECOND)
    assert.deepEqual([one.cold.objects.has(foreign), one.archives.warnings()], [false, []])
  })

  test(`a copy keeps the intake objects of ${original}`, async () => {
    const log = await ExternalLog.stripe()
    await log.send(textsOf(0, 2))
    await log.settle()
    const startCopy = copyOf(log.node)
    await log.node.pass(40 * SECOND)
    await log.send(textsOf(2, 4))
    if (!hasBeats) dropBeats(log.node)
    await startCopy()
    await log.node.pass(AT_REST_MS)
    assert.equal(log.objects.length, 2)
  })
}

test('restarts and late heartbeats are not taken for another writer, and heartbeats do not pile up', async () => {
  const one = await ArchivingNode.start([PLANT])
  await one.write(SEGMENT, ['plant/1'], 30)
  for (const lateMs of [10 * SECOND, 100 * SECOND]) {
    await one.pass(20 * SECOND)
    one.cold.putsToDelay = 2
    await one.restart()
    await one.pass(lateMs)
    one.cold.deliverLatePuts()
  }
  await one.pass(10 * SECOND)
  assert.deepEqual([one.archives.warnings(), [...one.cold.objects.keys()].filter(isBeat).length, one.warm.objects.size], [[], 2, 0])
})
