// SPDX-License-Identifier: Apache-2.0
// Finding the members of shared subscriptions at startup.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { StoredSession } from '#contract/client/meta-client'
import { SHARE_TENANT } from '#contract/record/session'
import { createMetaNode, cursor, NOW_MS, opening, subscription } from '../meta-node.ts'

test('sessions with a shared subscription are found, in pages, with those subscriptions and their cursors', async () => {
  const { service } = await createMetaNode({ dataGroups: 3, offsetGroups: 2 })
  for (let at = 0; at < 25; at++) {
    const { session } = await service.defaultTenant.openSession(opening(`c${String(at).padStart(2, '0')}`))
    const filters = at % 3 === 0 ? ['$share/g/t', 'own/t', '$share/h/#'] : ['own/t', '$shared/g/t']
    await service.defaultTenant.subscribe(session, session.epoch, filters.map(subscription))
    await service.defaultTenant.saveCursors([{ uid: session.uid, epoch: session.epoch, cursors: [cursor(1, at)] }])
  }
  const found: StoredSession[] = []
  for (
    let page = await service.defaultTenant.sharedMembers(undefined, 4);
    page.length > 0;
    page = await service.defaultTenant.sharedMembers(page.at(-1)?.session, 4)
  ) {
    assert.ok(page.length <= 4)
    found.push(...page)
  }
  assert.deepEqual(
    found.map(({ session }) => session.clientId),
    ['c00', 'c03', 'c06', 'c09', 'c12', 'c15', 'c18', 'c21', 'c24'],
  )
  for (const { session, subscriptions, cursors } of found) {
    assert.deepEqual(
      subscriptions.map(({ filter }) => filter),
      ['$share/g/t', '$share/h/#'],
    )
    assert.deepEqual(cursors, [cursor(1, Number(session.clientId.slice(1)))])
  }
})

test('a session that has ended is not a member any more', async () => {
  const { service } = await createMetaNode()
  const { session } = await service.defaultTenant.openSession(opening('gone'))
  await service.defaultTenant.subscribe(session, session.epoch, [subscription('$share/g/t')])
  await service.defaultTenant.endSession(session, session.uid, session.epoch)
  assert.deepEqual(await service.defaultTenant.sharedMembers(undefined, 10), [])
})

test('a group is kept like a session, apart from those of clients', async () => {
  const { service } = await createMetaNode()
  const opened = await service.defaultTenant.openSession({ ...opening('$share/g/t'), tenant: SHARE_TENANT })
  const inFlight = [{ position: 3, packetId: 0, order: 0, qos: 1 as const, released: false }]
  await service.defaultTenant.saveCursors([
    { uid: opened.session.uid, epoch: opened.session.epoch, cursors: [{ log: 0, next: 9, seen: 9, inFlight }] },
  ])
  assert.equal((await service.defaultTenant.openSession(opening('$share/g/t'))).present, false)
  const again = await service.defaultTenant.openSession({ ...opening('$share/g/t'), tenant: SHARE_TENANT })
  assert.deepEqual([again.present, again.session.uid, again.cursors[0]?.inFlight], [true, opened.session.uid, inFlight])
})

const SHARED = '$share/g/t'
const CLOSING = { nowMs: NOW_MS, expirySeconds: 60, keepWill: false }

test('a parked member is counted and fenced, and is listed again once its session is reopened', async () => {
  const { service } = await createMetaNode()
  const { session } = await service.defaultTenant.openSession(opening('c'))
  const subscriptions = [subscription(SHARED), subscription('$share/h/t')]
  const listed = async () => (await service.defaultTenant.sharedMembers(undefined, 10)).flatMap((member) => member.subscriptions)
  await service.defaultTenant.subscribe(session, session.epoch, subscriptions)
  assert.equal(await service.defaultTenant.parkSharedMember(session, session.uid, [SHARED]), 'retry')
  await service.defaultTenant.closeSession({ ...session, ...CLOSING })
  assert.equal(await service.defaultTenant.parkSharedMember(session, session.uid + 1, [SHARED]), 'refused')
  assert.equal(await service.defaultTenant.parkSharedMember(session, session.uid, [SHARED]), 'parked')
  assert.deepEqual(await listed(), subscriptions.slice(1))
  assert.deepEqual(await service.defaultTenant.sharedMemberCounts([SHARED]), [{ total: 1, acknowledging: 1 }])
  assert.deepEqual(await service.defaultTenant.saveCursors([{ ...session, cursors: [] }]), [session.uid])

  const resumed = await service.defaultTenant.openSession(opening('c'))
  assert.deepEqual([resumed.subscriptions, await listed()], [subscriptions, subscriptions])
  assert.deepEqual(await service.defaultTenant.saveCursors([{ ...resumed.session, cursors: [] }]), [])
})

test('member counts follow every change of a subscription, across data groups and a restart', async () => {
  const first = await createMetaNode({ dataGroups: 3 })
  const join = async (clientId: string) => {
    const { session } = await first.service.defaultTenant.openSession(opening(clientId))
    await first.service.defaultTenant.subscribe(session, session.epoch, [subscription(SHARED), subscription(SHARED, 2)])
    return session
  }
  const [a, b, c, d] = await Promise.all([join('a'), join('b'), join('c'), join('d'), join('e'), join('f')])
  const { service } = await createMetaNode({ dataGroups: 3, kv: first.kv })
  await service.defaultTenant.subscribe(a, a.epoch, [subscription(SHARED, 0)])
  await service.defaultTenant.unsubscribe(b, b.epoch, [SHARED, SHARED, '$share/h/t'])
  await service.defaultTenant.endSession(c, c.uid, c.epoch)
  await service.defaultTenant.closeSession({ ...d, ...CLOSING, expirySeconds: 0 })
  await service.defaultTenant.openSession(opening('e', { cleanStart: true }))
  assert.deepEqual(await service.defaultTenant.sharedMemberCounts([SHARED, '$share/h/t']), [
    { total: 2, acknowledging: 1 },
    { total: 0, acknowledging: 0 },
  ])
})
