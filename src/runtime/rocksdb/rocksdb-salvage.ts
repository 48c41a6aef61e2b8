// SPDX-License-Identifier: Apache-2.0
// Reads what is left of a store with corrupt tables, without changing it (D-3401).
//
// An iterator cannot pass a corrupt block, and meanwhile returns nothing from the other tables either. So the store is linked into a
// scratch directory, where each corrupt table is replaced by a copy whose corrupt blocks are empty. That loses only their rows, although
// older versions of those rows may reappear.
import { randomUUID } from 'node:crypto'
import { linkSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import { copyFile, open, rename, rm, truncate, writeFile } from 'node:fs/promises'
import * as path from 'node:path'
import { isPlatformError } from '#base/error'
import type { KvIterator, KvPair, SalvageIterator } from '#base/port/kv'
import { fileError } from '../file/file-error.ts'
import type { TableFlaw } from './table/table-file.ts'
import { emptyBlock, emptyTable } from './table/table-format.ts'

const SCRATCH_PREFIX = 'salvage-'

/** The store's own operations, applied to the scratch directory. */
export interface SalvageSteps {
  findFlaws(directory: string): Promise<readonly TableFlaw[]>
  /** Closing the iterator closes the database. */
  iterate(directory: string): Promise<KvIterator>
  describe(flaw: TableFlaw): string
}

export class Salvage implements SalvageIterator {
  readonly losses: string[] = []
  readonly #scratch: string
  readonly #source: Promise<KvIterator>

  /** Captures the store before it returns. Throws like `Disk`. */
  constructor(directory: string, steps: SalvageSteps) {
    this.#scratch = path.join(directory, SCRATCH_PREFIX + randomUUID())
    try {
      mkdirSync(this.#scratch, { mode: 0o700 })
      this.#source = this.#open(checkpoint(directory, this.#scratch), steps)
    } catch (error) {
      rmSync(this.#scratch, { recursive: true, force: true })
      throw fileError('copy', directory, error as NodeJS.ErrnoException)
    }
    // The first `next` reports a failure.
    this.#source.catch(() => {})
  }

  async next(count: number): Promise<readonly KvPair[]> {
    return await (await this.#source).next(count)
  }

  async close(): Promise<void> {
    await (await this.#source.catch(() => undefined))?.close()
    await rm(this.#scratch, { recursive: true, force: true })
  }

  async #open({ files, logs }: Checkpoint, { findFlaws, iterate, describe }: SalvageSteps): Promise<KvIterator> {
    try {
      for (const [name, bytes] of files) await writeFile(path.join(this.#scratch, name), bytes)
      for (const [name, size] of logs) await truncate(await this.#unshare(name), size)
      const flaws = (await findFlaws(this.#scratch)).filter(({ part }) => part !== 'filter')
      for (const name of new Set(flaws.map(({ table }) => table.name))) await this.#unshare(name)
      for (const flaw of flaws) await blank(path.join(this.#scratch, flaw.table.name), flaw)
      this.losses.push(...flaws.map(describe))
      return await iterate(this.#scratch)
    } catch (error) {
      throw isPlatformError(error) ? error : fileError('write', this.#scratch, error as NodeJS.ErrnoException)
    }
  }

  /** Replaces a hard link by a copy, and returns its path. */
  async #unshare(name: string): Promise<string> {
    const file = path.join(this.#scratch, name)
    await copyFile(file, `${file}.copy`)
    await rename(`${file}.copy`, file)
    return file
  }
}

/** Removes the scratch directories that a killed process has left. */
export async function removeSalvages(directory: string): Promise<void> {
  for (const name of readdirSync(directory))
    if (name.startsWith(SCRATCH_PREFIX)) await rm(path.join(directory, name), { recursive: true, force: true })
}

interface Checkpoint {
  /** The contents of the files that name the others. */
  readonly files: ReadonlyMap<string, Buffer>
  /** The sizes of the write-ahead logs, which keep growing. */
  readonly logs: ReadonlyMap<string, number>
}

/**
 * RocksDB's threads keep working, so the order matters. A log that is deleted after it was linked is covered by the MANIFEST, and the tables
 * that the MANIFEST names exist before it is read. If a compaction deletes one first, the copy fails to open.
 */
function checkpoint(directory: string, scratch: string): Checkpoint {
  const linkAll = (suffix: string): readonly string[] =>
    readdirSync(directory).filter((name) => name.endsWith(suffix) && tryLink(path.join(directory, name), path.join(scratch, name)))
  const logs = new Map(linkAll('.log').map((name) => [name, statSync(path.join(scratch, name)).size]))
  const current = readFileSync(path.join(directory, 'CURRENT'))
  const manifest = current.toString('latin1').trim()
  const files = new Map<string, Buffer>().set('CURRENT', current).set(manifest, readFileSync(path.join(directory, manifest)))
  linkAll('.sst')
  return { files, logs }
}

/** False if the file has just been deleted. */
function tryLink(from: string, to: string): boolean {
  try {
    linkSync(from, to)
    return true
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error
    return false
  }
}

/** Empties a corrupt block, or the whole table if its blocks cannot be found. */
async function blank(file: string, { table, part }: TableFlaw): Promise<void> {
  const handle = await open(file, 'r+')
  const write = (bytes: Buffer, offset: number): Promise<unknown> => handle.write(bytes, 0, bytes.length, offset)
  try {
    if (typeof part === 'object') await write(emptyBlock(part.to - part.from), part.from)
    else {
      const { head, footer } = emptyTable()
      await write(head, 0)
      await write(footer, table.size - footer.length)
    }
  } finally {
    await handle.close()
  }
}
