// SPDX-License-Identifier: Apache-2.0
// Compiles the locked `rocksdb` package for Linux arm64 with glibc, for which that package has no prebuilt binary.
//
// This is a unity build: each translation unit includes many source files, so RocksDB's headers are compiled far less often than under
// node-gyp. Objects are cached by their inputs, and an interrupted build resumes.
import { execFileSync, spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { homedir } from 'node:os'
import path from 'node:path'
import { writeLibrary } from '../../src/runtime/program/addon-copy.ts'
import { prebuildName } from '../../src/runtime/rocksdb/rocksdb-binding.ts'
import { licensesOf } from './licenses.ts'

/** Debian's name for both the cross compiler and, on arm64, the native one. */
const COMPILER = 'aarch64-linux-gnu-g++'
const PACKAGE = 'node_modules/rocksdb'
const FILES_PER_UNIT = 24

/** The definitions are those of the package's gyp files for Linux. Assertions stay enabled, as in its x64 binary. */
const COMPILE_FLAGS: readonly string[] = [
  '-std=gnu++17 -O2 -w -fPIC -pthread -fvisibility=hidden -ffunction-sections -fdata-sections -include cstdint',
  '-DSNAPPY=1 -DHAVE_CONFIG_H=1 -DOS_LINUX=1 -DROCKSDB_PLATFORM_POSIX=1 -DROCKSDB_LIB_IO_POSIX=1 -DNODE_GYP_MODULE_NAME=leveldown',
  '-Ideps/rocksdb/rocksdb -Ideps/rocksdb/rocksdb/include -Ideps/snappy/linux -Ideps/snappy/snappy-1.1.7 -I../napi-macros',
].flatMap((line) => line.split(' '))

const LINK_FLAGS: readonly string[] = [
  '-shared -pthread -s -Wl,--gc-sections,-z,relro,-z,now',
  // A private C++ library depends neither on the system's version nor on the symbols that Node.js exports.
  '-static-libstdc++ -Wl,--exclude-libs,ALL,-Bsymbolic',
  // Kernels for arm64 use pages of 4, 16 or 64 KiB.
  '-Wl,-z,max-page-size=65536',
].flatMap((line) => line.split(' '))

/** Puts the binary and its licences into `prebuilds`, and returns the binary's path. */
export function prebuildRocksdb(root: string, say: (line: string) => void): string {
  const cache = path.resolve(process.env['XDG_CACHE_HOME'] || path.join(homedir(), '.cache'), 'robustmq/rocksdb-arm64')
  const name = prebuildName('linux', 'arm64')
  writeLibrary(root, name, readFileSync(compile(root, cache, say)))
  writeFileSync(path.join(root, path.dirname(name), 'LICENSES'), licensesOf(root, [PACKAGE]))
  return path.join(root, name)
}

/** Returns the path of the binary in `cache`. */
function compile(root: string, cache: string, say: (line: string) => void): string {
  const directory = path.join(root, PACKAGE)
  const toolchain = [compilerVersion(), lockedIntegrity(root)]
  const env = { ...process.env, CPATH: nodeHeaders(), SOURCE_DATE_EPOCH: '0' }
  mkdirSync(cache, { recursive: true })

  const produce = (step: string, extension: string, flags: readonly string[], input = ''): string => {
    const key = createHash('sha256').update(JSON.stringify([toolchain, flags, input]))
    const file = path.join(cache, `${key.digest('hex').slice(0, 16)}.${extension}`)
    if (existsSync(file)) return file
    say(`RocksDB for arm64: ${step}`)
    const draft = `${file}.${process.pid}`
    execFileSync(COMPILER, [...flags, '-o', draft], { cwd: directory, env, input, stdio: ['pipe', 'inherit', 'inherit'] })
    renameSync(draft, file)
    return file
  }

  const objects = translationUnits(directory).map((files, index, units) => {
    const source = files.map((file) => `#include "${file}"\n`).join('')
    return produce(`compiling ${index + 1} of ${units.length}`, 'o', [...COMPILE_FLAGS, '-c', '-x', 'c++', '-'], source)
  })
  return produce('linking', 'node', [...objects, ...LINK_FLAGS])
}

function translationUnits(directory: string): readonly (readonly string[])[] {
  const units = [['binding.cc'], linuxSources(directory, 'deps/snappy/snappy.gyp')]
  const rocksdb = linuxSources(directory, 'deps/rocksdb/rocksdb.gyp')
  for (let at = 0; at < rocksdb.length; at += FILES_PER_UNIT) units.push(rocksdb.slice(at, at + FILES_PER_UNIT))
  return units
}

function linuxSources(directory: string, gypFile: string): readonly string[] {
  const text = readFileSync(path.join(directory, gypFile), 'utf8').replace(/#.*/g, '')
  const files = [...new Set(text.match(/[\w./-]+\.cc(?=')/g))].filter((file) => !file.includes('/win/'))
  return files.map((file) => path.join(path.dirname(gypFile), file))
}

function compilerVersion(): string {
  const { status, stdout } = spawnSync(COMPILER, ['--version'], { encoding: 'utf8' })
  if (status !== 0) throw new Error(`${COMPILER} was not found. On Debian and Ubuntu: sudo apt-get install g++-aarch64-linux-gnu`)
  return stdout
}

function lockedIntegrity(root: string): string {
  const lock = JSON.parse(readFileSync(path.join(root, 'package-lock.json'), 'utf8')) as {
    readonly packages: Readonly<Record<typeof PACKAGE, { readonly integrity: string }>>
  }
  return lock.packages[PACKAGE].integrity
}

/** The binding uses only Node-API, whose headers are the same for every architecture. */
function nodeHeaders(): string {
  const headers = path.resolve(process.execPath, '../../include/node')
  if (!existsSync(path.join(headers, 'node_api.h'))) throw new Error(`${headers} has no node_api.h. Use a Node.js from https://nodejs.org`)
  return headers
}
