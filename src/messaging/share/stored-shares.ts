// SPDX-License-Identifier: Apache-2.0
// Reads the stored state of shared subscriptions from the meta service. A group's cursors are saved before its members', so they cover
// every record that a member holds or has finished. An open record that no member holds belonged to a client that is gone.
import type { LogDescription, LogId } from '#contract/client/engine-client'
import type { MetaClient, StoredSession } from '#contract/client/meta-client'
import type { ShareProgress } from '#contract/client/share-client'
import { type BrokerIdentity, type Cursor, type Session, type SessionKey, SHARE_TENANT } from '#contract/record/session'
import { isDynamicMatch } from '../directory/matching-logs.ts'
import type { HeldRecord } from './held-record.ts'
import { parseShared, type SharedFilter } from './share-filter.ts'

export interface StoredMember {
  readonly uid: number
  readonly epoch: number
  /** The broker serving the session; undefined if it is offline. */
  readonly owner: BrokerIdentity | undefined
  readonly clientId: string
  readonly qos: number
  readonly cursors: readonly Cursor[]
}

export interface StoredShare {
  readonly shared: SharedFilter
  readonly record: Session | undefined
  readonly members: readonly StoredMember[]
}

const PAGE = 1_000

/** Every group that has a record or an unparked member. */
export async function readStoredShares(meta: Pick<MetaClient, 'sessions' | 'sharedMembers'>): Promise<readonly StoredShare[]> {
  const records = await readRecords(meta)
  const members = new Map<string, StoredMember[]>()
  let after: SessionKey | undefined
  for (;;) {
    const page = await meta.sharedMembers(after, PAGE)
    for (const member of page) collect(member, members)
    after = page.at(-1)?.session
    if (after === undefined) break
  }
  return [...new Set([...records.keys(), ...members.keys()])].flatMap((name) => {
    const shared = parseShared(name)
    return shared === undefined ? [] : [{ shared, record: records.get(name), members: members.get(name) ?? [] }]
  })
}

/** The groups' records by name. */
export async function readRecords(meta: Pick<MetaClient, 'sessions'>): Promise<ReadonlyMap<string, Session>> {
  const records = new Map<string, Session>()
  let after: SessionKey | undefined = { tenant: SHARE_TENANT, clientId: '' }
  // Client sessions follow the records, so the pages start small.
  for (let count = 1; after?.tenant === SHARE_TENANT; count = Math.min(count * 10, PAGE)) {
    const page: readonly Session[] = await meta.sessions(after, count)
    for (const session of page) if (session.tenant === SHARE_TENANT) records.set(session.clientId, session)
    after = page.at(-1)
  }
  return records
}

function collect({ session, subscriptions, cursors }: StoredSession, members: Map<string, StoredMember[]>): void {
  for (const { filter, qos } of subscriptions) {
    const { uid, epoch, owner, clientId } = session
    const member = { uid, epoch, owner, clientId, qos, cursors }
    const others = members.get(filter)
    if (others === undefined) members.set(filter, [member])
    else others.push(member)
  }
}

/** A member's in-flight records of the group whose record uid is `share`. */
const inFlightOf = ({ cursors }: StoredMember, share: number): readonly HeldRecord[] =>
  cursors.flatMap(({ log, inFlight }) =>
    inFlight.filter((entry) => entry.share === share).map(({ position, qos }): HeldRecord => ({ log, position, qos })),
  )

/**
 * The in-flight records of each member, by uid. A session still lists a QoS 1 record that went to another member while it was offline.
 * Each record therefore gets one holder, or requeueing it for the former would repeat it beside the latter's QoS 2 delivery.
 */
export function heldByMembers(
  members: readonly StoredMember[],
  share: number,
  elsewhere: readonly HeldRecord[],
): ReadonlyMap<number, readonly HeldRecord[]> {
  const listed = members.map((member) => [member.uid, inFlightOf(member, share)] as const)
  const atQos2 = listed.flatMap(([, records]) => records.filter(({ qos }) => qos === 2))
  const claimed = new Set([...elsewhere, ...atQos2].map(keyOf))
  const held = new Map<number, readonly HeldRecord[]>()
  for (const [uid, records] of listed) {
    const kept = records.filter((record) => record.qos === 2 || !claimed.has(keyOf(record)))
    for (const record of kept) claimed.add(keyOf(record))
    held.set(uid, kept)
  }
  return held
}

const keyOf = ({ log, position }: HeldRecord): string => `${log} ${position}`

/**
 * A group's saved progress. A log missing from its cursors is newer than the save and is read from the start. So is one of `rehashed`,
 * the stripes that the filter's topic may have moved to since the save (D-3301).
 */
export function progressOf(
  cursors: readonly Cursor[],
  filter: string,
  logs: readonly LogDescription[],
  rehashed: readonly LogId[] = [],
): readonly ShareProgress[] {
  const progress = cursors.map(({ log, next, inFlight }) => ({ log, next, open: inFlight.map(({ position }) => position) }))
  // The first save covers all logs; without it, the group never had a member.
  if (progress.length === 0) return progress
  const known = new Set(progress.map(({ log }) => log))
  const later = logs.filter(
    (log) => log.storage !== 'memory' && !known.has(log.id) && (isDynamicMatch(log, filter) || rehashed.includes(log.id)),
  )
  return [...progress, ...later.map(({ id }) => ({ log: id, next: 0, open: [] }))]
}

/** Dispatched records that no remaining member holds. None was sent at QoS 2, or its session would have saved it. */
export function unheld(progress: readonly ShareProgress[], held: readonly HeldRecord[]): readonly HeldRecord[] {
  const claimed = new Set(held.map(keyOf))
  return progress
    .flatMap(({ log, open }) => open.map((position): HeldRecord => ({ log, position, qos: 1 })))
    .filter((record) => !claimed.has(keyOf(record)))
}
