// SPDX-License-Identifier: Apache-2.0
// Deletes the cursors and delayed-message receipts of ended sessions, which a crash can leave behind. Works page by page, in the groups
// that this node leads. A page is read before its sessions are looked up, so a live session never seems to have ended.

import { scanPages } from '#base/collection/kv-pages'
import { IndexKeys } from '../../codec/index-codec.ts'
import { receiptOf, uidOfHolder } from '../../codec/key.ts'
import { ordinalOfUid } from '../../codec/session-codec.ts'
import { forgetDelayed } from '../../command/delayed-command.ts'
import type { GroupClient } from '../group-client.ts'
import { FORGET_CURSORS } from '../session-service.ts'
import type { GroupRouter } from '../split/group-router.ts'
import type { GarbageScans } from './garbage-scans.ts'

export class Leftovers {
  readonly #data: GroupRouter
  readonly #offset: GroupRouter
  readonly #receiptScans: GarbageScans
  /** Offset groups that were scanned to the end during this leadership. */
  readonly #collected = new Set<GroupClient>()

  constructor(data: GroupRouter, offset: GroupRouter, receiptScans: GarbageScans) {
    this.#data = data
    this.#offset = offset
    this.#receiptScans = receiptScans
  }

  /** Returns the number of sessions whose cursors were deleted. `shouldStop` is checked after each page of a group. */
  async collect(shouldStop: () => boolean): Promise<number> {
    let sessions = 0
    for (const group of this.#offset.groups) {
      if (!group.leads) this.#collected.delete(group)
      else if (!this.#collected.has(group)) sessions += await this.#collectCursors(group, shouldStop)
    }
    await this.#receiptScans.run((group) => this.#collectReceipts(group, shouldStop))
    return sessions
  }

  async #collectCursors(group: GroupClient, shouldStop: () => boolean): Promise<number> {
    let sessions = 0
    await group.barrier()
    for await (const page of scanPages(group.kv, group.keys.cursorHolders())) {
      const ended = await this.#ended(page.map(({ key }) => uidOfHolder(key)))
      await this.#offset.submitAll(
        FORGET_CURSORS,
        ended.map((uid) => ({ uid })),
      )
      sessions += ended.length
      if (shouldStop()) return sessions
    }
    this.#collected.add(group)
    return sessions
  }

  async #collectReceipts(group: GroupClient, shouldStop: () => boolean): Promise<boolean> {
    for await (const page of scanPages(group.kv, group.keys.delayedReceipts())) {
      const ended = await this.#ended([...new Set(page.map(({ key }) => receiptOf(key).publisher))])
      if (ended.length > 0) await group.submit(forgetDelayed(ended))
      if (shouldStop()) return false
    }
    return true
  }

  /** A session is in the group that assigned its uid, or in one that has split off from that group. */
  async #ended(uids: readonly number[]): Promise<readonly number[]> {
    const { tree } = this.#data
    const liveIn = async ({ kv, keys }: GroupClient, ordinal: number): Promise<readonly number[]> => {
      const candidates = uids.filter((uid) => tree.descendsFrom(ordinal, ordinalOfUid(uid, tree.initial)))
      if (candidates.length === 0) return candidates
      const index = new IndexKeys(keys)
      const rows = await kv.getMany(candidates.map((uid) => index.uid(uid)))
      return candidates.filter((_, at) => rows[at] !== undefined)
    }
    const live = new Set((await this.#data.readAll(liveIn)).flat())
    return uids.filter((uid) => !live.has(uid))
  }
}
