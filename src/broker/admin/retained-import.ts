// SPDX-License-Identifier: Apache-2.0
// Keeps an import from replacing a retained message with an older one (D-4221).
import { type Clock, expiryTime } from '#base/port/clock'
import { currentExtent } from '#contract/client/confirmation'
import type { LogId } from '#contract/client/engine-client'
import type { MetaClient } from '#contract/client/meta-client'
import type { ShardStore } from '#messaging'

/**
 * An imported message is stored anew, so its own time would make it newer than the lines behind it. Its publisher id is therefore this
 * number plus the time of the original. The range lies above the ids of sessions and connectors.
 */
const PUBLISHERS_FIRST = 2 ** 52 + 2 ** 51
const PUBLISHERS_END = PUBLISHERS_FIRST + 2 ** 50

export const importPublisher = (originalMs: number): number => PUBLISHERS_FIRST + Math.max(0, Math.floor(originalMs))

/** Serves one request, whose lines are all checked before the first is stored. */
export class RetainedTimes {
  readonly #meta: Pick<MetaClient, 'retained'>
  readonly #store: ShardStore
  readonly #clock: Clock
  /** The logs whose retained messages have reached the metadata, as of this request. */
  readonly #settled = new Set<LogId>()
  readonly #times = new Map<string, number>()

  constructor(meta: Pick<MetaClient, 'retained'>, store: ShardStore, clock: Clock) {
    this.#store = store
    this.#meta = meta
    this.#clock = clock
  }

  /** Whether a message of that time may become the topic's retained one. If so, later calls compare with it. */
  async claim(topic: string, originalMs: number): Promise<boolean> {
    const currentMs = this.#times.get(topic) ?? (await this.#storedTime(topic))
    this.#times.set(topic, Math.max(currentMs, originalMs))
    return currentMs <= originalMs
  }

  async #storedTime(topic: string): Promise<number> {
    for (const { id, partition, holdsPartitions } of this.#store.logsOf(topic)) {
      if (partition || holdsPartitions || this.#settled.has(id)) continue
      await this.#store.retainedUpTo(id, (await currentExtent(this.#store, id)).end)
      this.#settled.add(id)
    }
    const [value] = await this.#meta.retained(topic, undefined, 1, expiryTime(this.#clock))
    if (value === undefined) return Number.NEGATIVE_INFINITY
    const { publisher, storedAtMs } = value
    return publisher >= PUBLISHERS_FIRST && publisher < PUBLISHERS_END ? publisher - PUBLISHERS_FIRST : Math.floor(storedAtMs)
  }
}
