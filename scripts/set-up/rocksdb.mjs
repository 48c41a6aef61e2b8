// SPDX-License-Identifier: Apache-2.0
// Ensures that the RocksDB binding works with this Node. The prebuilt binary does once it is patched (src/runtime/rocksdb/rocksdb-elf.ts).
// An incompatible binary aborts inside the loader, so each is tested in a child process, and one is compiled if none works. A compiled
// binary is cached outside node_modules, which `npm ci` empties.
import { spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { copyFileSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { compileRocksdb } from './compile-rocksdb.mjs'
import { SetUpProblem } from './problem.mjs'

const PACKAGE = 'node_modules/rocksdb'
const COMPILED = `${PACKAGE}/build/Release/leveldown.node`
const KEPT = '.native'
/** Filled by `npm run build:arm64`, possibly on another machine. */
const PREBUILDS = 'prebuilds'
/** Records the verified pairs of Node and binary. It is in node_modules, so that a reinstall removes it. */
const STAMP = 'node_modules/.robustmq-rocksdb.json'
const PROBE_TIMEOUT_MS = 60_000

/** Patches the prebuilt binary with the program's own code. */
const MARK = "import('./dist/src/runtime/rocksdb/rocksdb-binding.js').then((binding) => binding.installMarkedBinary())"

/** Loads the binding and uses it once, in a directory given as argument. */
const PROBE = `
const rocksdb = require('rocksdb')
const store = rocksdb(process.argv[1])
const must = (next) => (error, value) => { if (error) throw error; next(value) }
store.open(must(() => store.put('key', 'value', { sync: true }, must(() => store.get('key', { asBuffer: false }, must((value) => {
  if (value !== 'value') throw new Error('the value read is not the value written')
  store.close(must(() => {}))
}))))))`

export function isRocksdbProven(root) {
  const binary = findBinary(root)
  return binary !== undefined && readProven(root).includes(identify(binary))
}

/** Compiles on platforms without a prebuilt binary. Needs no compiled sources, so that an image can keep the result in a layer. */
export async function compileWhereNoBinary(root, say) {
  if (findBinary(root) !== undefined || restoreKept(root)) return
  say(`set-up: there is no ready-made RocksDB binary for ${process.platform} ${process.arch}`)
  await compileAndKeep(root, say)
}

/** Tries the patched prebuilt binary, then a cached build, and finally compiles one. */
export async function provideRocksdb(root, say) {
  spawnSync(process.execPath, ['-e', MARK], { cwd: root, stdio: ['ignore', 'ignore', 'inherit'] })
  let reason = probe(root)
  if (reason !== undefined && restoreKept(root)) reason = probe(root)
  if (reason !== undefined) {
    say(`set-up: no RocksDB binary here works on Node ${process.version} (${reason})`)
    await compileAndKeep(root, say)
    reason = probe(root)
    if (reason !== undefined) {
      throw new SetUpProblem(
        `RocksDB was compiled, and still does not work on Node ${process.version}: ${reason}`,
        `Remove ${COMPILED} and .native, and run the command again.`,
      )
    }
  }
  const proven = new Set([...readProven(root), identify(findBinary(root))])
  writeFileSync(path.join(root, STAMP), JSON.stringify([...proven]))
}

async function compileAndKeep(root, say) {
  await compileRocksdb(path.join(root, PACKAGE), say)
  mkdirSync(path.join(root, KEPT), { recursive: true })
  copyFileSync(path.join(root, COMPILED), path.join(root, KEPT, nativeName(root)))
}

/** Restores a previously compiled binary. Returns false if there is none. */
function restoreKept(root) {
  const kept = [KEPT, PREBUILDS].map((directory) => path.join(root, directory, nativeName(root))).find(existsSync)
  if (kept === undefined) return false
  mkdirSync(path.dirname(path.join(root, COMPILED)), { recursive: true })
  copyFileSync(kept, path.join(root, COMPILED))
  return true
}

/** The file the binding would load, found by its own rules but not loaded. */
function findBinary(root) {
  const require = createRequire(path.join(root, PACKAGE, 'package.json'))
  try {
    return require('node-gyp-build').resolve(path.join(root, PACKAGE))
  } catch {
    // The package is absent, or has no binary for this platform. Either way there is none.
    return undefined
  }
}

/** Undefined when the binding works in a process of its own, else the reason in a few words. */
function probe(root) {
  const directory = mkdtempSync(path.join(tmpdir(), 'robustmq-probe-'))
  try {
    const result = spawnSync(process.execPath, ['-e', PROBE, directory], { cwd: root, encoding: 'utf8', timeout: PROBE_TIMEOUT_MS })
    if (result.status === 0) return undefined
    const said = result.stderr.split('\n').find((line) => /error|what\(\)|free\(\)|no native build/i.test(line))
    return said?.trim() ?? result.signal ?? result.error?.message ?? `exit code ${result.status}`
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}

function identify(binary) {
  return `${process.version} ${createHash('sha256').update(readFileSync(binary)).digest('hex')}`
}

function readProven(root) {
  try {
    return JSON.parse(readFileSync(path.join(root, STAMP), 'utf8'))
  } catch (error) {
    if (error.code === 'ENOENT' || error instanceof SyntaxError) return []
    throw error
  }
}

/** The binding uses only the stable Node-API, so one binary serves all Node versions of a platform. */
function nativeName(root) {
  const { version } = JSON.parse(readFileSync(path.join(root, PACKAGE, 'package.json'), 'utf8'))
  const libc = process.report.getReport().header.glibcVersionRuntime === undefined ? 'other' : 'glibc'
  return `rocksdb-${version}-${process.platform}-${process.arch}-${libc}.node`
}
