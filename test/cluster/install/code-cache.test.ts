// SPDX-License-Identifier: Apache-2.0
// Nodes and commands find their code cache on a read-only installation. A process rewrites every entry that was missing or that V8
// rejected, so unchanged files prove that all chunks came from the cache.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { chmodSync, cpSync, mkdirSync, readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { userCachePath } from '../../../src/runtime/program/chunk-loader.ts'
import { programPath } from '../../../src/runtime/program/program-files.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'

const WARM = 'scripts/warm-code-cache.mjs'
const EXECUTABLE = 'dist/roles/robustmq.cjs'
/** Root ignores permissions, so it runs the program as `nobody`. */
const UNPRIVILEGED = process.getuid?.() === 0 ? { uid: 65_534, gid: 65_534 } : {}

function install(context: TestContext) {
  const root = temporaryDirectory(context)
  for (const name of ['package.json', WARM, EXECUTABLE, 'dist/program', 'dist/console'])
    cpSync(programPath(name), join(root, name), { recursive: true })
  // The clone and Node.js may be in a home directory that is closed to other users.
  cpSync(process.execPath, join(root, 'node'))
  for (const file of rocksdbFiles()) cpSync(file, join(root, file.slice(file.indexOf('node_modules'))))
  const temporary = join(root, 'tmp')
  mkdirSync(temporary)
  execFileSync('chmod', ['-R', 'a+rX', root])
  chmodSync(temporary, 0o1777)
  const run = (user = {}) => execFileSync('./node', [WARM, EXECUTABLE], { cwd: root, env: { PATH: root, TMPDIR: temporary }, ...user })
  /** Returns the inode of each file that is left in the temporary directory. */
  const runReadOnly = (): ReadonlyMap<string, number> => {
    execFileSync('chmod', ['-R', 'a-w', join(root, 'dist')])
    try {
      run(UNPRIVILEGED)
    } finally {
      execFileSync('chmod', ['-R', 'u+w', join(root, 'dist')])
    }
    return new Map(readdirSync(temporary, { recursive: true, encoding: 'utf8' }).map((name) => [name, statSync(join(temporary, name)).ino]))
  }
  return { runAsOwner: run, runReadOnly }
}

/** The files that loading RocksDB needs, with the manifests of their packages. */
function rocksdbFiles(): readonly string[] {
  const list = "require('rocksdb'); Object.keys(require.cache).join('\\n')"
  const files = execFileSync(process.execPath, ['-p', list], { cwd: programPath('.'), encoding: 'utf8' })
    .trim()
    .split('\n')
  return files.flatMap((file) => [file, file.replace(/(.*node_modules\/[^/]+).*/, '$1/package.json')])
}

test('a user who cannot write to the installation keeps a cache in the temporary directory', (context) => {
  const { runReadOnly } = install(context)
  const entries = runReadOnly()
  for (const chunk of ['/main.js', '/run-node-', '/grpc-']) assert.ok([...entries.keys()].join().includes(chunk), chunk)
  assert.deepEqual(runReadOnly(), entries)
})

test("a cache that the owner filled, as in the image, serves another user's first start", (context) => {
  const { runAsOwner, runReadOnly } = install(context)
  runAsOwner()
  assert.deepEqual(runReadOnly(), new Map())
})

test('a node with workers warns once of a cache that others can write to', async (context) => {
  const temporary = temporaryDirectory(context)
  const cache = userCachePath(temporary)
  mkdirSync(cache)
  chmodSync(cache, 0o777)
  const options = { directory: temporaryDirectory(context), settings: ['broker.workers=2'], environment: { TMPDIR: temporary } }
  const node = await ServerProcess.start({ ...options, context })
  await node.stop()
  const warnings = node.stderr.split('\n').filter((line) => line.includes(cache))
  assert.equal(warnings.length, 1, node.stderr)
  assert.match(warnings.join(), /a code cache is ignored.*its group or others can write to it/)
})
