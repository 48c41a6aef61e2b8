// SPDX-License-Identifier: Apache-2.0
// Sessions: takeover, fencing, expiry, wills and cursors, as brokers see them.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { must } from '#base/assert'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { pendingWillsOf } from '#contract/record/pending-wills'
import { EXPIRY_NEVER, type Session } from '#contract/record/session'
import type { FakeGroup } from '../fake-group.ts'
import { A, B, client, createMetaNode, cursor, NOW_MS, opening, subscription, will } from '../meta-node.ts'

const FENCED = { kind: 'fenced' }
const DONE = { kind: 'done' }

it('an open changes nothing if the session is no longer in the epoch that its broker has seen', async () => {
  const meta = (await createMetaNode()).service.defaultTenant
  const open = async (fields: Parameters<typeof opening>[1]) => {
    const opened = await meta.openOwnSession(opening('c', fields), { user: undefined, insteadOf: undefined })
    assert.ok('session' in opened)
    return opened.session
  }
  const first = await open({ seenEpoch: 0 })
  const moved = await open({ owner: B, seenEpoch: first.epoch, queuesWills: true })
  for (const seenEpoch of [0, first.epoch]) await assert.rejects(open({ cleanStart: true, seenEpoch }), { code: ERROR_CODES.conflict })
  assert.deepEqual(await meta.sessionRecord(client('c')), moved)
})

describe('opening a memory session', () => {
  const ANONYMOUS = { user: undefined, insteadOf: undefined }
  const CONFLICT = { code: ERROR_CODES.conflict }

  async function heldByA() {
    const { service } = await createMetaNode()
    const open = async (fields: Parameters<typeof opening>[1]) => {
      const opened = await service.defaultTenant.openOwnSession(opening('c', fields), ANONYMOUS)
      assert.ok('session' in opened)
      return opened
    }
    const { session } = await open({ will: will('w', 0), memory: { holds: true, previousEpoch: 0 } })
    return { service, open, epoch: session.epoch }
  }

  it('stores the new holder together with a pending will message', async () => {
    const { service, open, epoch } = await heldByA()
    await open({ owner: B, memory: { holds: true, previousEpoch: epoch } })
    const stored = await service.defaultTenant.sessionRecord(client('c'))
    assert.deepEqual([stored?.holder, stored?.pendingWill?.will], [B, will('w', 0)])
  })

  it('changes nothing for a broker that has no state, or an outdated one', async () => {
    const { service, open, epoch } = await heldByA()
    const { session } = await open({ memory: { holds: true, previousEpoch: epoch } })
    await assert.rejects(open({ owner: B }), CONFLICT)
    for (const cleanStart of [false, true])
      await assert.rejects(open({ owner: B, cleanStart, memory: { holds: true, previousEpoch: epoch } }), CONFLICT)
    assert.deepEqual(await service.defaultTenant.sessionRecord(client('c')), session)
  })

  it('needs no state for a clean start', async () => {
    const { open } = await heldByA()
    const { present, session } = await open({ owner: B, cleanStart: true })
    assert.deepEqual([present, session.holder], [false, undefined])
  })
})

describe('opening a session', () => {
  it('creates a session if none exists', async () => {
    const { service } = await createMetaNode()
    const opened = await service.defaultTenant.openSession(opening('c', { will: will('w', 30) }))
    assert.equal(opened.present, false)
    assert.equal(opened.previous, undefined)
    assert.deepEqual(opened.subscriptions, [])
    assert.deepEqual(opened.cursors, [])
    assert.deepEqual(opened.session, {
      tenant: 'default',
      clientId: 'c',
      uid: 1,
      epoch: 1,
      owner: A,
      expirySeconds: EXPIRY_NEVER,
      disconnectedAtMs: 0,
      will: will('w', 30),
    })
  })

  it('resumes an existing session with the same uid and a higher epoch', async () => {
    const { service } = await createMetaNode()
    const { session } = await service.defaultTenant.openSession(opening('c'))
    await service.defaultTenant.subscribe(client('c'), session.epoch, [subscription('b/#'), subscription('a')])
    await service.defaultTenant.saveCursors([{ uid: session.uid, epoch: session.epoch, cursors: [cursor(2, 50), cursor(1, 40)] }])
    const again = await service.defaultTenant.openSession(opening('c', { owner: B }))
    assert.equal(again.present, true)
    assert.equal(again.session.uid, session.uid)
    assert.ok(again.session.epoch > session.epoch)
    assert.deepEqual(again.session.owner, B)
    assert.deepEqual(again.previous?.owner, A)
    assert.deepEqual(again.subscriptions, [subscription('a'), subscription('b/#')])
    assert.deepEqual(again.cursors, [cursor(1, 40), cursor(2, 50)])
  })

  it('looks up the outcome when the reply is lost', async () => {
    const { service, data } = await createMetaNode({ dataGroups: 3 })
    const { session } = await service.defaultTenant.openSession(opening('c'))
    await service.defaultTenant.subscribe(client('c'), session.epoch, [subscription('a')])
    await service.defaultTenant.closeSession({
      ...client('c'),
      epoch: session.epoch,
      nowMs: NOW_MS,
      expirySeconds: EXPIRY_NEVER,
      keepWill: false,
    })
    const unknown = new PlatformError(ERROR_CODES.outcomeUnknown, 'no answer came in time')
    for (const group of data) group.answer = unknown
    const again = await service.defaultTenant.openSession(opening('c'))
    assert.deepEqual([again.present, again.session.uid, again.subscriptions], [true, session.uid, [subscription('a')]])
    for (const group of data) group.answer = unknown
    const recreated = await service.defaultTenant.openSession(opening('c', { cleanStart: true }))
    assert.deepEqual([recreated.present, recreated.subscriptions], [false, []])
    assert.notEqual(recreated.session.uid, session.uid)
    for (const group of data) {
      group.answer = undefined
      group.refusal = unknown
    }
    await assert.rejects(service.defaultTenant.openSession(opening('other')), { code: ERROR_CODES.outcomeUnknown })
  })

  it('is tried again when it was lost with a leader, also for a client that was at another node before', async () => {
    const { service, data, another } = await createMetaNode()
    const { session } = await another(() => true).defaultTenant.openSession(opening('c'))
    const [group] = data as [FakeGroup]
    const propose = group.propose.bind(group)
    group.propose = (_, waiter) => {
      group.propose = propose
      waiter.failed(new PlatformError(ERROR_CODES.outcomeUnknown, 'no answer came in time'))
    }
    const again = await service.defaultTenant.openSession(opening('c', { owner: B }))
    assert.deepEqual([again.present, again.session.uid, again.previous?.owner], [true, session.uid, A])
  })

  it('survives a failover during its cursor claim, a subscribe and an unsubscribe', async () => {
    const { service, data, offset } = await createMetaNode()
    const loseNextCommand = (groups: readonly FakeGroup[]): void => {
      const [group] = groups as [FakeGroup]
      const propose = group.propose.bind(group)
      group.propose = (_, waiter) => {
        group.propose = propose
        waiter.failed(new PlatformError(ERROR_CODES.outcomeUnknown, 'the leader has failed'))
      }
    }
    await service.defaultTenant.openSession(opening('c'))
    loseNextCommand(offset)
    const { session } = await service.defaultTenant.openSession(opening('c'))
    loseNextCommand(data)
    assert.deepEqual(await service.defaultTenant.subscribe(client('c'), session.epoch, [subscription('a'), subscription('b')]), DONE)
    loseNextCommand(data)
    assert.deepEqual(await service.defaultTenant.unsubscribe(client('c'), session.epoch, ['a']), DONE)
    assert.deepEqual((await service.defaultTenant.findSession(client('c')))?.subscriptions, [subscription('b')])
  })

  for (const retry of ['fenced', 'refused'])
    it(`leaves the outcome of an applied subscribe unknown if its retry is ${retry}`, async () => {
      const { service, data } = await createMetaNode()
      const { session } = await service.defaultTenant.openSession(opening('c'))
      const [group] = data as [FakeGroup]
      const propose = group.propose.bind(group)
      const spoilRetry = async (): Promise<void> => {
        if (retry === 'fenced') await service.defaultTenant.openSession(opening('c', { owner: B }))
        else group.propose = (_, waiter) => waiter.failed(new PlatformError(ERROR_CODES.stopping, 'the node is stopping'))
      }
      group.propose = (bytes, waiter) => {
        group.propose = propose
        const giveUp = (): void => waiter.failed(new PlatformError(ERROR_CODES.outcomeUnknown, 'the leader has failed'))
        propose(bytes, { committed: () => void spoilRetry().then(giveUp), failed: giveUp })
      }
      await assert.rejects(service.defaultTenant.subscribe(client('c'), session.epoch, [subscription('a')]), {
        code: ERROR_CODES.outcomeUnknown,
      })
      assert.deepEqual((await service.defaultTenant.findSession(client('c')))?.subscriptions, [subscription('a')])
    })

  for (const wasDone of [true, false])
    it(`with a will, and no session to be found, is ${wasDone ? 'not tried again when it may have been done and ended' : 'tried again when nothing was opened since'}`, async () => {
      const { service, data } = await createMetaNode()
      const [group] = data as [FakeGroup]
      const propose = group.propose.bind(group)
      const endByOthers = async (): Promise<void> => {
        const { uid, epoch } = must(await service.defaultTenant.findSession(client('c')), 'it was opened').session
        await service.defaultTenant.endSession(client('c'), uid, epoch)
      }
      group.propose = (bytes, waiter) => {
        group.propose = propose
        const giveUp = (): void => waiter.failed(new PlatformError(ERROR_CODES.outcomeUnknown, 'no answer came in time'))
        if (wasDone) propose(bytes, { committed: () => void endByOthers().then(giveUp), failed: giveUp })
        else giveUp()
      }
      const opened = service.defaultTenant.openSession(opening('c', { will: will('w', 0) }))
      await (wasDone ? assert.rejects(opened, { code: ERROR_CODES.outcomeUnknown }) : opened)
      assert.equal((await service.defaultTenant.findSession(client('c'))) === undefined, wasDone)
    })

  it('is not misled by its own first copy that arrives late', async () => {
    const { service, data } = await createMetaNode()
    const [group] = data as [FakeGroup]
    const propose = group.propose.bind(group)
    let first: Buffer | undefined
    // The first copy is on its way while its proposer gives up, and overtakes the second.
    group.propose = (bytes, waiter) => {
      if (first === undefined) {
        first = bytes
        waiter.failed(new PlatformError(ERROR_CODES.outcomeUnknown, 'no answer came in time'))
        return
      }
      group.propose = propose
      propose(first, { committed: () => undefined, failed: () => undefined })
      propose(bytes, waiter)
    }
    const opened = await service.defaultTenant.openSession(opening('c', { will: will('w', 0) }))
    assert.deepEqual([opened.present, opened.previous, opened.session.pendingWill], [false, undefined, undefined])
    const stored = await service.defaultTenant.findSession(client('c'))
    assert.equal(stored?.session.pendingWill, undefined)
    assert.deepEqual(stored?.session.will, will('w', 0))
  })

  it('gives uids that are unique over all data groups', async () => {
    const { service } = await createMetaNode({ dataGroups: 3 })
    const opened = await Promise.all(Array.from({ length: 60 }, (_, at) => service.defaultTenant.openSession(opening(`client-${at}`))))
    const uids = opened.map(({ session }) => session.uid)
    assert.equal(new Set(uids).size, 60)
    assert.ok(Math.min(...uids) >= 1)
  })

  it('keeps clients of different tenants apart', async () => {
    const { service } = await createMetaNode()
    const one = await service.defaultTenant.openSession(opening('c', { tenant: 'one' }))
    const two = await service.defaultTenant.openSession(opening('c', { tenant: 'two' }))
    assert.equal(two.present, false)
    assert.notEqual(two.session.uid, one.session.uid)
  })

  it('refuses a client id with U+0000, which would break the key format', async () => {
    const { service } = await createMetaNode()
    await assert.rejects(
      service.defaultTenant.openSession(opening('a\0b')),
      (error) => error instanceof PlatformError && error.code === ERROR_CODES.invalid,
    )
  })
})

describe('Q9: takeover is one compare-and-set', () => {
  it('fences every later write of the old owner', async () => {
    const { service } = await createMetaNode()
    const old = await service.defaultTenant.openSession(opening('c'))
    const current = await service.defaultTenant.openSession(opening('c', { owner: B, will: will('w') }))
    const { epoch, uid } = old.session
    assert.deepEqual(await service.defaultTenant.subscribe(client('c'), epoch, [subscription('late')]), FENCED)
    assert.deepEqual(await service.defaultTenant.unsubscribe(client('c'), epoch, ['x']), FENCED)
    assert.deepEqual(
      await service.defaultTenant.closeSession({ ...client('c'), epoch, nowMs: NOW_MS, expirySeconds: 0, keepWill: false }),
      FENCED,
    )
    assert.deepEqual(await service.defaultTenant.endSession(client('c'), uid, epoch), FENCED)
    assert.equal(await service.defaultTenant.takeWill(client('c'), uid, epoch), undefined)
    assert.deepEqual(await service.defaultTenant.sessions(undefined, 10), [current.session])
    const next = await service.defaultTenant.openSession(opening('c'))
    assert.deepEqual(next.subscriptions, [])
  })

  it('ignores cursors that the old owner saves after the new one has read them', async () => {
    const { service } = await createMetaNode()
    const { session: old } = await service.defaultTenant.openSession(opening('c'))
    await service.defaultTenant.saveCursors([{ uid: old.uid, epoch: old.epoch, cursors: [cursor(1, 10)] }])
    const { session } = await service.defaultTenant.openSession(opening('c', { owner: B }))
    const late = { uid: old.uid, epoch: old.epoch, cursors: [cursor(1, 999), cursor(2, 999)] }
    const other = { uid: old.uid + 1000, epoch: 1, cursors: [cursor(1, 1)] }
    assert.deepEqual(await service.defaultTenant.saveCursors([other, late]), [old.uid], 'the old owner is told so')
    assert.deepEqual((await service.defaultTenant.openSession(opening('c'))).cursors, [cursor(1, 10)])
    await service.defaultTenant.saveCursors([{ uid: session.uid, epoch: session.epoch, cursors: [cursor(1, 999)] }])
    assert.deepEqual((await service.defaultTenant.openSession(opening('c'))).cursors, [cursor(1, 10)], 'nor those of the owner in between')
  })

  it('asks the previous owner to release the session, and sees the cursors that it saves until then', async () => {
    const { service } = await createMetaNode()
    const { session: old } = await service.defaultTenant.openSession(opening('c'))
    const asked: unknown[] = []
    const displace = async (previous: Session, session: Session): Promise<void> => {
      asked.push([previous.epoch, previous.owner, session.owner])
      await service.defaultTenant.saveCursors([{ uid: old.uid, epoch: old.epoch, cursors: [cursor(1, 10)] }])
    }
    const opened = await service.defaultTenant.openSession(opening('c', { owner: B }), displace)
    assert.deepEqual(opened.cursors, [cursor(1, 10)])
    assert.deepEqual(asked, [[old.epoch, A, B]])
    await service.defaultTenant.openSession(opening('c', { owner: { ...B, bootEpoch: B.bootEpoch + 1 } }), displace)
    assert.equal(asked.length, 1, "the node's own previous incarnation is not asked")
  })

  it('gives each of many concurrent openings an epoch of its own, and leaves one owner', async () => {
    const { service } = await createMetaNode()
    const requests = Array.from({ length: 20 }, (_, node) =>
      service.defaultTenant.openSession(opening('c', { owner: { node, bootEpoch: 1 } })),
    )
    const opened = await Promise.all(requests)
    const epochs = opened.map(({ session }) => session.epoch)
    assert.equal(new Set(epochs).size, 20)
    const writes = await Promise.all(
      opened.map(({ session }) => service.defaultTenant.subscribe(client('c'), session.epoch, [subscription('s')])),
    )
    assert.equal(writes.filter(({ kind }) => kind === 'done').length, 1)
    assert.equal(writes.at(-1)?.kind, 'done')
  })

  it('never uses an epoch again, not even after a session has ended without a trace', async () => {
    const { service } = await createMetaNode()
    const { session: first } = await service.defaultTenant.openSession(opening('c'))
    await service.defaultTenant.endSession(client('c'), first.uid, first.epoch)
    const { session: second } = await service.defaultTenant.openSession(opening('c', { owner: B }))
    assert.ok(second.epoch > first.epoch)
    const late = { ...client('c'), epoch: first.epoch, nowMs: NOW_MS, expirySeconds: 0, keepWill: false }
    assert.deepEqual(await service.defaultTenant.closeSession(late), FENCED)
    assert.deepEqual(await service.defaultTenant.sessions(undefined, 10), [second])
  })
})

describe('Q12: the old session ends at takeover', () => {
  for (const [cause, first, second] of [
    ['clean start', {}, { cleanStart: true }],
    ['expiry 0 of the old connection', { expirySeconds: 0 }, {}],
  ] as const) {
    it(`by ${cause}: present is false, the will comes back, subscriptions and cursors are gone`, async () => {
      const node = await createMetaNode()
      const { service } = node
      // Only a persistent session has cursors.
      await service.defaultTenant.openSession(opening('c'))
      const { session: old } = await service.defaultTenant.openSession(opening('c', { ...first, will: will('w', 60) }))
      await service.defaultTenant.subscribe(client('c'), old.epoch, [subscription('a')])
      await service.defaultTenant.saveCursors([{ uid: old.uid, epoch: old.epoch, cursors: [cursor(1, 1)] }])
      const opened = await service.defaultTenant.openSession(opening('c', { ...second, owner: B }))
      assert.equal(opened.present, false)
      assert.deepEqual(opened.previous, old)
      assert.notEqual(opened.session.uid, old.uid)
      assert.ok(opened.session.epoch > old.epoch)
      assert.deepEqual(opened.subscriptions, [])
      await node.idle()
      const again = await service.defaultTenant.openSession(opening('c'))
      assert.deepEqual([again.present, again.subscriptions, again.cursors], [true, [], []])
      await service.defaultTenant.endSession(client('c'), again.session.uid, again.session.epoch)
      await node.idle()
      assert.deepEqual(await keysBesidesCounters(node), [])
    })
  }

  it('has the same result in whichever order close and open arrive', async () => {
    const run = async (closeFirst: boolean): Promise<readonly Session[]> => {
      const { service } = await createMetaNode()
      const { session } = await service.defaultTenant.openSession(opening('c', { expirySeconds: 0, will: will('w') }))
      const close = () =>
        service.defaultTenant.closeSession({ ...client('c'), epoch: session.epoch, nowMs: NOW_MS, expirySeconds: 0, keepWill: true })
      const open = () => service.defaultTenant.openSession(opening('c', { owner: B }))
      const opened = closeFirst ? (await Promise.all([close(), open()]))[1] : (await Promise.all([open(), close()]))[0]
      assert.equal(opened.present, false)
      assert.deepEqual(opened.previous?.will, will('w'), 'the will is due, and only the opener has it')
      assert.equal(await service.defaultTenant.takeWill(client('c'), session.uid, session.epoch), undefined)
      return service.defaultTenant.sessions(undefined, 10)
    }
    assert.deepEqual(await run(true), await run(false))
  })
})

describe('expiry of a session', () => {
  const leave = async (expirySeconds: number, afterMs: number) => {
    const { service } = await createMetaNode()
    const { session } = await service.defaultTenant.openSession(opening('c', { expirySeconds, will: will('w', 60) }))
    await service.defaultTenant.subscribe(client('c'), session.epoch, [subscription('a')])
    const close = { ...client('c'), epoch: session.epoch, nowMs: NOW_MS, expirySeconds, keepWill: true }
    assert.deepEqual(await service.defaultTenant.closeSession(close), DONE)
    const opened = await service.defaultTenant.openSession(opening('c', { nowMs: NOW_MS + afterMs, owner: B }))
    return { session, opened }
  }

  it('has not happened one millisecond before the deadline', async () => {
    const { session, opened } = await leave(10, 9_999)
    assert.equal(opened.present, true)
    assert.equal(opened.session.uid, session.uid)
    assert.deepEqual(opened.subscriptions, [subscription('a')])
    assert.equal(opened.previous?.disconnectedAtMs, NOW_MS)
  })

  it('happens at the deadline: the session counts as absent, and is returned as the previous one', async () => {
    const { session, opened } = await leave(10, 10_000)
    assert.equal(opened.present, false)
    assert.notEqual(opened.session.uid, session.uid)
    assert.deepEqual(opened.subscriptions, [])
    assert.deepEqual(opened.previous?.will, will('w', 60))
  })

  it('never comes with EXPIRY_NEVER', async () => {
    const { opened } = await leave(EXPIRY_NEVER, 1e15)
    assert.equal(opened.present, true)
  })

  it('does not run while the client is connected', async () => {
    const { service } = await createMetaNode()
    await service.defaultTenant.openSession(opening('c', { expirySeconds: 1 }))
    assert.equal((await service.defaultTenant.openSession(opening('c', { nowMs: NOW_MS + 1e9 }))).present, true)
  })

  it("can be changed by the client's DISCONNECT", async () => {
    const { service } = await createMetaNode()
    const { session } = await service.defaultTenant.openSession(opening('c', { expirySeconds: 10 }))
    await service.defaultTenant.closeSession({ ...client('c'), epoch: session.epoch, nowMs: NOW_MS, expirySeconds: 0, keepWill: false })
    assert.deepEqual(await service.defaultTenant.sessions(undefined, 10), [])
  })

  it('a closed and reopened session keeps its state', async () => {
    const { service } = await createMetaNode()
    const { session } = await service.defaultTenant.openSession(opening('c'))
    const close = { ...client('c'), epoch: session.epoch, nowMs: NOW_MS + 5, expirySeconds: 77, keepWill: false }
    await service.defaultTenant.closeSession(close)
    const [closed] = await service.defaultTenant.sessions(undefined, 10)
    assert.deepEqual(closed, { ...session, owner: undefined, disconnectedAtMs: NOW_MS + 5, expirySeconds: 77 })
    assert.deepEqual(await service.defaultTenant.closeSession(close), DONE, 'a repeated close is harmless')
  })
})

describe('Q13: a will message', () => {
  const closeWithWill = async (expirySeconds: number) => {
    const node = await createMetaNode()
    const { service } = node
    const { session } = await service.defaultTenant.openSession(opening('c', { expirySeconds, will: will('w', 5) }))
    await service.defaultTenant.closeSession({ ...client('c'), epoch: session.epoch, nowMs: NOW_MS, expirySeconds, keepWill: true })
    return { node, service, session }
  }

  it('can be claimed only once', async () => {
    const { service, session } = await closeWithWill(60)
    const takes = await Promise.all(
      Array.from({ length: 5 }, () => service.defaultTenant.takeWill(client('c'), session.uid, session.epoch)),
    )
    assert.deepEqual(takes, [will('w', 5), undefined, undefined, undefined, undefined])
    assert.equal((await service.defaultTenant.openSession(opening('c'))).present, true, 'the session stays')
  })

  it('is cancelled by a reconnect, and cannot be claimed later', async () => {
    const { service, session } = await closeWithWill(60)
    const opened = await service.defaultTenant.openSession(opening('c', { will: will('new') }))
    assert.deepEqual(opened.previous?.will, will('w', 5))
    assert.equal(await service.defaultTenant.takeWill(client('c'), session.uid, session.epoch), undefined)
    assert.deepEqual(await service.defaultTenant.takeWill(client('c'), opened.session.uid, opened.session.epoch), will('new'))
  })

  it('is dropped on a normal DISCONNECT', async () => {
    const { service } = await createMetaNode()
    const { session } = await service.defaultTenant.openSession(opening('c', { will: will('w') }))
    await service.defaultTenant.closeSession({ ...client('c'), epoch: session.epoch, nowMs: NOW_MS, expirySeconds: 60, keepWill: false })
    assert.equal(await service.defaultTenant.takeWill(client('c'), session.uid, session.epoch), undefined)
  })

  it('outlives a session with expiry 0 until it is taken, and then nothing is left', async () => {
    const { node, service, session } = await closeWithWill(0)
    const [ended] = await service.defaultTenant.sessions(undefined, 10)
    assert.deepEqual(ended, { ...session, owner: undefined, disconnectedAtMs: NOW_MS })
    assert.deepEqual(
      await service.defaultTenant.subscribe(client('c'), session.epoch, [subscription('a')]),
      FENCED,
      'nobody writes to an ended session',
    )
    assert.deepEqual(await service.defaultTenant.takeWill(client('c'), session.uid, session.epoch), will('w', 5))
    assert.deepEqual(await service.defaultTenant.sessions(undefined, 10), [])
    await node.idle()
    assert.deepEqual(await keysBesidesCounters(node), [])
  })

  it('of an ended session is passed to the next open, which reports no session present', async () => {
    const { service } = await closeWithWill(0)
    const opened = await service.defaultTenant.openSession(opening('c'))
    assert.equal(opened.present, false)
    assert.deepEqual(opened.previous?.will, will('w', 5))
  })

  it('of a displaced connection stays in the new session until claimed, even if that session has ended', async () => {
    const node = await createMetaNode()
    const { service } = node
    const open = async (name: string, expirySeconds: number): Promise<Session> => {
      const opened = await service.defaultTenant.openOwnSession(opening('c', { will: will(name), expirySeconds }), {
        user: undefined,
        insteadOf: undefined,
      })
      assert.ok(!('foreign' in opened))
      return opened.session
    }
    const first = await open('first', 60)
    const pendingWill = { uid: first.uid, epoch: first.epoch, will: will('first') }
    const second = await open('second', 60)
    assert.deepEqual(second.pendingWill, pendingWill)
    const third = await open('third', 0)
    assert.deepEqual(third.pendingWill, pendingWill, 'the second was not accepted before the will was taken')
    await service.defaultTenant.closeSession({ ...client('c'), epoch: third.epoch, nowMs: NOW_MS, expirySeconds: 0, keepWill: false })
    assert.equal(await service.defaultTenant.takeWill(client('c'), second.uid, second.epoch), undefined)
    assert.deepEqual(await service.defaultTenant.takeWill(client('c'), first.uid, first.epoch), will('first'))
    assert.equal(await service.defaultTenant.takeWill(client('c'), first.uid, first.epoch), undefined)
    await node.idle()
    assert.deepEqual(await keysBesidesCounters(node), [])
  })

  it('waits behind other pending ones, unless it repeats the last, and outlives its session', async () => {
    const meta = (await createMetaNode()).service.defaultTenant
    for (const name of ['a', 'b', 'b', 'c', 'unsent']) {
      const memory = name === 'c' && { memory: { holds: true, previousEpoch: 0 } }
      const request = opening('c', { will: will(name), cleanStart: true, queuesWills: true, ...memory })
      await meta.openOwnSession(request, { user: undefined, insteadOf: undefined })
    }
    const session = await meta.sessionRecord(client('c'))
    assert.ok(session !== undefined)
    await meta.closeSession({ ...client('c'), epoch: session.epoch, nowMs: NOW_MS, expirySeconds: 0, keepWill: false })
    const taken = await Promise.all(pendingWillsOf(session).map(({ uid, epoch }) => meta.takeWill(client('c'), uid, epoch)))
    assert.deepEqual([taken, await meta.sessionRecord(client('c'))], [[will('a'), will('b'), will('c')], undefined])
  })

  it('is not given to an older epoch nor to another uid', async () => {
    const { service, session } = await closeWithWill(60)
    assert.equal(await service.defaultTenant.takeWill(client('c'), session.uid, session.epoch - 1), undefined)
    assert.equal(await service.defaultTenant.takeWill(client('c'), session.uid + 1, session.epoch), undefined)
    assert.deepEqual(await service.defaultTenant.takeWill(client('c'), session.uid, session.epoch), will('w', 5))
  })
})

describe('ending a session', () => {
  it('removes the session and all its state', async () => {
    const node = await createMetaNode({ offsetGroups: 2 })
    const { service } = node
    const { session } = await service.defaultTenant.openSession(opening('c', { will: will('w') }))
    await service.defaultTenant.subscribe(client('c'), session.epoch, [subscription('a'), subscription('b')])
    await service.defaultTenant.saveCursors([{ uid: session.uid, epoch: session.epoch, cursors: [cursor(1, 1), cursor(2, 2)] }])
    assert.deepEqual(await service.defaultTenant.endSession(client('c'), session.uid, session.epoch), DONE)
    await node.idle()
    assert.deepEqual(await keysBesidesCounters(node), [])
    assert.deepEqual(await service.defaultTenant.endSession(client('c'), session.uid, session.epoch), DONE, 'ending it again is harmless')
  })

  it('leaves the sessions of other clients alone, client ids with the same prefix included', async () => {
    const { service } = await createMetaNode()
    const opened = await Promise.all(['c', 'c1', 'c-', 'b'].map((name) => service.defaultTenant.openSession(opening(name))))
    for (const { session } of opened) await service.defaultTenant.subscribe(session, session.epoch, [subscription('a')])
    const { session } = opened[0] as (typeof opened)[0]
    await service.defaultTenant.endSession(session, session.uid, session.epoch)
    for (const name of ['c1', 'c-', 'b']) {
      assert.deepEqual((await service.defaultTenant.openSession(opening(name))).subscriptions, [subscription('a')])
    }
  })
})

describe('subscriptions', () => {
  it('are replaced by filter and removed by filter', async () => {
    const { service } = await createMetaNode()
    const { session } = await service.defaultTenant.openSession(opening('c'))
    const key = client('c')
    await service.defaultTenant.subscribe(key, session.epoch, [subscription('a', 0), subscription('b', 0), subscription('ü/+', 2)])
    await service.defaultTenant.subscribe(key, session.epoch, [subscription('a', 2)])
    assert.deepEqual(await service.defaultTenant.unsubscribe(key, session.epoch, ['b', 'never there']), DONE)
    const { subscriptions } = await service.defaultTenant.openSession(opening('c'))
    assert.deepEqual(subscriptions, [subscription('a', 2), subscription('ü/+', 2)])
  })

  it('are all there when there are more than one page of them', async () => {
    const { service } = await createMetaNode()
    const { session } = await service.defaultTenant.openSession(opening('c'))
    const many = Array.from({ length: 1234 }, (_, at) => subscription(`t/${String(at).padStart(5, '0')}`))
    await service.defaultTenant.subscribe(client('c'), session.epoch, many)
    assert.deepEqual((await service.defaultTenant.openSession(opening('c'))).subscriptions, many)
  })

  it('cost a scan only where there are some', async () => {
    const { service, kv } = await createMetaNode()
    const { session } = await service.defaultTenant.openSession(opening('c'))
    const { session: other } = await service.defaultTenant.openSession(opening('other', { expirySeconds: 0 }))
    await service.defaultTenant.closeSession({ ...client('other'), epoch: other.epoch, nowMs: NOW_MS, expirySeconds: 0, keepWill: false })
    await service.defaultTenant.openSession(opening('c', { cleanStart: true }))
    assert.equal(kv.scans, 0)
    const { session: current } = await service.defaultTenant.openSession(opening('c'))
    assert.deepEqual(await service.defaultTenant.subscribe(client('c'), session.epoch, [subscription('a')]), FENCED)
    await service.defaultTenant.openSession(opening('c'))
    assert.equal(kv.scans, 0)
    assert.ok(current.epoch > session.epoch)
  })

  it('are not read when a persistent session is closed', async () => {
    const { service, kv } = await createMetaNode()
    const { session } = await service.defaultTenant.openSession(opening('c'))
    await service.defaultTenant.subscribe(client('c'), session.epoch, [subscription('a')])
    await service.defaultTenant.closeSession({ ...client('c'), epoch: session.epoch, nowMs: NOW_MS, expirySeconds: 60, keepWill: false })
    assert.equal(kv.scans, 0)
    assert.deepEqual((await service.defaultTenant.openSession(opening('c'))).subscriptions, [subscription('a')])
  })

  it('written in the same turn as the takeover are seen by it', async () => {
    const { service } = await createMetaNode()
    const { session } = await service.defaultTenant.openSession(opening('c'))
    const [, opened] = await Promise.all([
      service.defaultTenant.subscribe(client('c'), session.epoch, [subscription('a')]),
      service.defaultTenant.openSession(opening('c', { owner: B })),
    ])
    assert.deepEqual(opened.subscriptions, [subscription('a')])
  })
})

describe('listing sessions', () => {
  it('pages over all data groups in one order', async () => {
    const { service } = await createMetaNode({ dataGroups: 3 })
    const names = Array.from({ length: 57 }, (_, at) => `client-${String(at).padStart(3, '0')}`)
    await Promise.all(names.map((name) => service.defaultTenant.openSession(opening(name))))
    const seen: string[] = []
    let after: Session | undefined
    for (;;) {
      const page = await service.defaultTenant.sessions(after, 10)
      seen.push(...page.map(({ clientId }) => clientId))
      after = page.at(-1)
      if (page.length < 10) break
    }
    assert.deepEqual(seen, names)
  })
})

describe('cursors', () => {
  it('are deleted with their session, and a non-persistent session causes no write to their group', async () => {
    const node = await createMetaNode()
    const { service, offset } = node
    const open = async (name: string, expirySeconds: number, cleanStart = false): Promise<Session> =>
      (await service.defaultTenant.openSession(opening(name, { expirySeconds, cleanStart }))).session
    const close = ({ clientId, epoch }: Session): Promise<unknown> =>
      service.defaultTenant.closeSession({ ...client(clientId), epoch, nowMs: NOW_MS, expirySeconds: 0, keepWill: false })
    await open('short', 0)
    await close(await open('short', 0))
    await node.idle()
    assert.equal(offset[0]?.entries.length, 0)

    const persistent = await Promise.all(['ends by its farewell', 'comes back to end', 'starts clean'].map((name) => open(name, 60)))
    await service.defaultTenant.saveCursors(persistent.map(({ uid, epoch }) => ({ uid, epoch, cursors: [cursor(1, 5)] })))
    await close(persistent[0] as Session)
    await close(await open('comes back to end', 0))
    await close(await open('starts clean', 0, true))
    await node.idle()
    assert.deepEqual(await keysBesidesCounters(node), [])
  })

  it('of sessions that have ended are collected at the start, those of live sessions stay', async () => {
    const first = await createMetaNode({ dataGroups: 2, offsetGroups: 2 })
    const opened = await Promise.all(Array.from({ length: 8 }, (_, at) => first.service.defaultTenant.openSession(opening(`c${at}`))))
    await first.service.defaultTenant.saveCursors(
      opened.map(({ session }) => ({ uid: session.uid, epoch: session.epoch, cursors: [cursor(1, 5)] })),
    )
    // Simulates a crash between ending a session and removing its cursors.
    for (const group of first.offset) group.refusal = new PlatformError(ERROR_CODES.stopping, 'the node dies here')
    for (const { session } of opened.slice(0, 5)) await first.service.defaultTenant.endSession(session, session.uid, session.epoch)
    await first.idle()

    const second = await createMetaNode({ kv: first.kv.fork(), dataGroups: 2, offsetGroups: 2 })
    await second.service.start()
    for (const name of ['c5', 'c6', 'c7'])
      assert.deepEqual((await second.service.defaultTenant.openSession(opening(name))).cursors, [cursor(1, 5)])
    const third = await createMetaNode({ kv: second.kv.fork(), dataGroups: 2, offsetGroups: 2 })
    const before = third.kv.writes.length
    await third.service.start()
    assert.equal(third.kv.writes.length, before, 'there was nothing more to collect')
    await second.service.stop()
    await third.service.stop()
  })
})

/** Keys of the store other than the groups' own bookkeeping: tables 1 to 3. */
async function keysBesidesCounters(node: { readonly kv: { dumpState(): readonly string[] } }): Promise<string[]> {
  return node.kv.dumpState().filter((pair) => Number.parseInt(pair.slice(10, 12), 16) > 3)
}
