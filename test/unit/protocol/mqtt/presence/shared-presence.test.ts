// SPDX-License-Identifier: Apache-2.0
// Will messages and session expiry on three brokers that share their metadata and deduplicating logs.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Logger } from '#base/port/logger'
import type { ClusterLiveness } from '#contract/client/cluster/cluster-liveness'
import { RecordCursor } from '#contract/record/record-batch'
import type { BrokerIdentity, Session } from '#contract/record/session'
import { DeferredReleases, durableLogsOf, SEQUENCE_SERVICE, SequenceTransfer, sequenceTransferService } from '#messaging'
import type { MetaService } from '#meta'
import { OfflineSessions } from '../../../../../src/protocol/mqtt/presence/offline-sessions.ts'
import { WillPublisher } from '../../../../../src/protocol/mqtt/presence/will.ts'
import { scopeRig } from '../../../broker/client/scope-rig.ts'
import { FakeShardStore, payloadOf } from '../../../messaging/shard-store-fake.ts'
import { createMetaNode, opening, will } from '../../../meta/meta-node.ts'
import { RpcMesh } from '../../../meta/rpc-mesh.ts'
import { ManualClock } from '../../../raft/log/manual-clock.ts'

const SILENT: Logger = { log: () => undefined, scope: () => SILENT }

/** The shared log contents, deduplicated by sequence until the sequence is released. */
class Logs {
  readonly stored: string[] = []
  readonly #sequences = new Set<string>()

  /** One broker's access to the logs. While `isMute`, its appends are stored but never acknowledged. */
  endFor(broker: { isMute: boolean }): FakeShardStore {
    const logs = this
    class Store extends FakeShardStore {
      override append(...[log, batch, done]: Parameters<FakeShardStore['append']>): void {
        const cursor = new RecordCursor()
        cursor.reset(batch)
        while (cursor.next()) {
          const name = `${cursor.publisher} ${cursor.sequence}`
          if (log === 0 && logs.#sequences.has(name)) continue
          logs.#sequences.add(name)
          logs.stored.push(payloadOf(batch, cursor))
        }
        if (!broker.isMute) queueMicrotask(() => done({ kind: 'appended', basePosition: 0 }))
      }

      override async release(publisher?: number, sequence?: number): Promise<boolean> {
        return logs.#sequences.delete(`${publisher} ${sequence}`)
      }
    }
    return new Store()
  }
}

function sequencesOf(node: number, store: FakeShardStore, mesh: RpcMesh, clock: ManualClock): DeferredReleases {
  const { client, server } = mesh.endpoint(node)
  const others = (): readonly number[] => [1, 2, 3].filter((other) => other !== node)
  const sequences = new DeferredReleases(store, new SequenceTransfer({ client, others, isAlone: () => false }), clock, SILENT)
  server.register(
    SEQUENCE_SERVICE,
    sequenceTransferService((releases) => sequences.takeOver(releases)),
  )
  return sequences
}

async function createCluster() {
  const node = await createMetaNode({ dataGroups: 2 })
  const clock = new ManualClock()
  clock.set(1e12)
  const logs = new Logs()
  const mesh = new RpcMesh()
  const state = { leader: 1 }
  const fenced: BrokerIdentity[] = []
  const liveness: Pick<ClusterLiveness, 'isFenced'> = {
    isFenced: ({ node: id, bootEpoch }) => fenced.some((incarnation) => incarnation.node === id && bootEpoch <= incarnation.bootEpoch),
  }
  const createBroker = async (id: number) => {
    const broker = { isMute: false }
    const store = logs.endFor(broker)
    const meta: MetaService = node.another(() => state.leader === id, clock, { seesWrites: false })
    await meta.defaultTenant.duties.start()
    const sequences = sequencesOf(id, store, mesh, clock)
    const wills = new WillPublisher(
      scopeRig(clock, {}, store).scopes.deferred,
      sequences,
      durableLogsOf(store),
      meta.defaultTenant,
      clock,
      () => true,
    )
    const shares = { ending: async () => undefined, ended: () => undefined }
    const offline = new OfflineSessions(meta.defaultTenant, sequences, wills, shares, { emit: () => undefined }, clock, SILENT, liveness)
    await offline.start({ node: id, bootEpoch: 1 })
    const open = async (clientId: string, delaySeconds: number, expirySeconds = 3600): Promise<Session> => {
      const owner = { node: id, bootEpoch: 1 }
      const request = opening(clientId, { owner, will: will(clientId, delaySeconds), expirySeconds, nowMs: clock.realtime() })
      return (await meta.defaultTenant.openSession(request)).session
    }
    /** Opens the session while its previous connection is still open on another broker, and does nothing else. */
    const takeOver = async (clientId: string, delaySeconds = 0, cleanStart = false): Promise<Session> => {
      const owner = { node: id, bootEpoch: 1 }
      const request = opening(clientId, { owner, will: will(`${clientId}, taken over`, delaySeconds), cleanStart, nowMs: clock.realtime() })
      const opened = await meta.defaultTenant.openOwnSession(request, { user: undefined, insteadOf: undefined })
      assert.ok(!('foreign' in opened))
      return opened.session
    }
    return { offline, open, takeOver, meta, broker, sequences, wills }
  }
  const brokers = [await createBroker(1), await createBroker(2), await createBroker(3)]
  const on = (id: number) => brokers[id - 1] as (typeof brokers)[0]
  const pass = async (seconds: number): Promise<void> => {
    for (let left = seconds * 2; left > 0; left--) {
      clock.advance(500)
      await node.idle()
    }
  }
  const fence = async (id: number): Promise<void> => {
    fenced.push({ node: id, bootEpoch: 1 })
    await pass(1)
  }
  const stored = async (): Promise<readonly string[]> =>
    (await node.service.defaultTenant.sessions(undefined, 10_000)).map(({ clientId }) => clientId)
  const finish = async (): Promise<void> => {
    for (const { offline, meta } of brokers) {
      await offline.stop()
      await meta.stop()
    }
  }
  return { clock, state, logs, on, pass, fence, stored, finish }
}

test('a will without a delay is published by the broker that has closed the session, at once and once', async () => {
  const { logs, on, pass, finish } = await createCluster()
  const session = await on(2).open('c', 0)
  await on(2).offline.leave(session, true)
  assert.deepEqual(logs.stored, ['will of c'])
  await pass(20)
  assert.deepEqual(logs.stored, ['will of c'])
  assert.deepEqual([on(1).offline.size, on(2).offline.size, on(3).offline.size], [1, 1, 1])
  await finish()
})

test('a broker dies between storing the will and taking it out of the session: the leader finishes that, and the will is stored once', async () => {
  const { logs, on, pass } = await createCluster()
  const session = await on(2).open('c', 0)
  on(2).broker.isMute = true
  void on(2).offline.leave(session, true)
  await pass(1)
  assert.deepEqual(logs.stored, ['will of c'])
  await pass(15)
  assert.deepEqual(logs.stored, ['will of c'])
  const [found] = await on(1).meta.defaultTenant.sessions(undefined, 1)
  assert.equal(found?.will, undefined)
  await on(1).offline.stop()
  await on(3).offline.stop()
})

test("a will message is stored once if its broker publishes it and stops while the client's new broker also has it pending", async () => {
  const { logs, on, finish } = await createCluster()
  const earlier = await on(2).open('c', 0)
  const session = await on(3).takeOver('c')
  await on(2).wills.publishHeld(earlier, will('c', 0))
  await on(2).sequences.stop()
  await on(3).offline.publishPendingWill(session)
  assert.deepEqual(logs.stored, ['will of c'])
  await finish()
})

test('a will message is stored once if the client reconnects to a broker whose metadata is minutes behind', async () => {
  const { logs, on, pass, finish } = await createCluster()
  const session = await on(2).open('c', 0)
  await on(2).offline.leave(session, true)
  await pass(120)
  await on(3).offline.prepareOpen({ ...session, owner: undefined }, false)
  assert.deepEqual(logs.stored, ['will of c'])
  await finish()
})

test('a delayed will is published by whoever leads when it is due, also when the leader has just gone', async () => {
  const { state, logs, on, pass, finish } = await createCluster()
  for (const id of ['a', 'b', 'c', 'd']) await on(2).offline.leave(await on(2).open(id, 5), true)
  await pass(3)
  state.leader = 0
  await pass(4)
  assert.deepEqual(logs.stored, [])
  state.leader = 3
  await pass(2)
  assert.deepEqual([...logs.stored].sort(), ['will of a', 'will of b', 'will of c', 'will of d'])
  await pass(70)
  assert.equal(logs.stored.length, 4)
  await finish()
})

test('reconnecting to another node in time cancels the will message and the session expiry', async () => {
  const { logs, on, pass, stored, finish } = await createCluster()
  await on(2).offline.leave(await on(2).open('c', 5, 10), true)
  await pass(4)
  const session = await on(3).open('c', 60, 10)
  await pass(30)
  assert.deepEqual([logs.stored, await stored(), on(1).offline.size], [[], ['c'], 0])
  await on(3).offline.leave(session, true)
  await pass(12)
  assert.deepEqual([logs.stored, await stored()], [['will of c'], []])
  await finish()
})

test('the sessions of a dead broker are closed by the leader, whoever that is by then, and their wills come due', async () => {
  const { state, logs, on, pass, fence, stored, finish } = await createCluster()
  const clients = Array.from({ length: 1500 }, (_, at) => `c${at}`)
  await Promise.all(clients.map((id, at) => on(3).open(id, at % 2 === 0 ? 0 : 30, at % 3 === 0 ? 0 : 3600)))
  await on(2).open('of another', 0)
  state.leader = 0
  await fence(3)
  assert.equal(logs.stored.length, 0)
  state.leader = 2
  await pass(5)
  const atOnce = clients.filter((_, at) => at % 2 === 0 || at % 3 === 0).length
  assert.equal(logs.stored.length, atOnce)
  await pass(31)
  assert.deepEqual([logs.stored.length, new Set(logs.stored).size], [1500, 1500])
  assert.equal((await stored()).length, 1 + clients.filter((_, at) => at % 3 !== 0).length)
  await finish()
})

test("if a broker stalls after a takeover, the leader publishes the previous connection's will message once", async () => {
  const { logs, on, pass, finish } = await createCluster()
  await on(2).open('c', 0)
  await on(2).open('delayed', 5)
  await on(2).open('ended', 5)
  await on(3).takeOver('c', 60)
  await on(3).takeOver('delayed')
  await on(3).takeOver('ended', 0, true)
  await pass(5)
  assert.deepEqual(logs.stored, [], 'the broker that has opened the session has the first go')
  await pass(10)
  assert.deepEqual([...logs.stored].sort(), ['will of c', 'will of ended'])
  await pass(70)
  assert.equal(logs.stored.length, 2)
  const pendingWill = (await on(1).meta.defaultTenant.sessions(undefined, 10)).map((session) => session.pendingWill)
  assert.deepEqual(pendingWill, [undefined, undefined, undefined])
  await finish()
})

test('each will message is stored once if a broker dies just before or after publishing that of the previous connection', async () => {
  for (const hasPublished of [true, false]) {
    const { logs, on, pass, fence, finish } = await createCluster()
    await on(2).open('c', 0)
    const session = await on(3).takeOver('c')
    on(3).broker.isMute = true
    if (hasPublished) void on(3).offline.publishPendingWill(session)
    await pass(1)
    assert.deepEqual(logs.stored, hasPublished ? ['will of c'] : [])
    await fence(3)
    await pass(90)
    assert.deepEqual([...logs.stored].sort(), ['will of c', 'will of c, taken over'])
    on(3).broker.isMute = false
    if (!hasPublished) await finish()
  }
})

test('a broker that was presumed dead closes its sessions minutes later: their wills are not published again', async () => {
  const { logs, on, pass, fence, finish } = await createCluster()
  const session = await on(3).open('c', 0)
  await fence(3)
  await pass(120)
  assert.deepEqual(logs.stored, ['will of c'])
  await on(3).offline.leave(session, true)
  await pass(20)
  assert.deepEqual(logs.stored, ['will of c'])
  await finish()
})

test('a session expires on time despite an hour of clock skew between nodes', async () => {
  const { clock, on, pass, stored, finish } = await createCluster()
  const session = await on(2).open('c', 60, 10)
  clock.set(1e12 - 3_600_000)
  await on(2).offline.leave(session, true)
  clock.set(1e12)
  await pass(9)
  assert.deepEqual(await stored(), ['c'])
  await pass(2)
  assert.deepEqual(await stored(), [])
  await finish()
})
