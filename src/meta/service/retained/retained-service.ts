// SPDX-License-Identifier: Apache-2.0
// Retained messages, sharded across the data groups by topic hash. A wildcard query reads every group and merges by topic.
import { assert, must } from '#base/assert'
import { CoalescedCall } from '#base/async/coalesced-call'
import type { LoopShare } from '#base/async/loop-share'
import { crc32c } from '#base/binary/crc32c'
import { RoutingTable } from '#base/routing-table'
import { hasWildcard } from '#base/topic-filter'
import type { RetainedPage, RetainedReader, RetainedValue, RetainedWrite } from '#contract/client/meta-client'
import { checkName, compareSuffix, expiryEntryOf, keyAfter, placementBytes, TENANT_DEFAULT, topicOfKey } from '../../codec/key.ts'
import { decodeBody, decodeHead } from '../../codec/retained-codec.ts'
import { collectRetained, retain } from '../../command/retained-command.ts'
import type { RetainedSearch } from '../group/group-access.ts'
import type { GroupClient } from '../group-client.ts'
import { READ_BYTES, RetainedLookups } from './retained-lookups.ts'
import { isExpired, isSubtree } from './retained-scan.ts'

/** Limits per `retain` command. */
const COMMAND_WRITES_MAX = 256
const COMMAND_BYTES = 1 << 17
/** Above this mean message size, heads are read before bodies. */
const LARGE_BYTES = 1 << 14
const COLLECT_DUES_MAX = 500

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
  readonly #groups: readonly GroupClient[]
  readonly #ordinals: RoutingTable<number>
  /** Read barriers are shared: every SUBSCRIBE needs one, and a follower limits its pending ReadIndex requests. */
  readonly #barriers: readonly CoalescedCall<void>[]
  readonly #lookups: readonly RetainedLookups[]

  constructor(groups: readonly GroupClient[], share: LoopShare) {
    this.#groups = groups
    this.#ordinals = RoutingTable.uniform([...groups.keys()])
    this.#barriers = groups.map((group) => new CoalescedCall(() => group.barrier()))
    this.#lookups = groups.map(({ kv, keys }) => new RetainedLookups(kv, keys, share))
  }

  /** Fetches the totals of remote groups. Undefined if all groups are local. */
  refreshTotals(): Promise<unknown> | undefined {
    const remote = this.#groups.filter(({ isRemote }) => isRemote)
    return remote.length === 0 ? undefined : Promise.allSettled(remote.map((group) => group.loadCounters()))
  }

  /** The number of retained messages, including expired ones that are not collected yet. */
  count(): number {
    return this.#groups.reduce((sum, { stateCounters }) => sum + stateCounters.retainedCount, 0)
  }

  /** Their stored size, including headers and overhead. */
  bytes(): number {
    return this.#groups.reduce((sum, { stateCounters }) => sum + stateCounters.retainedBytes, 0)
  }

  /** Stores the values, each topic's in order. */
  async retain(writes: readonly RetainedWrite[], nowMs: number): Promise<void> {
    const byGroup = this.#groups.map((group) => ({ group, writes: [] as RetainedWrite[] }))
    for (const write of writes) {
      checkName(write.topic, 'topic')
      must(byGroup[this.#ordinalOf(write.topic)], 'a topic is hashed to a group that there is').writes.push(write)
    }
    await Promise.all(byGroup.flatMap(({ group, writes: part }) => retainIn(group, part, nowMs)))
  }

  async reader(filter: string): Promise<RetainedReader> {
    checkName(filter, 'topic filter')
    if (hasWildcard(filter)) {
      await Promise.all(this.#barriers.map((barrier) => barrier.join()))
      return (after, count, nowMs) => this.#readMatches({ filter, nowMs }, after, count)
    }
    const ordinal = this.#ordinalOf(filter)
    await must(this.#barriers[ordinal], 'a topic has a group').join()
    return async (after, _count, nowMs) => {
      const isPassed = after !== undefined && this.#isAtOrBefore(filter, after)
      const value = isPassed ? undefined : await must(this.#lookups[ordinal], 'a topic has a group').find(filter)
      return { values: value === undefined || isExpired(value.expiryMs, nowMs) ? [] : [value], isLast: true }
    }
  }

  /** Compares in key order. */
  #isAtOrBefore(topic: string, other: string): boolean {
    const { keys } = must(this.#groups[0], 'there is a data group')
    return keys.retainedHead(TENANT_DEFAULT, topic).compare(keys.retainedHead(TENANT_DEFAULT, other)) <= 0
  }

  async #readMatches(query: Query, after: string | undefined, count: number): Promise<RetainedPage> {
    assert(count > 0, 'the page size is positive')
    const groups = this.#groups
    const share = groups.length === 1 ? count : Math.min(count, Math.ceil(count / groups.length) + SHARE_SLACK)
    // With large messages, most bodies read from several groups would not fit in the page. Select by heads first.
    const areLarge = groups.length > 1 && this.bytes() > LARGE_BYTES * this.count()
    const readsBodies = isSubtree(query.filter) && !areLarge
    let from = after
    for (;;) {
      const parts = await Promise.all(groups.map((group) => matchesIn(group, { ...query, after: from, count: share, readsBodies })))
      const matches = merge(parts)
      const page = firstPage(matches, count)
      const values = (await readBodies(page)).filter(({ expiryMs }) => !isExpired(expiryMs, query.nowMs))
      const isLast = page.length === matches.length && parts.every(({ ended }) => ended)
      if (values.length > 0 || isLast) return { values, isLast }
      from = must(page.at(-1), 'a group that has not ended has given a match').topic
    }
  }

  /** Drops expired messages and old tombstones of the groups that this node leads; resolves with how many of either were due. Ends early once `stopped` returns true. */
  async collect(nowMs: number, stopped: () => boolean): Promise<number> {
    let total = 0
    for (const group of this.#groups) {
      if (!group.leads) continue
      await group.barrier()
      let { gte, lt } = group.keys.retainedDues(nowMs)
      while (!stopped()) {
        const pairs = await group.kv.scan({ gte, lt, limit: COLLECT_DUES_MAX })
        const last = pairs.at(-1)
        if (last === undefined) break
        const dues = pairs.map(({ key }) => expiryEntryOf(key))
        await group.submit(collectRetained(nowMs, dues))
        total += dues.length
        gte = keyAfter(last.key)
      }
    }
    return total
  }

  #ordinalOf(topic: string): number {
    return this.#ordinals.route(crc32c(placementBytes(TENANT_DEFAULT, topic)))
  }
}

/** Splits the writes into commands of bounded size and submits them. */
function retainIn(group: GroupClient, writes: readonly RetainedWrite[], nowMs: number): Promise<unknown>[] {
  const done: Promise<unknown>[] = []
  let from = 0
  let bytes = 0
  for (const [index, { message }] of writes.entries()) {
    bytes += message === undefined ? 0 : message.payload.length + message.headers.length
    if (bytes < COMMAND_BYTES && index + 1 - from < COMMAND_WRITES_MAX && index + 1 < writes.length) continue
    done.push(group.submit(retain(TENANT_DEFAULT, nowMs, writes.slice(from, index + 1))))
    from = index + 1
    bytes = 0
  }
  return done
}

/** Merges the groups' matches, up to the first topic after which some group may have unread ones. */
function merge(parts: readonly GroupMatches[]): Match[] {
  if (parts.length === 1) return [...must(parts[0], 'there is one').matches]
  let horizon: Buffer | undefined
  for (const { matches, ended } of parts) {
    const last = matches.at(-1)
    if (!ended && last !== undefined && (horizon === undefined || compareSuffix(last.key, horizon) < 0)) horizon = last.key
  }
  const merged = parts.flatMap(({ matches }) => matches).sort((a, b) => compareSuffix(a.key, b.key))
  const end = horizon === undefined ? -1 : merged.findIndex(({ key }) => compareSuffix(key, horizon) > 0)
  return end === -1 ? merged : merged.slice(0, end)
}

async function matchesIn(group: GroupClient, search: RetainedSearch): Promise<GroupMatches> {
  const { pairs, isLast } = await group.searchRetained(search)
  const tenantBytes = Buffer.byteLength(TENANT_DEFAULT)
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

/** Omits messages deleted since their heads were read. A replaced message yields its newer value. */
async function readBodies(page: readonly Match[]): Promise<readonly RetainedValue[]> {
  const read = await readMissing(page.filter(({ body }) => body === undefined))
  const values: RetainedValue[] = []
  for (const match of page) {
    const bytes = match.body ?? read.get(match)
    if (bytes !== undefined) values.push(decodeBody(match.topic, bytes))
  }
  return values
}

async function readMissing(missing: readonly Match[]): Promise<ReadonlyMap<Match, Buffer | undefined>> {
  const read = new Map<Match, Buffer | undefined>()
  for (const group of new Set(missing.map((match) => match.group))) {
    const own = missing.filter((match) => match.group === group)
    const bodies = await group.kv.getMany(own.map(({ topic }) => group.keys.retainedBody(TENANT_DEFAULT, topic)))
    for (const [at, match] of own.entries()) read.set(match, bodies[at])
  }
  return read
}
