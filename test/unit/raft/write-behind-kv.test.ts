// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import fc from 'fast-check'
import { ForwardingKv } from '#base/port/forwarding-kv'
import type { Kv, KvOperation, KvPair, KvRange, KvWriteOptions } from '#base/port/kv'
import { WriteBehindKv } from '#raft'
import { MemoryKv } from '../meta/memory-kv.ts'
import { ManualClock } from './log/manual-clock.ts'

const REPLAYABLE = { sync: false, isReplayable: true }
const rangeOf = (gte: string, lt: string): KvRange => ({ gte: Buffer.from(gte), lt: Buffer.from(lt) })
const rowOf = (key: string, value?: string): KvOperation => ({
  key: Buffer.from(key),
  value: value === undefined ? value : Buffer.from(value),
})
const show = (pairs: readonly KvPair[]): string => pairs.map(({ key, value }) => `${key}=${value}`).join(' ')

/** Each call takes effect, and later returns, only when the test says so. */
class SteppedKv extends ForwardingKv {
  readonly steps = { write: [] as (() => void)[], read: [] as (() => void)[] }

  override write(batch: readonly KvOperation[], options: KvWriteOptions) {
    return this.#stepped('write', () => super.write(batch, options))
  }

  override getMany(keys: readonly Buffer[]) {
    return this.#stepped('read', () => super.getMany(keys))
  }

  override scan(range: KvRange) {
    return this.#stepped('read', () => super.scan(range))
  }

  async #stepped<T>(kind: 'write' | 'read', call: () => Promise<T>): Promise<T> {
    const step = () => new Promise<void>((resolve) => this.steps[kind].push(resolve))
    await step()
    const result = await call()
    await step()
    return result
  }
}

async function start(store: Kv) {
  const clock = new ManualClock()
  const kv = new WriteBehindKv(store, { clock, crash: assert.ifError }, rangeOf('m', 'n'))
  await kv.start()
  return { kv, clock }
}

const KEYS = ['e', 'ma', 'mb', 'mc', 'md', 'me', 'mf']
const rows = fc.array(fc.tuple(fc.constantFrom(...KEYS.slice(1)), fc.boolean()), { minLength: 1, maxLength: 4 })
const action = fc.oneof(
  fc.record({ kind: fc.constant('write'), rows }),
  fc.record({ kind: fc.constantFrom('flush', 'time', 'write step', 'write step', 'last write step', 'read step', 'read step') }),
  fc.record({ kind: fc.constantFrom('getMany', 'scan', 'iterate'), limit: fc.integer({ min: 1, max: 7 }), reverse: fc.boolean() }),
)

async function read(kv: Kv, { kind, limit, reverse }: { kind: string; limit: number; reverse: boolean }): Promise<string> {
  if (kind === 'getMany') return (await kv.getMany(KEYS.map((key) => Buffer.from(key)))).join()
  const range = { ...rangeOf('a', 'mf'), reverse }
  if (kind === 'scan') return show(await kv.scan({ ...range, limit }))
  const iterator = kv.iterate(range)
  const pairs: KvPair[] = []
  for (let page = await iterator.next(limit); page.length > 0; page = await iterator.next(limit)) pairs.push(...page)
  await iterator.close()
  return show(pairs)
}

test('every read sees one state from its own lifetime, and the store holds a prefix of the batches', async () => {
  const property = fc.asyncProperty(fc.array(action, { maxLength: 60, size: 'max' }), async (actions) => {
    const stored = new MemoryKv()
    const store = new SteppedKv(stored)
    const { kv, clock } = await start(store)
    const states = [new MemoryKv()]
    const reads: Promise<void>[] = []
    for (const [number, action] of actions.entries()) {
      if ('rows' in action) {
        const batch = action.rows.map(([key, isPut]) => rowOf(key, isPut ? String(number) : undefined))
        states.push(states.at(-1)!.fork())
        await Promise.all([states.at(-1)!.write(batch, REPLAYABLE), kv.write(batch, REPLAYABLE)])
      } else if ('limit' in action) {
        const first = states.length - 1
        const check = async (found: string): Promise<void> => {
          const possible = await Promise.all(states.slice(first).map((state) => read(state, action)))
          assert.ok(possible.includes(found), `${action.kind} found '${found}'`)
        }
        reads.push(read(kv, action).then(check))
        reads.at(-1)?.catch(() => {})
      } else if (action.kind === 'flush') void kv.write([], { sync: true })
      else if (action.kind === 'time') clock.advance(200)
      else if (action.kind === 'last write step') store.steps.write.pop()?.()
      else store.steps[action.kind === 'write step' ? 'write' : 'read'].shift()?.()
      await setImmediate()
      assert.ok(states.some((state) => state.dump().join() === stored.dump().join()))
    }
    const stopped = kv.stop()
    for (const steps of Object.values(store.steps)) for (; steps.length > 0; await setImmediate()) steps.shift()?.()
    await Promise.all([stopped, ...reads])
    assert.deepEqual(stored.dump(), states.at(-1)?.dump())
  })
  await fc.assert(property, { seed: 1, numRuns: 300 })
})

test('replayable batches share one write, which any other write takes along and overrides', async () => {
  const stored = new MemoryKv()
  const { kv } = await start(stored)
  for (const value of ['1', '2', '3']) await kv.write([rowOf('ma', value), rowOf('mb', value)], REPLAYABLE)
  assert.deepEqual(stored.writes, [])
  await kv.write([rowOf('e', 'log'), rowOf('mb')], { sync: true })
  assert.deepEqual(stored.writes, [{ operations: 4, sync: true }])
  for (const store of [kv, stored]) assert.equal(show(await store.scan(rangeOf('a', 'z'))), 'e=log ma=3')
})

test('beyond the budget, a writer waits for a store that has stalled', async () => {
  const { kv } = await start(new SteppedKv(new MemoryKv()))
  let written = 0
  for (let at = 0; at < 100; at++) void kv.write([rowOf(`m${at}`, 'x'.repeat(64 * 1024))], REPLAYABLE).then(() => written++)
  await setImmediate()
  assert.equal(written, 8)
})
