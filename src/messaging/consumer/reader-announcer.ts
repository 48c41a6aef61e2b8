// SPDX-License-Identifier: Apache-2.0
// Tells all engines of a durable reader that starts in the past or has moved back. Their cached retention holds would otherwise let
// them delete its records until the next survey.
import { CoalescedCall } from '#base/async/coalesced-call'
import { ignoreFailure } from '#base/error'
import type { ClusterQueries, ClusterQueryClient } from '#contract/client/cluster/cluster-queries'

/** Call it after the reader is stored, and before that is acknowledged. Best effort: it never rejects, and skips a silent node. */
export type AnnounceReader = (filters: readonly string[]) => Promise<void>

type Queries = { readonly expect: (filters: readonly string[]) => Promise<void> }

export interface ReaderExpecter {
  expectReader(filter: string): void
}

export function readerAnnouncer(queries: ClusterQueries, engine: ReaderExpecter): AnnounceReader {
  const nodes: ClusterQueryClient<Queries> = queries.share<Queries>('newReaders', {
    expect: async (filters) => {
      for (const filter of filters) engine.expectReader(filter)
    },
  })
  const pending = new Set<string>()
  const rounds = new CoalescedCall(async () => {
    const filters = [...pending]
    pending.clear()
    await nodes.all('expect', [filters]).catch(ignoreFailure)
  })
  return async (filters) => {
    for (const filter of filters) pending.add(filter)
    if (filters.length > 0) await rounds.join()
  }
}
