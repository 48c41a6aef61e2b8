// SPDX-License-Identifier: Apache-2.0
// Pages through unordered collections. Each page scans the collection in slices, so declarations maintain no sorted index.
import type { LoopShare } from '#base/async/loop-share'
import { lowest } from '#base/collection/lowest'
import { slicesOf } from '#base/collection/slices'
import { compareKeys, mergePages } from '#broker'
import type { NodeResponses } from '#contract/client/cluster/cluster-queries'
import { missingIn } from '#contract/http/route'

const SLICE_ITEMS = 2048

export interface PageRequest {
  /** Undefined for all. */
  readonly limit?: number | undefined
  readonly after?: string | undefined
}

interface Keyed<T> {
  readonly key: string
  readonly item: T
}

export interface Page<T> {
  readonly entries: readonly Keyed<T>[]
  readonly next: string | undefined
  readonly total: number
  readonly missing?: readonly number[]
}

/** Orders by the first part, then by the second, and so on. Numbers must be non-negative integers. */
export const sortKey = (...parts: readonly (string | number)[]): string =>
  parts.map((part) => (typeof part === 'number' ? String(part).padStart(16, '0') : part)).join('\0')

/** `keyOf` returns an item's unique sort key, or undefined to filter it out. */
export async function scanPage<T>(
  share: LoopShare,
  items: Iterable<T>,
  { limit = Number.POSITIVE_INFINITY, after = '' }: PageRequest,
  keyOf: (item: T) => string | undefined,
): Promise<Page<T>> {
  const start = Buffer.from(after, 'base64url').toString()
  let kept: readonly Keyed<T>[] = []
  let total = 0
  for (const slice of slicesOf(items, SLICE_ITEMS)) {
    const end = kept[limit]?.key
    const candidates: Keyed<T>[] = []
    for (const item of slice) {
      const key = keyOf(item)
      if (key === undefined) continue
      total++
      if (key > start && (end === undefined || key < end)) candidates.push({ key, item })
    }
    if (candidates.length > 0) kept = lowest([...kept, ...candidates], limit + 1, ({ key }) => key)
    await share.enter()
  }
  return { entries: kept.slice(0, limit), next: kept.length > limit ? kept[limit - 1]?.key : undefined, total }
}

export function mergeNodePages<T>({ answers, missing }: NodeResponses<Page<T>>, limit = Number.POSITIVE_INFINITY): Page<T> {
  const pages = answers.map(({ value }) => value)
  const merged = mergePages<Keyed<T>, string>(pages, limit, { cursorOf: ({ key }) => key, compare: compareKeys, newer: (entry) => entry })
  return { ...merged, total: pages.reduce((sum, { total }) => sum + total, 0), missing }
}

export const itemsOf = <T>({ entries }: Page<T>): T[] => entries.map(({ item }) => item)

export const metaOf = ({ next, total, missing }: Page<unknown>) => ({
  next: next && Buffer.from(next).toString('base64url'),
  total,
  ...missingIn(missing),
})
