// SPDX-License-Identifier: Apache-2.0
// Enforces the limits on retained message count and bytes before a message is stored. Replacing a topic's retained message is allowed
// even at these limits.
//
// Only topics retained through this process are known to have a message. At a limit, a caller that can wait looks the others
// up first. Otherwise they are looked up after a refusal, so that the next attempt succeeds.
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

export class RetainedQuota {
  readonly #meta: QuotaMeta
  readonly #limits: () => RetainedLimits
  readonly #counters: () => RetainedQuotaCounters
  readonly #nowMs: () => number
  readonly #tenant: QuotaGuard | undefined
  /** Shards known to have a retained message. */
  readonly #holders = new WeakSet<Shard>()
  readonly #lookups = new Set<Shard>()
  /** Uncommitted retained messages. Replacements count too, so a new topic may be refused slightly early but never late. */
  #inFlight = 0
  #inFlightBytes = 0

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
    return true
  }

  /**
   * Undefined unless `admits` would refuse the shard as a new topic. Resolves once it is known whether the shard has a
   * message, or the read has failed.
   */
  lookUp(shard: Shard, payloadBytes: number): Promise<void> | undefined {
    return this.#holders.has(shard) || this.#limitReached(payloadBytes) === undefined ? undefined : this.#lookUp(shard)
  }

  /** Counts a retained message as in flight. */
  started(payloadBytes: number): void {
    this.#inFlight++
    this.#inFlightBytes += payloadBytes
  }

  /** Call when in-flight messages have any outcome. They keep counting until the stored totals include them. */
  settled(count: number, payloadBytes: number): void {
    const release = (): void => {
      this.#inFlight -= count
      this.#inFlightBytes -= payloadBytes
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
