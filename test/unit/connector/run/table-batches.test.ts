// SPDX-License-Identifier: Apache-2.0
// A table's open batch through a failover, with real supervisors, progress records and files.
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { it, type TestContext } from 'node:test'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { PROVISIONAL_LOGS } from '#contract/client/engine-client'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { NodeClock, NodeDisk } from '#runtime'
import { type ConnectorTable, readDefinition } from '../../../../src/connector/definition/definition.ts'
import { ConnectorSupervisor, type SupervisorDeps } from '../../../../src/connector/run/connector-supervisor.ts'
import { type EditDeps, withFilters } from '../../../../src/connector/run/hold/edited-progress.ts'
import { NO_TOTALS, ProgressStore } from '../../../../src/connector/run/progress-store.ts'
import { until } from '../../../cluster/eventually.ts'
import { temporaryDirectory } from '../../../cluster/server-process.ts'
import { createMetaNode, SILENT } from '../../meta/meta-node.ts'

const DAY_MS = 86_400_000
const FIRST_MS = Date.UTC(2026, 0, 31)
const SECRETS = { disk: { open: () => Promise.reject(new Error('no table has a file')) }, environment: {}, allowedHosts: undefined }
const HOLDS = { sync: async () => {}, keeps: () => true }
const TABLE = { type: 'directory', format: 'table', filter: 'plant/#', start: 'earliest', time: '${payload.ts}', columns: { seq: 'long' } }
const [PARENT, CHILD] = [0, 1]

/** Readings alternate between two days. */
function batchOf(seq: number, position: number) {
  const payload = Buffer.from(JSON.stringify({ seq, ts: FIRST_MS + (seq % 2) * DAY_MS }))
  const builder = new RecordBatchBuilder()
  builder.append(builder.topic('plant/1'), 1, 0, 0, -1, Buffer.alloc(0), payload, 0, payload.length)
  const batch = builder.build()
  batch.stamp(position, FIRST_MS + 2 * DAY_MS, 0)
  return batch
}

/** Two stripes, of which the second was split from the first after two readings. A lagging node learns of the second in `confirm`. */
function storeOf(stripes: readonly (readonly number[])[], isLagging: boolean) {
  const all = stripes.map((_, id) => ({ id, storage: 'segment' }))
  let known = isLagging ? all.slice(0, 1) : all
  return {
    lineage: { originOf: (log: number) => (log === CHILD ? { parent: PARENT, position: 2 } : undefined) },
    logs: () => known,
    describe: (log: number) => known[log],
    extent: (log: number) => ({ first: 0, end: stripes[log]!.length }),
    read: async ({ log, from }: { log: number; from: number }) => ({
      batches: stripes[log]!.map(batchOf).slice(from),
      from,
      next: stripes[log]!.length,
    }),
    confirm: async () => {
      known = all
      return new Map()
    },
  }
}

async function setUp(context: TestContext, stripes: readonly (readonly number[])[], members: readonly string[] = []) {
  const [{ service }, data] = [await createMetaNode(), temporaryDirectory(context)]
  const progress = new ProgressStore(service.kv)
  const schema = { members: () => new Map(members.map((name) => [name, 'long'])) }
  const schemas = { select: () => ({ plain: [{ serial: 1 }] }), compiled: () => schema }
  const counter = { add() {} }

  /** Each node counts those before it as dead. */
  async function start(node: number, table: ConnectorTable, { filesMax = Number.POSITIVE_INFINITY, isLagging = false, ...given } = {}) {
    const disk = await NodeDisk.open(data)
    const rename = disk.rename.bind(disk)
    let files = 0
    disk.rename = (from, to) => (files++ < filesMax ? rename(from, to) : Promise.reject(new Error('the disk has failed')))
    const store = storeOf(stripes, isLagging)
    const random = { stream: () => ({ range: (min: number) => min + node }) }
    const services = {
      ...{ ports: { clock: new NodeClock(), random, disk, sources: {} }, logger: SILENT, store, schemas, frame: { cluster: 'c' } },
      ...{ scopes: {}, counters: { written: counter, lost: counter }, bufferBytes: () => 1 << 20, retentionIn: () => DAY_MS },
    }
    const deps = {
      ...{ progress, store, services, holds: HOLDS, secrets: SECRETS, announceReader: async () => {}, requireTables() {} },
      ...{ incarnation: () => ({ node, bootEpoch: 1 }), isDead: (owner: { node: number }) => owner.node < node },
      ...{ acquireDelay: () => 0, epochBase: () => 0, ...given },
    }
    const supervisor = new ConnectorSupervisor('lake', deps as unknown as SupervisorDeps)
    context.after(() => supervisor.stop())
    supervisor.set(table)
    await supervisor.reconcile()
    return supervisor
  }

  const untilWritten = (supervisor: ConnectorSupervisor, count: number) =>
    until(async () => {
      await supervisor.reconcile()
      const saved = (await progress.read('lake'))?.progress
      return saved !== undefined && saved.totals.written >= count && saved.table?.batch === undefined && saved
    })

  async function storedReadings(): Promise<readonly number[]> {
    const { parquetReadObjects } = await import('hyparquet')
    const names = readdirSync(join(data, 'export'), { recursive: true, encoding: 'utf8' }).filter((name) => name.endsWith('.parquet'))
    const files = names.map((name) => new Uint8Array(readFileSync(join(data, 'export', name))).buffer)
    const rows = await Promise.all(files.map((file) => parquetReadObjects({ file, utf8: false, columns: ['seq'] })))
    return rows
      .flat()
      .map(({ seq }) => Number(seq))
      .sort((a, b) => a - b)
  }

  return { progress, start, untilWritten, storedReadings }
}

for (const isLagging of [false, true]) {
  it(`a batch across a stripe split is stored once, by a successor that ${isLagging ? 'has yet to learn' : 'knows'} of the split`, async (context) => {
    const stripes = [
      [0, 1],
      [2, 3, 4, 5],
    ]
    const { progress, start, untilWritten, storedReadings } = await setUp(context, stripes)
    const first = await start(1, { ...TABLE, batch_records: 4 }, { filesMax: 1 })
    await until(() => first.stats()?.trouble === 'retrying')
    assert.deepEqual((await progress.read('lake'))?.progress.table?.batch?.ends, [
      [PARENT, 2],
      [CHILD, 2],
    ])
    stripes[PARENT]!.push(6)

    const second = await start(2, { ...TABLE, batch_time: '1ms' }, { isLagging })
    await untilWritten(second, 1)
    assert.deepEqual((await storedReadings()).slice(0, 4), [0, 1, 2, 3])
    await untilWritten(second, 7)
    assert.deepEqual(await storedReadings(), [0, 1, 2, 3, 4, 5, 6])
  })
}

it('a schema with many long names does not outgrow the progress record', async (context) => {
  const members = ['seq', ...Array.from({ length: 999 }, (_, at) => String(at).padEnd(200, 'x'))]
  const { start, untilWritten, storedReadings } = await setUp(context, [[0, 1]], members)
  const supervisor = await start(1, { ...TABLE, batch_time: '1ms' })
  await until(() => supervisor.stats()?.written === 2 || supervisor.stats()?.lastError)
  assert.equal(supervisor.stats()?.lastError, undefined)
  await untilWritten(supervisor, 2)
  assert.deepEqual(await storedReadings(), [0, 1])
})

it('settings that would outgrow the progress record are a defect', async () => {
  const defectsWith = async (count: number) => {
    const columns = Object.fromEntries(Array.from({ length: count }, (_, at) => [String(at).padEnd(200, 'x'), 'long']))
    return (await readDefinition('lake', { ...TABLE, columns }, SECRETS)).defects
  }
  assert.deepEqual(await defectsWith(150), [])
  assert.match((await defectsWith(1000)).join(), /may have 32 KiB together/)
})

it('a table does not start, and saves nothing, while the cluster version forbids it', async (context) => {
  const { progress, start } = await setUp(context, [[0]])
  const requireTables = (): never => {
    throw new PlatformError(ERROR_CODES.configInvalid, 'not finalized')
  }
  const supervisor = await start(1, TABLE, { requireTables } as object)
  assert.deepEqual([supervisor.isRunning, supervisor.problem, await progress.read('lake')], [false, 'not finalized', undefined])
})

it('an open batch of audit entries ends before a stream that a recovery has lost', async () => {
  const [lost, kept] = [PROVISIONAL_LOGS - 1, PROVISIONAL_LOGS - 2]
  const offsets = (position: number) => [lost, kept].map((log) => [log, position] as const)
  const batch = { name: 'a', ends: offsets(7), settings: {}, days: [], rows: 4 }
  const before = { owner: undefined, filters: ['$audit'], places: offsets(5), totals: NO_TOTALS, table: { columns: [], batch } }
  const audit = { extents: async () => [2, 7].map((end) => ({ first: 0, end })) }
  const deps = { audit, holds: HOLDS, services: { ports: { clock: new NodeClock() } } } as unknown as EditDeps
  const { table } = await withFilters(deps, before, await readDefinition('lake', { ...TABLE, filter: '$audit' }, SECRETS), 1)
  assert.deepEqual(Object.fromEntries(table?.batch?.ends ?? []), { [lost]: 0, [kept]: 7 })
})
