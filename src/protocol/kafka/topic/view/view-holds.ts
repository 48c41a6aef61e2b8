// SPDX-License-Identifier: Apache-2.0
// Tells retention which messages Kafka views show.
import type { ClusterQueries } from '#contract/client/cluster/cluster-queries'
import type { RetentionHoldSink } from '#contract/client/retention-holds'
import type { ViewRegistry } from '#messaging'

/** As in a partition, all messages of a view count as unread (D-812). An engine's file may lack the brokers' views. */
export function viewHolds(nodes: ClusterQueries, registry: Pick<ViewRegistry, 'all'>): (sink: RetentionHoldSink) => Promise<void> {
  const views = nodes.share('kafkaViews', { filters: async () => registry.all('kafka').map(({ filter }) => filter) })
  const known = new Map<number, readonly string[]>()
  return async (sink) => {
    const { answers, missing } = await views.all('filters', [])
    for (const node of known.keys()) if (!missing.includes(node)) known.delete(node)
    for (const { node, value } of answers) known.set(node, value)
    for (const filter of new Set([...known.values()].flat())) sink.offline(filter, new Map())
  }
}
