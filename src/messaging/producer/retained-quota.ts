// SPDX-License-Identifier: Apache-2.0
// Enforces the limits on retained message count and bytes before a message is stored. Replacing a topic's retained message is allowed
// even at these limits.
//
// Only topics retained through this process are known to have a message. At a limit, a caller that can wait looks the others
// up first. Otherwise they are looked up after a refusal, so that the next attempt succeeds. Such a caller also waits for the
// messages in flight, which may be in the stored totals already, replace a message or delete one.
import type { Counter } from '#base/port/metrics'
import type { MetaClient } from '#contract/client/meta-client'
import type { QuotaGuard } from '#contract/client/quota-guard'
import type { Shard } from '../directory/shard.ts'

export interface RetainedLimits {
  readonly retainedMaxMessages: number
  readonly retainedMaxBytes: number
  readonly retainedMaxPayload: number
}

export interface RetainedQuotaCounters {
  readonly payload: Counter
  readonly messages: Counter
  readonly bytes: Counter
}

type QuotaMeta = Pick<MetaClient, 'retained' | 'retainedCount' | 'retainedBytes' | 'refreshRetainedTotals'>

/** Maximum concurrent lookups, so that a flood of refusals causes no flood of reads. */
const LOOKUPS_MAX = 64
/** Other publishers may keep adding and deleting retained messages at a limit, so the wait for them ends after this many batches. */
const WAITS_MAX = 16

/** The messages of one batch that may add a retained message, and their bytes. A batch that only deletes some has none. */
export interface RetainedChanges {
  added: number
  bytes: number
}

export class RetainedQuota {
  readonly #meta: QuotaMeta
  readonly #limits: () => RetainedLimits
  readonly #counters: () => RetainedQuotaCounters
  readonly #nowMs: () => number
  readonly #tenant: QuotaGuard | undefined
  /** Shards known to have a retained message. */
  readonly #holders = new WeakSet<Shard>()
  readonly #lookups = new Set<Shard>()
  /** Shards that were admitted as new topics, until their message is appended. */
  readonly #admitted = new WeakSet<Shard>()
  /** The sum of the changes that the stored totals may lack. */
  #inFlight = 0
  #inFlightBytes = 0
  #batches = 0
  #waiters: (() => void)[] = []

  constructor(
    meta: QuotaMeta,
    limits: () => RetainedLimits,
    counters: () => RetainedQuotaCounters,
    nowMs: () => number,
    tenant: QuotaGuard | undefined,
  ) {
    this.#tenant = tenant
    tenant?.countStored('retained', () => meta.retainedCount())
    this.#meta = meta
    this.#limits = limits
    this.#counters = counters
    this.#nowMs = nowMs
  }

  /** Whether a message may be retained. An empty payload deletes the retained message and is always allowed. */
  admits(shard: Shard, payloadBytes: number): boolean {
    if (payloadBytes === 0) {
      this.#holders.delete(shard)
      return true
    }
    if (payloadBytes > this.#limits().retainedMaxPayload) return this.#refuse(this.#counters().payload)
    if (this.#holders.has(shard)) return true
    const limit = this.#limitReached(payloadBytes)
    if (limit === 'tenant') this.#tenant?.refuse('retained')
    if (limit !== undefined) return this.#refuse(this.#counters()[limit === 'bytes' ? 'bytes' : 'messages'], shard)
    this.#holders.add(shard)
    this.#admitted.add(shard)
    return true
  }

  /**
   * Undefined unless `admits` would refuse the shard as a new topic. Resolves once it is known whether the shard has a
   * message, or the read has failed, and whether the limit is really reached.
   */
  lookUp(shard: Shard, payloadBytes: number): Promise<void> | undefined {
    const isRefused = (): boolean => !this.#holders.has(shard) && this.#limitReached(payloadBytes) !== undefined
    if (!isRefused()) return undefined
    return this.#lookUp(shard).then(async () => {
      for (let left = WAITS_MAX; left > 0 && this.#batches > 0 && isRefused(); left--)
        await new Promise<void>((resolve) => this.#waiters.push(resolve))
    })
  }

  /** Adds a retained message to the changes of its batch, which are undefined as long as it only replaces messages. */
  started(shard: Shard, payloadBytes: number, batch: RetainedChanges | undefined): RetainedChanges | undefined {
    if (payloadBytes > 0 && !this.#admitted.delete(shard)) return batch
    if (batch === undefined) this.#batches++
    const changes = batch ?? { added: 0, bytes: 0 }
    const added = Math.sign(payloadBytes)
    changes.added += added
    changes.bytes += payloadBytes
    this.#inFlight += added
    this.#inFlightBytes += payloadBytes
    return changes
  }

  /** Call when the batch has any outcome. Its changes keep counting until the stored totals include them. */
  settled({ added, bytes }: RetainedChanges): void {
    const release = (): void => {
      this.#inFlight -= added
      this.#inFlightBytes -= bytes
      this.#batches--
      for (const wake of this.#waiters.splice(0)) wake()
    }
    const refreshed = this.#meta.refreshRetainedTotals?.()
    if (refreshed === undefined) release()
    else void refreshed.then(release)
  }

  /** The limit that a message on a new topic would exceed. */
  #limitReached(payloadBytes: number): 'tenant' | 'messages' | 'bytes' | undefined {
    const { retainedMaxMessages, retainedMaxBytes } = this.#limits()
    const count = this.#meta.retainedCount() + this.#inFlight
    if (count >= (this.#tenant?.limitOf('retained') ?? Number.POSITIVE_INFINITY)) return 'tenant'
    if (count >= retainedMaxMessages) return 'messages'
    return this.#meta.retainedBytes() + this.#inFlightBytes + payloadBytes > retainedMaxBytes ? 'bytes' : undefined
  }

  #refuse(counter: Counter, shard?: Shard): false {
    counter.add(1)
    if (shard !== undefined && !this.#lookups.has(shard) && this.#lookups.size < LOOKUPS_MAX) void this.#lookUp(shard)
    return false
  }

  async #lookUp(shard: Shard): Promise<void> {
    this.#lookups.add(shard)
    try {
      const [found] = await this.#meta.retained(shard.topic, undefined, 1, this.#nowMs())
      if (found !== undefined) this.#holders.add(shard)
    } catch {
      // The next refusal retries the lookup.
    } finally {
      this.#lookups.delete(shard)
    }
  }
}
