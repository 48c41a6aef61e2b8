// SPDX-License-Identifier: Apache-2.0
// Recovery of stored shared subscriptions after a restart.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { StoredSession } from '#contract/client/meta-client'
import { type Cursor, type InFlight, type Session, type SessionKey, SHARE_TENANT } from '#contract/record/session'
import { heldByMembers, progressOf, readStoredShares, unheld } from '../../../../src/messaging/share/stored-shares.ts'

const entry = (position: number, share?: number, qos: 1 | 2 = 1): InFlight => ({
  position,
  packetId: position + 1,
  order: 0,
  qos,
  released: false,
  ...(share === undefined ? {} : { share }),
})
const cursor = (log: number, next: number, ...inFlight: readonly InFlight[]): Cursor => ({ log, next, seen: next, inFlight })
const session = (tenant: string, clientId: string, uid: number): Session => ({
  tenant,
  clientId,
  uid,
  epoch: 1,
  owner: undefined,
  expirySeconds: 60,
  disconnectedAtMs: 0,
  will: undefined,
})
const member = (uid: number, ...cursors: readonly Cursor[]) => ({ uid, epoch: 1, owner: undefined, clientId: `m${uid}`, qos: 2, cursors })
const subscription = (filter: string, qos: number) => ({ filter, qos, noLocal: false, retainAsPublished: false, identifier: 0, since: [] })

test('groups are loaded page by page from both group records and member sessions', async () => {
  const records = [session(SHARE_TENANT, '$share/a/t', 10), session(SHARE_TENANT, '$share/b/t', 11), session('default', 'client', 1)]
  const members: readonly StoredSession[] = [
    { session: session('default', 'm1', 1), subscriptions: [subscription('$share/a/t', 1)], cursors: [] },
    { session: session('default', 'm2', 2), subscriptions: [subscription('$share/a/t', 2), subscription('$share/c/t', 0)], cursors: [] },
  ]
  /** Returns one entry per page. */
  const pageAfter = <T>(all: readonly T[], keyOf: (item: T) => SessionKey, after: SessionKey | undefined): readonly T[] => {
    const text = ({ tenant, clientId }: SessionKey): string => `${tenant}\0${clientId}`
    return all.filter((item) => after === undefined || text(keyOf(item)) > text(after)).slice(0, 1)
  }
  const stored = await readStoredShares({
    sessions: async (after) => pageAfter(records, (record) => record, after),
    sharedMembers: async (after) => pageAfter(members, (member) => member.session, after),
  })
  assert.deepEqual(
    stored.map(({ shared, record, members: of }) => [shared.name, record?.uid, of.map(({ clientId, qos }) => [clientId, qos])]),
    [
      [
        '$share/a/t',
        10,
        [
          ['m1', 1],
          ['m2', 2],
        ],
      ],
      ['$share/b/t', 11, []],
      ['$share/c/t', undefined, [['m2', 0]]],
    ],
  )
})

test('a member recovers its in-flight messages of the group in every log', () => {
  const members = [member(1, cursor(0, 9, entry(3, 10), entry(4), entry(5, 11)), cursor(2, 4, entry(1, 10, 2)))]
  assert.deepEqual(heldByMembers(members, 10, []).get(1), [
    { log: 0, position: 3, qos: 1 },
    { log: 2, position: 1, qos: 2 },
  ])
})

test('a message that several sessions list has one holder, which is the one that has it at QoS 2 or on a live node', () => {
  const members = [
    member(1, cursor(0, 9, entry(1, 10), entry(2, 10), entry(3, 10))),
    member(2, cursor(0, 9, entry(1, 10, 2), entry(2, 10)), cursor(1, 9, entry(3, 10))),
  ]
  const held = heldByMembers(members, 10, [{ log: 0, position: 3, qos: 1 }])
  assert.deepEqual(held.get(1), [{ log: 0, position: 2, qos: 1 }])
  assert.deepEqual(held.get(2), [
    { log: 0, position: 1, qos: 2 },
    { log: 1, position: 3, qos: 1 },
  ])
})

test('Q17 a dispatched message that no member has in flight is unassigned', () => {
  const held = [
    { log: 0, position: 2, qos: 1 as const },
    { log: 0, position: 7, qos: 2 as const },
    { log: 1, position: 4, qos: 2 as const },
  ]
  const progress = progressOf([cursor(0, 10, entry(4), entry(7))], 't', [])
  assert.deepEqual(progress, [{ log: 0, next: 10, open: [4, 7] }])
  assert.deepEqual(unheld(progress, held), [{ log: 0, position: 4, qos: 1 }])
})

test("a log missing from a group's record is newer than the group, and is read from the start", () => {
  const logs = [
    { id: 0, storage: 'rocksdb', model: 'shared' },
    { id: 4, storage: 'rocksdb', model: 'independent', topic: 'a/known' },
    { id: 5, storage: 'segment', model: 'independent', topic: 'a/later' },
    { id: 6, storage: 'rocksdb', model: 'independent', topic: 'b/other' },
    { id: 7, storage: 'memory', model: 'independent', topic: 'a/fleeting' },
  ] as const
  const progress = progressOf([cursor(0, 10), cursor(4, 3)], 'a/+', logs)
  assert.deepEqual(progress, [
    { log: 0, next: 10, open: [] },
    { log: 4, next: 3, open: [] },
    { log: 5, next: 0, open: [] },
  ])
  assert.deepEqual(progressOf([], 'a/+', logs), [], 'a record that was never saved had no member yet')
})

test('an initial stripe without a cursor is read from the start if the topic may have moved there', () => {
  const logs = [0, 1, 2].map((id) => ({ id, storage: 'segment', model: 'shared' }) as const)
  assert.deepEqual(progressOf([cursor(0, 10)], 'spBv1.0/g/NCMD/n', logs, [0, 2]), [
    { log: 0, next: 10, open: [] },
    { log: 2, next: 0, open: [] },
  ])
})
