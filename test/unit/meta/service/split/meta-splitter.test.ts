// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import { ignoreFailure, isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Session } from '#contract/record/session'
import { completeSplits, groupsImpliedBy, keysOfMetaGroup, type MetaService, storedGroupCount } from '#meta'
import { GroupTree } from '../../../../../src/meta/group-tree.ts'
import { depth } from '../../../../depth.ts'
import { MemoryKv } from '../../memory-kv.ts'
import { A, B, client, cursor, NOW_MS, opening, retainedWrite, subscription, will } from '../../meta-node.ts'
import { FIRST_GROUP, type Kind, SplittingCluster, turn } from './splitting-cluster.ts'

const SHARED = '$share/g/jobs'
const namesOf = (count: number): readonly string[] => Array.from({ length: count }, (_, at) => `c${String(at).padStart(4, '0')}`)
const NAMES = namesOf(16)

function clusterOf(t: TestContext, ...given: ConstructorParameters<typeof SplittingCluster>): SplittingCluster {
  const cluster = new SplittingCluster(...given)
  t.after(() => cluster.stop())
  return cluster
}

function ignoreRetriable(error: unknown): undefined {
  if (!isPlatformError(error, ERROR_CODES.notLeader) && !isPlatformError(error, ERROR_CODES.notReady)) throw error
}

async function split(service: MetaService, kind: Kind, to: number): Promise<void> {
  while ((await service.shards.splitters[kind].advance({ kind, to, force: false }).catch(ignoreRetriable)) !== true) await turn()
}

/** Gives each name a session with two subscriptions and a cursor, and a retained message. */
const populate = (service: MetaService, names = NAMES): Promise<Session[]> =>
  Promise.all(
    names.map(async (name, at) => {
      const { session } = await service.defaultTenant.openSession(opening(name, { will: will(`wills/${name}`, 60) }))
      await service.defaultTenant.subscribe(session, session.epoch, [subscription(SHARED), subscription(`own/${name}`)])
      await service.defaultTenant.saveCursors([{ uid: session.uid, epoch: session.epoch, cursors: [cursor(1, at), cursor(2, at)] }])
      await service.retain([retainedWrite(`state/${name}/now`, 1, name, at % 2 === 0 ? 0 : NOW_MS + 3_600_000)])
      return session
    }),
  )

async function allPages<T>(read: (last: T | undefined) => Promise<readonly T[]>): Promise<readonly T[]> {
  const all: T[] = []
  for (let page = await read(undefined); page.length > 0; page = await read(page.at(-1))) all.push(...page)
  return all
}

const retainedOf = (service: MetaService, filter: string, size: number) =>
  allPages<Awaited<ReturnType<MetaService['defaultTenant']['retained']>>[number]>((last) =>
    service.defaultTenant.retained(filter, last?.topic, size, NOW_MS),
  )

/** Everything that scans return. */
async function scansOf(service: MetaService, size = 5) {
  type Stored = Awaited<ReturnType<MetaService['defaultTenant']['subscribers']>>[number]
  return {
    sessions: await allPages<Session>((last) => service.defaultTenant.sessions(last, size)),
    subscribers: await allPages<Stored>((last) => service.defaultTenant.subscribers(last?.session, size)),
    members: await allPages<Stored>((last) => service.defaultTenant.sharedMembers(last?.session, size)),
    subtree: await retainedOf(service, 'state/#', size),
    matches: await retainedOf(service, 'state/+/now', size),
  }
}

const contentsOf = async (service: MetaService, size?: number) => ({
  ...(await scansOf(service, size)),
  counts: await service.defaultTenant.sharedMemberCounts([SHARED]),
  totals: [service.defaultTenant.retainedCount(), service.defaultTenant.retainedBytes()],
})

/** Repeats `work` until `running` has settled. */
async function during(running: Promise<unknown>, work: (round: number) => Promise<unknown>): Promise<void> {
  let isRunning = true
  const ended = running.finally(() => {
    isRunning = false
  })
  for (let round = 1; isRunning; round++) await Promise.all([work(round), turn()])
  await ended
}

/** Abandons every attempt at a step. Resolves after the first. */
function failAt(cluster: SplittingCluster, step: string): Promise<void> {
  return new Promise((resolve) => {
    cluster.onStep = (reached) => {
      if (reached !== step) return
      resolve()
      throw new PlatformError(ERROR_CODES.outcomeUnknown, 'the driver has died')
    }
  })
}

const advance = (service: MetaService, kind: Kind): Promise<unknown> =>
  service.shards.splitters[kind].advance({ kind, to: 2, force: false }).catch(ignoreFailure)

describe('the tree of groups', () => {
  it('moves hashes only from the parent to the child, up to 256 groups', () => {
    for (const initial of [1, 3, 64]) {
      const tree = new GroupTree(initial)
      for (let count = initial; count < 256; count++) {
        const [before, after, { parent }] = [tree.routes(count), tree.routes(count + 1), tree.splitInto(count)]
        const moved = Array.from({ length: 768 }, (_, hash) => hash).filter((hash) => before.route(hash) !== after.route(hash))
        assert.ok(moved.length > 0)
        for (const hash of moved)
          assert.deepEqual([before.route(hash), after.route(hash), tree.heirOf(parent, hash)], [parent, count, count])
        assert.ok(tree.descendsFrom(count, parent))
      }
    }
  })
})

describe('splits of data and offset groups', () => {
  for (const [seed, initial] of depth([2], [1, 2, 3]).map((count) => [count, { data: count, offset: count }] as const))
    it(`every read gives the same answer during and after splits of ${seed} groups, with two drivers`, async (t) => {
      const cluster = clusterOf(t, seed, initial)
      const [driver, rival] = [await cluster.start(), await cluster.start()]
      await populate(driver)
      const expected = await contentsOf(driver)
      const { counts: _, totals: __, ...scans } = expected
      assert.equal(scans.matches.length, NAMES.length)
      const splitAll = (service: MetaService) => split(service, 'data', seed + 3).then(() => split(service, 'offset', seed + 3))
      const splitting = Promise.all([splitAll(driver), splitAll(rival)])
      const readOne = async (round: number): Promise<void> => {
        const at = round % NAMES.length
        assert.deepEqual(await rival.defaultTenant.findSession(client(NAMES[at] as string)), scans.subscribers[at])
        assert.deepEqual(await rival.defaultTenant.retained(`state/${NAMES[at]}/now`, undefined, 1, NOW_MS), [scans.matches[at]])
        assert.ok(((await rival.defaultTenant.sharedMemberCounts([SHARED]))[0]?.total ?? 0) >= NAMES.length)
      }
      await Promise.all([during(splitting, async () => assert.deepEqual(await scansOf(rival), scans)), during(splitting, readOne)])
      assert.deepEqual(await contentsOf(rival), expected)
      assert.deepEqual(await contentsOf(await cluster.start()), expected)
      assert.deepEqual(await driver.shards.splitters.data.progress(), { groups: seed + 3 })
    })

  for (const seed of depth([1], [1, 2]))
    it(`seed ${seed}: writes during splits are kept, epochs only grow, and uids stay unique`, async (t) => {
      const cluster = clusterOf(t, seed)
      const [driver, rival, broker] = [await cluster.start(), await cluster.start(), await cluster.start()]
      const sessions = await populate(broker)
      const uids = new Set(sessions.map(({ uid }) => uid))
      const splitAll = (service: MetaService) => split(service, 'offset', 3).then(() => split(service, 'data', 4))
      const splitting = Promise.all([splitAll(driver), splitAll(rival)])
      const reconnect = async (at: number, round: number): Promise<void> => {
        const before = sessions[at] as Session
        const cleanStart = round <= 10 && cluster.random.chance(0.2)
        const { session, present, subscriptions, cursors } = await broker.defaultTenant.openSession(
          opening(before.clientId, { cleanStart }),
        )
        assert.ok(session.epoch > before.epoch)
        assert.equal(present, !cleanStart)
        assert.equal(uids.has(session.uid), present)
        if (present && round > 1) assert.deepEqual([subscriptions.at(-1)?.identifier, cursors[0]], [round - 1, cursor(1, round - 1)])
        uids.add(session.uid)
        sessions[at] = session
        await broker.defaultTenant.subscribe(session, session.epoch, [{ ...subscription('z'), identifier: round }])
        // The later of two concurrent saves must win.
        const save = (next: number) =>
          broker.defaultTenant.saveCursors([{ uid: session.uid, epoch: session.epoch, cursors: [cursor(1, next)] }])
        const earlier = save(0).catch(ignoreRetriable)
        await turn()
        while ((await save(round).catch(ignoreRetriable)) === undefined);
        await earlier
        const topic = `state/${session.clientId}/now`
        await broker.retain([retainedWrite(topic, round + 1, `round ${round}`)])
        assert.equal((await driver.defaultTenant.retained(topic, undefined, 1, NOW_MS))[0]?.payload.toString(), `round ${round}`)
      }
      await Promise.all(NAMES.map((_, at) => during(splitting, (round) => reconnect(at, round))))
      assert.deepEqual(await broker.defaultTenant.sessions(undefined, 100), sessions)
      assert.equal(broker.defaultTenant.retainedCount(), NAMES.length)

      // A replica that applies all entries in the largest batches reaches the same state.
      const replayed = new MemoryKv()
      for (const [id, { group }] of cluster.replicas) {
        const kind = id >= FIRST_GROUP.data ? 'data' : id >= FIRST_GROUP.offset ? 'offset' : 'metadata'
        await cluster.createMachine(kind, id - FIRST_GROUP[kind], replayed).apply(group.entries)
      }
      assert.deepEqual(replayed.dumpState(), cluster.kv.dumpState())
    })

  it('moves full pages, and a session or message that is larger than a page', async (t) => {
    const cluster = clusterOf(t, 1)
    cluster.hasSmallPages = false
    const service = await cluster.start()
    const sessions = await populate(service, namesOf(1_200))
    const filters = namesOf(2_500).map((name) => subscription(`many/${name}`))
    for (const session of sessions.slice(0, 3)) await service.defaultTenant.subscribe(session, session.epoch, filters)
    await service.retain(NAMES.slice(0, 4).map((name) => retainedWrite(`state/large-${name}/now`, 1, name.repeat(300_000))))
    const expected = await contentsOf(service, 1_000)
    await split(service, 'data', 4)
    await split(service, 'offset', 2)
    assert.deepEqual(await contentsOf(service, 1_000), expected)
  })

  it('keeps the cursors of moved sessions, and deletes those of ended ones', async (t) => {
    const cluster = clusterOf(t, 1)
    const service = await cluster.start()
    const [first] = await populate(service)
    await split(service, 'data', 4)
    await split(service, 'offset', 2)
    await populate(service, ['late-1', 'late-2', 'late-3', 'late-4'])
    const expected = await contentsOf(service)
    const orphan = { uid: 1_000 + (first?.uid ?? 0), epoch: 9, cursors: [cursor(1, 1)] }
    await service.defaultTenant.saveCursors([orphan])
    assert.deepEqual(await service.defaultTenant.saveCursors([{ ...orphan, epoch: 1 }]), [orphan.uid])
    assert.deepEqual(await contentsOf(await cluster.start()), expected)
    assert.deepEqual(await service.defaultTenant.saveCursors([{ ...orphan, epoch: 1 }]), [])
  })

  it('gives a client whose session ended before the split a higher epoch afterwards', async (t) => {
    const cluster = clusterOf(t, 1)
    const service = await cluster.start()
    const ended = await populate(service)
    for (const session of ended) await service.defaultTenant.endSession(session, session.uid, session.epoch)
    await split(service, 'data', 2)
    for (const { clientId } of ended) assert.ok((await service.defaultTenant.openSession(opening(clientId))).session.epoch > NAMES.length)
  })

  it('moves timers and owners, reports takeovers from new groups, and reports no moved session as ended', async (t) => {
    const cluster = clusterOf(t, 1)
    const service = await cluster.start()
    const sessions = await populate(service)
    const [offline, online] = [sessions.slice(0, 8), sessions.slice(8)]
    for (const session of offline)
      await service.defaultTenant.closeSession({ ...session, nowMs: NOW_MS, expirySeconds: 100, keepWill: true })
    await service.defaultTenant.duties.start()
    const notices = { end: new Set<string>(), takeover: new Set<string>() }
    for (const kind of ['end', 'takeover'] as const)
      service.defaultTenant.duties.follow(kind, A.node, {
        isInterested: () => true,
        notify: async (refs) => void refs.map(({ clientId }) => notices[kind].add(clientId)),
        resync: () => assert.fail('no notice is lost'),
      })
    await split(service, 'data', 4)
    const idsOf = async (pages: AsyncIterable<readonly { clientId: string }[]>): Promise<readonly string[]> => {
      const ids: string[] = []
      for await (const page of pages) ids.push(...page.map(({ clientId }) => clientId))
      return ids.sort()
    }
    assert.deepEqual(await idsOf(service.defaultTenant.duties.sessionTimers.due(NOW_MS + 60_000)), NAMES.slice(0, 8))
    assert.deepEqual(await idsOf(service.defaultTenant.duties.sessionsOf(A)), NAMES.slice(8))
    assert.equal(service.defaultTenant.duties.offlineCount(), offline.length)
    for (const { clientId } of online) await service.defaultTenant.openSession(opening(clientId, { owner: B }))
    while (notices.takeover.size < online.length) await turn()
    assert.deepEqual([[...notices.takeover].sort(), [...notices.end]], [NAMES.slice(8), []])
  })

  it('a node that has not learned of the child waits for it', async (t) => {
    const cluster = clusterOf(t, 1)
    let learn = (): void => {}
    const [driver, lagging] = [await cluster.start(), await cluster.start({ opening: new Promise((resolve) => (learn = resolve)) })]
    const sessions = await populate(driver)
    const expected = await scansOf(driver)
    await split(driver, 'data', 4)
    const answers = Promise.all([scansOf(lagging), Promise.all(sessions.map((session) => lagging.defaultTenant.sessionRecord(session)))])
    cluster.clock.after(200, learn)
    assert.deepEqual(await answers, [expected, sessions])
  })

  for (const step of ['split.meta-frozen', 'split.meta-imported'])
    it(`the parent's leader completes a page without a driver, after ${step}`, async (t) => {
      const cluster = clusterOf(t, 1)
      cluster.hasSmallPages = false
      const service = await cluster.start()
      const sessions = await populate(service)
      await during(failAt(cluster, step), () => advance(service, 'data'))
      assert.deepEqual((await service.shards.splitters.data.progress()).step?.phase, 'moving sessions')
      cluster.onStep = () => {}
      for (const session of sessions)
        assert.equal((await service.defaultTenant.openSession(opening(session.clientId))).session.uid, session.uid)
    })

  it('refuses a request for a page that stays frozen, without effect, and serves the others', async (t) => {
    const cluster = clusterOf(t, 1)
    cluster.hasSmallPages = false
    const service = await cluster.start()
    const sessions = await populate(service)
    await during(failAt(cluster, 'split.meta-frozen'), () => advance(service, 'data'))
    const outcomes = await Promise.allSettled(
      sessions.map((session) => service.defaultTenant.endSession(session, session.uid, session.epoch)),
    )
    const refused = sessions.filter((_, at) => outcomes[at]?.status === 'rejected')
    assert.ok(refused.length > 0 && refused.length < sessions.length)
    for (const outcome of outcomes) if (outcome.status === 'rejected') assert.equal(outcome.reason.code, ERROR_CODES.notLeader)
    cluster.onStep = () => {}
    await split(service, 'data', 2)
    assert.deepEqual(await service.defaultTenant.sessions(undefined, 100), refused)
  })

  it('recovers an open whose reply the child has lost, without opening twice', async (t) => {
    const cluster = clusterOf(t, 1)
    cluster.hasSmallPages = false
    const service = await cluster.start()
    const sessions = await populate(service)
    await during(failAt(cluster, 'split.meta-evicted'), () => advance(service, 'data'))
    // The parent's counter is now far ahead of the child's.
    await populate(service, namesOf(100).slice(NAMES.length))
    let recovered = 0
    for (const { clientId, uid } of sessions) {
      cluster.groupOf('data', 1).answer = new PlatformError(ERROR_CODES.outcomeUnknown, 'lost')
      const { session, previous, isRecovered } = await service.defaultTenant.openSession(opening(clientId, { owner: B }))
      assert.deepEqual([session.uid, session.owner, previous?.owner], [uid, B, isRecovered ? undefined : A])
      recovered += Number(isRecovered === true)
    }
    assert.ok(recovered > 0)
  })
})

describe('restoring a split halfway', () => {
  it("completes it from any replica of the parent that is not ahead of the child's", async (t) => {
    const cluster = clusterOf(t, 1)
    const service = await cluster.start()
    await populate(service)
    const copies: MemoryKv[] = [cluster.kv.fork()]
    cluster.onStep = () => copies.push(cluster.kv.fork())
    await split(service, 'data', 2)
    const [parent, child] = [FIRST_GROUP.data, FIRST_GROUP.data + 1]
    const rowsOf = (kv: MemoryKv) => kv.dumpState().filter((line) => /^6d0000020.(?!01|02)/.test(line))
    for (let attempt = 0; attempt < 20; attempt++) {
      const parentAt = cluster.random.range(0, copies.length - 1)
      const kv = new MemoryKv()
      const parts = { 1: 0, [parent]: parentAt, [child]: cluster.random.range(parentAt, copies.length - 1) }
      for (const [id, at] of Object.entries(parts))
        await kv.write(await (copies[at] as MemoryKv).scan(keysOfMetaGroup(Number(id))), { sync: false })
      assert.equal(await groupsImpliedBy(kv, parent, 1), parentAt < 2 ? 1 : 2)
      const groups = [parent, child].map((id, ordinal) => ({ id, machine: cluster.createMachine('data', ordinal, kv) }))
      for (const { machine } of groups) await machine.open()
      await completeSplits(kv, FIRST_GROUP.metadata, 'data', 1, groups)
      assert.deepEqual(rowsOf(kv), rowsOf(cluster.kv))
      assert.deepEqual(await storedGroupCount(kv, FIRST_GROUP.metadata, 'data'), { groups: 2, isSplitting: false })
    }
  })
})
