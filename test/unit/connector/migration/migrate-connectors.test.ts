// SPDX-License-Identifier: Apache-2.0
// The migration of stored connectors, and the edits for those of the file, on a real metadata store.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parse } from 'smol-toml'
import type { Logger } from '#base/port/logger'
import { connectorFileEdits, migrateConnectors } from '#connector'
import type { StoredValues } from '#contract/change/file-edit'
import { KV_LIMITS, type KvClient } from '#contract/client/kv-client'
import { CONNECTOR_SECRETS } from '../../../../src/connector/run/connector-entries.ts'
import { HOLDS_TABLE } from '../../../../src/connector/run/hold/connector-holds.ts'
import { readHoldEntry } from '../../../../src/connector/run/hold/filter-change.ts'
import { configOf } from '../../broker/client/scope-rig.ts'
import { createMetaNode } from '../../meta/meta-node.ts'

const ZONE = 'Europe/Berlin'
const SPLIT = { type: 'republish', filter: 'in', each: 'payload.list', topic: 'out', payload: '{"v":${payload}}' }
const MIGRATED_SPLIT = { ...SPLIT, payload: '{"v":${item}}' }
const HOOK = { type: 'http-source', set: { at: 'timestamp(payload.at)' } }
const CSV = { type: 'http', filter: 'in', url: 'http://h/', body: '${topic}', headers: { 'content-type': 'text/csv', token: 'secret' } }
const PROGRESS = { version: 1, owner: { node: 2, bootEpoch: 3 }, filters: ['in'], places: [[1, 41]], totals: { written: 41 }, unknown: 1 }
const FLAGGED = { ...PROGRESS, hasCurrentDefaults: true }

const holdOf = (settings: object) => {
  const before = { filters: ['in'], settings: { ...settings } }
  const change = { id: 'connector-1', changedMs: 5, origin: 'removal' as const, before, after: [], filters: ['in'], backlog: 7 }
  return { current: { filters: [] }, changes: [change] }
}

/** A tenant whose tables are open, as they are in a running node. */
async function tenantStore() {
  const node = await createMetaNode()
  const { kv, tables } = node.service.openTenant(1)
  const [entries, holds] = [
    tables.table(CONNECTOR_SECRETS.table, CONNECTOR_SECRETS.read),
    tables.versionedTable(HOLDS_TABLE, readHoldEntry),
  ]
  await Promise.all([entries.watch(() => {}), holds.watch(() => {})])
  const lines: string[] = []
  const logger: Logger = { log: (level, _text, fields) => void lines.push(`${level} ${JSON.stringify(fields)}`), scope: () => logger }
  const itemsAt = async (prefix: string) => (await kv.range({ gte: Buffer.from(prefix), lt: Buffer.from(`${prefix}~`) })).items
  const stored: StoredValues = async (prefix) => new Map((await itemsAt(prefix)).map(({ key, value }) => [key.toString(), value]))
  const state = async () => {
    await node.idle()
    const progress = Array.from(await stored('connector/'), ([key, value]) => [key.slice('connector/'.length), JSON.parse(String(value))])
    return {
      entries: Object.fromEntries(entries.entries),
      holds: Object.fromEntries(holds.entries),
      progress: Object.fromEntries(progress),
    }
  }
  return {
    entries,
    holds,
    kv,
    lines,
    stored,
    state,
    saveProgress: (name: string, progress: object) => kv.put(Buffer.from(`connector/${name}`), Buffer.from(JSON.stringify(progress))),
    /** `beforeWrite` gets the number of the write, from 0. */
    async migrate(beforeWrite: (at: number) => unknown = () => {}, timeZone = ZONE): Promise<void> {
      let writes = 0
      const intercepted: Pick<KvClient, 'get' | 'range' | 'transaction'> = {
        get: (key) => kv.get(key),
        range: (request) => kv.range({ ...request, limit: 2 }),
        async transaction(transaction) {
          await beforeWrite(writes++)
          return await kv.transaction(transaction)
        },
      }
      await migrateConnectors({ kv: intercepted as KvClient }, { timeZone, logger })
    },
  }
}

async function filledStore() {
  const store = await tenantStore()
  const tables = { csv: CSV, current: SPLIT, hook: HOOK, invalid: { ...SPLIT, nonsense: 1 }, split: SPLIT, unsaved: SPLIT }
  for (const [name, table] of Object.entries(tables)) await store.entries.put(name, { table, isPaused: name === 'split' })
  await store.entries.put('file', { isPaused: true })
  for (const name of ['csv', 'file', 'hook/2', 'invalid', 'removed', 'split']) await store.saveProgress(name, PROGRESS)
  for (const name of ['current', 'hook/1', 'removed-current']) await store.saveProgress(name, FLAGGED)
  await store.holds.commitIf(new Map(), new Map(['removed', 'removed-current'].map((name) => [name, holdOf(SPLIT)])))
  return store
}

const MIGRATED = {
  entries: {
    csv: { isPaused: false, table: { ...CSV, escape_formulas: true } },
    current: { isPaused: false, table: SPLIT },
    file: { isPaused: true },
    hook: { isPaused: false, table: { ...HOOK, time_zone: ZONE } },
    invalid: { isPaused: false, table: { ...MIGRATED_SPLIT, nonsense: 1 } },
    split: { isPaused: true, table: MIGRATED_SPLIT },
    unsaved: { isPaused: false, table: SPLIT },
  },
  holds: { removed: holdOf(MIGRATED_SPLIT), 'removed-current': holdOf(SPLIT) },
  progress: {
    ...Object.fromEntries(['csv', 'current', 'hook/1', 'hook/2', 'invalid', 'removed-current', 'split'].map((name) => [name, FLAGGED])),
    file: PROGRESS,
    removed: PROGRESS,
  },
}
const WRITES = 9
const LINES = [
  'info {"connector":"removed"}',
  'warn {"connector":"csv","key":"escape_formulas"}',
  `warn {"connector":"hook","key":"time_zone","timeZone":"${ZONE}"}`,
  'warn {"connector":"invalid","key":"payload"}',
  'warn {"connector":"split","key":"payload"}',
]

test('migrates the connectors without the flag, keeps their offsets and owners, and writes nothing the second time', async () => {
  const store = await filledStore()
  let writes = 0
  await store.migrate(() => writes++)
  assert.deepEqual([await store.state(), store.lines, writes], [MIGRATED, LINES, WRITES])
  await store.migrate(() => assert.fail('nothing is left to write'), 'Asia/Tokyo')
})

test('a run that is killed before any write is completed by the next', async () => {
  for (let killedAt = 0; killedAt < WRITES; killedAt++) {
    const store = await filledStore()
    await assert.rejects(
      store.migrate((at) => assert.notEqual(at, killedAt, 'killed')),
      /killed/,
    )
    await store.migrate()
    assert.deepEqual([await store.state(), store.lines], [MIGRATED, LINES], `write ${killedAt}`)
  }
})

test('concurrent runs make each change once, wherever one overtakes the other', async () => {
  const together = await filledStore()
  await Promise.all([together.migrate(), together.migrate()])
  assert.deepEqual([await together.state(), together.lines.sort()], [MIGRATED, LINES])
  for (let overtakenAt = 0; overtakenAt < WRITES; overtakenAt++) {
    const store = await filledStore()
    await store.migrate((at) => at === overtakenAt && store.migrate())
    assert.deepEqual([await store.state(), store.lines], [MIGRATED, LINES], `write ${overtakenAt}`)
  }
})

async function splitStore() {
  const store = await tenantStore()
  await store.entries.put('split', { table: SPLIT, isPaused: false })
  await store.saveProgress('split', PROGRESS)
  return store
}

test('an edit, a deletion or an offset that is saved meanwhile is kept', async () => {
  const edited = await splitStore()
  const advanced = { ...PROGRESS, places: [[1, 99]] }
  const writes = [
    () => edited.entries.put('split', { table: { ...SPLIT, topic: 'other' }, isPaused: true }),
    () => {},
    () => edited.saveProgress('split', advanced),
  ]
  await edited.migrate((at) => writes[at]?.())
  assert.deepEqual(await edited.state(), {
    entries: { split: { isPaused: true, table: { ...MIGRATED_SPLIT, topic: 'other' } } },
    holds: {},
    progress: { split: { ...advanced, hasCurrentDefaults: true } },
  })

  const deleted = await splitStore()
  await deleted.migrate(() => Promise.all([deleted.entries.remove('split'), deleted.kv.delete(Buffer.from('connector/split'))]))
  assert.deepEqual(await deleted.state(), { entries: {}, holds: {}, progress: {} })
})

test('a slow run leaves alone the ${payload} that an operator writes after the migration', async () => {
  const store = await splitStore()
  await store.migrate(async () => {
    await store.migrate()
    await store.entries.put('split', { table: SPLIT, isPaused: false })
  })
  assert.deepEqual((await store.state()).entries['split']?.table, SPLIT)
})

test('a flag that a running owner has overwritten is set again, and the zone stays', async () => {
  const store = await filledStore()
  await store.migrate()
  for (const name of ['split', 'hook/2']) await store.saveProgress(name, PROGRESS)
  await store.migrate(undefined, 'Asia/Tokyo')
  assert.deepEqual([await store.state(), store.lines], [MIGRATED, LINES])
})

test('unreadable and oversized rows are left as they are, and stop nothing', async () => {
  const store = await splitStore()
  const odd = [null, [], { type: 'constructor', each: 1 }, { type: 'http', each: 1, body: null, headers: 3, set: [null] }]
  const large = { ...HOOK, padding: '' }
  large.padding = 'x'.repeat(KV_LIMITS.valueBytesMax - JSON.stringify({ version: 1, entry: { table: large } }).length)
  const values = [...odd, large].map((table) => JSON.stringify({ version: 1, entry: { table } }))
  values.push('{', 'null', '{"version":1,"entry":{"changes":[null,{"before":1}]}}', JSON.stringify({ version: 2, entry: { table: SPLIT } }))
  for (const [at, value] of values.entries()) {
    for (const table of ['connectors', HOLDS_TABLE]) await store.kv.put(Buffer.from(`table/${table}/odd${at}`), Buffer.from(value))
    await store.saveProgress(`odd${at}`, PROGRESS)
  }
  await store.kv.put(Buffer.from('connector/split/1'), Buffer.from('{'))

  await store.migrate()

  for (const table of ['connectors', HOLDS_TABLE])
    assert.deepEqual(Array.from((await store.stored(`table/${table}/odd`)).values(), String), values)
  assert.deepEqual(store.lines, ['error {"key":"table/connectors/odd4"}', 'warn {"connector":"split","key":"payload"}'])
})

const fileOf = (tables: Readonly<Record<string, object>>) =>
  configOf({ connector: Object.entries(tables).map(([name, table]) => ({ name, ...table })) })

test("names the lines for the file's connectors without the flag, and none once they are applied", async (context) => {
  const { TZ = 'UTC' } = process.env
  context.after(() => Object.assign(process.env, { TZ }))
  process.env['TZ'] = ZONE
  const store = await tenantStore()
  for (const name of ['split', 'hook/2', 'csv', 'overridden', 'newer']) await store.saveProgress(name, PROGRESS)
  await store.saveProgress('current', FLAGGED)
  await store.entries.put('split', { isPaused: true })
  await store.entries.put('overridden', { table: CSV, isPaused: false })
  const tables: Record<string, object> = { split: SPLIT, hook: HOOK, csv: CSV, current: SPLIT, overridden: SPLIT, new: SPLIT }

  const edits = await connectorFileEdits(fileOf(tables), store.stored)

  const lines = edits.map(({ list, name, text }) => [list, name, text.replace(/^.*?(?: to| line): /, '')] as const)
  assert.deepEqual(lines, [
    ['connector', 'split', 'payload = "{\\"v\\":${item}}"'],
    ['connector', 'hook', `time_zone = "${ZONE}"`],
  ])
  for (const [, name, line] of lines) tables[name] = { ...tables[name], ...parse(line) }
  assert.deepEqual(await connectorFileEdits(fileOf(tables), store.stored), [])
})

test('an edit shows no secret, and a file that needs none causes no read', async () => {
  const store = await tenantStore()
  for (const name of ['hook', 'split']) await store.saveProgress(name, PROGRESS)
  const hook = { ...CSV, each: 'payload.list', headers: { token: 'secret', value: '${payload}' } }
  const edits = await connectorFileEdits(fileOf({ hook, split: { ...SPLIT, payload: '${payload}' } }), store.stored)
  assert.deepEqual(
    edits.map(({ text }) => text.split('. ')[1]),
    ['In headers, replace ${payload} with ${item}', 'Remove the key payload, because the element is its default'],
  )
  assert.deepEqual(await connectorFileEdits(fileOf({ csv: CSV, split: MIGRATED_SPLIT }), () => assert.fail('nothing is read')), [])
})
