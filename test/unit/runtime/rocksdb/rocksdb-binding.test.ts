// SPDX-License-Identifier: Apache-2.0
// The ready-made RocksDB binary runs on Node.js 22 and later only when its symbols bind to itself.
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import {
  chmodSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { prebuildName } from '../../../../src/runtime/rocksdb/rocksdb-binding.ts'
import { bindToOwnSymbols } from '../../../../src/runtime/rocksdb/rocksdb-elf.ts'

const ROOT = fileURLToPath(new URL('../../../../../', import.meta.url))
const PACKAGE = dirname(createRequire(import.meta.url).resolve('rocksdb/package.json'))
const PREBUILT = join(PACKAGE, 'prebuilds/linux-x64/node.napi.glibc.node')
const SYMBOLIC = 16n
const SONAME = 14n
const hasBinary = process.platform === 'linux' && process.arch === 'x64'

function scratch(context: TestContext): string {
  const directory = mkdtempSync(join(tmpdir(), 'robustmq-binding-'))
  context.after(() => rmSync(directory, { recursive: true, force: true }))
  return directory
}

test('a library is patched once, in its SONAME entry', () => {
  const library = readFileSync(PREBUILT)
  const marked = bindToOwnSymbols(library)
  assert.ok(marked !== undefined)
  const changed: number[] = []
  for (let at = 0; at < library.length; at += 8) if (library.readBigUInt64LE(at) !== marked.readBigUInt64LE(at)) changed.push(at)
  assert.equal(changed.length, 2)
  assert.equal(library.readBigUInt64LE(changed[0]!), SONAME)
  assert.equal(marked.readBigUInt64LE(changed[0]!), SYMBOLIC)
  assert.ok(bindToOwnSymbols(marked) === marked)
})

test('a file that is not a complete 64-bit library is left unchanged', () => {
  const library = readFileSync(PREBUILT)
  const changed = (at: number, value: number): Buffer => {
    const copy = Buffer.from(library)
    copy.writeUInt8(value, at)
    return copy
  }
  for (const length of [0, 3, 63, 64, 100, 500, 1_000_000])
    assert.ok(bindToOwnSymbols(library.subarray(0, length)) === undefined, `${length} bytes`)
  // The offsets of the ELF magic, class, byte order, type, and program header offset and size.
  for (const at of [0, 4, 5, 16, 39, 54]) assert.ok(bindToOwnSymbols(changed(at, 0xee)) === undefined, `byte ${at}`)
})

/** An installation without install scripts: this program beside a package that holds only what was downloaded. */
function installWithoutScripts(directory: string): string {
  const modules = join(directory, 'node_modules')
  mkdirSync(modules)
  for (const name of readdirSync(join(ROOT, 'node_modules'))) {
    if (name !== 'rocksdb') symlinkSync(join(ROOT, 'node_modules', name), join(modules, name))
  }
  cpSync(PACKAGE, join(modules, 'rocksdb'), { recursive: true, filter: (name) => !/rocksdb\/(build|deps)$/.test(name) })
  for (const name of ['dist/src/base', 'dist/src/runtime', 'package.json', 'scripts/preinstall.mjs', 'scripts/set-up'])
    cpSync(join(ROOT, name), join(directory, name), { recursive: true })
  return directory
}

const OPEN = `
  const { loadRocksdb, installMarkedBinary } = await import(process.argv[1] + '/dist/src/runtime/rocksdb/rocksdb-binding.js')
  if (process.argv[3] === 'install') installMarkedBinary()
  const open = await loadRocksdb(process.argv[2])
  const store = open(process.argv[2] + '/kv', {}, (error) => {
    if (error) throw error
    store.put('key', 'value', () => store.get('key', (_, value) => { process.stdout.write(String(value)); store.close(() => {}) }))
  })`

test('RocksDB is loaded from an installation that can only be read, and nothing is left behind', { skip: !hasBinary }, (context) => {
  const directory = scratch(context)
  const installed = installWithoutScripts(directory)
  const data = join(directory, 'data')
  const temporary = join(directory, 'tmp')
  for (const made of [data, temporary]) mkdirSync(made)
  const run = (TMPDIR: string, ...words: readonly string[]): string => {
    const argv = ['--input-type=module', '-e', OPEN, installed, data, ...words]
    const { stdout, stderr } = spawnSync(process.execPath, argv, { encoding: 'utf8', env: { ...process.env, TMPDIR } })
    return stdout + stderr
  }
  chmodSync(join(installed, 'node_modules/rocksdb'), 0o555)
  assert.equal(run(temporary), 'value')
  assert.equal(run(join(directory, 'absent')), 'value', 'the data directory takes the copy')
  assert.deepEqual([readdirSync(temporary), readdirSync(data)], [[], ['kv']])
  assert.equal(existsSync(join(installed, 'node_modules/rocksdb/build')), false)

  chmodSync(join(installed, 'node_modules/rocksdb'), 0o755)
  assert.equal(run(join(directory, 'absent'), 'install'), 'value')
  assert.deepEqual(readdirSync(join(installed, 'node_modules/rocksdb/build/Release')), ['leveldown.node'])
})

test('our own prebuilt binary is used where the rocksdb package has none, if the C library suits it', { skip: !hasBinary }, (context) => {
  const installed = installWithoutScripts(scratch(context))
  rmSync(join(installed, 'node_modules/rocksdb/prebuilds'), { recursive: true })
  const node = (...words: readonly string[]) => spawnSync(process.execPath, words, { cwd: installed, encoding: 'utf8', env: { PATH: '' } })
  const open = (preamble = '') => node('--input-type=module', '-e', preamble + OPEN, installed, installed)

  const refusal = node('scripts/preinstall.mjs')
  assert.equal(refusal.status, 1)
  assert.match(refusal.stderr, /needs python3, make, g\+\+.*needs no compiler/s)

  const prebuild = join(installed, prebuildName('linux', 'x64'))
  mkdirSync(dirname(prebuild))
  writeFileSync(prebuild, 'GLIBC_2.9\0GLIBC_2.999\0')
  assert.match(open().stderr, /needs glibc 2\.999, and this system has 2\.\d+/)

  cpSync(PREBUILT, prebuild)
  assert.match(open('process.report.getReport = () => ({ header: {} })').stderr, /this system has another C library/)
  assert.equal(open().stdout, 'value')
  assert.equal(node('scripts/preinstall.mjs').status, 0)
  assert.deepEqual(readdirSync(join(installed, 'node_modules/rocksdb/build/Release')), ['leveldown.node'])
})
