// SPDX-License-Identifier: Apache-2.0
// What every type of archive has to do, and what those behind a network have to do when it fails.
import assert from 'node:assert/strict'
import { createCipheriv } from 'node:crypto'
import type { TestContext } from 'node:test'
import type { PackStore } from '#contract/client/pack-store'
import { until } from '../cluster/eventually.ts'
import { FaultProxy } from '../cluster/fault-proxy.ts'
import { failure, openArchives, openStore, storeOf, type Table } from '../unit/storage/open-archives.ts'

const MIB = 1024 * 1024

/** Seeded, non-repeating bytes, so that a read at the wrong offset is detected. */
export const noise = (seed: number, length: number): Buffer =>
  createCipheriv('aes-128-ctr', Buffer.alloc(16, seed), Buffer.alloc(16)).update(Buffer.alloc(length))

export async function assertHolds(store: PackStore, name: string, bytes: Buffer): Promise<void> {
  const [found] = await store.read(name, [{ offset: 0, length: bytes.length }])
  assert.ok(found?.equals(bytes), `${name} has other bytes`)
}

async function namesIn(store: PackStore, prefix: string, after?: string): Promise<readonly string[]> {
  const page = (await store.list(prefix, after)).map(({ name }) => name)
  return page.length === 0 ? [] : [...page, ...(await namesIn(store, prefix, page.at(-1)))]
}

/** `table`: the configuration of an empty archive. */
export async function packStoreSuite(context: TestContext, table: Table): Promise<void> {
  const [store, other] = [openStore(context, table), openStore(context, table)]

  await context.test('an archive that was never written is empty', async () => {
    assert.deepEqual(await store.list(''), [])
    await failure(store.read('a/b', [{ offset: 0, length: 1 }]), 'notFound', /archive 'cold'.*a\/b/)
    await failure(store.read('a/b', []), 'notFound')
    await store.remove(['a/b'])
  })

  await context.test('two nodes that write the same first object at once both succeed', async () => {
    const bytes = noise(1, 2 * MIB + 1)
    await Promise.all([store.put('first/twice', [bytes]), other.put('first/twice', [bytes])])
    await assertHolds(store, 'first/twice', bytes)
    assert.deepEqual(await other.list('first/'), [{ name: 'first/twice', bytes: bytes.length }])
  })

  await context.test('any ranges of an object come back as they were written', async () => {
    const bytes = noise(2, 3 * MIB + 17)
    await store.put('ranges/one', [bytes.subarray(0, 5), Buffer.alloc(0), bytes.subarray(5, 2 * MIB + 9), bytes.subarray(2 * MIB + 9)])
    const edges = [
      [bytes.length - 1, 1],
      [0, 1],
      [MIB - 1, 2],
      [MIB, MIB],
      [7, 0],
      [3, 3 * MIB],
      [0, bytes.length],
    ] as const
    const ranges = [
      ...edges.map(([offset, length]) => ({ offset, length })),
      ...Array.from({ length: 40 }, (_, at) => ({ offset: at * 70_001, length: 9 })),
    ]
    const found = await other.read('ranges/one', ranges)
    assert.equal(found.length, ranges.length)
    for (const [at, { offset, length }] of ranges.entries())
      assert.ok(found[at]?.equals(bytes.subarray(offset, offset + length)), `${offset}+${length}`)
  })

  await context.test('a range beyond the end is corruption, whatever the size of the object', async () => {
    for (const size of [0, 10, MIB]) {
      const name = `ends/${size}`
      await store.put(name, [noise(3, size)])
      await assertHolds(store, name, noise(3, size))
      for (const offset of [Math.max(0, size - 1), size, size + 2 * MIB])
        await failure(store.read(name, [{ offset, length: 2 }]), 'dataDamaged')
    }
    assert.deepEqual(
      (await store.list('ends/')).map(({ bytes }) => bytes),
      [0, 10, MIB],
    )
  })

  await context.test('listings are in byte order, and a prefix is literal and may end inside a path segment', async () => {
    const names = [
      'order/a-1',
      'order/a.1',
      'order/a0/1',
      'order/a0/2/x',
      'order/a1',
      'order/a_1',
      'order/aa1',
      'order/b/1',
      `order/${'z'.repeat(249)}`,
    ]
    for (const name of [...names.toReversed(), 'orders/1']) await store.put(name, [Buffer.from('x')])
    assert.deepEqual(await namesIn(store, 'order/'), names)
    assert.deepEqual(await namesIn(store, 'order/a_'), ['order/a_1'])
    assert.deepEqual(await namesIn(store, 'order/a0'), ['order/a0/1', 'order/a0/2/x'])
    assert.deepEqual(await namesIn(store, 'order/', 'order/a0/1'), names.slice(3))
    assert.deepEqual(await namesIn(store, 'order/', 'order/a2'), names.slice(5))
    assert.deepEqual(await namesIn(store, 'order/', 'a'), names)
    assert.deepEqual(await namesIn(store, 'order/', 'p'), [])
  })

  await context.test('a removed object is gone for all nodes, and other objects stay', async () => {
    for (const name of ['gone/a', 'gone/ab']) await store.put(name, [noise(4, MIB + 1)])
    await other.remove(['gone/a', 'gone/never'])
    await failure(store.read('gone/a', [{ offset: MIB, length: 1 }]), 'notFound')
    assert.deepEqual(await namesIn(store, 'gone/'), ['gone/ab'])
    await assertHolds(store, 'gone/ab', noise(4, MIB + 1))
  })

  await context.test('more objects than a page has are listed once each, and removed by one call', async () => {
    const names = Array.from({ length: 1010 }, (_, at) => `many/${Math.floor(at / 400)}/${String(at).padStart(4, '0')}`)
    const patient = openStore(context, { ...table, timeout: '5m' })
    await Promise.all(names.map((name) => patient.put(name, [Buffer.from(name)])))
    assert.ok((await patient.list('many/')).length < names.length)
    assert.deepEqual(await namesIn(patient, 'many/'), names)
    await patient.remove(names)
    assert.deepEqual(await patient.list('many/'), [])
  })
}

/**
 * `tableAt`: the archive's configuration for a given server port. `finalBytes`: the final bytes of an upload, after which the server has the
 * object.
 */
export async function networkSuite(
  context: TestContext,
  port: number,
  tableAt: (port: number) => Table,
  finalBytes: RegExp,
): Promise<void> {
  const proxy = await FaultProxy.open(context, port)
  const [direct, table] = [openStore(context, tableAt(port)), tableAt(proxy.port)]
  const bytes = noise(5, 3 * MIB)

  await context.test('one connection is reused across calls, and is transparently replaced when lost', async (part) => {
    const store = openStore(part, table)
    assert.equal(proxy.connections, 0)
    await store.put('net/kept', [bytes])
    await assertHolds(store, 'net/kept', bytes)
    await store.list('net/')
    assert.equal(proxy.connections, 1)
    proxy.cut()
    proxy.inject({ kind: 'delay', ms: 5 })
    await assertHolds(store, 'net/kept', bytes)
  })

  await context.test('an interrupted write leaves nothing, and the next one succeeds', async (part) => {
    const store = openStore(part, table)
    proxy.inject({ kind: 'cut', afterBytes: 2.5 * MIB })
    await failure(store.put('net/cut', [bytes]), 'unreachable')
    await failure(direct.read('net/cut', [{ offset: 0, length: 1 }]), 'notFound')
    assert.deepEqual(await direct.list('net/cut'), [])
    proxy.heal()
    await store.put('net/cut', [bytes])
    await assertHolds(direct, 'net/cut', bytes)
  })

  await context.test('a write reports its progress, and can be cancelled midway', async (part) => {
    const upload = new AbortController()
    let steps = 0
    const options = { signal: upload.signal, onProgress: () => ++steps === 2 && upload.abort() }
    await failure(openStore(part, table).put('net/cancelled', [bytes], options), 'unreachable', /cancelled/)
    await until(() => proxy.openConnections === 0)
    assert.deepEqual(await direct.list('net/cancelled'), [])
  })

  await context.test('a write whose reply is lost is aborted at shutdown, and can be retried', async (part) => {
    const archives = openArchives(part, { ...table, timeout: '1h' })
    proxy.inject({ kind: 'swallow', after: finalBytes })
    const ended = failure(storeOf(archives).put('net/lost', [bytes]), 'unreachable', /closed/)
    await until(async () => (await direct.list('net/lost')).length === 1)
    await archives.stop()
    await ended
    await until(() => proxy.openConnections === 0)
    proxy.heal()
    await direct.put('net/lost', [bytes])
    await assertHolds(direct, 'net/lost', bytes)
  })

  await context.test('a server that hangs or is down is unreachable, never empty, and keeps no connection', async (part) => {
    const store = openStore(part, { ...table, timeout: '300ms' })
    for (const kind of ['hang', 'stop'] as const) {
      proxy.inject({ kind })
      const calls = [store.put('net/x', [bytes]), store.read('net/x', [{ offset: 0, length: 1 }]), store.list(''), store.remove(['net/x'])]
      await Promise.all(calls.map((call) => failure(call, 'unreachable', kind === 'hang' ? /no answer within 300 ms/ : /./)))
      await until(() => proxy.openConnections === 0)
    }
    proxy.heal()
    await until(() => store.list('net/kept').then(Boolean, () => false))
  })
}
