// SPDX-License-Identifier: Apache-2.0
// Pauses the transaction coordinators of all nodes for a backup, and verifies that the pause held (D-1661).

import type { WriteGate } from '#base/async/write-gate'
import type { Random } from '#base/port/random'
import type { ClusterQueries, ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import type { KvRevision, KvShard, KvShards } from '#contract/client/kv-client'
import type { PauseLimits, TransactionBarrier, TransactionPause } from '#contract/client/transaction-barrier'
import { READ, readAll } from '../group/store/claimed-keys.ts'
import { spanOf } from '../group/store/group-keys.ts'
import { SLOT_COUNT, SLOT_KEYS } from './slot.ts'

type Calls = { pause(id: string, maxMs?: number): Promise<void>; resume(id: string): Promise<void> }

/** A node that takes longer is presumed to be down. If it is not, `isUnchanged` notices its writes. */
const REPLY_MS = 2_000
const STATES = spanOf(Buffer.from(SLOT_KEYS.states))

export class ClusterBarrier implements TransactionBarrier {
  readonly #random: Random
  readonly #shards: KvShards
  readonly #nodes: ClusterQueryClient<Calls>

  /** `gate` is undefined on a node without a coordinator. */
  constructor(random: Random, shards: KvShards, nodes: Pick<ClusterQueries, 'share'>, gate: WriteGate | undefined) {
    this.#random = random
    this.#shards = shards
    this.#nodes = nodes.share<Calls>('kafkaTransactionBarrier', {
      pause: async (id, maxMs) => await gate?.pause(id, maxMs),
      resume: async (id) => gate?.resume(id),
    })
  }

  async pause({ maxMs, silent }: PauseLimits): Promise<TransactionPause> {
    const reply = { withinMs: REPLY_MS, except: silent }
    const id = this.#random.bytes(8).toString('hex')
    const resume = async (): Promise<void> => void (await this.#nodes.all('resume', [id], reply))
    try {
      await this.#nodes.all('pause', [id, maxMs], reply)
      const shards = new Set(Array.from({ length: SLOT_COUNT }, (_, slot) => this.#shards.of(String(slot))))
      const marks = await Promise.all(Array.from(shards, async (shard) => ({ shard, ...(await shard.get(STATES.gte, READ)) })))
      const isUnchanged = async (): Promise<boolean> =>
        !(await Promise.all(marks.map(({ shard, revision }) => hasStateAfter(shard, revision)))).includes(true)
      return { isUnchanged, resume }
    } catch (error) {
      await resume()
      throw error
    }
  }
}

const hasStateAfter = async (shard: KvShard, revision: KvRevision): Promise<boolean> =>
  (await readAll(shard, { ...STATES, keysOnly: true }, READ)).some(({ modRevision }) => modRevision > revision)
