// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { compareKeys, mergePages, type NodePage } from '../../../../src/broker/service/merged-page.ts'
import { Seeded } from '../../../fuzz/seeded.ts'

interface Entry {
  readonly key: string
  readonly node: number
}

const ORDER = { cursorOf: ({ key }: Entry) => key, compare: compareKeys, newer: (a: Entry, b: Entry) => (a.node > b.node ? a : b) }

/** A node that scans only a few entries per page, and skips those that the filter excludes. */
function pageOf(entries: readonly Entry[], after: string, limit: number, scannedMax: number): NodePage<Entry, string> {
  const behind = entries.filter(({ key }) => key > after)
  const found: Entry[] = []
  for (const [at, entry] of behind.entries()) {
    if (found.length === limit || at === scannedMax) return { entries: found, next: behind[at - 1]?.key }
    if (!entry.key.endsWith('x')) found.push(entry)
  }
  return { entries: found, next: undefined }
}

it('pages from several nodes merge into one ordered list without duplicates, even when pages are partial', () => {
  const random = new Seeded(7)
  for (let round = 0; round < 300; round++) {
    const nodes = [1, 2, 3].map((node) => {
      const keys = new Set(Array.from({ length: random.below(40) }, () => `${random.below(60) + 100}${random.below(4) === 0 ? 'x' : ''}`))
      return [...keys].sort(compareKeys).map((key) => ({ key, node }))
    })
    const [limit, scannedMax] = [1 + random.below(9), 1 + random.below(12)]
    const listed: Entry[] = []
    for (let after: string | undefined = ''; after !== undefined; ) {
      const place: string = after
      const merged = mergePages(
        nodes.map((entries) => pageOf(entries, place, limit, scannedMax)),
        limit,
        ORDER,
      )
      assert.ok(merged.entries.length <= limit)
      assert.ok(merged.next === undefined || merged.next > place, 'each page makes progress')
      listed.push(...merged.entries)
      after = merged.next
    }
    const newest = new Map(nodes.flat().map((entry) => [entry.key, entry]))
    const expected = [...newest.values()].filter(({ key }) => !key.endsWith('x')).sort((a, b) => compareKeys(a.key, b.key))
    assert.deepEqual(listed, expected)
  }
})
