// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { ChunkPageBudget, ChunkPages } from '../../../../../src/engine/log/read/chunk-pages.ts'
import type { Chunk } from '../../../../../src/engine/log/store/key-layout.ts'

const chunkOf = (base: number): Chunk => ({ base, end: base + 2, appendTimeMs: 0, bytes: 1, topicIds: [1], extent: undefined })

function logOf(count: number, budget = new ChunkPageBudget(1 << 20)) {
  const log = { stored: Array.from({ length: count }, (_, at) => chunkOf(2 * at)), rewrites: 0, limits: [] as number[] }
  const scan = (from: number, to: number, limit: number) => log.stored.filter(({ base }) => base >= from && base < to).slice(0, limit)
  const chunks = async (from: number, to: number, limit: number) => {
    log.limits.push(limit)
    return scan(from, to, limit)
  }
  return Object.assign(log, { scan, pages: new ChunkPages({ chunks }, () => log.rewrites, budget) })
}

test('pages return what a scan would, while the log grows and loses chunks', async () => {
  const step = fc.tuple(fc.constantFrom('read', 'read', 'read', 'append', 'remove'), fc.nat(60), fc.nat(20), fc.integer({ min: 1, max: 6 }))
  const property = fc.asyncProperty(fc.array(step, { maxLength: 60, size: 'max' }), async (steps) => {
    const log = logOf(20)
    let end = 40
    for (const [what, from, cached, limit] of steps) {
      if (what === 'append') {
        log.stored.push(chunkOf(end))
        end += 2
      } else if (what === 'remove') log.rewrites += log.stored.splice(from, 1).length
      else assert.deepEqual(await log.pages.chunks(from, end - cached, limit), log.scan(from, end - cached, limit))
    }
  })
  await fc.assert(property, { seed: 1 })
})

test('consumers that read in order each scan once per few hundred fetches', async () => {
  const log = logOf(4000)
  for (let at = 0; at < 4000; at += 2) for (const start of [0, 4000]) await log.pages.chunks(start + at, 8000, 4)
  assert.ok(log.limits.length <= 16, `${log.limits.length} scans`)
})

test('logs that evict one another scan no more than they need', async () => {
  const budget = new ChunkPageBudget(2000)
  const logs = [logOf(50, budget), logOf(50, budget)]
  for (let at = 0; at < 50; at += 2) for (const { pages } of logs) await pages.chunks(at, 100, 4)
  assert.deepEqual(new Set(logs.flatMap(({ limits }) => limits)), new Set([4]))
})
