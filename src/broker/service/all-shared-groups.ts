// SPDX-License-Identifier: Apache-2.0
// The shared groups of the cluster: each is listed by the broker that hands it out.
import type { EveryNode, PartOfNodes } from '#contract/client/cluster/every-node'
import type { SharedGroup, SharedGroupDirectory, SharedGroupPage } from '#contract/client/directory/shared-group-directory'
import { compareKeys, mergePages } from './merged-page.ts'

const questionsOf = (groups: SharedGroupDirectory) => ({
  page: (after: string | undefined, limit: number) => groups.page(after, limit),
})

/** What waits for the groups of a page is counted in the logs. */
const ANSWER_MS = 3_000
const ORDER = {
  placeOf: ({ name }: SharedGroup) => name,
  compare: compareKeys,
  // A group that is being taken over may be with two brokers for a moment.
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
