// SPDX-License-Identifier: Apache-2.0
// External logs recover by themselves from a store that is full or has lost its marker, and pack with few requests.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { packedBatch } from '../../packed-samples.ts'
import { partitionOf } from '../../partition/partition-node.ts'
import { SECOND } from '../archiving-node.ts'
import { ExternalLog, LOGS, textsOf } from './external-node.ts'

const markersOf = ({ node }: ExternalLog): readonly string[] => [...node.cold.objects.keys()].filter((name) => name.startsWith('identity/'))

test('a full store is freed when its unpacked messages expire', async () => {
  const log = await ExternalLog.stripe([{ ...LOGS, maxAge: 120 * SECOND }])
  await log.send(textsOf(0, 5))
  log.node.cold.putBytesMax = 0
  await log.node.pass(110 * SECOND)
  assert.equal(log.objects.length, 5)
  assert.match(log.node.archives.warnings().join(), /fails at writing/)
  await log.settle()
})

for (const witness of ['an intake object', 'a pack'])
  test(`a lost marker is restored if ${witness} proves the store`, async () => {
    const log = await ExternalLog.stripe()
    await log.send(textsOf(0, 2))
    if (witness === 'a pack') await log.settle()
    const [marker = ''] = markersOf(log)
    log.node.cold.objects.delete(marker)
    await log.node.pass(11 * SECOND)
    assert.ok(log.node.cold.objects.delete(marker))
    await log.restart()
    await log.send(textsOf(2, 4))
    assert.deepEqual([markersOf(log), await log.read()], [[marker], textsOf(0, 4)])
  })

test('an emptied store gets a warning, and no marker', async () => {
  const log = await ExternalLog.stripe()
  await log.send(textsOf(0, 2))
  log.node.cold.objects.clear()
  await log.node.pass(11 * SECOND)
  assert.match(log.node.archives.warnings().join(), /lacks the object identity/)
  assert.deepEqual(markersOf(log), [])
})

test('partitions that are packed together share the reads of an intake object', async () => {
  const log = await ExternalLog.partition()
  const { node } = log
  const tenant = node.engine.defaultTenant
  const logs = [log.id]
  for (let index = 1; index < 24; index++) logs.push(await tenant.partitions.create(partitionOf('orders', index), undefined))
  await node.during(Promise.all(logs.map((id) => new Promise((resolve) => tenant.append(id, packedBatch('orders', ['k=v']), resolve)))))
  assert.equal(log.objects.length, 1)
  await log.restart()
  await node.during(node.archives.packNow(60 * SECOND))
  assert.equal(node.cold.packs.length, logs.length)
  assert.ok(node.cold.reads.filter(({ name }) => name.startsWith('intake/')).length <= 4)
})
