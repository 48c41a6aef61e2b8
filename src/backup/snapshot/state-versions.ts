// SPDX-License-Identifier: Apache-2.0
// Tells the snapshot writer whether anything that a snapshot holds has changed, on any node, without reading it.
import { ignoreFailure } from '#base/error'
import type { ClusterQueries, ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import type { GroupId, LogIndex } from '#raft'

/** Aligned with the requested groups. */
type Commits = readonly LogIndex[]

const NO_REPLICA = -1

export interface StateVersionDeps {
  /** The commit index of this node's replica, if it has one. */
  readonly commitOf: (group: GroupId) => LogIndex | undefined
  /** The other nodes that have replicas. */
  readonly peers: () => readonly number[]
  /** The groups of a snapshot. Brings the local replica of the root group up to date. */
  readonly groups: () => Promise<readonly GroupId[]>
  /** The root group commits heartbeats even in an idle cluster, so its other changes are counted instead. */
  readonly root: { readonly group: GroupId; readonly changes: () => number }
}

export class StateVersions {
  readonly #deps: StateVersionDeps
  readonly #queries: ClusterQueryClient<{ commits: (groups: readonly GroupId[]) => Promise<Commits> }>

  constructor(nodes: ClusterQueries, deps: StateVersionDeps) {
    this.#deps = deps
    this.#queries = nodes.share('groupCommits', { commits: async (groups: readonly GroupId[]) => this.#commitsOf(groups) })
  }

  /** Undefined unless every node answers and every group has a replica. Rejects without a quorum of the root group. */
  async current(): Promise<string | undefined> {
    const { peers, root } = this.#deps
    const groups = (await this.#deps.groups()).filter((group) => group !== root.group)
    const remote = await Promise.all(peers().map((node) => this.#queries.at(node, 'commits', [groups]).catch(ignoreFailure)))
    if (remote.includes(undefined)) return undefined
    const highest = this.#commitsOf(groups).map((own, at) => Math.max(own, ...remote.map((commits) => commits?.[at] ?? NO_REPLICA)))
    return highest.includes(NO_REPLICA) ? undefined : `${root.changes()} ${groups} ${highest}`
  }

  #commitsOf(groups: readonly GroupId[]): Commits {
    return groups.map((group) => this.#deps.commitOf(group) ?? NO_REPLICA)
  }
}
