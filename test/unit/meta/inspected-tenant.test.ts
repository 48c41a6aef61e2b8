// SPDX-License-Identifier: Apache-2.0
// The read-only view of a tenant that is not running.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { InspectedKv } from '../../../src/meta/service/tenant/inspected-kv.ts'
import { createMetaNode } from './meta-node.ts'

const readText = (value: unknown): string => String(value)

for (const count of [2, 200])
  test(`has the ${count} rows of its own tenant and table, and changes nothing`, async () => {
    const { service } = await createMetaNode()
    const [own, other] = [service.openTenant(1), service.openTenant(2)]
    const stored = own.tables.table('b', readText)
    const names = Array.from({ length: count }, (_, at) => String(1000 + at))
    await Promise.all(names.map((name) => stored.put(name, 'own')))
    for (const table of [own.tables.table('a', readText), own.tables.table('c', readText), other.tables.table('b', readText)])
      await table.put('foreign', 'foreign')

    const view = service.inspectTenant(1)
    const table = view.tables.table('b', readText)
    await table.watch(() => undefined)
    assert.deepEqual([...table.entries.keys()], names)
    await assert.rejects(table.remove('1000'), /read-only/)
    for (const one of [view, own, other]) one.close()
  })

test('needs no quorum, and one read for all the tables of a small tenant', async () => {
  const consistencies: unknown[] = []
  const kv = new InspectedKv({
    get: () => assert.fail('no single key is read'),
    range: async (_request, options) => {
      consistencies.push(options?.consistency)
      return { revision: 1, items: [], more: false }
    },
  })
  await Promise.all(['a', 'b'].map((name) => kv.range({ gte: Buffer.from(name), lt: undefined })))
  assert.deepEqual(consistencies, ['stale'])
})
