// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { ArchivingNode, PLANT, SECOND } from './archiving-node.ts'

const SEGMENT = 2
const MINUTE = 60 * SECOND

async function withPack() {
  const one = await ArchivingNode.start([PLANT])
  await one.write(SEGMENT, ['plant/1'], 2)
  await one.during(one.archives.packNow(10 * SECOND))
  await one.pass(30 * SECOND)
  return { one, pack: one.cold.packs[0] ?? assert.fail('there is a pack') }
}

test('a missing pack is reported although nobody reads it, until it is back', async () => {
  const { one, pack } = await withPack()
  const bytes = one.cold.objects.get(pack) ?? assert.fail()
  one.cold.objects.delete(pack)
  await one.pass(MINUTE)
  assert.match(one.archives.warnings().join(), new RegExp(`${pack} of archive 'cold', which can't be read`))
  one.cold.objects.set(pack, bytes)
  await one.pass(MINUTE + SECOND)
  assert.deepEqual(one.archives.warnings(), [])
})

test('a pack that a lifecycle rule has moved to Glacier is reported', async (context) => {
  const { one, pack } = await withPack()
  const [list, read] = [one.cold.list.bind(one.cold), one.cold.read.bind(one.cold)]
  const cold = new PlatformError(ERROR_CODES.configInvalid, 'InvalidObjectState', { detail: { condition: 'cold' } })
  context.mock.method(one.cold, 'list', async (...args: Parameters<typeof list>) =>
    (await list(...args)).map((one) => ({ ...one, isCold: true })),
  )
  context.mock.method(one.cold, 'read', (...args: Parameters<typeof read>) => (args[0] === pack ? Promise.reject(cold) : read(...args)))
  await one.pass(MINUTE)
  assert.match(one.archives.warnings().join(), new RegExp(`${pack} is in a storage class that cannot be read`))
})
