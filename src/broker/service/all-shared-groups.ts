// SPDX-License-Identifier: Apache-2.0
// The cluster's shared subscriptions. Each is listed by the broker that dispatches it.
import type { EveryNode, PartOfNodes } from '#contract/client/cluster/every-node'
import type { SharedGroup, SharedGroupDirectory, SharedGroupPage } from '#contract/client/directory/shared-group-directory'
import { compareKeys, mergePages } from './merged-page.ts'

const questionsOf = (groups: SharedGroupDirectory) => ({
  page: (after: string | undefined, limit: number) => groups.page(after, limit),
})

/** Includes the time to count a page's backlogs in the logs. */
const ANSWER_MS = 3_000
const ORDER = {
  placeOf: ({ name }: SharedGroup) => name,
  compare: compareKeys,
  // During a failover, two brokers may briefly list the same group.
  newer: (a: SharedGroup, b: SharedGroup) => (a.connected < b.connected ? b : a),
}

export class AllSharedGroups implements SharedGroupDirectory {
  readonly #nodes: PartOfNodes<ReturnType<typeof questionsOf>>

  constructor(nodes: EveryNode, groups: SharedGroupDirectory) {
    this.#nodes = nodes.share('sharedGroups', questionsOf(groups))
  }

  async page(after: string | undefined, limit: number): Promise<SharedGroupPage> {
    const { answers, missing } = await this.#nodes.all('page', [after, limit], { withinMs: ANSWER_MS })
    const pages = answers.map(({ value: { groups, next } }) => ({ entries: groups, next }))
    const { entries, next } = mergePages(pages, limit, ORDER)
    return { groups: entries, next, total: answers.reduce((sum, { value }) => sum + value.total, 0), missing }
  }
}
