// SPDX-License-Identifier: Apache-2.0
// Exclusive subscriptions, sharded across the data groups by filter. Ending a session does not release its filters. Instead, a
// conflicting claim checks whether the owner still exists, and stale claims are collected periodically.

import { must } from '#base/assert'
import { keyAfter } from '#base/binary/bytes'
import { crc32c } from '#base/binary/crc32c'
import type { KvPair } from '#base/port/kv'
import { RoutingTable } from '#base/routing-table'
import type { ExclusiveClaim, ExclusiveClient, ExclusiveOwner } from '#contract/client/exclusive-client'
import type { SessionKey } from '#contract/record/session'
import { decodeExclusiveOwner } from '../codec/exclusive-codec.ts'
import { checkName, filterOfExclusive, placementBytes } from '../codec/key.ts'
import { claimExclusive, releaseExclusive } from '../command/exclusive-command.ts'
import { UID_NONE } from '../command/session-command.ts'
import type { GroupClient } from './group-client.ts'

/** Looks up each session's uid; undefined if the session has ended or does not exist. */
type LiveUids = (keys: readonly SessionKey[]) => Promise<readonly (number | undefined)[]>

const COLLECT_PAGE = 500

export class ExclusiveService implements ExclusiveClient {
  readonly #routes: RoutingTable<GroupClient>
  readonly #liveUids: LiveUids

  constructor(groups: readonly GroupClient[], liveUids: LiveUids) {
    this.#routes = RoutingTable.uniform(groups)
    this.#liveUids = liveUids
  }

  async claim(filter: string, owner: ExclusiveOwner): Promise<ExclusiveClaim> {
    const group = this.#groupOf(owner.tenant, filter)
    const { claim, holder } = await group.submit(claimExclusive(filter, owner, UID_NONE))
    if (holder === undefined) return claim
    const [live] = await this.#liveUids([holder])
    if (live === holder.uid) return 'held'
    // Uids are never reused, so the holder cannot return. A concurrent claim may still win.
    return (await group.submit(claimExclusive(filter, owner, holder.uid))).claim
  }

  async holder(tenant: string, filter: string): Promise<ExclusiveOwner | undefined> {
    const group = this.#groupOf(tenant, filter)
    await group.barrier()
    const bytes = await group.kv.get(group.keys.exclusive(tenant, filter))
    return bytes && decodeExclusiveOwner(bytes)
  }

  async release(filters: readonly string[], owner: ExclusiveOwner): Promise<void> {
    await Promise.all(filters.map((filter) => this.#groupOf(owner.tenant, filter).submit(releaseExclusive([filter], owner))))
  }

  /** Releases the filters of ended sessions in a group. Stops early once `stopped` returns true, and then resolves with false. */
  async collect(group: GroupClient, stopped: () => boolean): Promise<boolean> {
    await group.barrier()
    let { gte, lt } = group.keys.exclusives()
    while (!stopped()) {
      const pairs = await group.kv.scan({ gte, lt, limit: COLLECT_PAGE })
      const last = pairs.at(-1)
      if (last === undefined) return true
      await this.#collectPage(group, pairs)
      gte = keyAfter(last.key)
    }
    return false
  }

  async #collectPage(group: GroupClient, pairs: readonly KvPair[]): Promise<void> {
    const owners = pairs.map(({ value }) => decodeExclusiveOwner(value))
    const live = await this.#liveUids(owners)
    const ended = pairs.flatMap(({ key }, at) => {
      const owner = must(owners[at], 'there is an owner for each key')
      return live[at] === owner.uid ? [] : [releaseExclusive([filterOfExclusive(key)], owner)]
    })
    await Promise.all(ended.map((command) => group.submit(command)))
  }

  #groupOf(tenant: string, filter: string): GroupClient {
    checkName(filter, 'topic filter')
    return this.#routes.route(crc32c(placementBytes(tenant, filter)))
  }
}
