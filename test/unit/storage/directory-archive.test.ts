// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import {
  closeSync,
  existsSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  renameSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs'
import { stat } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { NodeBackends, NodeDisk } from '#runtime'
import { temporaryDirectory } from '../../cluster/server-process.ts'
import { assertHolds, packStoreSuite } from '../../suite/pack-store.ts'
import { failure, openStore } from './open-archives.ts'

const BYTES = Buffer.from('pack')
const FIRST = [{ offset: 0, length: 1 }]

test('an archive in a directory', async (context) => {
  const path = temporaryDirectory(context)
  await packStoreSuite(context, { type: 'directory', path })
  assert.ok(!existsSync(join(path, 'many')), 'directories go with their last object')
  assert.deepEqual(readdirSync(join(path, '+incoming')), [])
})

test('a directory that is missing is not created, and the message says how to', async (context) => {
  const path = join(temporaryDirectory(context), 'archive')
  const store = openStore(context, { type: 'directory', path })
  for (const call of [() => store.put('a', [BYTES]), () => store.read('a', FIRST), () => store.list('')])
    await failure(call(), 'configInvalid', /mkdir -p/)
  mkdirSync(path)
  await store.put('a', [BYTES])
})

test('the empty mount point of a share is not taken for the archive, not even after a restart', async (context) => {
  const [path, disk] = [join(temporaryDirectory(context), 'nas'), await NodeDisk.open(temporaryDirectory(context))]
  mkdirSync(path)
  const before = openStore(context, { type: 'directory', path }, { disk })
  await before.put('a', [BYTES])
  renameSync(path, `${path}-away`)
  mkdirSync(path)
  const after = openStore(context, { type: 'directory', path }, { disk })
  const calls = [before, after].flatMap((store) => [store.put('b', [BYTES]), store.read('a', FIRST), store.list(''), store.remove(['a'])])
  await Promise.all(calls.map((call) => failure(call, 'unreachable', /mounted/)))
  assert.deepEqual(readdirSync(path), [])
  renameSync(`${path}-away`, path)
  await assertHolds(after, 'a', BYTES)
})

test('a share that is mounted again during a call does not make its objects appear missing', async (context) => {
  const path = join(temporaryDirectory(context), 'nas')
  mkdirSync(path)
  const backends = new NodeBackends()
  const directory = backends.directory(path)
  context.mock.method(backends, 'directory', () => directory)
  const store = openStore(context, { type: 'directory', path }, { backends })
  await store.put('a', [BYTES])
  const mount = () => existsSync(`${path}-away`) && renameSync(`${path}-away`, path)
  const unmount = () => {
    renameSync(path, `${path}-away`)
    mkdirSync(path)
  }
  const [read, entries] = [directory.read.bind(directory), directory.entries.bind(directory)]
  directory.read = (...given) => read(...given).finally(mount)
  directory.entries = (...given) => entries(...given).finally(mount)

  unmount()
  await assertHolds(store, 'a', BYTES)
  unmount()
  await failure(store.list(''), 'unreachable', /mounted/)
})

test('a link into the data of the node is refused, and so is a name that leaves the archive', async (context) => {
  const [data, path] = [temporaryDirectory(context), join(temporaryDirectory(context), 'link')]
  mkdirSync(join(data, 'inner'))
  symlinkSync(join(data, 'inner'), path)
  const store = openStore(context, { type: 'directory', path }, { disk: await NodeDisk.open(data) })
  await failure(store.put('a', [BYTES]), 'configInvalid', /outside of data_path/)
  await failure(store.remove(['../a']), 'invalid')
})

test("crash leftovers are deleted, another node's partial writes are kept, and neither is listed", async (context) => {
  const path = temporaryDirectory(context)
  mkdirSync(join(path, '+incoming'))
  for (const name of ['+incoming/old', '+incoming/new', 'Thumbs.db']) writeFileSync(join(path, name), 'x')
  utimesSync(join(path, '+incoming/old'), 1e9, 1e9)
  const store = openStore(context, { type: 'directory', path })
  await store.put('a', [BYTES])
  assert.deepEqual(readdirSync(join(path, '+incoming')), ['new'])
  assert.deepEqual(await store.list(''), [{ name: 'a', bytes: 4 }])
})

test('pages read each directory once, and none outside of their prefix', async (context) => {
  const [path, backends] = [temporaryDirectory(context), new NodeBackends()]
  for (const directory of ['a/1', 'a/2', 'b']) mkdirSync(join(path, directory), { recursive: true })
  for (let at = 0; at < 1100; at++) writeFileSync(join(path, `a/1/${at}`), '')
  const entries = context.mock.method(backends.directory(path), 'entries')
  const store = openStore(context, { type: 'directory', path }, { backends })
  const first = await store.list('a/')
  assert.equal(first.length + (await store.list('a/', first.at(-1)?.name)).length, 1100)
  assert.deepEqual(
    entries.mock.calls.map((call) => call.arguments[0]),
    ['', 'a/', 'a/1/', 'a/2/'],
  )
})

test('a directory that hangs leaves threads to the node and to other archives', async (context) => {
  const [path, backends] = [temporaryDirectory(context), new NodeBackends()]
  // To open a pipe blocks until somebody opens its other end.
  if (spawnSync('mkfifo', [join(path, 'pipe')]).status !== 0) return context.skip('it needs mkfifo')
  const store = openStore(context, { type: 'directory', path, timeout: '200ms' }, { backends })
  try {
    await Promise.all(Array.from({ length: 20 }, () => failure(store.read('pipe', FIRST), 'unreachable', /no answer within/)))
    await stat(path)
    await openStore(context, { type: 'directory', path: temporaryDirectory(context) }, { backends }).put('a', [BYTES])
  } finally {
    // The pipe stays open until the abandoned calls have ended.
    const end = openSync(join(path, 'pipe'), 'r+')
    await openStore(context, { type: 'directory', path }, { backends }).list('none')
    closeSync(end)
  }
})

test('a listing is in byte order, although it looks up the type of a file only when it gets there', async (context) => {
  const store = openStore(context, { type: 'directory', path: temporaryDirectory(context) })
  const names = ['a-b', 'a.b/c', 'a.b0', 'a/b', 'a/c', 'a0', 'b', 'b-c/d']
  for (const name of names) await store.put(name, [BYTES])
  for (const [at, after] of ['', ...names].entries())
    assert.deepEqual(
      (await store.list('', after)).map(({ name }) => name),
      names.slice(at),
      after,
    )
})

test("the Debian unit lets a node write to the manual's archive directories", () => {
  const writable = /^ReadWritePaths=-(.+)$/m.exec(readFileSync('deploy/debian/robustmq.service', 'utf8'))?.[1]
  const pages = ['operate/backup.md', 'data/archives.md', 'data/archive-types.md'].map((page) => readFileSync(`docs/${page}`, 'utf8'))
  const paths = Array.from(pages.join('\n').matchAll(/^path = "(.+?)"/gm), ([, path = '']) => path)
  assert.deepEqual([paths.length > 0, paths.filter((path) => !path.startsWith(`${writable}/`))], [true, []])
})
