// SPDX-License-Identifier: Apache-2.0
// Two real engines on an in-memory network. One hosts the logs; the other is their client, and gains or loses a replica on request.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { must } from '#base/assert'
import { asOneBuffer } from '#base/binary/gathered'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { CatalogueListener } from '#contract/client/cluster/log-catalogue'
import type { DuplexListener, RpcClient, RpcDuplex, RpcService } from '#contract/client/cluster/rpc'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { type EngineClusterOptions, ReplicaCounts } from '#engine'
import { BatchFilter } from '../../../../../src/engine/cluster/batch-filter.ts'
import { decodeFeedEvent, decodeFeedRequest, encodeFeedEvent } from '../../../../../src/engine/cluster/feed/feed-wire.ts'
import { firstDropMarker, storedLogs } from '../../../../../src/engine/log/store/log-removal.ts'
import { resolverOf } from '../../../contract/topic/resolvers.ts'
import { batchOf, EngineNode, ManualClock, recordsOf, settled } from '../../engine-node.ts'
import { FIXED_INCARNATIONS } from '../fixed-writer.ts'

const HOST = 1
const CLIENT = 2
const LOG = 0
const NO_LEADER = new PlatformError(ERROR_CODES.notLeader, 'no leader')

/** One direction of a stream. */
class Pipe implements RpcDuplex {
  receiver: DuplexListener | undefined
  sender: DuplexListener | undefined
  bytes = 0
  isFull = false
  #held: Buffer[] | undefined

  write: RpcDuplex['write'] = (pieces) => {
    const frame = Buffer.from(asOneBuffer(pieces))
    this.bytes += frame.length
    if (this.#held !== undefined) this.#held.push(frame)
    else queueMicrotask(() => this.receiver?.onMessage(frame))
    return !this.isFull
  }

  pause(): void {
    this.#held = []
  }

  resume(): void {
    for (const frame of this.#held ?? []) this.receiver?.onMessage(frame)
    this.#held = undefined
    this.isFull = false
    this.sender?.onDrain()
  }

  end(): void {}
}

/** Connects the client to the host. `feed` carries the frames of the feed to the client. */
function connectTo(service: () => RpcService, feed: Pipe): RpcClient {
  const peer = { nodeId: CLIENT, bootEpoch: 1 }
  const method = (call: string): string => call.slice(call.indexOf('/') + 1)
  return {
    unary: (_to, call, request) => must(service().unary.get(method(call)), call)(request, peer),
    serverStream: () => assert.fail('the engine uses no server streams'),
    duplex: (_to, call, listener) => {
      const [up, down] = [new Pipe(), method(call) === 'feed' ? feed : new Pipe()]
      down.receiver = listener
      up.receiver = down.sender = must(service().duplex?.get(method(call)), call)(down, peer)
      return up
    },
  }
}

const LARGE_DISKS = { isFull: () => false, diskPressureOf: () => undefined }
const UNCHANGING_DIRECTORY = { addLog: async () => {}, removeLog: async () => {}, upToDate: async () => {} }

const RUNNING_NODE = { isMetaOnly: () => false, isShuttingDown: () => false, compatibility: { allows: () => true } }

async function setUp(tailBytes = 1 << 20) {
  const clock = new ManualClock()
  const feed = new Pipe()
  const services = new Map<number, RpcService>()
  const catalogues = new Map<number, CatalogueListener>()
  const routes = { isClientHost: false, changed: (_log: number): void => {} }
  const members = () => ({ voters: [HOST], learners: [] })
  const clusterOf = (node: number): EngineClusterOptions => ({
    node,
    boot: 1,
    ...RUNNING_NODE,
    isInZone: undefined,
    backfillRate: () => 32 * 1024 * 1024,
    incarnations: FIXED_INCARNATIONS,
    server: { register: (name, service) => void (name === 'Log' && services.set(node, service)) },
    client: connectTo(() => must(services.get(HOST), 'the host has started'), feed),
    others: () => (node === HOST ? [] : [HOST]),
    members,
    ...LARGE_DISKS,
    placeLog: () => assert.fail('the tests add logs to the catalogue themselves'),
    routes: {
      isPlaced: true,
      hasOneCopy: () => false,
      hostsOf: () => [HOST],
      replicaOf: (log) => (node === HOST || (routes.isClientHost && log === LOG) ? members() : undefined),
      watch: (changed) => void Object.assign(routes, { changed }),
    },
    directory: {
      ...UNCHANGING_DIRECTORY,
      watch: async (listener) => {
        catalogues.set(node, listener)
        return { logs: [], nextId: 0 }
      },
    },
    replicas: new ReplicaCounts(resolverOf([], { replicas: 3 })),
  })
  const pass = async (ms: number): Promise<void> => {
    await settled()
    for (let passed = 0; passed < ms; passed += 50) await clock.pass(50)
  }
  /** Lets time pass until the work has ended. */
  const finish = async <Result>(work: Promise<Result>): Promise<Result> => {
    const ended = Promise.allSettled([work]).then(() => true)
    while (!(await Promise.race([ended, settled()]))) await pass(50)
    return await work
  }
  const host = await EngineNode.start({ clock, tailBytes, cluster: clusterOf(HOST) })
  const client = await finish(EngineNode.start({ clock, cluster: clusterOf(CLIENT) }))
  const seen: string[] = []
  client.engine.defaultTenant.attach({
    onCommitted: (_log, batch) => void seen.push(...recordsOf([batch]).map(({ topic, position }) => `${topic}@${position}`)),
    onSkipped: (_log, from) => void seen.push(`skipped from ${from}`),
  })
  const publish = (...topics: readonly string[]): Promise<void> =>
    host.write(
      LOG,
      topics.map((topic) => ({ topic, payload: 'x'.repeat(1000) })),
    )
  const setHosting = (isClientHost: boolean): Promise<void> => {
    Object.assign(routes, { isClientHost }).changed(LOG)
    return settled()
  }
  let replicated = 1
  /** Applies the host's entries to the client's replica. Each began with the empty entry of its first term. */
  const replicate = async (): Promise<void> => {
    const { entries } = host.group(LOG)
    await client.group(LOG).machine.apply(entries.slice(replicated))
    replicated = entries.length
  }
  return { host, client, feed, catalogues, routes, seen, pass, finish, publish, setHosting, replicate }
}

test('a client gets only the matching records, at their positions, and the end of the log with the next heartbeat', async () => {
  const { client, feed, seen, pass, publish } = await setUp()
  await publish('a')
  assert.deepEqual((await client.engine.defaultTenant.register('a'))[0], { log: LOG, position: 1 })
  await publish('b', 'a', 'b', 'a', 'b')
  assert.deepEqual([seen, client.engine.defaultTenant.extent(LOG).end], [['a@2', 'a@4'], 6])
  client.engine.defaultTenant.deregister('a')
  await settled()
  const before = feed.bytes
  for (let count = 0; count < 20; count++) await publish('a')
  await pass(100)
  assert.deepEqual([client.engine.defaultTenant.extent(LOG).end, feed.bytes - before], [26, 5])
})

test('an append completes when the feed has passed it, without waiting for a timer', async () => {
  const { host, client, feed } = await setUp()
  feed.pause()
  const answer = client.append(LOG, batchOf([{ topic: 'a' }]))
  await settled()
  await host.group(LOG).commit()
  assert.equal(answer.outcome, undefined)
  feed.resume()
  assert.deepEqual([answer.outcome, client.engine.defaultTenant.extent(LOG).end], [{ kind: 'appended', basePosition: 0 }, 1])
})

test('a read stops at the position of the feed, and a reader is notified of new records immediately', async () => {
  const { client, feed, pass, publish } = await setUp()
  await publish('a', 'b')
  await pass(100)
  const ends: number[] = []
  client.engine.defaultTenant.partitions.watch((log) => ends.push(client.engine.defaultTenant.extent(log).end))
  feed.pause()
  await publish('a')
  const { batches, next, atEnd } = await client.engine.defaultTenant.read({ log: LOG, from: 0, filters: ['a'], bytesMax: 10_000 })
  assert.deepEqual([recordsOf(batches).map(({ position }) => position), next, atEnd], [[0], 2, true])
  feed.resume()
  assert.deepEqual(ends, [3])
})

test('nothing is queued for a slow client, which is told to read what has left the tail', async () => {
  const { client, feed, seen, pass, publish } = await setUp(3000)
  await client.engine.defaultTenant.register('a')
  feed.isFull = true
  for (let count = 0; count < 10; count++) await publish('a')
  await pass(100)
  assert.deepEqual(seen, ['a@0'])
  feed.resume()
  await settled()
  assert.deepEqual(seen, ['a@0', 'skipped from 1', 'a@8', 'a@9'])
  assert.equal((await client.readAll(LOG, ['a'], 1)).length, 9)
})

test('Q16: late frames of a silent source do not move the feed past the records of a newer filter', async () => {
  const { client, feed, seen, pass, finish, publish } = await setUp()
  feed.pause()
  await publish('a')
  await pass(100)
  assert.deepEqual((await finish(client.engine.defaultTenant.register('a')))[0], { log: LOG, position: 0 })
  feed.resume()
  await settled()
  assert.deepEqual(seen, ['a@0'])
})

test('a log that is created after the subscription is delivered from its first record', async () => {
  const { host, client, catalogues, seen } = await setUp()
  await client.engine.defaultTenant.register('#')
  const log = { id: 3, storage: 'rocksdb', topic: 'new', createdAtMs: 0 } as const
  catalogues.get(HOST)?.added([log])
  await settled()
  await host.write(log.id, [{ topic: 'new' }])
  catalogues.get(CLIENT)?.added([log])
  await settled()
  assert.deepEqual(seen, ['new@0'])
})

test('a client waits for retained messages that it was not sent', async () => {
  const { host, client, pass } = await setUp()
  const resumeMeta = host.meta.hold()
  host.append(LOG, batchOf([{ topic: 'a', retain: true }]))
  await host.group(LOG).commit()
  await pass(100)
  const wasStored = client.engine.defaultTenant.retainedUpTo(LOG, 1).then(() => host.meta.view.has('a'))
  await settled()
  resumeMeta()
  assert.equal(await wasStored, true)
})

test('Q5: a client finds, releases and forgets sequences, and reports a log that it could not search', async () => {
  const { host, client, finish } = await setUp()
  const { engine } = client
  const committed = async <Result>(work: Promise<Result>): Promise<Result> => {
    await settled()
    await host.group(LOG).commit()
    return await work
  }
  await host.write(
    LOG,
    [1, 2, 3].map((sequence) => ({ topic: 'a', publisher: 7, sequence })),
  )
  const releases = [
    engine.defaultTenant.release(7, 1, LOG),
    engine.defaultTenant.release(7, 9, LOG),
    engine.defaultTenant.release(7, 2, undefined),
  ]
  assert.deepEqual(await committed(Promise.all(releases)), [true, false, true])
  assert.deepEqual(await Promise.all([engine.defaultTenant.unreleased(7), engine.defaultTenant.unreleased(8)]), [
    [{ sequence: 3, log: LOG }],
    [],
  ])
  await committed(engine.defaultTenant.forget([7]))
  assert.deepEqual(await engine.defaultTenant.unreleased(7), [])
  host.group(LOG).readIndex = () => Promise.reject(NO_LEADER)
  await assert.rejects(finish(engine.defaultTenant.unreleased(7)), { code: ERROR_CODES.notReady })
})

test('a new replica takes over from the feed, and the feed from a dropped replica, without a gap or a duplicate', async () => {
  const { client, feed, seen, pass, publish, setHosting, replicate } = await setUp()
  await client.engine.defaultTenant.register('a')
  await publish('a')
  await setHosting(true)
  await pass(200)
  await publish('a')
  assert.deepEqual(seen, ['a@0', 'a@1'], 'the feed serves while the replica is behind')
  feed.pause()
  await publish('a')
  await replicate()
  await pass(200)
  feed.resume()
  await publish('a')
  assert.deepEqual(seen, ['a@0', 'a@1', 'a@2'], 'the replica serves')
  await replicate()
  await publish('a')
  await setHosting(false)
  await pass(200)
  await publish('a')
  assert.deepEqual(seen, ['a@0', 'a@1', 'a@2', 'a@3', 'a@4', 'a@5'])
  assert.deepEqual([await storedLogs(client.kv, 0), await firstDropMarker(client.kv), client.crashes], [[], undefined, []])
})

test('a deletion that a crash interrupted is completed before the log is hosted again', async () => {
  const { client, routes, pass, finish, publish, setHosting, replicate } = await setUp()
  await publish('a')
  await setHosting(true)
  await replicate()
  await pass(200)
  client.logGroups.gate = new Promise(() => {})
  await setHosting(false)
  assert.deepEqual(await storedLogs(client.kv, 0), [LOG])
  routes.isClientHost = true
  const restarted = await finish(client.restart())
  assert.deepEqual(restarted.logGroups.events, ['removed 0', 'opened 0'])
  assert.deepEqual(
    restarted.engine.storage().map(({ end }) => end),
    [0, 0],
  )
})

test('a filtered batch keeps its writer and the mark that it follows forwarded messages', () => {
  const builder = new RecordBatchBuilder()
  const empty = Buffer.alloc(0)
  for (const topic of ['a', 'b']) builder.append(builder.topic(topic), 1, 7, 0, -1, empty, empty, 0, 0)
  builder.followsForwarded = true
  const whole = builder.build()
  whole.stamp(2 ** 40, 5, 3)
  const batch = must(new BatchFilter().atPositions(whole, { wants: (topic) => topic === 'b', wantsAny: () => true }), 'b matches')
  const advance = { cursor: 300, end: 2 ** 40 + 2, isSkipped: false, hasRetained: true }
  const frame = asOneBuffer(encodeFeedEvent({ kind: 'records', advance, writer: 70_000, batch }))
  const event = decodeFeedEvent(frame)
  assert.ok(event.kind === 'records')
  assert.deepEqual(
    [event.advance, event.writer, event.batch.followsForwarded, event.batch.appendTimeMs, recordsOf([event.batch])],
    [advance, 70_000, true, 5, [{ position: 2 ** 40 + 1, topic: 'b', payload: '' }]],
  )
  for (let length = 0; length < frame.length; length++)
    for (const decode of [decodeFeedEvent, decodeFeedRequest])
      assert.throws(() => decode(frame.subarray(0, length)), { code: ERROR_CODES.dataDamaged })
})
