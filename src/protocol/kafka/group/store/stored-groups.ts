// SPDX-License-Identifier: Apache-2.0
// Reads the state of all groups without claiming them, on any node.
import type { LoopShare } from '#base/async/loop-share'
import type { KvShard, KvShards } from '#contract/client/kv-client'
import { READ, readAll } from './claimed-keys.ts'
import { COPIED_NAME, GROUP_KEYS, spanOf } from './group-keys.ts'

/** A group's values by name. */
export type GroupValues = ReadonlyMap<string, Buffer>

const CLAIMS = Buffer.from(GROUP_KEYS.claims)
const STATES = Buffer.from(GROUP_KEYS.states)

export class StoredGroups {
  readonly #root: KvShard
  readonly #shards: readonly KvShard[]
  readonly #share: LoopShare

  private constructor(root: KvShard, shards: readonly KvShard[], share: LoopShare) {
    this.#root = root
    this.#shards = shards
    this.#share = share
  }

  /** Finds the shards that have groups. Undefined if there is no group. */
  static async find(root: KvShard, shards: KvShards, share: LoopShare): Promise<StoredGroups | undefined> {
    const used = new Set<KvShard>()
    const claims = await readAll(root, { ...spanOf(CLAIMS), keysOnly: true }, READ)
    await share.each(claims, ({ key }) => used.add(shards.of(key.toString('utf8', CLAIMS.length))))
    return used.size === 0 ? undefined : new StoredGroups(root, [...used], share)
  }

  /** Changes with every write to a group. */
  async version(): Promise<string> {
    return (await Promise.all(this.#shards.map((shard) => shard.get(STATES, READ)))).map(({ revision }) => revision).join()
  }

  /** By group id. The state in the root store counts until it has been copied to the shard. */
  async read(): Promise<ReadonlyMap<string, GroupValues>> {
    const groups = await this.#readStore(this.#root)
    for (const shard of this.#shards)
      for (const [id, values] of await this.#readStore(shard)) if (!groups.has(id) || values.has(COPIED_NAME)) groups.set(id, values)
    return groups
  }

  async #readStore(store: KvShard): Promise<Map<string, Map<string, Buffer>>> {
    const groups = new Map<string, Map<string, Buffer>>()
    await this.#share.each(await readAll(store, spanOf(STATES), READ), ({ key, value }) => {
      const nameAt = STATES.length + 2 + key.readUInt16BE(STATES.length)
      const id = key.toString('utf8', STATES.length + 2, nameAt)
      groups.set(id, (groups.get(id) ?? new Map<string, Buffer>()).set(key.toString('hex', nameAt), value))
    })
    return groups
  }
}
