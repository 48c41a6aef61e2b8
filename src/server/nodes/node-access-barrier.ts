// SPDX-License-Identifier: Apache-2.0
// Implements the access barrier (D-3902). The node that has stored a change sends the revisions of its writes to all other nodes, and
// each answers once its tables have reached them and its followers have applied them.
import { sleep } from '#base/async/sleep'
import type { Compatibility } from '#base/compatibility/compatibility'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { AccessBarrier, AccessFollower } from '#contract/client/cluster/access-barrier'
import type { ClusterQueries, ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import type { ClusterRoster } from '#contract/client/cluster/cluster-roster'
import type { ClusterTables, TableRevisions } from '#contract/client/cluster/cluster-table'
import type { TenantId } from '#contract/record/tenant'

/** A silent broker is fenced after six seconds, or later if the metadata must elect a leader first. */
const WAIT_MS_MAX = 15_000
const RETRY_MS = 100
/** Release 0.4.0 cannot be asked, and applies a change within a second. */
const UNCONFIRMED_MS = 1_200

export interface BarrierPeers {
  readonly others: () => readonly number[]
  readonly roster: Pick<ClusterRoster, 'serving'>
  readonly compatibility: () => Pick<Compatibility, 'allows'>
}

type Queries = { readonly apply: (tenant: TenantId, written: TableRevisions) => Promise<void> }

export class NodeAccessBarrier implements AccessBarrier {
  readonly #clock: Clock
  readonly #nodes: ClusterQueryClient<Queries>
  readonly #peers: BarrierPeers | undefined
  readonly #followers = new Map<TenantId, Set<AccessFollower>>()

  /** `peers` is undefined on a standalone node. */
  constructor(clock: Clock, nodes: ClusterQueries, peers?: BarrierPeers) {
    this.#clock = clock
    this.#peers = peers
    this.#nodes = nodes.share<Queries>('accessBarrier', { apply: (tenant, written) => this.#apply(tenant, written) })
  }

  follow(tenant: TenantId, follower: AccessFollower): () => void {
    const followers = this.#followers.get(tenant) ?? new Set()
    this.#followers.set(tenant, followers.add(follower))
    return () => {
      if (followers.delete(follower) && followers.size === 0) this.#followers.delete(tenant)
    }
  }

  async awaitOthers(tenant: TenantId, tables: Pick<ClusterTables, 'written'>): Promise<void> {
    const peers = this.#peers
    if (peers === undefined) return
    const written = tables.written()
    await Promise.all(peers.others().map((node) => this.#awaitNode(peers, node, [tenant, written])))
  }

  awaitLocal(tenant: TenantId): Promise<void> {
    return this.#apply(tenant, {})
  }

  /** A tenant without followers has no clients here, and loads its tables before it accepts any. */
  async #apply(tenant: TenantId, written: TableRevisions): Promise<void> {
    const followers = [...(this.#followers.get(tenant) ?? [])]
    await Promise.all(followers.map(({ tables }) => tables.reached(written)))
    await Promise.all(followers.map((follower) => follower.applied()))
  }

  /** A node that does not serve is asked once too, because it may run the admin API, or have resumed a moment ago. */
  async #awaitNode({ roster, compatibility }: BarrierPeers, node: number, request: Parameters<Queries['apply']>): Promise<void> {
    const deadlineMs = this.#clock.monotonic() + WAIT_MS_MAX
    for (; ; await sleep(this.#clock, RETRY_MS)) {
      try {
        return await this.#nodes.at(node, 'apply', request)
      } catch (error) {
        if (!isPlatformError(error)) throw error
        if (error.code === ERROR_CODES.notReady && !compatibility().allows('accessBarrier')) return await sleep(this.#clock, UNCONFIRMED_MS)
        if (!roster.serving('broker').includes(node) && !roster.serving('engine').includes(node)) return
        if (this.#clock.monotonic() >= deadlineMs)
          throw new PlatformError(ERROR_CODES.outcomeUnknown, `the change is stored, but may not apply everywhere yet: ${error.message}`)
      }
    }
  }
}
