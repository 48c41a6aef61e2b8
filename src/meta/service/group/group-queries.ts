// SPDX-License-Identifier: Apache-2.0
// Runs the queries of remote clients on a local replica, with pages of bounded size.
import { assertNever } from '#base/assert'
import { pagesOf } from '#base/collection/kv-pages'
import { slicesOf } from '#base/collection/slices'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Kv, KvPair, KvRange } from '#base/port/kv'
import { TableHeads } from '../table-heads.ts'
import type { Page } from './group-access.ts'
import type { Query } from './group-wire.ts'
import type { LocalGroup } from './local-group.ts'

/** A page ends with the pair that reaches this size. */
const PAGE_BYTES = 1 << 20
/** Keys per read of the store. */
const STEP_KEYS = 128

export async function runQuery(group: LocalGroup, query: Query): Promise<Page> {
  switch (query.kind) {
    case 'get':
      checkKeys(group, query.keys)
      return await fillPage(existingPairs(group, query.keys))
    case 'scan':
      checkKeys(group, [query.range.gte, query.range.lt])
      if (TableHeads.covers(query.range)) return await fillPage([await group.kv.scan(query.range)])
      return await group.kv.stableRead((kv) => scanPage(kv, query.range))
    case 'retained':
      return await group.searchRetained(query.search)
    default:
      return assertNever(query)
  }
}

/** The store also holds the state of other groups and layers. */
function checkKeys(group: LocalGroup, keys: readonly Buffer[]): void {
  const { gte, lt } = group.keys.all()
  if (keys.some((key) => key.compare(gte) < 0 || key.compare(lt) > 0))
    throw new PlatformError(ERROR_CODES.invalid, `a query of raft group ${group.id} names a key outside that group`)
}

async function* existingPairs({ kv }: LocalGroup, keys: readonly Buffer[]): AsyncGenerator<readonly KvPair[], void> {
  for (const slice of slicesOf(keys, STEP_KEYS)) {
    const values = await kv.getMany(slice)
    yield slice.flatMap((key, at) => (values[at] === undefined ? [] : [{ key, value: values[at] }]))
  }
}

async function scanPage(kv: Kv, range: KvRange): Promise<Page> {
  const iterator = kv.iterate(range)
  try {
    return await fillPage(pagesOf(iterator))
  } finally {
    await iterator.close()
  }
}

async function fillPage(steps: AsyncIterable<readonly KvPair[]> | Iterable<readonly KvPair[]>): Promise<Page> {
  const pairs: KvPair[] = []
  let bytes = 0
  for await (const step of steps) {
    for (const pair of step) {
      pairs.push(pair)
      bytes += pair.key.length + pair.value.length
      if (bytes >= PAGE_BYTES) return { pairs, isLast: false }
    }
  }
  return { pairs, isLast: true }
}
