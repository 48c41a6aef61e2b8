// SPDX-License-Identifier: Apache-2.0
// Elects coordinators. A node claims a resource, such as a group, in the root store, where every node can look it up (D-840). The
// resource's state changes often, so it lives in a shard, fenced by a second claim there (D-840).
import type { Clock } from '#base/port/clock'
import type { KvClient, KvItem, KvRevision, KvShard, KvShards } from '#contract/client/kv-client'
import { SpanCache } from '#contract/client/span-cache'
import type { Brokers } from '../../cluster/brokers.ts'
import { type BatchedStore, ClaimedKeys, READ, readAll } from './claimed-keys.ts'
import { claimKey, type KeySpace, spanOf } from './group-keys.ts'
import { WriteBatcher } from './write-batcher.ts'

export interface StoredClaim {
  readonly revision: KvRevision
  /** Undefined when the last coordinator has released the resource. */
  readonly node: number | undefined
}

export interface Claim {
  readonly inRoot: ClaimedKeys
  readonly inShard: ClaimedKeys
}

export type RootStore = KvShard & Pick<KvClient, 'watch'>

export type Consistency = 'linearizable' | 'stale'

/** Every method rejects as the calls of a KvClient do, and with fenced when another node has claimed the resource. */
export class ClaimStore {
  readonly #clock: Clock
  readonly #root: KvShard
  readonly #shards: KvShards
  readonly #node: number
  readonly #space: KeySpace
  readonly #batchers = new Map<KvShard, WriteBatcher>()
  readonly #staleClaims: SpanCache<StoredClaim>

  constructor(clock: Clock, root: RootStore, shards: KvShards, node: number, space: KeySpace) {
    this.#clock = clock
    this.#root = root
    this.#shards = shards
    this.#node = node
    this.#space = space
    this.#staleClaims = new SpanCache(root, space.claims, claimIn)
  }

  /** False if a stale read is known to find no claim. */
  get mayHaveClaims(): boolean {
    return this.#staleClaims.current?.size !== 0
  }

  /** All claims, by resource id. */
  async claims(consistency: Consistency): Promise<ReadonlyMap<string, StoredClaim>> {
    if (consistency === 'stale') return await this.#staleClaims.get()
    const prefix = Buffer.from(this.#space.claims)
    const items = await readAll(this.#root, spanOf(prefix), READ)
    return new Map(items.map((item) => [item.key.toString('utf8', prefix.length), claimIn(item)]))
  }

  /** Undefined when there is no such resource. */
  async claimOf(id: string, consistency: Consistency): Promise<StoredClaim | undefined> {
    const { item } = await this.#root.get(claimKey(this.#space, id), { ...READ, consistency })
    return item && claimIn(item)
  }

  /** Replaces the claim `former`, or creates the resource. No former coordinator can change the state afterwards. */
  async acquire(id: string, former: StoredClaim | undefined): Promise<Claim> {
    const space = this.#space
    const shard = this.#shards.of(id)
    // Read before claiming the root, so that a delayed claimant cannot take the shard from its successor.
    const formerInShard = (await shard.get(claimKey(space, id), READ)).item?.modRevision ?? 0
    const inRoot = await ClaimedKeys.claim(this.#batched(this.#root), space, id, former?.revision ?? 0, encodeClaim(this.#node))
    const inShard = await ClaimedKeys.claim(this.#batched(shard), space, id, formerInShard, Buffer.alloc(0))
    return { inRoot, inShard }
  }

  async idle(): Promise<void> {
    await Promise.all([...this.#batchers.values()].map((writes) => writes.idle()))
  }

  #batched(kv: KvShard): BatchedStore {
    const writes = this.#batchers.get(kv) ?? new WriteBatcher(this.#clock, kv)
    this.#batchers.set(kv, writes)
    return { kv, writes }
  }
}

/** A resource stays with the node that claimed it while that node is live (D-880). */
export const coordinatorOf = (brokers: Pick<Brokers, 'live' | 'pick'>, id: string, claim: StoredClaim | undefined): number =>
  claim?.node !== undefined && brokers.live.includes(claim.node) ? claim.node : brokers.pick(id)

/** Takes this node out of the claim. Nothing may be written afterwards. */
export async function releaseClaim({ inRoot }: Claim): Promise<void> {
  await inRoot.replaceClaim(encodeClaim(undefined))
}

/** `isSharded` makes a node of the floor release use the shard even if it has not seen the cluster version rise yet. */
const encodeClaim = (node: number | undefined): Buffer => Buffer.from(JSON.stringify({ node, isSharded: true }))

function claimIn({ modRevision, value }: KvItem): StoredClaim {
  const { node } = JSON.parse(value.toString()) as Partial<StoredClaim>
  return { revision: modRevision, node }
}
