// SPDX-License-Identifier: Apache-2.0
// Reads a few pairs of a store that another process may have open. It takes no lock and changes no file.
import { tmpdir } from 'node:os'
import type level from 'level-rocksdb'
import { must } from '#base/assert'
import type { KvPair, KvRange } from '#base/port/kv'
import { loadRocksdb } from './rocksdb-binding.ts'
import { promised, storeCorrupt } from './rocksdb-error.ts'
import { hexOfKey } from './rocksdb-guard.ts'
import { unsealValue } from './rocksdb-value.ts'

const FETCH_BYTES = 64 * 1024

/** The pairs as of the call, without the writes that the other process has yet to make. Rejects with dataDamaged or diskFailed. */
export async function peekRocksdb(directory: string, { gte, lt }: KvRange): Promise<readonly KvPair[]> {
  const open = await loadRocksdb(tmpdir())
  let opening: level.Database | undefined
  await promised(directory, 'open', (done) => {
    opening = open(directory, { readOnly: true }, done)
  })
  const database = must(opening, 'an open database has a handle')
  const iterator = database._db.db.iterator({ gte, lt, reverse: false, limit: -1, highWaterMark: FETCH_BYTES })
  const stored: KvPair[] = []
  const readOn = (done: level.Done): void =>
    iterator.next((error, key, value) => {
      if (error || key === undefined || value === undefined) return done(error)
      stored.push({ key, value })
      readOn(done)
    })
  try {
    await promised(directory, 'read', readOn)
  } finally {
    await promised(directory, 'read', (done) => iterator.end(done))
    await promised(directory, 'close', (done) => database.close(done))
  }
  return stored.map(({ key, value: sealed }) => {
    const value = unsealValue(key, sealed)
    if (value === undefined) throw storeCorrupt(directory, `the value of ${hexOfKey(key)} does not match its checksum`)
    return { key, value }
  })
}
