// SPDX-License-Identifier: Apache-2.0
// The rows that a split moves to another group. They form units that move together: a session with its subscriptions, a retained
// message, or the cursors of one session.
//
//   row      := table-u8 suffix       a key without its group
//   position := the first row of a unit. A split moves units in the order of their positions.
import { keyAfter, readUint64, uint64Bytes } from '#base/binary/bytes'
import { crc32c } from '#base/binary/crc32c'
import type { SessionKey } from '#contract/record/session'
import { GROUP_PREFIX_BYTES, GroupKeys, placementBytes, TABLE } from './key.ts'

export type SplittableKind = 'data' | 'offset'

/** Before and after every position. */
export const FIRST_POSITION: Buffer = Buffer.alloc(0)
export const END_POSITION: Buffer = Buffer.of(0xff)

/** Maps the name of a unit to the hash that selects its group, and to its position. */
export interface Locator<Name> {
  hash(name: Name): number
  position(name: Name): Buffer
}

const ANY_GROUP = new GroupKeys(0)

export const rowOf = (key: Buffer): Buffer => key.subarray(GROUP_PREFIX_BYTES)

export const BY_SESSION: Locator<SessionKey> = {
  hash: ({ tenant, clientId }) => crc32c(placementBytes(tenant, clientId)),
  position: (key) => rowOf(ANY_GROUP.session(key)),
}

/** Locates the retained messages that are stored under one tenant name. */
export const byTopicOf = (tenant: string): Locator<{ readonly topic: string }> => ({
  hash: ({ topic }) => crc32c(placementBytes(tenant, topic)),
  position: ({ topic }) => rowOf(ANY_GROUP.retainedHead(tenant, topic)),
})

export const BY_UID: Locator<{ readonly uid: number }> = {
  hash: ({ uid }) => uid,
  position: ({ uid }) => rowOf(ANY_GROUP.cursorHolder(uid)),
}

/** The units of one type. Their names are the suffixes of their first rows, and begin the suffixes of their other rows. */
export interface Section {
  /** The phase of a split that moves these units. */
  readonly phase: string
  /** The table with the first row of each unit. */
  readonly table: number
  /** The table of a unit's collection, and the length of the prefix that all its rows share. */
  readonly items?: { readonly table: number; prefixBytes(row: Buffer): number; nameOf(row: Buffer): Buffer }
  hash(name: Buffer): number
  /** Sorts after all suffixes of this unit, and not after those of any later unit. */
  after(name: Buffer): Buffer
}

const UID_ROW_BYTES = 9
const filterStartOf = (row: Buffer): number => row.indexOf(0, row.indexOf(0, 1) + 1) + 1

const SESSIONS: Section = {
  phase: 'moving sessions',
  table: TABLE.session,
  items: { table: TABLE.subscription, prefixBytes: filterStartOf, nameOf: (row) => row.subarray(1, filterStartOf(row) - 1) },
  hash: (name) => crc32c(name),
  after: (name) => Buffer.concat([name, Buffer.of(1)]),
}

/** A body moves with its head, and the entry in the expiry index is derived from the head. */
const RETAINED: Section = {
  phase: 'moving retained messages',
  table: TABLE.retainedHead,
  hash: (name) => {
    const end = name.indexOf(0)
    return crc32c(placementBytes(name.toString('utf8', 0, end), name.toString('utf8', end + 1).replaceAll('\0', '/')))
  },
  after: keyAfter,
}

const CURSORS: Section = {
  phase: 'moving cursors',
  table: TABLE.cursorHolder,
  items: { table: TABLE.cursor, prefixBytes: () => UID_ROW_BYTES, nameOf: (row) => row.subarray(1, UID_ROW_BYTES) },
  hash: (name) => readUint64(name, 0),
  after: (name) => uint64Bytes(readUint64(name, 0) + 1),
}

/** In the order of their positions. */
export const SECTIONS: Readonly<Record<SplittableKind, readonly Section[]>> = { data: [SESSIONS, RETAINED], offset: [CURSORS] }

/** The section in which a split continues from a position. */
export const sectionAt = (kind: SplittableKind, position: Buffer): Section =>
  SECTIONS[kind].findLast(({ table }) => table <= (position[0] ?? 0)) ?? (SECTIONS[kind][0] as Section)

export const sectionOfRow = (kind: SplittableKind, [table]: Buffer): Section | undefined =>
  SECTIONS[kind].find((section) => section.table === table || (section.items !== undefined && section.items.table === table))

export const unitNameOf = ({ table, items }: Section, row: Buffer): Buffer =>
  row[0] === table || items === undefined ? row.subarray(1) : items.nameOf(row)

export const rowIn = (table: number, suffix: Buffer): Buffer => Buffer.concat([Buffer.of(table), suffix])

export const bodyKeyOf = (keys: GroupKeys, headRow: Buffer): Buffer => keys.ofRow(rowIn(TABLE.retainedBody, headRow.subarray(1)))
