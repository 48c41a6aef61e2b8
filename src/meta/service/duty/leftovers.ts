// SPDX-License-Identifier: Apache-2.0
// Deletes the cursors and delayed-message receipts of ended sessions, which a crash can leave behind. Works page by page, in the groups
// that this node leads. A page is read before its sessions are looked up, so a live session never seems to have ended.
import { receiptOf, uidOfHolder } from '../../codec/key.ts'
import { ordinalOfUid } from '../../codec/session-codec.ts'
import { forgetCursors } from '../../command/cursor-command.ts'
import { forgetDelayed } from '../../command/delayed-command.ts'
import { scanPages } from '../../scan.ts'
import type { GroupClient } from '../group-client.ts'
import type { IndexedGroup } from './indexed-group.ts'

export class Leftovers {
  readonly #data: readonly IndexedGroup[]
  readonly #offset: readonly GroupClient[]
  /** Offset groups that were scanned to the end during this leadership. */
  readonly #collected = new Set<GroupClient>()

  constructor(data: readonly IndexedGroup[], offset: readonly GroupClient[]) {
    this.#data = data
    this.#offset = offset
  }

  /** Returns the number of sessions whose cursors were deleted. `shouldStop` is checked after each page of a group. */
  async collect(shouldStop: () => boolean): Promise<number> {
    let sessions = 0
    for (const group of this.#offset) {
      if (!group.leads) this.#collected.delete(group)
      else if (!this.#collected.has(group)) sessions += await this.#collectCursors(group, shouldStop)
    }
    for (const { client } of this.#data) if (client.leads) await this.#collectReceipts(client, shouldStop)
    return sessions
  }

  async #collectCursors(group: GroupClient, shouldStop: () => boolean): Promise<number> {
    let sessions = 0
    await group.barrier()
    for await (const page of scanPages(group.kv, group.keys.cursorHolders())) {
      const ended = await this.#ended(page.map(({ key }) => uidOfHolder(key)))
      if (ended.length > 0) await group.submit(forgetCursors(ended))
      sessions += ended.length
      if (shouldStop()) return sessions
    }
    this.#collected.add(group)
    return sessions
  }

  async #collectReceipts(group: GroupClient, shouldStop: () => boolean): Promise<void> {
    for await (const page of scanPages(group.kv, group.keys.delayedReceipts())) {
      const ended = await this.#ended([...new Set(page.map(({ key }) => receiptOf(key).publisher))])
      if (ended.length > 0) await group.submit(forgetDelayed(ended))
      if (shouldStop()) return
    }
  }

  async #ended(uids: readonly number[]): Promise<readonly number[]> {
    const endedIn = async ({ client, keys }: IndexedGroup, ordinal: number): Promise<readonly number[]> => {
      const own = uids.filter((uid) => ordinalOfUid(uid, this.#data.length) === ordinal)
      if (own.length === 0) return own
      await client.barrier()
      const rows = await client.kv.getMany(own.map((uid) => keys.uid(uid)))
      return own.filter((_, at) => rows[at] === undefined)
    }
    return (await Promise.all(this.#data.map(endedIn))).flat()
  }
}
