// SPDX-License-Identifier: Apache-2.0
// Sessions that are stored only if they last, or if a command needs them.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { Session } from '#contract/record/session'
import { client, createMetaNode, type MetaNode, NOW_MS, opening, subscription, will } from '../meta-node.ts'

const ANN = { userName: 'ann', source: 'users' } as const

async function start(): Promise<MetaNode> {
  const node = await createMetaNode()
  await node.service.registerNode(1, NOW_MS)
  return node
}

async function open(service: MetaNode['service'], clientId: string, changes = {}): Promise<Session> {
  const request = opening(clientId, { cleanStart: true, expirySeconds: 0, isFirst: true, ...changes })
  const opened = await service.defaultTenant.openOwnSession(request, { user: ANN, insteadOf: undefined })
  assert.ok('session' in opened)
  return opened.session
}

const close = ({ service }: MetaNode, session: Session) => service.defaultTenant.closeSession({ ...session, nowMs: NOW_MS, keepWill: true })
const entriesOf = ({ data }: MetaNode): number => data[0]?.entries.length ?? 0
/** What a restarted node would find. */
const storedOf = (node: MetaNode, clientId: string) => node.another(() => true).defaultTenant.sessionRecord(client(clientId))

describe('deferred sessions', () => {
  it('share one commit per block, and have uids that no other session gets', async () => {
    const node = await start()
    const before = entriesOf(node)
    const uids = new Set<number>()
    for (let visit = 0; visit < 1500; visit++) {
      const session = await open(node.service, 'visitor')
      assert.deepEqual(await node.service.defaultTenant.sessionRecord(session), session)
      assert.deepEqual(await close(node, session), { kind: 'done' })
      uids.add(session.uid)
    }
    assert.deepEqual(
      [entriesOf(node) - before, uids.size, await node.service.defaultTenant.sessionRecord(client('visitor'))],
      [2, 1500, undefined],
    )
    assert.ok((await node.another(() => true).defaultTenant.openSession(opening('later'))).session.uid > Math.max(...uids))
  })

  it('are stored by a command, a listing or the timer, and then end like any other', async () => {
    const node = await start()
    const triggers = {
      command: async (session: Session) =>
        assert.deepEqual(await node.service.defaultTenant.subscribe(session, session.epoch, [subscription('a')]), { kind: 'done' }),
      listing: async (session: Session) => assert.deepEqual(await node.service.defaultTenant.sessions(undefined, 10), [session]),
      timer: async () => node.clock.timers.findLast(({ cancelled }) => !cancelled)?.fire(),
    }
    for (const [name, trigger] of Object.entries(triggers)) {
      const session = await open(node.service, name)
      assert.equal(await storedOf(node, name), undefined)
      await trigger(session)
      await node.idle()
      assert.deepEqual([await storedOf(node, name), session.user], [session, ANN])
      await close(node, session)
      assert.equal(await storedOf(node, name), undefined)
    }
  })

  it('leave no row when they end while they are being stored', async () => {
    const node = await start()
    const session = await open(node.service, 'racing')
    await Promise.all([node.service.defaultTenant.sessions(undefined, 10), close(node, session)])
    assert.deepEqual([await storedOf(node, 'racing'), await node.service.defaultTenant.sessionRecord(session)], [undefined, undefined])
  })

  it('do not block a listing while writes are paused', async () => {
    const node = await start()
    const stored = await open(node.service, 'stored', { expirySeconds: 1 })
    await open(node.service, 'deferred')
    for (const group of node.data) group.propose = () => {}
    let listed: readonly Session[] | undefined
    void node.service.defaultTenant.sessions(undefined, 10).then((sessions) => {
      listed = sessions
    })
    for (const timer of node.clock.timers.filter(({ cancelled }) => !cancelled)) timer.fire()
    await node.idle()
    assert.deepEqual(listed, [stored])
  })

  it('are taken over by another open, which fences them', async () => {
    const node = await start()
    const first = await open(node.service, 'twice')
    const second = await open(node.service, 'twice')
    assert.deepEqual([await close(node, first), await storedOf(node, 'twice')], [{ kind: 'fenced' }, second])
  })

  it('exclude those that must survive a crash or may have a predecessor', async () => {
    const node = await start()
    for (const [at, changes] of [{ will: will('w') }, { expirySeconds: 1 }, { isFirst: false }].entries())
      assert.deepEqual(await open(node.service, `stored-${at}`, changes), await storedOf(node, `stored-${at}`))
  })
})
