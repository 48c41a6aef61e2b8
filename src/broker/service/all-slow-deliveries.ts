// SPDX-License-Identifier: Apache-2.0
// Merges the slowest subscribers of all brokers.
import type { ClusterQueries, ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import type { SlowDelivery, SlowestDeliveries } from '../admin/slow-subscriptions-admin.ts'

interface LocalDeliveries {
  list(): readonly SlowDelivery[]
}

const queriesOf = (slow: LocalDeliveries) => ({
  slowest: async (limit: number) => {
    const all = slow.list()
    return { slowest: all.slice(0, limit), total: all.length }
  },
})

export class AllSlowDeliveries {
  readonly #nodes: ClusterQueryClient<ReturnType<typeof queriesOf>>

  constructor(nodes: ClusterQueries, slow: LocalDeliveries) {
    this.#nodes = nodes.share('slowDeliveries', queriesOf(slow))
  }

  async slowest(limit: number): Promise<SlowestDeliveries> {
    const { answers, missing } = await this.#nodes.all('slowest', [limit])
    const all = answers.flatMap(({ node, value }) => value.slowest.map((delivery) => ({ ...delivery, node })))
    return {
      slowest: all.sort((a, b) => b.delayMs - a.delayMs).slice(0, limit),
      total: answers.reduce((sum, { value }) => sum + value.total, 0),
      missing,
    }
  }
}
