// SPDX-License-Identifier: Apache-2.0
// What verifying a week of recovery points in a directory costs. The clock skips the pauses, and the writer changes every hour.
//
//   node dist/test/bench/storage/backup-verification.js [HOURS]
import { randomBytes } from 'node:crypto'
import { linkSync, mkdirSync } from 'node:fs'
import { dirname } from 'node:path'
import { encodeCheckedJson } from '#base/text/checked-json'
import type { PackStore } from '#contract/client/pack-store'
import { WEEK_MS } from '#contract/client/weekly-reads'
import { checkPart } from '../../../src/backup/backup-format.ts'
import type { BackupRow } from '../../../src/backup/continuous/backup-state.ts'
import { loadManifest } from '../../../src/backup/continuous/manifest.ts'
import { BackupObjects } from '../../../src/backup/continuous/object-names.ts'
import { PointVerifier } from '../../../src/backup/continuous/verify/point-verifier.ts'
import { encodeRecords } from '../../../src/backup/group/group-records.ts'
import { readObject } from '../../../src/backup/stored-parts.ts'
import { temporaryDirectory } from '../../cluster/server-process.ts'
import { ManualClock } from '../../unit/engine/engine-node.ts'
import { openStore } from '../../unit/storage/open-archives.ts'
import { inScope } from '../table/scope.ts'

const [POINTS, HOUR_MS, MB] = [7 * 24 * 60, 3_600_000, 1e6]
const HOURS = Number(process.argv[2] ?? 3)
/** The pace of the writer, and that of an engine's packs. */
const MB_PER_SECOND_MAX = 4

async function cpuMsOf(work: () => Promise<void>): Promise<number> {
  const before = process.cpuUsage()
  await work()
  const { user, system } = process.cpuUsage(before)
  return (user + system) / 1000
}

/** Each point adds an object of 4 MiB. All are links to one file. */
async function fill(objects: BackupObjects, path: string) {
  const put = async (name: string, parts: readonly Buffer[]) => {
    await objects.store.put(name, parts)
    return { name, bytes: Buffer.concat(parts).length }
  }
  const chunks: Buffer[] = []
  for await (const chunk of encodeRecords(Array.from({ length: 64 }, () => ({ kind: 'entries', bytes: randomBytes(65_536) }))))
    chunks.push(chunk)
  const entries = await put(objects.entries(0, 'ab'), chunks)
  const table = await put(objects.table(1, 'ab'), [encodeCheckedJson([{ group: 0, start: { object: 0 } }])])
  const content = { head: { clusterVersion: 0 }, table, changed: [], removed: [], runs: [['ab', 0, POINTS - 1]] }
  const nameOf = (number: number): string => objects.manifest({ number, completedMs: number, stamp: 'ab', kind: 'point' })
  const head = await put(nameOf(POINTS), [encodeCheckedJson(content)])
  for (let number = 1; number < POINTS; number++) {
    mkdirSync(dirname(`${path}/${objects.entries(number, 'ab')}`), { recursive: true })
    linkSync(`${path}/${entries.name}`, `${path}/${objects.entries(number, 'ab')}`)
    linkSync(`${path}/${head.name}`, `${path}/${nameOf(number)}`)
  }
  return { entries, head: { ...(await loadManifest(objects.store, head)), number: POINTS, object: head } }
}

await inScope(async (scope) => {
  const path = temporaryDirectory(scope)
  const store = openStore(scope, { type: 'directory', path })
  const { entries, head } = await fill(new BackupObjects(store, 'plant'), path)
  const reads: string[] = []
  const counting: PackStore = {
    put: (name, parts) => store.put(name, parts),
    remove: (names) => store.remove(names),
    list: (prefix, after) => store.list(prefix, after),
    read: (name, ranges) => store.read(name, ranges).finally(() => reads.push(name)),
  }
  const clock = new ManualClock()
  const logger = { log: () => {}, scope: () => logger }
  const state = {
    keepMs: Number.POSITIVE_INFINITY,
    row: { head: { number: POINTS }, kept: { first: 0 } } as BackupRow,
    update: async (change: (row: BackupRow) => BackupRow) => {
      state.row = change(state.row)
    },
  }
  const writer = { state, head: () => head, discard: () => {}, archived: async () => [], requireActive: () => {} }
  const ports = { clock, logger, probe: { reached: () => {}, fault: () => false } }
  const startMs = clock.nowMs
  const cpuMs = await cpuMsOf(async () => {
    for (let hour = 1; hour <= HOURS; hour++) {
      const verifier = new PointVerifier(ports, { ...writer, objects: new BackupObjects(counting, 'plant') })
      for (; clock.nowMs < startMs + hour * HOUR_MS; clock.nowMs += verifier.pauseMs) await verifier.run(false)
    }
  })
  const share = (100 * cpuMs) / (clock.nowMs - startMs)
  const read = reads.filter((name) => name.includes('/entries/'))
  const perWeek = (read.length / POINTS) * (WEEK_MS / ((state.row.verified?.toMs ?? 0) - startMs))
  console.log(`${2 * POINTS} objects, ${Math.round((POINTS * entries.bytes) / 1e9)} GB: ${share.toFixed(2)} % of a core`)
  console.log(`${perWeek.toFixed(2)} reads per object and week; ${read.length - new Set(read).size} of ${read.length} were repeats`)
  const readingMs = await cpuMsOf(async () => {
    for (let left = 100; left > 0; left--) checkPart(await readObject(store, entries), undefined, true)
  })
  const msPerMb = readingMs / ((100 * entries.bytes) / MB)
  console.log(`${msPerMb.toFixed(2)} ms per MB: ${((msPerMb * MB_PER_SECOND_MAX) / 10).toFixed(2)} % of a core at the highest pace`)
})
