// SPDX-License-Identifier: Apache-2.0
// Startup checks of a store: its files exist, its format is supported, and no write is missing.
//
// Application keys sort before the local prefix. The store's own keys there are `format` (u32, written once on creation), the write chain, and
// `border` (optional, never read). All have the usual value checksum. Any change needs a new format number and must keep `format`
// readable.

import { readdir, stat } from 'node:fs/promises'
import * as path from 'node:path'
import type level from 'level-rocksdb'
import { keyAfter } from '#base/binary/bytes'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { LOCAL_PREFIX } from '#base/port/kv'
import { storeCorrupt, storeError } from './rocksdb-error.ts'
import { sealValue, unsealValue } from './rocksdb-value.ts'
import { CHAIN_RANGE, chainKey, chainNumberOf, linkOperation } from './rocksdb-writer.ts'

const FORMAT = 1
const FORMAT_KEY = Buffer.concat([LOCAL_PREFIX, Buffer.from('format')])
const FIRST_NUMBER = 1
/** The binding treats an empty bound as unbounded. */
const OWNED_RANGE: KeyRange = { gte: Buffer.alloc(0), lt: LOCAL_PREFIX }
const FETCH_BYTES = 4096

type KeyRange = Pick<level.RangeOptions, 'gte' | 'lt'>

/** Where CURRENT is missing, RocksDB would create an empty store and delete the files of the old one. */
export async function requireFiles(directory: string): Promise<void> {
  const names = await readdir(directory).catch((): readonly string[] => [])
  if (names.includes('CURRENT')) return
  for (const name of names) {
    // An interrupted first start leaves no tables and only empty logs.
    if (!/\.(sst|log)$/.test(name) || (await stat(path.join(directory, name))).size === 0) continue
    throw storeCorrupt(directory, `the file CURRENT is missing, but there is ${name}`)
  }
}

/** The number of the last write. A new store is marked with the format. Rejects with dataDamaged, dataVersion, diskFull or diskFailed. */
export async function restoreChain(directory: string, handle: level.Handle): Promise<number> {
  const links = await firstKeys(directory, handle, CHAIN_RANGE, 2)
  const format = await readFormat(directory, handle)
  const [link, later] = links
  if (link === undefined) {
    if (format !== undefined) throw storeCorrupt(directory, 'all writes after its first are gone')
    const [owned] = await firstKeys(directory, handle, OWNED_RANGE, 1)
    if (owned !== undefined) throw unknownVersion(directory, 'has no mark of its format')
    return createStore(directory, handle)
  }
  if (later !== undefined) {
    throw storeCorrupt(directory, `writes after number ${chainNumberOf(link)} are gone, though ${chainNumberOf(later)} is there`)
  }
  if (format === undefined) throw storeCorrupt(directory, 'its first write is gone')
  if (format !== FORMAT) throw unknownVersion(directory, `has format ${format}, and this version reads ${FORMAT}`)
  return chainNumberOf(link)
}

async function createStore(directory: string, handle: level.Handle): Promise<number> {
  const mark = Buffer.alloc(4)
  mark.writeUInt32BE(FORMAT)
  const operations = [{ type: 'put', key: FORMAT_KEY, value: sealValue(FORMAT_KEY, mark) }, linkOperation(chainKey(FIRST_NUMBER))] as const
  await new Promise<void>((resolve, reject) => {
    handle._batch(operations, { sync: true }, (error) => (error ? reject(storeError(directory, 'write', error)) : resolve()))
  })
  return FIRST_NUMBER
}

async function readFormat(directory: string, handle: level.Handle): Promise<number | undefined> {
  const [found] = await firstKeys(directory, handle, { gte: FORMAT_KEY, lt: keyAfter(FORMAT_KEY) }, 1)
  if (found === undefined) return undefined
  const stored = await new Promise<Buffer>((resolve, reject) => {
    handle.get(FORMAT_KEY, (error, value) => (error ? reject(storeError(directory, 'read', error)) : resolve(value)))
  })
  const mark = unsealValue(FORMAT_KEY, stored)
  if (mark === undefined) throw storeCorrupt(directory, 'the mark of its format does not match its checksum')
  return mark.readUInt32BE()
}

/** The first keys of a range, at most `count`. */
async function firstKeys(directory: string, handle: level.Handle, range: KeyRange, count: number): Promise<readonly Buffer[]> {
  const iterator = handle.iterator({ ...range, reverse: false, limit: count, highWaterMark: FETCH_BYTES })
  const keys: Buffer[] = []
  try {
    for (let key = await nextKey(directory, iterator); key !== undefined; key = await nextKey(directory, iterator)) keys.push(key)
  } finally {
    await new Promise<void>((resolve) => iterator.end(() => resolve()))
  }
  return keys
}

function nextKey(directory: string, iterator: level.HandleIterator): Promise<Buffer | undefined> {
  return new Promise((resolve, reject) => {
    iterator.next((error, key) => (error ? reject(storeError(directory, 'read', error)) : resolve(key)))
  })
}

const unknownVersion = (directory: string, text: string): PlatformError =>
  new PlatformError(
    ERROR_CODES.dataVersion,
    `the store in ${directory} ${text}: start the version of RobustMQ that wrote it, or start a new node with an empty data_path`,
    { detail: { directory } },
  )
