// SPDX-License-Identifier: Apache-2.0
// Gives tenants the same names with different values, and reads them back through every query of TenantMeta.
import { must } from '#base/assert'
import type { StoredSession } from '#contract/client/meta-client'
import { type Session, SHARE_TENANT, TENANT } from '#contract/record/session'
import type { TenantMeta } from '#meta'
import { client, createMetaNode, cursor, NOW_MS, opening, retainedWrite, subscription, will } from '../../meta-node.ts'

export const SHARED = '$share/g/jobs'
export const KEY = Buffer.from('key')
export const EVERYTHING = { gte: Buffer.alloc(0), lt: undefined }
const SHARD_NAMES = ['a', 'b', 'c', 'd']
const LATER_MS = NOW_MS + 86_400_000

export const readText = (value: unknown): string | undefined => (typeof value === 'string' ? value : undefined)

/** Every value and count depends on `mark`. */
export async function populate(meta: TenantMeta, mark: number): Promise<void> {
  const text = 'x'.repeat(mark)
  const owner = { node: mark, bootEpoch: 1 }
  const addClient = async (at: number): Promise<void> => {
    const request = opening(`c${at}`, { owner, will: will(text, 100 * mark + at) })
    const opened = await meta.openOwnSession(request, { user: { userName: text, source: 'users' }, insteadOf: undefined })
    const { session } = opened as Extract<typeof opened, { session: Session }>
    const { uid, epoch, clientId } = session
    await meta.subscribe(session, epoch, [subscription(SHARED, at % 2), { ...subscription('own'), identifier: mark }, subscription('gone')])
    await meta.subscribe(session, epoch, [subscription(SHARED, at % 2), { ...subscription('own'), identifier: mark }])
    await meta.unsubscribe(session, epoch, ['gone', 'never there'])
    await meta.saveCursors([{ uid, epoch, cursors: [cursor(1, 100 * mark + at)] }])
    await meta.exclusive.claim(`only/${at}`, session)
    await meta.delayed.put(
      { ...will(`later/${at}`), payload: Buffer.from(text), publisher: uid, clientId },
      NOW_MS + 100 * mark + at,
      mark,
      epoch,
    )
    await meta.retain([{ ...retainedWrite(`state/${at}/now`, 1, text, at % 2 === 0 ? 0 : 2 * NOW_MS), tenant: meta.tenant }])
    if (at % 2 === 0) await meta.closeSession({ ...session, nowMs: NOW_MS, keepWill: true })
    if (at === 0) await meta.parkSharedMember(session, uid, [SHARED])
  }
  await Promise.all(Array.from({ length: 4 + 2 * mark }, (_, at) => addClient(at)))
  await meta.retain([retainedWrite('removed', 1, text), retainedWrite('removed', 2, '')])
  await meta.openSession(opening(SHARED, { tenant: SHARE_TENANT, owner }))
  await meta.kv.put(KEY, Buffer.from(text))
  await meta.tables.table('users', readText).put('ann', text)
  await meta.topicSettings.replace([{ name: 'plant', entry: { name: 'plant', order: mark, table: { filter: 'plant/#' } } }])
  for (const name of SHARD_NAMES)
    await meta.kvShards
      .of(name)
      .transaction({ compares: [], success: [{ kind: 'put', key: Buffer.from(name), value: Buffer.from(text) }], failure: [] })
}

async function allPages<T>(read: (last: T | undefined) => Promise<readonly T[]>): Promise<readonly T[]> {
  const all: T[] = []
  for (let page = await read(undefined); page.length > 0; page = await read(page.at(-1))) all.push(...page)
  return all
}

export async function flatten<T>(pages: AsyncIterable<readonly T[]>): Promise<readonly T[]> {
  const all: T[] = []
  for await (const page of pages) all.push(...page)
  return all
}

/** Numbers that the cluster assigns depend on the other tenants and on the number of groups. */
const ASSIGNED = new Set(['uid', 'epoch', 'id', 'publisher', 'createRevision', 'modRevision'])
const comparable = (value: unknown): unknown => JSON.parse(JSON.stringify(value, (name, field) => (ASSIGNED.has(name) ? undefined : field)))

/** The counts must be current, and the node must have the duties of all groups. */
export async function contentsOf(meta: TenantMeta): Promise<unknown> {
  const { delayed, duties, kv } = meta
  type Retained = Awaited<ReturnType<TenantMeta['retained']>>[number]
  type Delayed = Awaited<ReturnType<typeof delayed.entries>>[number]
  const retained = (filter: string) => allPages<Retained>((last) => meta.retained(filter, last?.topic, 3, NOW_MS))
  const sessions = await allPages<Session>((last) => meta.sessions(last, 3))
  const entries = await allPages<Delayed>((last) => delayed.entries(last, 3))
  const pairs = (await kv.range(EVERYTHING)).items
  const owned = await Promise.all([1, 2, 3].map((node) => flatten(duties.sessionsOf({ node, bootEpoch: 1 }))))
  return comparable({
    sessions,
    found: [await meta.findSession(client('c1')), await meta.sessionRecord({ tenant: SHARE_TENANT, clientId: SHARED })],
    subscribers: await allPages<StoredSession>((last) => meta.subscribers(last?.session, 3)),
    members: await allPages<StoredSession>((last) => meta.sharedMembers(last?.session, 3)),
    memberCounts: await meta.sharedMemberCounts([SHARED]),
    holder: await meta.exclusive.holder(TENANT, 'only/7'),
    retained: [await retained('#'), await retained('+/+/now'), await retained('state/1/now'), meta.retainedCount(), meta.retainedBytes()],
    delayed: [entries, await delayed.messages(entries), await delayed.arePending(entries), delayed.count()],
    receipts: await Promise.all(sessions.map(({ uid }) => delayed.receiptsOf(uid))),
    owners: [
      duties.offlineCount(),
      duties.owners(),
      owned.map((refs) => refs.map(({ tenant, clientId }) => `${tenant} ${clientId}`).sort()),
    ],
    timers: [await flatten(duties.sessionTimers.due(LATER_MS)), await duties.sessionTimers.nextAfter(0)],
    due: [await flatten(duties.delayedMessages.due(LATER_MS)), await duties.delayedMessages.nextAfter(0)],
    // The node's own tables are among those of `default`.
    pairs:
      meta.tenant === 0 ? pairs.filter(({ key }) => !/^(table\/(meta-groups|timer-clock)|created-at-version)/.test(key.toString())) : pairs,
    pair: (await kv.get(KEY)).item,
    shards: await Promise.all(SHARD_NAMES.map(async (name) => (await meta.kvShards.of(name).get(Buffer.from(name))).item)),
    topicSettings: await meta.topicSettings.list(),
    usage: meta.usage(),
  })
}

/** What `default` contains on a node without other tenants: nothing if `mark` is 0. */
export async function expectedContents(mark: number): Promise<unknown> {
  const { service } = await createMetaNode()
  if (mark > 0) await populate(service.defaultTenant, mark)
  await service.defaultTenant.duties.start()
  return contentsOf(service.defaultTenant)
}

/** The tenants of the tests, with their marks. One id is a decimal prefix of the other. */
export const MARKS: ReadonlyMap<number, number> = new Map([
  [0, 1],
  [1, 2],
  [12, 3],
])

export const markOf = (tenant: number): number => must(MARKS.get(tenant), 'the tenant has a mark')
