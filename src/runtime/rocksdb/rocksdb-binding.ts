// SPDX-License-Identifier: Apache-2.0
// Loads RocksDB lazily, so that the CLI works on systems where it cannot be loaded.
//
// A binary compiled or patched at install time is in the rocksdb package's build/Release. If install scripts did not run, a patched
// temporary copy is loaded (see rocksdb-elf). The single binary embeds a working one. The binary for Linux arm64 comes from our own
// `prebuilds` directory. It is linked as if patched, and takes the same two routes.
import { existsSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import * as path from 'node:path'
import type level from 'level-rocksdb'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { loadCopy, writeLibrary } from '../program/addon-copy.ts'
import { requiredGlibc, systemGlibc } from '../program/glibc.ts'
import { isSingleBinary, programPath } from '../program/program-files.ts'
import { bindToOwnSymbols } from './rocksdb-elf.ts'

/** Where the binding looks first, in its package or in the directory that ROCKSDB_PREBUILD names. */
const BUILT = path.join('build', 'Release', 'leveldown.node')

interface BinaryFinder {
  /** Throws when there is none for this platform. */
  resolve(packageDirectory: string): string
}

/** `directory` is the fallback for the copy if the temporary directory is read-only, full or noexec. */
export async function loadRocksdb(directory: string): Promise<typeof level> {
  if (isSingleBinary()) await loadPacked(directory)
  else loadInstalled(directory)
  return (await import('level-rocksdb')).default
}

async function loadPacked(directory: string): Promise<void> {
  try {
    await import('rocksdb/binding.js')
  } catch {
    // The password hashing addons will need the same fallback later.
    process.env['TMPDIR'] = directory
    await import('rocksdb/binding.js')
  }
}

function loadInstalled(directory: string): void {
  const patched = patchedCopy(findBinary())
  if (patched === undefined) return void requireBinding()
  loadCopy(patched, BUILT, [tmpdir(), directory], (copy) => {
    process.env['ROCKSDB_PREBUILD'] = copy
    try {
      requireBinding()
    } finally {
      delete process.env['ROCKSDB_PREBUILD']
    }
  })
}

/** Installs a patched copy at install time. Does nothing if the binary needs no patch. */
export function installMarkedBinary(): void {
  const patched = patchedCopy(findBinary())
  if (patched !== undefined) writeLibrary(packageDirectory(), BUILT, patched)
}

const packageRequire = (): NodeJS.Require => createRequire(createRequire(import.meta.url).resolve('rocksdb/package.json'))
export const packageDirectory = (): string => path.dirname(packageRequire().resolve('./package.json'))
const requireBinding = (): unknown => packageRequire()('./binding.js')

function findBinary(): string {
  const finder = packageRequire()('node-gyp-build') as BinaryFinder
  try {
    return finder.resolve(packageDirectory())
  } catch (cause) {
    const file = programPath(prebuildName(process.platform, process.arch))
    if (!existsSync(file)) throw mustCompile(`This installation has no RocksDB binary for ${process.platform} ${process.arch}`, cause)
    const [required, present] = [requiredGlibc(readFileSync(file)), systemGlibc()]
    if (present !== undefined && present >= required) return file
    const found = present === undefined ? 'another C library' : `2.${present}`
    throw mustCompile(`The prebuilt RocksDB binary needs glibc 2.${required}, and this system has ${found}`, cause)
  }
}

/** Where this package keeps a binary that the rocksdb package lacks. scripts/set-up/rocksdb.mjs looks for the same name. */
export function prebuildName(platform: string, architecture: string): string {
  const { version } = packageRequire()('./package.json') as { readonly version: string }
  return `prebuilds/rocksdb-${version}-${platform}-${architecture}-glibc.node`
}

function mustCompile(reason: string, cause: unknown): PlatformError {
  const text =
    `${reason}. Choose another package (docs/start/installation.md#platforms), or compile RocksDB once, in about 30 CPU minutes: ` +
    `install python3, make and g++, then run: cd ${packageDirectory()} && CXXFLAGS="-include cstdint" npx node-gyp rebuild`
  return new PlatformError(ERROR_CODES.platformUnsupported, text, { cause: cause as Error })
}

/** Undefined if no patch is needed: the binary was compiled locally, or the platform keeps library symbols separate. */
function patchedCopy(binary: string): Buffer | undefined {
  if (process.platform !== 'linux' || binary.endsWith(BUILT)) return undefined
  return bindToOwnSymbols(readFileSync(binary))
}
