// SPDX-License-Identifier: Apache-2.0
// Finds the aborted transaction that a transactional record belongs to.
import { partitionPoint } from '#base/collection/binary-search'
import { groupBy } from '#base/collection/group-by'
import type { AbortedTransaction, Position } from './engine-client.ts'

type AbortedLookup = (producer: number, position: Position) => AbortedTransaction | undefined

/** `transactions` may have any order. Of duplicates, the lookup always returns the same one. */
export function abortedLookup(transactions: readonly AbortedTransaction[]): AbortedLookup {
  const sorted = transactions.toSorted((a, b) => a.last - b.last)
  const byProducer = groupBy(sorted, ({ producer }) => producer)
  return (producer, position) => {
    const own = byProducer.get(producer) ?? []
    const found = own[partitionPoint(0, own.length, (at) => (own[at] as AbortedTransaction).last < position)]
    return found !== undefined && found.first <= position ? found : undefined
  }
}
