// SPDX-License-Identifier: Apache-2.0
// The cluster's shared subscriptions. Each is listed by the broker that dispatches it.
import type { ClusterQueries, ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import type { SharedGroup, SharedGroupDirectory, SharedGroupPage } from '#contract/client/directory/shared-group-directory'
import { compareKeys, mergePages } from './merged-page.ts'

const queriesOf = (groups: SharedGroupDirectory) => ({
  page: (after: string | undefined, limit: number) => groups.page(after, limit),
})

/** Includes the time to count a page's backlogs in the logs. */
const RESPONSE_TIMEOUT_MS = 3_000
const ORDER = {
  cursorOf: ({ name }: SharedGroup) => name,
  compare: compareKeys,
  // During a failover, two brokers may briefly list the same group.
  newer: (a: SharedGroup, b: SharedGroup) => (a.connected < b.connected ? b : a),
}

export class AllSharedGroups implements SharedGroupDirectory {
  readonly #nodes: ClusterQueryClient<ReturnType<typeof queriesOf>>

  constructor(nodes: ClusterQueries, groups: SharedGroupDirectory) {
    this.#nodes = nodes.share('sharedGroups', queriesOf(groups))
  }

  async page(after: string | undefined, limit: number): Promise<SharedGroupPage> {
    const { answers, missing } = await this.#nodes.all('page', [after, limit], { withinMs: RESPONSE_TIMEOUT_MS })
    const pages = answers.map(({ value: { groups, next } }) => ({ entries: groups, next }))
    const { entries, next } = mergePages(pages, limit, ORDER)
    return { groups: entries, next, total: answers.reduce((sum, { value }) => sum + value.total, 0), missing }
  }
}
