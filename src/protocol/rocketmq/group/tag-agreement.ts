// SPDX-License-Identifier: Apache-2.0
// Keeps the connected consumers of a group to one tag filter per topic. A message that one of them skips is settled for the whole group,
// so a second filter would lose the messages of the first (D-3943).
import type { ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import type { RocketmqContext } from '../context.ts'
import { StatusError } from '../status.ts'
import { TOPICS_MAX } from './group-store.ts'

/** The filter with which a member polls a topic. */
interface TagClaim {
  readonly filter: string
  /** Rejects if another member had a different filter first. */
  readonly granted: Promise<void>
}

export interface Claimant {
  readonly group: string
  /** By topic. */
  readonly tagClaims: Map<string, TagClaim>
}

type Queries = { otherFilter(group: string, topic: string, filter: string): Promise<string | undefined> }

export class TagAgreement {
  readonly #cluster: ClusterQueryClient<Queries>

  constructor({ nodes }: RocketmqContext, members: () => Iterable<Claimant>) {
    this.#cluster = nodes.share<Queries>('rocketmqTagFilters', {
      otherFilter: async (group, topic, filter) => {
        for (const member of members()) {
          const other = member.group === group ? member.tagClaims.get(topic)?.filter : undefined
          if (other !== undefined && other !== filter) return other
        }
        return undefined
      },
    })
  }

  /** Asks the other brokers only when the member's filter is new. Of two concurrent claims, at least one sees the other. */
  claim({ group, tagClaims }: Claimant, topic: string, tags: readonly string[] | undefined): Promise<void> {
    const filter = tags === undefined ? '*' : [...new Set(tags)].sort().join(' || ')
    const known = tagClaims.get(topic)
    if (known?.filter === filter) return known.granted
    // The query must find this claim, and not the one that it replaces.
    const granted = Promise.resolve().then(() => this.#check(group, topic, filter))
    if (known !== undefined || tagClaims.size < TOPICS_MAX) tagClaims.set(topic, { filter, granted })
    granted.catch(() => tagClaims.get(topic)?.granted === granted && tagClaims.delete(topic))
    return granted
  }

  async #check(group: string, topic: string, filter: string): Promise<void> {
    const { answers } = await this.#cluster.all('otherFilter', [group, topic, filter])
    const other = answers.find(({ value }) => value !== undefined)?.value
    if (other !== undefined)
      throw new StatusError(
        'ILLEGAL_FILTER_EXPRESSION',
        `a consumer of the group '${group}' reads '${topic}' with the filter '${other}'; use the same filter, or another group`,
      )
  }
}
