// SPDX-License-Identifier: Apache-2.0
// The data groups' index, as a node without a local replica reads it: timers, counts, rebuilding and notices.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { OpenSessionRequest } from '#contract/client/meta-client'
import type { Session } from '#contract/record/session'
import { IndexKeys } from '../../../../src/meta/codec/index-codec.ts'
import { GroupKeys } from '../../../../src/meta/codec/key.ts'
import { NOTICES_MAX } from '../../../../src/meta/machine/apply/data-index.ts'
import { missedTakeovers } from '../../../../src/protocol/mqtt/presence/missed-takeovers.ts'
import { SessionRegistry } from '../../../../src/protocol/mqtt/presence/session-registry.ts'
import { ManualClock } from '../../raft/log/manual-clock.ts'
import { A, B, createMetaNode, type MetaNode, NOW_MS, opening, subscription, will } from '../meta-node.ts'

async function clientOf(node: MetaNode) {
  const clock = new ManualClock()
  const meta = node.another(() => true, clock, { seesWrites: false })
  await meta.defaultTenant.duties.start()
  const poll = async (): Promise<void> => {
    clock.advance(500)
    await node.idle()
  }
  return { meta, duties: meta.defaultTenant.duties, poll }
}

const open = async ({ service }: MetaNode, clientId: string, changes: Partial<OpenSessionRequest> = {}): Promise<Session> =>
  (await service.defaultTenant.openSession(opening(clientId, changes))).session

const close = ({ service }: MetaNode, session: Session) => service.defaultTenant.closeSession({ ...session, nowMs: NOW_MS, keepWill: true })

async function idsIn(pages: AsyncIterable<readonly { readonly clientId: string }[]>): Promise<readonly string[]> {
  const ids: string[] = []
  for await (const page of pages) ids.push(...page.map(({ clientId }) => clientId))
  return ids
}

test('timers of several groups come in due order across pages, and a reconnect cancels one', async () => {
  const node = await createMetaNode({ dataGroups: 3 })
  const { duties, poll } = await clientOf(node)
  const ids = Array.from({ length: 400 }, (_, at) => `c${at}`)
  await Promise.all(ids.map(async (id, at) => close(node, await open(node, id, { expirySeconds: at + 1 }))))
  await open(node, 'c0', { owner: B })
  await poll()
  assert.deepEqual(await idsIn(duties.sessionTimers.due(NOW_MS + 300_000)), ids.slice(1, 300))
  assert.equal(await duties.sessionTimers.nextAfter(NOW_MS + 300_000), NOW_MS + 301_000)
  assert.deepEqual([duties.offlineCount(), duties.owners(), await idsIn(duties.sessionsOf(B))], [399, [B], ['c0']])
})

test('a waiter for rows is woken once, by the first row of its own table', async () => {
  const node = await createMetaNode({ dataGroups: 3 })
  const { duties, poll } = await clientOf(node)
  const woken: string[] = []
  for (const table of ['timers', 'owners', 'delayed'] as const) duties.rowsOf(table).onceFilled(() => woken.push(table))
  const session = await open(node, 'c', { expirySeconds: 60 })
  await poll()
  assert.deepEqual(woken, ['owners'])
  await close(node, session)
  await poll()
  assert.deepEqual([woken, duties.rowsOf('owners').isEmpty(), duties.rowsOf('timers').isEmpty()], [['owners', 'timers'], true, false])
})

for (const state of ['missing', 'outdated'])
  test(`an index that is ${state}, as after running an earlier release, is rebuilt at start-up`, async () => {
    const node = await createMetaNode()
    const { kv } = node
    const { derived } = new IndexKeys(new GroupKeys(200))
    const member = await open(node, 'member', { will: will('w', 5) })
    const outdated = await kv.scan(derived)
    await node.service.defaultTenant.subscribe(member, member.epoch, [subscription('$share/g/t'), subscription('t')])
    await close(node, member)
    await open(node, 'connected', { owner: B })
    await node.service.defaultTenant.delayed.put({ ...will('later'), publisher: member.uid, clientId: 'member' }, NOW_MS, undefined, 0)
    const expected = kv.dumpState()
    const deletions = (await kv.scan(derived)).map(({ key }) => ({ key, value: undefined }))
    await kv.write([...deletions, ...(state === 'outdated' ? outdated : [])], { sync: false })

    const { meta, duties } = await clientOf(await createMetaNode({ kv }))
    assert.deepEqual(kv.dumpState(), expected)
    assert.deepEqual([duties.offlineCount(), meta.defaultTenant.delayed.count(), duties.owners()], [1, 1, [B]])
    assert.equal(await duties.sessionTimers.nextAfter(NOW_MS), NOW_MS + 5_000)
  })

test('a node counts its own delayed messages before it has polled, so the limit holds in a burst', async () => {
  const { meta, poll } = await clientOf(await createMetaNode({ dataGroups: 2 }))
  for (const publisher of [1, 2, 3]) await meta.defaultTenant.delayed.put({ ...will('t'), publisher, clientId: 'c' }, NOW_MS, undefined, 0)
  assert.equal(meta.defaultTenant.delayed.count(), 3)
  await poll()
  assert.equal(meta.defaultTenant.delayed.count(), 3)
})

for (const laterTakeovers of [0, NOTICES_MAX + 1])
  test(`Q9 a broker closes displaced connections even without a takeover request, with ${laterTakeovers} later takeovers`, async () => {
    const node = await createMetaNode()
    const { meta, duties, poll } = await clientOf(node)
    const registry = new SessionRegistry()
    duties.follow('takeover', A.node, missedTakeovers(registry, meta.defaultTenant))
    const yielded: string[] = []
    for (const id of ['kept', 'taken', 'taken and ended']) {
      const { epoch } = await open(node, id)
      const yieldToPeer = async (): Promise<void> => void yielded.push(id)
      await registry.enter(id, {}, async () => ({
        epoch,
        yieldToPeer,
        takenOver: yieldToPeer,
        abandon: yieldToPeer,
        reportRetentionHolds: () => true,
      }))
    }
    await open(node, 'taken', { owner: B })
    await close(node, await open(node, 'taken and ended', { owner: B, expirySeconds: 0 }))
    await Promise.all(Array.from({ length: laterTakeovers }, () => open(node, 'flapping', { owner: B, expirySeconds: 0 })))
    await poll()
    assert.deepEqual(yielded, ['taken', 'taken and ended'])
    const stored = await node.kv.scan({ ...new IndexKeys(new GroupKeys(200)).twins('takeover')[0], limit: 2 * NOTICES_MAX })
    assert.equal(stored.length, laterTakeovers === 0 ? 2 : NOTICES_MAX)
  })
