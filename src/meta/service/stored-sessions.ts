// SPDX-License-Identifier: Apache-2.0
// Reads sessions with their subscriptions and cursors.

import { scanPages } from '#base/collection/kv-pages'
import type { KvPair } from '#base/port/kv'
import type { SharedMemberCounts, StoredSession } from '#contract/client/meta-client'
import type { Cursor, Session, SessionKey, Subscription } from '#contract/record/session'
import type { TenantId } from '#contract/record/tenant'
import { decodeApplied } from '../codec/applied-codec.ts'
import { decodeCursor } from '../codec/cursor-codec.ts'
import { decodeMemberCounts, IndexKeys } from '../codec/index-codec.ts'
import { type KeyRange, placementBytes, rangeOf, subscriberOf } from '../codec/key.ts'
import { BY_SESSION, BY_UID } from '../codec/movable-rows.ts'
import { decodeSession, decodeSubscription, sessionOf } from '../codec/session-codec.ts'
import type { GroupClient } from './group-client.ts'
import type { GroupRouter } from './split/group-router.ts'

export interface SessionGroups {
  readonly data: GroupRouter
  readonly offset: GroupRouter
  record(key: SessionKey): Promise<Session | undefined>
}

interface Found {
  readonly key: SessionKey
  readonly subscriptions: Subscription[]
}

/** Pages of some of the subscriptions in a range, in key order. */
type SubscriptionPages = (group: GroupClient, range: KeyRange) => AsyncIterable<readonly KvPair[]>

export const allSubscriptions: SubscriptionPages = ({ kv }, range) => scanPages(kv, range)

export const sharedSubscriptions: SubscriptionPages = async function* ({ kv, keys }, range) {
  const index = new IndexKeys(keys)
  for await (const members of scanPages(kv, index.members(range))) {
    const wanted = members.map(({ key }) => index.subscriptionOf(key))
    const values = await kv.getMany(wanted)
    yield wanted.flatMap((key, at) => {
      const value = values[at]
      return value === undefined ? [] : [{ key, value }]
    })
  }
}

/** Sums each shared subscription's counts over the data groups. A member that a split is moving may count twice, but is never missed. */
export async function readMemberCounts(
  data: GroupRouter,
  tenant: TenantId,
  filters: readonly string[],
): Promise<readonly SharedMemberCounts[]> {
  const readRows = (group: GroupClient): Promise<readonly (Buffer | undefined)[]> => {
    const index = new IndexKeys(group.keys)
    return group.kv.getMany(filters.map((filter) => index.memberCounts(tenant, filter)))
  }
  const groups = await data.readAll(readRows)
  return filters.map((_, at) =>
    groups
      .map((rows) => decodeMemberCounts(rows[at]))
      .reduce((sum, part) => ({ total: sum.total + part.total, acknowledging: sum.acknowledging + part.acknowledging })),
  )
}

/** Up to `count` sessions after `after` that have subscriptions in `source`, ordered by (tenant, client id). Empty at the end. */
export async function readSubscribers(
  groups: SessionGroups,
  tenant: TenantId,
  after: SessionKey | undefined,
  count: number,
  source: SubscriptionPages,
): Promise<readonly StoredSession[]> {
  const pages = await groups.data.readAll((group) => page(source(group, group.keys.subscriptionsAfter(after, tenant)), count))
  const complete = async ({ key, subscriptions }: Found): Promise<StoredSession | undefined> => {
    const session = await groups.record(key)
    // The session may have ended after its subscriptions were read.
    return session && { session, subscriptions, cursors: await readCursors(groups.offset, session) }
  }
  const members = await Promise.all(merge(pages).slice(0, count).map(complete))
  return members.filter((member) => member !== undefined)
}

/** The applied indexes of the groups that hold sessions and subscriptions. */
export async function readVersion(data: GroupRouter): Promise<string> {
  const indexOf = async ({ kv, keys }: GroupClient): Promise<number> => {
    const bytes = await kv.get(keys.applied)
    return bytes === undefined ? 0 : decodeApplied(bytes).index
  }
  return (await data.readAll(indexOf)).join()
}

/** A session that a split is moving can appear in two pages, in one of them with only some of its subscriptions. */
function merge(pages: readonly (readonly Found[])[]): readonly Found[] {
  if (pages.length === 1) return pages.flat()
  const merged: Found[] = []
  for (const found of pages.flat().sort((a, b) => order(a).compare(order(b)))) {
    const last = merged.at(-1)
    if (last === undefined || !order(last).equals(order(found))) merged.push(found)
    else {
      const byFilter = new Map([...last.subscriptions, ...found.subscriptions].map((one) => [one.filter, one]))
      const subscriptions = [...byFilter.values()].sort((a, b) => Buffer.from(a.filter).compare(Buffer.from(b.filter)))
      merged[merged.length - 1] = { key: found.key, subscriptions }
    }
  }
  return merged
}

const order = ({ key }: Found): Buffer => placementBytes(key.tenant, key.clientId)

async function page(source: AsyncIterable<readonly KvPair[]>, count: number): Promise<readonly Found[]> {
  const all: Found[] = []
  for await (const pairs of source)
    for (const { key, value } of pairs) {
      const session = subscriberOf(key)
      const last = all.at(-1)
      const known = last?.key.clientId === session.clientId && last.key.tenant === session.tenant
      if (!known && all.length === count) return all
      if (known) last.subscriptions.push(decodeSubscription(value))
      else all.push({ key: session, subscriptions: [decodeSubscription(value)] })
    }
  return all
}

/** A session with all its subscriptions. */
export async function readSession({ data, offset }: SessionGroups, key: SessionKey): Promise<StoredSession | undefined> {
  const { subscriptions, record } = await data.read(BY_SESSION, key, async ({ kv, keys }) => ({
    subscriptions: await valuesUnder(kv, keys.subscriptions(key)),
    record: await kv.get(keys.session(key)),
  }))
  if (record === undefined) return undefined
  const session = sessionOf(key, decodeSession(record))
  return { session, subscriptions: subscriptions.map((value) => decodeSubscription(value)), cursors: await readCursors(offset, session) }
}

export async function readCursors(offset: GroupRouter, session: Session): Promise<readonly Cursor[]> {
  return (await offset.read(BY_UID, session, ({ kv, keys }) => valuesUnder(kv, keys.cursors(session.uid)))).map(decodeCursor)
}

export async function valuesUnder(kv: GroupClient['kv'], prefix: Buffer): Promise<readonly Buffer[]> {
  const values: Buffer[] = []
  for await (const pairs of scanPages(kv, rangeOf(prefix))) for (const { value } of pairs) values.push(value)
  return values
}
