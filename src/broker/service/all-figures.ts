// SPDX-License-Identifier: Apache-2.0
// Sums the counters of all brokers.
import type { EveryNode, PartOfNodes } from '#contract/client/cluster/every-node'
import type { Counts, CountsOfNodes } from '../admin/stats-admin.ts'
import { type DelayCounts, sumOf } from '../metric/recent-latency.ts'
import type { Latencies, SystemFigures } from '../system/system-values.ts'

const questionsOf = (figures: SystemFigures) => ({
  counts: async (): Promise<Counts> => ({
    clients: figures.connected(),
    away: figures.sessions() - figures.connected(),
    subscriptions: figures.subscriptions(),
    retained: figures.retained(),
    messages: { received: figures.messagesReceived(), sent: figures.messagesSent(), dropped: figures.messagesDropped() },
    bytes: { received: figures.bytesReceived(), sent: figures.bytesSent() },
  }),
})

const latencyOf = (figures: SystemFigures) => ({ recent: async (): Promise<Latencies> => figures.latencies() })

export class AllFigures {
  readonly #nodes: PartOfNodes<ReturnType<typeof questionsOf>>
  readonly #latencies: PartOfNodes<ReturnType<typeof latencyOf>>

  constructor(nodes: EveryNode, figures: SystemFigures) {
    this.#nodes = nodes.share('stats', questionsOf(figures))
    this.#latencies = nodes.share('latency', latencyOf(figures))
  }

  async counts(node: number | undefined): Promise<CountsOfNodes> {
    const [{ answers, missing }, latencies] = await Promise.all([
      this.#nodes.all('counts', [], { node }),
      this.#latencies.all('recent', [], { node }),
    ])
    const all = (read: (latency: Latencies) => DelayCounts): DelayCounts => sumOf(latencies.answers.map(({ value }) => read(value)))
    const values = answers.map(({ value }) => value)
    const sum = (read: (counts: Counts) => number): number => values.reduce((total, counts) => total + read(counts), 0)
    // Every node knows all offline sessions and retained messages, so those are not summed.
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
      missing,
    }
  }
}
