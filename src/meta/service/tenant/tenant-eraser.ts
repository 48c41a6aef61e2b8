// SPDX-License-Identifier: Apache-2.0
// Deletes a tenant's data, one page of each group at a time. What remains in the tables is the only record of progress, so any node
// can continue. A row is deleted after everything that can be found only through it.
import { keyAfter } from '#base/binary/bytes'
import { slicesOf } from '#base/collection/slices'
import type { KvPair } from '#base/port/kv'
import { KV_LIMITS, type KvAction } from '#contract/client/kv-client'
import type { TenantId } from '#contract/record/tenant'
import { decodeExclusiveOwner } from '../../codec/exclusive-codec.ts'
import {
  delayedKeyOf,
  filterOfExclusive,
  type GroupKeys,
  type KeyRange,
  keyOfPair,
  rangeOf,
  sessionKeyOf,
  topicOfKey,
} from '../../codec/key.ts'
import { BY_SESSION, byTopicOf } from '../../codec/movable-rows.ts'
import { decodeSession, sessionOf } from '../../codec/session-codec.ts'
import { keyPrefixOf, retainedNameOf } from '../../codec/tenant-codec.ts'
import { eraseDelayedCounter, forgetDelayed, inTenant, takeDelayed } from '../../command/delayed-command.ts'
import { releaseExclusive } from '../../command/exclusive-command.ts'
import { transactKv } from '../../command/kv-command.ts'
import { eraseRetained } from '../../command/retained-command.ts'
import { endSession } from '../../command/session-command.ts'
import type { GroupClient } from '../group-client.ts'
import { FORGET_CURSORS } from '../session-service.ts'
import type { GroupRouter } from '../split/group-router.ts'

const PAGE_ROWS = 256
/** Topics per command. Each can have 64 KiB. */
const COMMAND_TOPICS = 16
/** With one more pair of the largest size, a transaction is still within its limits. */
const TRANSACTION_BYTES = KV_LIMITS.valueBytesMax

export interface ErasedGroups {
  readonly root: GroupClient
  readonly data: GroupRouter
  readonly offset: GroupRouter
}

/** One of a tenant's tables. */
interface Table {
  /** Runs `read` on every group that may have rows, after a barrier. */
  readAll<T>(read: (group: GroupClient) => Promise<T>): Promise<readonly T[]>
  rows(keys: GroupKeys): KeyRange
  erase(rows: readonly KvPair[], group: GroupClient): Promise<unknown>
}

/** Where the last call ended. It only spares the store from stepping over deleted rows again. */
interface Position {
  readonly table: number
  readonly after: ReadonlyMap<GroupClient, Buffer>
}

export class TenantEraser {
  readonly #groups: ErasedGroups
  readonly #positions = new Map<TenantId, Position>()

  constructor(groups: ErasedGroups) {
    this.#groups = groups
  }

  /** Resolves with true only after finding every table empty from its start. */
  async erase(tenant: TenantId): Promise<boolean> {
    const position = this.#positions.get(tenant)
    this.#positions.delete(tenant)
    for (const [at, table] of tablesOf(this.#groups, tenant).entries()) {
      if (at < (position?.table ?? 0)) continue
      const after = new Map(at === position?.table ? position.after : [])
      if (!(await erasePages(table, after))) continue
      this.#positions.set(tenant, { table: at, after })
      return false
    }
    return position === undefined || this.erase(tenant)
  }
}

/** Advances `after`, and resolves with whether there were rows. */
async function erasePages(table: Table, after: Map<GroupClient, Buffer>): Promise<boolean> {
  const pages = await table.readAll(async (group) => {
    const { gte, lt } = table.rows(group.keys)
    const last = after.get(group)
    return { group, rows: await group.kv.scan({ gte: last === undefined ? gte : keyAfter(last), lt, limit: PAGE_ROWS }) }
  })
  const found = pages.filter(({ rows }) => rows.length > 0)
  await Promise.all(found.map(({ group, rows }) => table.erase(rows, group)))
  for (const { group, rows } of found) after.set(group, (rows.at(-1) as KvPair).key)
  return found.length > 0
}

function tablesOf(groups: ErasedGroups, tenant: TenantId): readonly Table[] {
  const { root, data, offset } = groups
  const name = retainedNameOf(tenant)
  const movable: Table['readAll'] = (read) => data.readAll(read)
  const within =
    (fixed: readonly GroupClient[]): Table['readAll'] =>
    (read) =>
      Promise.all(fixed.map((group) => group.barrier().then(() => read(group))))
  return [
    { readAll: movable, rows: (keys) => keys.rowsOf('session', tenant), erase: (rows) => eraseSessions(groups, rows) },
    {
      readAll: movable,
      rows: (keys) => keys.rowsOf('retainedHead', tenant),
      erase: (rows) =>
        data.submitAll(
          { locator: byTopicOf(name), slices: (part) => slicesOf(part, COMMAND_TOPICS), encode: (part) => eraseRetained(name, part) },
          rows.map(({ key }) => ({ topic: topicOfKey(key, name.length) })),
        ),
    },
    {
      readAll: within(data.initial),
      rows: (keys) => keys.rowsOf('exclusive', tenant),
      erase: (rows, group) =>
        Promise.all(rows.map(({ key, value }) => group.submit(releaseExclusive([filterOfExclusive(key)], decodeExclusiveOwner(value))))),
    },
    {
      readAll: within(data.initial),
      rows: (keys) => keys.delayedHeads(tenant),
      erase: (rows, group) => group.submit(inTenant(tenant, takeDelayed(rows.map(({ key }) => delayedKeyOf(key))))),
    },
    {
      readAll: within(data.initial),
      rows: (keys) => rangeOf(keys.delayedCounter(tenant)),
      erase: (_rows, group) => group.submit(eraseDelayedCounter(tenant)),
    },
    { readAll: within([root, ...offset.initial]), rows: (keys) => rangeOf(keys.kvPair(keyPrefixOf(tenant))), erase: erasePairs },
  ]
}

/** Ending a session deletes its subscriptions and will messages. */
async function eraseSessions({ data, offset }: ErasedGroups, rows: readonly KvPair[]): Promise<void> {
  const sessions = rows.map(({ key, value }) => sessionOf(sessionKeyOf(key), decodeSession(value)))
  const forgetReceipts = async (group: GroupClient, ordinal: number): Promise<void> => {
    const publishers = sessions.map(({ uid }) => uid).filter((uid) => uid % data.initial.length === ordinal)
    if (publishers.length > 0) await group.submit(forgetDelayed(publishers))
  }
  await Promise.all([offset.submitAll(FORGET_CURSORS, sessions), ...data.initial.map(forgetReceipts)])
  await Promise.all(sessions.map((session) => data.submit(BY_SESSION, session, endSession(session, session.uid, session.epoch))))
}

async function erasePairs(rows: readonly KvPair[], group: GroupClient): Promise<void> {
  const success: KvAction[] = []
  let bytes = 0
  for (const [at, { key, value }] of rows.entries()) {
    success.push({ kind: 'delete', key: keyOfPair(key) })
    bytes += key.length + value.length
    if (bytes < TRANSACTION_BYTES && success.length < KV_LIMITS.transactionPartsMax && at + 1 < rows.length) continue
    await group.submit(transactKv({ compares: [], success: success.splice(0), failure: [] }))
    bytes = 0
  }
}
