// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { test } from 'node:test'
import type { Script } from 'node:vm'
import { setPretenuring } from '#runtime'
import { type CacheStore, CodeCache, type Workload } from '../../../../src/runtime/program/code-cache.ts'

class MemoryStore implements CacheStore {
  readonly entries = new Map<string, Buffer>()
  readonly distrust = undefined
  writes = 0
  isWritable = true

  read(key: string): Buffer | undefined {
    return this.entries.get(key)
  }

  write(key: string, encode: () => Buffer): boolean {
    if (!this.isWritable) return false
    this.entries.set(key, encode())
    this.writes++
    return true
  }
}

/** The unique file name bypasses V8's in-memory cache. */
const compile = (cache: CodeCache, source = '6 * 7'): Script => cache.compile('chunk.js', Buffer.from(source), randomUUID())

/** Does what one process does, and returns whether V8 used an entry. */
function run(stores: readonly CacheStore[], workload: Workload = 'standalone'): boolean {
  const cache = new CodeCache(stores)
  const script = compile(cache)
  assert.equal(script.runInThisContext(), 42)
  cache.save(workload)
  return script.cachedDataRejected === false
}

test('each workload writes an entry once, and all of them use it', () => {
  const store = new MemoryStore()
  const hits = (['standalone', 'shell', 'standalone', 'shell'] as const).map((workload) => run([store], workload))
  assert.deepEqual([hits, store.writes, store.entries.size], [[false, true, true, true], 2, 1])
})

test('the entry of another source of the same length is ignored', () => {
  const store = new MemoryStore()
  run([store])
  assert.equal(compile(new CodeCache([store]), '6 + 7').runInThisContext(), 13)
})

test('a source is read as UTF-8', () => {
  assert.equal(compile(new CodeCache([]), '"µ€"').runInThisContext(), 'µ€')
})

const CORRUPTIONS: Readonly<Record<string, (entry: Buffer) => Buffer>> = {
  empty: () => Buffer.alloc(0),
  truncated: (entry) => entry.subarray(0, -1),
  'partly zeroed': (entry) => entry.fill(0, entry.length >> 1),
}
for (const [name, corrupt] of Object.entries(CORRUPTIONS)) {
  test(`an entry that is ${name} is replaced`, () => {
    const store = new MemoryStore()
    run([store])
    for (const [key, entry] of store.entries) store.entries.set(key, corrupt(entry))
    assert.deepEqual([run([store]), run([store])], [false, true])
  })
}

test('the fallback receives only what a read-only store lacks', () => {
  const [fallback, installed] = [new MemoryStore(), new MemoryStore()]
  run([fallback, installed])
  installed.isWritable = false
  for (const workload of ['standalone', 'member', 'member'] as const) assert.ok(run([fallback, installed], workload))
  assert.deepEqual([fallback.writes, installed.writes], [1, 1])
})

test('after a change of flags V8 rejects an entry, which stays valid for the initial flags', (context) => {
  const store = new MemoryStore()
  run([store])
  const cache = new CodeCache([store])
  context.after(() => setPretenuring(true))
  setPretenuring(false)
  const script = compile(cache)
  cache.save('member')
  assert.deepEqual([script.cachedDataRejected, script.runInThisContext(), store.writes], [true, 42, 1])
  assert.deepEqual([run([store]), run([store])], [false, true], 'other initial flags have their own entry')
  setPretenuring(true)
  assert.ok(run([store]))
})

test("a chunk that is loaded while one of V8's flags is changed is stored once", () => {
  const store = new MemoryStore()
  for (let start = 0; start < 3; start++) {
    const cache = new CodeCache([store])
    setPretenuring(false)
    compile(cache).runInThisContext()
    setPretenuring(true)
    cache.save('standalone')
  }
  assert.equal(store.writes, 1)
})
