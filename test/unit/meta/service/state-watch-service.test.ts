// SPDX-License-Identifier: Apache-2.0
// What the nodes of a cluster are told of sessions that other brokers open, close and end.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { StateListener } from '#contract/client/cluster/state-watch'
import type { Session, SessionKey } from '#contract/record/session'
import { A, B, client, createMetaNode, NOW_MS, opening, will } from '../meta-node.ts'

/** Keeps what it is told, as a broker does. */
class Mirror implements StateListener<SessionKey, Session> {
  readonly sessions = new Map<string, Session>()
  completed = 0
  readonly #groupOf: (key: SessionKey) => number

  constructor(groupOf: (key: SessionKey) => number) {
    this.#groupOf = groupOf
  }

  changed({ clientId }: SessionKey, session: Session | undefined): void {
    if (session === undefined) this.sessions.delete(clientId)
    else this.sessions.set(clientId, session)
  }

  complete(group: number, exists: (key: SessionKey) => boolean): void {
    this.completed++
    for (const [clientId, session] of this.sessions)
      if (this.#groupOf(session) === group && !exists(session)) this.sessions.delete(clientId)
  }
}

const away = (session: Session) => ({ ...session, nowMs: NOW_MS + 5, keepWill: true })

it('tells of what there is, and then of every change, whoever makes it', async () => {
  const node = await createMetaNode({ dataGroups: 3 })
  const opened = await Promise.all(['a', 'b', 'c', 'd'].map((id) => node.service.openSession(opening(id, { will: will(id, 9) }))))
  const other = node.another(() => false)
  const mirror = new Mirror((key) => other.sessionWatch.groupOf(key))
  await other.sessionWatch.watch(mirror)
  assert.deepEqual([...mirror.sessions.keys()].sort(), ['a', 'b', 'c', 'd'])
  assert.deepEqual(mirror.sessions.get('b'), opened[1]?.session)
  const [a, b] = opened as [(typeof opened)[0], (typeof opened)[0]]
  await node.service.closeSession(away(a.session))
  await node.service.endSession(client('b'), b.session.uid, b.session.epoch)
  await node.service.openSession(opening('e', { owner: B }))
  assert.deepEqual([...mirror.sessions.keys()].sort(), ['a', 'c', 'd', 'e'])
  assert.deepEqual(mirror.sessions.get('a'), { ...a.session, owner: undefined, disconnectedAtMs: NOW_MS + 5 })
})

it('a change that comes while the sessions are read is not undone by what the reading finds', async () => {
  const node = await createMetaNode()
  const sessions = await Promise.all(Array.from({ length: 1200 }, (_, at) => node.service.openSession(opening(`client-${at}`))))
  const mirror = new Mirror(() => 0)
  const following = node.another(() => true).sessionWatch.watch(mirror)
  await Promise.all(sessions.slice(600).map(({ session }) => node.service.endSession(session, session.uid, session.epoch)))
  await following
  assert.equal(mirror.sessions.size, 600)
})

it('when a snapshot has replaced the state of a group, its sessions are told anew and those that are gone are found out', async () => {
  const node = await createMetaNode({ dataGroups: 2 })
  for (const id of ['a', 'b', 'c', 'd', 'e', 'f']) await node.service.openSession(opening(id, { owner: A }))
  const { sessionWatch } = node.another(() => true)
  const mirror = new Mirror((key) => sessionWatch.groupOf(key))
  await sessionWatch.watch(mirror)
  const [signal] = node.dataSignals
  const lost = ['a', 'b', 'c', 'd', 'e', 'f'].filter((id) => sessionWatch.groupOf(client(id)) === 0)
  assert.ok(lost.length > 0 && lost.length < 6)
  signal?.beginReplacement()
  const table = await node.kv.scan({ gte: Buffer.from([0x6d, 0, 0, 0, 200, 4]), lt: Buffer.from([0x6d, 0, 0, 0, 200, 5]), limit: 100 })
  assert.equal(table.length, lost.length)
  await node.kv.write(
    table.slice(1).map(({ key }) => ({ key, value: undefined })),
    { sync: false },
  )
  signal?.endReplacement()
  await node.idle()
  assert.equal(mirror.sessions.size, 6 - lost.length + 1)
  assert.equal(mirror.completed, 1)
  sessionWatch.replay()
  await node.idle()
  assert.equal(mirror.sessions.size, 6 - lost.length + 1)
})
