// SPDX-License-Identifier: Apache-2.0
// The migration of tenants, on a real metadata service.

import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import { loadConfig } from '#base/config/load'
import type { Config } from '#base/config/schema'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Logger } from '#base/port/logger'
import { migrateTenants, TenantTable, tenantFileEdits } from '#broker'
import type { StoredValues } from '#contract/change/file-edit'
import type { KvClient } from '#contract/client/kv-client'
import { encodeEntry, prefixOfTable } from '../../../../src/meta/codec/table-codec.ts'
import { KvTables } from '../../../../src/meta/service/kv/kv-table.ts'
import { createMetaNode, SILENT } from '../../meta/meta-node.ts'

const storedBytes = 2 ** 30
const DROPPING = { storedBytes, onFull: 'drop-oldest' }
const BOTH_OFF = { countAllBytes: false, exactMaxBytes: false }

/** Each stored row, and the settings that the migration must add to it. */
const TENANTS = {
  unlimited: [{ settings: { byteRate: 1024, onFull: 'drop-oldest' } }, {}],
  rejecting: [{ settings: { storedBytes } }, { exactMaxBytes: false }],
  dropping: [{ settings: DROPPING }, BOTH_OFF],
  suspended: [{ settings: DROPPING, state: 'suspended' }, BOTH_OFF],
  decided: [{ settings: DROPPING, exactMaxBytes: true }, { countAllBytes: false }],
  unused: [{ settings: DROPPING, isUsed: false }, {}],
  current: [{ settings: DROPPING, hasCurrentDefaults: true }, {}],
} as const
const NAMES = Object.keys(TENANTS)
const MIGRATED = NAMES.filter((name) => name !== 'current').sort()

async function setUp(context: TestContext) {
  const { service, clock } = await createMetaNode()
  const { kv } = service.defaultTenant
  const keyOf = (name: string): Buffer => Buffer.from(prefixOfTable('tenants') + name)
  const common = { state: 'active', isUsed: true, createdAtMs: 0 }
  for (const [at, [name, [row]]] of Object.entries(TENANTS).entries())
    await kv.put(keyOf(name), encodeEntry({ ...common, id: at + 1, name, ...row }))
  await kv.put(keyOf('#20'), encodeEntry({ ...common, id: 20, name: 'deleted', state: 'deleting', settings: DROPPING }))
  await kv.put(keyOf('#last'), encodeEntry(20))
  await kv.put(keyOf('corrupt'), Buffer.from('{'))
  /** `transact` stands between the node and the metadata. */
  const startNode = async (transact: KvClient['transaction'] = (request) => kv.transaction(request)): Promise<TenantTable> => {
    const client = new Proxy(kv, { get: (_, name: keyof KvClient) => (name === 'transaction' ? transact : kv[name].bind(kv)) })
    const tables = new KvTables(client, clock, SILENT)
    context.after(() => tables.stop())
    const table = new TenantTable(clock, tables)
    await table.start()
    return table
  }
  const logged: string[] = []
  const logger: Logger = { log: (_level, _message, fields) => void logged.push(String(fields?.['tenant'])), scope: () => logger }
  const stored: StoredValues = async (prefix) => {
    const { items } = await kv.range({ gte: Buffer.from(prefix), lt: Buffer.from(`${prefix}\u{10ffff}`) })
    return new Map(items.map(({ key, value }) => [key.toString(), value]))
  }
  const rowsOf = (table: TenantTable) => NAMES.map((name) => table.named(name))
  const before = rowsOf(await startNode())
  const expected = Object.values(TENANTS).map(([, added], at) => ({
    ...before[at],
    hasCurrentDefaults: true,
    settings: { ...before[at]?.settings, ...added },
  }))
  return { kv, startNode, logged, logger, stored, before, expected, rows: async () => rowsOf(await startNode()) }
}

describe('migrateTenants', () => {
  it('turns off only what would delete messages, and writes nothing the second time', async (context) => {
    const { startNode, logger, logged, rows, expected } = await setUp(context)
    await migrateTenants(await startNode(), logger)
    assert.deepEqual(await rows(), expected)
    await migrateTenants(await startNode(() => assert.fail('a write')), logger)
    assert.deepEqual(logged.sort(), MIGRATED)
  })

  it('leaves each tenant untouched or migrated when it is killed, and then completes', async (context) => {
    for (let writes = 0; writes < MIGRATED.length; writes++) {
      const { kv, startNode, logger, rows, before, expected } = await setUp(context)
      const sent: Promise<unknown>[] = []
      const killed = await startNode(async (request) => {
        if (sent.length < writes) sent.push(kv.transaction(request))
        throw new PlatformError(ERROR_CODES.outcomeUnknown, 'killed')
      })
      await assert.rejects(migrateTenants(killed, logger), /killed/)
      await Promise.all(sent)
      const found = await rows()
      assert.equal(found.filter((row) => row?.hasCurrentDefaults).length, writes + 1)
      for (const [at, row] of found.entries()) assert.deepEqual(row, (row?.hasCurrentDefaults ? expected : before)[at])
      await migrateTenants(await startNode(), logger)
      assert.deepEqual(await rows(), expected)
    }
  })

  it('migrates each tenant once when two nodes run it', async (context) => {
    const { startNode, logger, logged, rows, expected } = await setUp(context)
    const nodes = [await startNode(), await startNode()]
    await Promise.all(nodes.map((table) => migrateTenants(table, logger)))
    assert.deepEqual(await rows(), expected)
    assert.deepEqual(logged.sort(), MIGRATED)
  })

  it('respects the changes that another node makes meanwhile', async (context) => {
    const { kv, startNode, logger } = await setUp(context)
    const other = await startNode()
    let changes: Promise<unknown> | undefined
    const table = await startNode(async (request) => {
      changes ??= Promise.all([
        other.set('rejecting', () => ({ settings: { storedBytes, onFull: 'drop-oldest', exactMaxBytes: true } })),
        other.markUsed('unused'),
        other.beginDeletion('dropping'),
      ])
      await changes
      return await kv.transaction(request)
    })
    await migrateTenants(table, logger)
    assert.deepEqual(
      ['rejecting', 'unused', 'dropping'].map((name) => table.named(name)?.settings),
      [{ ...DROPPING, exactMaxBytes: true, countAllBytes: false }, { ...DROPPING, ...BOTH_OFF }, undefined],
    )
  })
})

describe('tenantFileEdits', () => {
  const QUOTA = { stored_bytes: '1GiB', on_full: 'drop-oldest' }

  function configOf(...tenant: readonly object[]): Config {
    const outcome = loadConfig({ file: { name: 'config.toml', text: '', table: { tenant } } })
    assert.ok(outcome.kind === 'loaded')
    return outcome.config
  }

  const linesFor = async (config: Config, stored: StoredValues): Promise<readonly string[]> =>
    (await tenantFileEdits(config, stored)).map(({ list, name, text }) => `${list} ${name}: ${/add the line "(.*?)"/.exec(text)?.[1]}`)

  it('names the same lines before and after another node has migrated', async (context) => {
    const { startNode, logger, stored } = await setUp(context)
    const others = ['suspended', 'decided', 'unused', 'current', 'deleted', 'corrupt', 'new'].map((name) => ({ name, ...QUOTA }))
    const config = configOf({ name: 'rejecting', stored_bytes: '1GiB' }, { name: 'dropping', ...QUOTA, exact_max_bytes: true }, ...others)
    const lines = [
      'tenant rejecting: exact_max_bytes = false',
      'tenant dropping: count_all_bytes = false',
      'tenant suspended: count_all_bytes = false',
      'tenant suspended: exact_max_bytes = false',
      'tenant decided: count_all_bytes = false',
    ]
    assert.deepEqual(await linesFor(config, stored), lines)
    await migrateTenants(await startNode(), logger)
    assert.deepEqual(await linesFor(config, stored), lines)
  })

  it('reads nothing if every table has both keys or no storage quota', async () => {
    const config = configOf({ name: 'a', connections: 1 }, { name: 'b', ...QUOTA, count_all_bytes: true, exact_max_bytes: false })
    assert.deepEqual(await tenantFileEdits(config, () => assert.fail('a read')), [])
  })
})
