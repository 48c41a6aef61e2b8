// SPDX-License-Identifier: Apache-2.0
// Reads a tenant's retained messages, which are sharded across the data groups by topic hash. A wildcard query reads every group and
// merges by topic.

import { assert, must } from '#base/assert'
import { CoalescedCall } from '#base/async/coalesced-call'
import type { LoopShare } from '#base/async/loop-share'
import { type CorrectedClock, expiredThrough, hasExpired } from '#base/clock-correction'
import { hasWildcard } from '#base/topic-filter'
import type { RetainedPage, RetainedReader, RetainedValue } from '#contract/client/meta-client'
import type { TenantId } from '#contract/record/tenant'
import { checkName, compareSuffix, topicOfKey } from '../../codec/key.ts'
import { byTopicOf, type Locator } from '../../codec/movable-rows.ts'
import { decodeBody, decodeHead } from '../../codec/retained-codec.ts'
import { retainedNameOf } from '../../codec/tenant-codec.ts'
import { mergePages } from '../../scan.ts'
import type { RetainedSearch } from '../group/group-access.ts'
import type { GroupClient } from '../group-client.ts'
import { type GroupRouter, perGroup, type Routes } from '../split/group-router.ts'
import { READ_BYTES, RetainedLookups } from './retained-lookups.ts'
import { isSubtree } from './retained-scan.ts'
import type { RetainedTotals } from './retained-totals.ts'

/** Above this mean message size, heads are read before bodies. */
const LARGE_BYTES = 1 << 14

/** Extra matches read from each group beyond its even share of a page, because topics are not evenly distributed. */
const SHARE_SLACK = 16

/** A matching retained message, whose body may not be loaded yet. */
interface Match {
  readonly group: GroupClient
  readonly key: Buffer
  readonly topic: string
  readonly sizeBytes: number
  readonly body: Buffer | undefined
}

/** One group's matches, in topic order. */
interface GroupMatches {
  readonly matches: readonly Match[]
  /** The group has no further matches. */
  readonly ended: boolean
}

interface Query {
  readonly filter: string
  readonly nowMs: number
}

export class RetainedService {
  readonly #router: GroupRouter
  readonly #tenant: TenantId
  /** The tenant's stored name. */
  readonly #name: string
  readonly #locator: Locator<{ readonly topic: string }>
  readonly #clock: CorrectedClock
  readonly #totals: RetainedTotals
  /** Read barriers are shared: every SUBSCRIBE needs one, and a follower limits its pending ReadIndex requests. */
  readonly #barrierOf = perGroup((group) => new CoalescedCall(() => group.barrier()))
  readonly #lookupsOf: (group: GroupClient) => RetainedLookups

  constructor(router: GroupRouter, tenant: TenantId, totals: RetainedTotals, share: LoopShare, clock: CorrectedClock) {
    this.#clock = clock
    this.#router = router
    this.#tenant = tenant
    this.#name = retainedNameOf(tenant)
    this.#locator = byTopicOf(this.#name)
    this.#totals = totals
    this.#lookupsOf = perGroup(({ kv, keys }) => new RetainedLookups(kv, keys, this.#name, share))
  }

  get #groups(): readonly GroupClient[] {
    return this.#router.groups
  }

  async reader(filter: string): Promise<RetainedReader> {
    checkName(filter, 'topic filter')
    const { routes } = this.#router
    if (hasWildcard(filter)) {
      await Promise.all(routes.groups.map((group) => this.#barrierOf(group).join()))
      return (after, count, nowMs) => this.#readMatches({ filter, nowMs }, routes, after, count)
    }
    await this.#barrierOf(this.#router.firstFor(this.#locator, { topic: filter }, routes)).join()
    return async (after, _count, nowMs) => {
      const isPassed = after !== undefined && this.#isAtOrBefore(filter, after)
      const value = isPassed ? undefined : await this.#find(filter, routes)
      return { values: value === undefined || hasExpired(this.#clock, nowMs, value.expiryMs) ? [] : [value], isLast: true }
    }
  }

  /** The caller has passed the barrier of the topic's group in `passed`. */
  #find(topic: string, passed: Routes): Promise<RetainedValue | undefined> {
    const findIn = async (group: GroupClient) => {
      if (!passed.groups.includes(group)) await this.#barrierOf(group).join()
      return this.#lookupsOf(group).find(topic)
    }
    return this.#router.atOwner(this.#locator, { topic }, findIn, passed)
  }

  /** Compares in key order. */
  #isAtOrBefore(topic: string, other: string): boolean {
    const { keys } = must(this.#groups[0], 'there is a data group')
    return keys.retainedHead(this.#name, topic).compare(keys.retainedHead(this.#name, other)) <= 0
  }

  async #readMatches(query: Query, passed: Routes, after: string | undefined, count: number): Promise<RetainedPage> {
    assert(count > 0, 'the page size is positive')
    const { groups } = passed
    const share = groups.length === 1 ? count : Math.min(count, Math.ceil(count / groups.length) + SHARE_SLACK)
    // With large messages, most bodies read from several groups would not fit in the page. Select by heads first.
    const areLarge = groups.length > 1 && this.#totals.bytes() > LARGE_BYTES * this.#totals.count()
    const readsBodies = isSubtree(query.filter) && !areLarge
    const nowMs = expiredThrough(this.#clock, query.nowMs)
    let from = after
    for (;;) {
      const search = { ...query, nowMs, tenant: this.#tenant, after: from, count: share, readsBodies }
      const parts = await this.#router.readAll((group) => matchesIn(group, search), passed)
      const matches = merge(parts)
      const page = firstPage(matches, count)
      const values = (await readBodies(this.#name, page, (topic) => this.#find(topic, passed))).filter(
        ({ expiryMs }) => !hasExpired(this.#clock, query.nowMs, expiryMs),
      )
      const isLast = page.length === matches.length && parts.every(({ ended }) => ended)
      if (values.length > 0 || isLast) return { values, isLast }
      from = must(page.at(-1), 'a group that has not ended has given a match').topic
    }
  }
}

/** Merges the groups' matches, up to the first topic after which some group may have unread ones. */
function merge(parts: readonly GroupMatches[]): Match[] {
  if (parts.length === 1) return [...must(parts[0], 'there is one').matches]
  let horizon: Buffer | undefined
  for (const { matches, ended } of parts) {
    const last = matches.at(-1)
    if (!ended && last !== undefined && (horizon === undefined || compareSuffix(last.key, horizon) < 0)) horizon = last.key
  }
  const merged = mergePages(parts.map(({ matches }) => matches))
  const end = horizon === undefined ? -1 : merged.findIndex(({ key }) => compareSuffix(key, horizon) > 0)
  return end === -1 ? merged : merged.slice(0, end)
}

async function matchesIn(group: GroupClient, search: RetainedSearch): Promise<GroupMatches> {
  const { pairs, isLast } = await group.searchRetained(search)
  const tenantBytes = Buffer.byteLength(retainedNameOf(search.tenant))
  const matches = pairs.map(({ key, value }) => {
    const body = search.readsBodies ? value : undefined
    return { group, key, topic: topicOfKey(key, tenantBytes), sizeBytes: body?.length ?? decodeHead(value).sizeBytes, body }
  })
  return { matches, ended: isLast }
}

/** Up to `countMax` of the matches, and fewer when they are large. */
function firstPage(matches: readonly Match[], countMax: number): readonly Match[] {
  let count = 0
  for (let bytes = 0; count < Math.min(matches.length, countMax) && bytes < READ_BYTES; count++)
    bytes += must(matches[count], 'below the length').sizeBytes
  return matches.slice(0, count)
}

/** A message may have been deleted, replaced or moved since its head was read. `find` looks for a missing one at its owner. */
async function readBodies(
  name: string,
  page: readonly Match[],
  find: (topic: string) => Promise<RetainedValue | undefined>,
): Promise<readonly RetainedValue[]> {
  const read = await readMissing(
    name,
    page.filter(({ body }) => body === undefined),
  )
  const gone = [...read].flatMap(([match, body]) => (body === undefined ? match : []))
  const found = new Map(await Promise.all(gone.map(async (match) => [match, await find(match.topic)] as const)))
  return page.flatMap((match) => {
    const bytes = match.body ?? read.get(match)
    return (bytes === undefined ? found.get(match) : decodeBody(match.topic, bytes)) ?? []
  })
}

async function readMissing(name: string, missing: readonly Match[]): Promise<ReadonlyMap<Match, Buffer | undefined>> {
  const read = new Map<Match, Buffer | undefined>()
  for (const group of new Set(missing.map((match) => match.group))) {
    const own = missing.filter((match) => match.group === group)
    const bodies = await group.kv.getMany(own.map(({ topic }) => group.keys.retainedBody(name, topic)))
    for (const [at, match] of own.entries()) read.set(match, bodies[at])
  }
  return read
}
