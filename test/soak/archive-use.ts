// SPDX-License-Identifier: Apache-2.0
// Measures the contents of the soak's archives. The metadata's change history is apart, because it takes hours to reach its limit.
import assert from 'node:assert/strict'
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { Readable } from 'node:stream'
import pg from 'pg'
import { decodePairs, readBackup } from '../../src/backup/backup-format.ts'
import { GROUP_PREFIX_BYTES, META_RANGE, TABLE } from '../../src/meta/codec/key.ts'

interface ArchiveObject {
  readonly name: string
  readonly bytes: number
}

export interface ArchiveUse {
  /** Everything but snapshots. */
  readonly messageBytes: number
  readonly snapshots: number
}

const isSnapshot = ({ name }: ArchiveObject): boolean => name.includes('/snapshots/')

const useOf = (objects: readonly ArchiveObject[]): ArchiveUse => ({
  messageBytes: objects.reduce((sum, object) => sum + (isSnapshot(object) ? 0 : object.bytes), 0),
  snapshots: new Set(objects.filter(isSnapshot).map(({ name }) => dirname(name))).size,
})

/** Sorted by path. */
export const filesBelow = (directory: string): readonly ArchiveObject[] =>
  readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .sort()
    .flatMap((path) => {
      const status = statSync(join(directory, path), { throwIfNoEntry: false })
      return status?.isFile() ? { name: join(directory, path), bytes: status.size } : []
    })

/** The cluster's folder in both archives. Call before a restored copy has added its own, which nobody cleans up. */
export function soleOwner(directory: string): string {
  const owners = readdirSync(directory).filter((name) => !name.startsWith('+'))
  assert.equal(owners.length, 1)
  return owners[0] as string
}

export const directoryUse = (directory: string): ArchiveUse => useOf(filesBelow(directory))

/**
 * Leaves out the packs of the local logs, which are those that have packs in `directory`. A move to external storage archives the
 * topic's local messages at once, at a random time, and that step is half as large as everything else in the table.
 */
export async function tableUse(connectionString: string, owner: string, directory: string): Promise<ArchiveUse> {
  const localLogs = readdirSync(join(directory, 'logs')).map((log) => `${owner}/logs/${log}/`)
  const client = new pg.Client({ connectionString })
  await client.connect()
  const { rows } = await client.query('select name, octet_length(content) as bytes from robustmq_archive').finally(() => client.end())
  return useOf(rows.filter(({ name }) => name.startsWith(owner) && !localLogs.some((log) => name.startsWith(log))))
}

/** The revisions of history in the newest snapshot, and the size of everything else in it. */
export async function newestSnapshot(directory: string): Promise<{ readonly revisions: number; readonly stateBytes: number }> {
  const names = filesBelow(directory)
    .filter(isSnapshot)
    .map(({ name }) => name)
  const last = names.findLast((name) => name.endsWith('.end'))
  const found = { revisions: 0, stateBytes: 0 }
  if (last === undefined) return found
  const parts = names.filter((name) => dirname(name) === dirname(last)).map((name) => readFileSync(name))
  for await (const { kind, bytes } of readBackup(Readable.from(parts)))
    if (kind !== 'pairs') found.stateBytes += bytes.length
    else
      for (const { key, value } of decodePairs(bytes))
        if (key[0] === META_RANGE.gte?.[0] && key[GROUP_PREFIX_BYTES] === TABLE.kvEvents) found.revisions++
        else found.stateBytes += key.length + value.length
  return found
}
