// SPDX-License-Identifier: Apache-2.0
// Loads RocksDB when the first store is opened, not before: the command line must answer where RocksDB cannot be loaded.
//
// A binary that was compiled here, or marked at the installation, is in build/Release of the rocksdb package and is used as it is. Without it, where
// install scripts do not run, a marked copy (see rocksdb-elf) is loaded. The one file that `npm run package` makes holds a binary that fits.
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import * as path from 'node:path'
import type level from 'level-rocksdb'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { loadCopy, writeLibrary } from '../program/addon-copy.ts'
import { isOneFile } from '../program/program-files.ts'
import { bindToOwnSymbols } from './rocksdb-elf.ts'

/** Where the binding looks first, in its package or in the directory that ROCKSDB_PREBUILD names. */
const BUILT = path.join('build', 'Release', 'leveldown.node')

interface BinaryFinder {
  /** Throws when there is none for this platform. */
  resolve(packageDirectory: string): string
}

/** `directory` takes the copy where the directory for temporary files cannot: it is read-only, full, or holds no programs. */
export async function loadRocksdb(directory: string): Promise<typeof level> {
  if (isOneFile()) await loadPacked(directory)
  else loadInstalled(directory)
  return (await import('level-rocksdb')).default
}

async function loadPacked(directory: string): Promise<void> {
  try {
    await import('rocksdb/binding.js')
  } catch {
    // The libraries that check passwords are loaded in the same way, later.
    process.env['TMPDIR'] = directory
    await import('rocksdb/binding.js')
  }
}

function loadInstalled(directory: string): void {
  const marked = markedCopy(findBinary())
  if (marked === undefined) return void requireBinding()
  loadCopy(marked, BUILT, [tmpdir(), directory], (copy) => {
    process.env['ROCKSDB_PREBUILD'] = copy
    try {
      requireBinding()
    } finally {
      delete process.env['ROCKSDB_PREBUILD']
    }
  })
}

/** At the installation: puts a marked copy where every start finds it. A no-op where a binary was compiled, or needs no mark. */
export function installMarkedBinary(): void {
  const marked = markedCopy(findBinary())
  if (marked !== undefined) writeLibrary(packageDirectory(), BUILT, marked)
}

const packageRequire = (): NodeJS.Require => createRequire(createRequire(import.meta.url).resolve('rocksdb/package.json'))
const packageDirectory = (): string => path.dirname(packageRequire().resolve('./package.json'))
const requireBinding = (): unknown => packageRequire()('./binding.js')

function findBinary(): string {
  const finder = packageRequire()('node-gyp-build') as BinaryFinder
  try {
    return finder.resolve(packageDirectory())
  } catch (cause) {
    const text =
      `RocksDB has no ready-made binary for ${process.platform} ${process.arch}. Compile it once, which takes about ten minutes: install python3, make and g++, ` +
      `then run: cd ${packageDirectory()} && CXXFLAGS="-include cstdint" npx node-gyp rebuild`
    throw new PlatformError(ERROR_CODES.platformUnsupported, text, { cause: cause as Error })
  }
}

/** Undefined for a binary that is used as it is: other systems keep the symbols of a library apart, and a compiled one fits. */
function markedCopy(binary: string): Buffer | undefined {
  if (process.platform !== 'linux' || binary.endsWith(BUILT)) return undefined
  return bindToOwnSymbols(readFileSync(binary))
}
