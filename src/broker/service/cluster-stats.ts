// SPDX-License-Identifier: Apache-2.0
// Sums the counters of all brokers.
import type { ClusterQueries, ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import { addSplits, type TrafficSplit } from '#contract/http/traffic'
import type { Counts, CountsOfNodes } from '../admin/stats-admin.ts'
import { type LatencyCounts, sumOf } from '../metric/recent-latency.ts'
import type { Latencies, SystemStats } from '../system/system-values.ts'

const queriesOf = (figures: SystemStats, split: () => TrafficSplit) => ({
  counts: async (): Promise<Counts> => ({
    clients: figures.connected(),
    away: figures.sessions() - figures.connected(),
    subscriptions: figures.subscriptions(),
    retained: figures.retained(),
    messages: { received: figures.messagesReceived(), sent: figures.messagesSent(), dropped: figures.messagesDropped() },
    bytes: { received: figures.bytesReceived(), sent: figures.bytesSent() },
    protocols: split(),
  }),
})

const latencyOf = (figures: SystemStats) => ({ recent: async (): Promise<Latencies> => figures.latencies() })

export class ClusterStats {
  readonly #nodes: ClusterQueryClient<ReturnType<typeof queriesOf>>
  readonly #latencies: ClusterQueryClient<ReturnType<typeof latencyOf>>

  constructor(nodes: ClusterQueries, figures: SystemStats, split: () => TrafficSplit) {
    this.#nodes = nodes.share('stats', queriesOf(figures, split))
    this.#latencies = nodes.share('latency', latencyOf(figures))
  }

  async counts(node: number | undefined): Promise<CountsOfNodes> {
    const [{ answers, missing }, latencies] = await Promise.all([
      this.#nodes.all('counts', [], { node }),
      this.#latencies.all('recent', [], { node }),
    ])
    const all = (read: (latency: Latencies) => LatencyCounts): LatencyCounts => sumOf(latencies.answers.map(({ value }) => read(value)))
    const values = answers.map(({ value }) => value)
    const sum = (read: (counts: Counts) => number): number => values.reduce((total, counts) => total + read(counts), 0)
    // Every node counts all offline sessions and retained messages, so those are not summed.
    const [own] = values
    return {
      clients: sum(({ clients }) => clients),
      away: own?.away ?? 0,
      subscriptions: sum(({ subscriptions }) => subscriptions),
      retained: own?.retained ?? 0,
      messages: {
        received: sum(({ messages }) => messages.received),
        sent: sum(({ messages }) => messages.sent),
        dropped: sum(({ messages }) => messages.dropped),
      },
      bytes: { received: sum(({ bytes }) => bytes.received), sent: sum(({ bytes }) => bytes.sent) },
      latency: { acknowledged: all(({ acknowledged }) => acknowledged), delivered: all(({ delivered }) => delivered) },
      protocols: values.map(({ protocols }) => protocols).reduce(addSplits, {}),
      missing,
    }
  }
}
