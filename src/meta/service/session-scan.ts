// SPDX-License-Identifier: Apache-2.0
// Reads all persistent sessions of a tenant with their subscriptions and cursors. A page costs a few bulk reads, and each group is
// passed one barrier, so the scan is many times cheaper than paging through `subscribers`.

import { must } from '#base/assert'
import type { LoopShare } from '#base/async/loop-share'
import { groupBy } from '#base/collection/group-by'
import { scanPages } from '#base/collection/kv-pages'
import { slicesOf } from '#base/collection/slices'
import type { KvPair } from '#base/port/kv'
import type { SessionVisitor } from '#contract/client/meta-client'
import type { Cursor, Session, Subscription } from '#contract/record/session'
import { decodeCursor, decodeHolder } from '../codec/cursor-codec.ts'
import { rangeOf, sessionKeyOf, subscriberOf } from '../codec/key.ts'
import { BY_UID } from '../codec/movable-rows.ts'
import { decodeSession, decodeSubscription, sessionOf } from '../codec/session-codec.ts'
import { decodeSplitState, owns } from '../codec/split-codec.ts'
import type { GroupClient } from './group-client.ts'
import { readCursors, type SessionGroups } from './stored-sessions.ts'

/** Keys per bulk read. A session has a cursor in each log that it reads. */
const READ_KEYS = 1000

interface Scanned {
  readonly session: Session
  readonly subscriptions: Subscription[]
  cursors: Cursor[]
}

/** `tenant` is the stored name in the sessions' keys. A session that a split is moving may be visited twice. */
export async function scanSessions(
  { data, offset }: SessionGroups,
  share: LoopShare,
  tenant: string,
  visit: SessionVisitor,
): Promise<void> {
  const { routes } = offset
  await Promise.all(routes.groups.map((group) => group.barrier()))
  await data.readAll(async (group) => {
    for await (const rows of scanPages(group.kv, rangeOf(group.keys.session({ tenant, clientId: '' })))) {
      await share.enter()
      const page = persistentIn(rows)
      if (page.length === 0) continue
      await addSubscriptions(group, page, share)
      for (const [owner, part] of groupBy(page, ({ session }) => offset.firstFor(BY_UID, session, routes))) {
        await addCursors(owner, part, share)
        // Ownership is checked last, because eviction may overlap the read.
        const split = decodeSplitState(await owner.kv.get(owner.keys.split))
        for (const one of part) if (!owns(split, BY_UID, one.session)) one.cursors = [...(await readCursors(offset, one.session))]
      }
      await visit(page)
    }
  })
}

function persistentIn(rows: readonly KvPair[]): readonly Scanned[] {
  const page: Scanned[] = []
  for (const { key, value } of rows) {
    const stored = decodeSession(value)
    if (stored.expirySeconds > 0) page.push({ session: sessionOf(sessionKeyOf(key), stored), subscriptions: [], cursors: [] })
  }
  return page
}

async function addSubscriptions({ kv, keys }: GroupClient, page: readonly Scanned[], share: LoopShare): Promise<void> {
  const prefixAt = (at: number): Buffer => keys.subscriptions(must(page.at(at), 'a page has a session').session)
  const byClient = new Map(page.map((one) => [one.session.clientId, one]))
  for await (const rows of scanPages(kv, { gte: prefixAt(0), lt: rangeOf(prefixAt(-1)).lt })) {
    await share.enter()
    for (const { key, value } of rows) byClient.get(subscriberOf(key).clientId)?.subscriptions.push(decodeSubscription(value))
  }
}

async function addCursors({ kv, keys }: GroupClient, part: readonly Scanned[], share: LoopShare): Promise<void> {
  const holders = await kv.getMany(part.map(({ session }) => keys.cursorHolder(session.uid)))
  const wanted: { readonly of: Scanned; readonly log: number }[] = []
  for (const [at, holder] of holders.entries())
    if (holder !== undefined) for (const log of decodeHolder(holder).logs) wanted.push({ of: part[at] as Scanned, log })
  for (const slice of slicesOf(wanted, READ_KEYS)) {
    const values = await kv.getMany(slice.map(({ of, log }) => keys.cursor(of.session.uid, log)))
    await share.enter()
    for (const [at, value] of values.entries()) if (value !== undefined) slice[at]?.of.cursors.push(decodeCursor(value))
  }
}
