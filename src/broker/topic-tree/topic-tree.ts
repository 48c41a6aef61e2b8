// SPDX-License-Identifier: Apache-2.0
// The cluster's topic tree, read one page of one level at a time (D-1330). A page merges the stored topics, the retained messages and
// what each broker has received lately. Brokers watch their traffic under a lease, which every read starts or renews.
import { type Clock, expiryTime, type Timer } from '#base/port/clock'
import type { Random } from '#base/port/random'
import { isInternalTopic } from '#base/topic-filter'
import type { ClusterQueries, ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import type { TopicDirectory } from '#contract/client/directory/topic-directory'
import { type LevelRange, mergeChildren, type TopicChild } from '#contract/client/directory/topic-level'
import type { MetaClient } from '#contract/client/meta-client'
import type { TopicTraffic } from '#messaging'
import { type LiveLevel, LiveTopics } from './live-topics.ts'
import { retainedLevel } from './retained-level.ts'

const LEASE_MS = 60_000
/** A page from the stores is cached for a multiple of the time that it took to read, so that polling has a small duty cycle. */
const CACHE = { factor: 300, msMin: 3_000, msMax: 30_000, pagesMax: 32 } as const

interface TopicTreeDeps {
  readonly clock: Clock
  readonly random: Pick<Random, 'chance'>
  readonly nodes: Pick<ClusterQueries, 'share'>
  readonly traffic: Pick<TopicTraffic, 'observe'>
  readonly topics: Pick<TopicDirectory, 'topicLevel'>
  readonly meta: Pick<MetaClient, 'retained' | 'retainedReader'>
}

export interface TreeLevel extends LiveLevel {
  /** Nodes whose traffic is not included. */
  readonly missing: readonly number[]
}

export class TopicTree {
  readonly #deps: TopicTreeDeps
  readonly #brokers: ClusterQueryClient<{ read(range: LevelRange): Promise<LiveLevel> }>
  /** Oldest first. */
  readonly #cache = new Map<string, { readonly children: Promise<readonly TopicChild[]>; expiresMs: number }>()
  #watch: { readonly live: LiveTopics; readonly stop: () => void } | undefined
  #lease: Timer | undefined

  constructor(deps: TopicTreeDeps) {
    this.#deps = deps
    this.#brokers = deps.nodes.share('topicTree', { read: async (range: LevelRange) => this.#renew().read(range) })
  }

  /** Rejects with notReady if a log or the metadata is unavailable. */
  async read(range: LevelRange): Promise<TreeLevel> {
    // The watch starts before the stores are read, so that no message falls between the two.
    const { answers, missing } = await this.#brokers.all('read', [range])
    const stored = isInternalTopic(range.parent) ? [] : await this.#cachedStored(range)
    return {
      children: mergeChildren([...answers.flatMap(({ value }) => value.children), ...stored], range),
      isSampled: answers.some(({ value }) => value.isSampled),
      isFull: answers.some(({ value }) => value.isFull),
      missing,
    }
  }

  #renew(): LiveTopics {
    const { clock, random, traffic } = this.#deps
    if (this.#watch === undefined) {
      const live = new LiveTopics(clock, random)
      this.#watch = { live, stop: traffic.observe(live) }
    }
    this.#lease?.cancel()
    this.#lease = clock.after(LEASE_MS, () => {
      this.#watch?.stop()
      this.#watch = undefined
      this.#cache.clear()
    })
    return this.#watch.live
  }

  async #cachedStored(range: LevelRange): Promise<readonly TopicChild[]> {
    const { clock } = this.#deps
    const key = `${range.count} ${range.parent}${range.from}`
    const startedMs = clock.monotonic()
    const cached = this.#cache.get(key)
    if (cached !== undefined && startedMs < cached.expiresMs) return await cached.children
    const page = { children: this.#readStored(range), expiresMs: Number.POSITIVE_INFINITY }
    this.#cache.delete(key)
    this.#cache.set(key, page)
    if (this.#cache.size > CACHE.pagesMax) this.#cache.delete(this.#cache.keys().next().value as string)
    try {
      const children = await page.children
      const nowMs = clock.monotonic()
      page.expiresMs = nowMs + Math.min(CACHE.msMax, Math.max(CACHE.msMin, (nowMs - startedMs) * CACHE.factor))
      return children
    } catch (error) {
      this.#cache.delete(key)
      throw error
    }
  }

  async #readStored(range: LevelRange): Promise<readonly TopicChild[]> {
    const { clock, topics, meta } = this.#deps
    const sources = await Promise.all([topics.topicLevel(range), retainedLevel(meta, range, expiryTime(clock))])
    return mergeChildren(sources.flat(), range)
  }
}
