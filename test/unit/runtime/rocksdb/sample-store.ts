// SPDX-License-Identifier: Apache-2.0
// A RocksDB store whose three tables overlap: later ones overwrite and delete rows of earlier ones.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pagesOf } from '#base/collection/kv-pages'
import type { KvIterator, KvPair } from '#base/port/kv'
import { NodeClock, RocksdbKv, type RocksdbOptions } from '#runtime'
import { SimRandom } from '../../../sim/world/random.ts'

export const ROWS = 1500
export const ALL = { gte: Buffer.from('a'), lt: Buffer.from('z') }
export const keyOf = (row: number): Buffer => Buffer.from(`key ${10_000 + row}`)
export const textsOf = (pairs: readonly KvPair[]): string[] => pairs.map(({ key, value }) => `${key}=${value.toString('hex')}`)

/** Corruption fails only the read. */
export const openSample = (directory: string, options: Partial<RocksdbOptions> = {}): Promise<RocksdbKv> =>
  RocksdbKv.open(directory, { clock: new NodeClock(), logger: { log: () => {} }, crash: () => {}, isolates: () => true, ...options })

/** Resolves with the rows, in order. The second table is compressed, and the others are not. */
export async function writeSample(directory: string): Promise<readonly KvPair[]> {
  const random = new SimRandom(1)
  const noise = (): Buffer => Buffer.from(Array.from({ length: random.range(1, 80) }, () => random.range(0, 255)))
  const values = [
    noise,
    (row: number) => (row % 3 === 0 ? Buffer.alloc(60, row) : null),
    (row: number) => (row % 5 === 0 ? undefined : null),
  ]
  for (const valueAt of values) {
    const kv = await openSample(directory)
    const rows = Array.from({ length: ROWS }, (_, row) => ({ key: keyOf(row), value: valueAt(row) }))
    await kv.write(
      rows.flatMap(({ key, value }) => (value === null ? [] : { key, value })),
      { sync: false },
    )
    await kv.close()
  }
  // Opening turns the write-ahead log into a table.
  const kv = await openSample(directory)
  return await readAll(kv.iterate(ALL)).finally(() => kv.close())
}

export async function readAll(pairs: KvIterator): Promise<readonly KvPair[]> {
  const all: KvPair[] = []
  try {
    for await (const page of pagesOf(pairs)) all.push(...page)
    return all
  } finally {
    await pairs.close()
  }
}

/** The oldest first. */
export const tablesIn = (directory: string): readonly string[] =>
  readdirSync(directory)
    .filter((name) => name.endsWith('.sst'))
    .sort()
    .map((name) => join(directory, name))

/** Changes the file in place, so that a running store sees it. */
export function flipBit(file: string, offsetIn: (bytes: Buffer) => number, bit = 0): void {
  const bytes = readFileSync(file)
  bytes[offsetIn(bytes)]! ^= 1 << bit
  writeFileSync(file, bytes, { flag: 'r+' })
}
