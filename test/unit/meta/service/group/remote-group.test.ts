// SPDX-License-Identifier: Apache-2.0
// A remote client against a real host: equal results, bounded frames, invalid input and replaced streams.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { must } from '#base/assert'
import { asOneBuffer } from '#base/binary/gathered'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { DuplexListener, RpcDuplex } from '#contract/client/cluster/rpc'
import { createMetaMachine, LocalGroup } from '#meta'
import { encodeReply } from '../../../../../src/meta/codec/reply-codec.ts'
import { encodeEntry, type RawCommand } from '../../../../../src/meta/command/command.ts'
import { retain } from '../../../../../src/meta/command/retained-command.ts'
import { GroupServer } from '../../../../../src/meta/service/group/group-server.ts'
import * as wire from '../../../../../src/meta/service/group/group-wire.ts'
import { HostConnection } from '../../../../../src/meta/service/group/host-connection.ts'
import { RemoteGroup } from '../../../../../src/meta/service/group/remote-group.ts'
import { createMetaNode, NOW_MS, retainedWrite } from '../../meta-node.ts'

const PROPOSAL_TICKS = 3
const RETAIN_ONE = retain('default', NOW_MS, [retainedWrite('a', 1, 'value')])

/** One direction of a stream. */
const pipe = (to: () => DuplexListener, sizes: number[] = []): RpcDuplex => ({
  write: (frame) => {
    sizes.push(asOneBuffer(frame).length)
    queueMicrotask(() => to().onMessage(asOneBuffer(frame)))
    return true
  },
  end: () => queueMicrotask(() => to().onEnd(undefined)),
  pause: () => undefined,
  resume: () => undefined,
})

async function setUp() {
  const node = await createMetaNode()
  const raft = Object.assign(must(node.data[0], 'one group'), { term: 1 })
  const local = new LocalGroup({ kv: node.kv, clock: node.clock, crash: assert.fail }, raft, must(node.dataSignals[0], 'one group'))
  const server = new GroupServer()
  server.add({ local, machine: createMetaMachine('data', raft.id, 0, 1, node.kv) })
  const accept = must(server.rpcService().duplex?.get(wire.GROUP_METHOD), 'the method exists')
  const remote = new RemoteGroup(raft.id)
  const frameSizes: number[] = []
  const duplex = (_to: number, _call: string, listener: DuplexListener): RpcDuplex => {
    const served = accept(
      pipe(() => listener, frameSizes),
      { nodeId: 2, bootEpoch: 1 },
    )
    return pipe(() => served)
  }
  const connect = () =>
    new HostConnection(1, {
      client: { duplex },
      proposalTicks: () => PROPOSAL_TICKS,
      onStatus: (from, status) => remote.onStatus(from, status),
    })
  const connection = connect()
  const propose = (command: RawCommand) =>
    new Promise((resolve, failed) => remote.propose(encodeEntry([command]), { committed: (_index, reply) => resolve(reply), failed }))
  await node.idle()
  return { node, raft, local, server, remote, connection, connect, propose, frameSizes }
}

it('reads beyond the page limits equal local reads, in frames of bounded size', async () => {
  const { node, local, remote, connection, frameSizes } = await setUp()
  const topics = Array.from({ length: 1_200 }, (_, at) => `t/${at}`)
  await node.service.retain(topics.map((topic, at) => retainedWrite(topic, at, topic.padEnd(at % 300 === 0 ? 600_000 : 0))))
  const keys = ['none', ...topics, 't/0', 't/0', 'none'].map((topic) => local.keys.retainedBody('default', topic))
  assert.deepEqual(await remote.kv.getMany(keys), await local.kv.getMany(keys))
  const bodies = local.keys.retainedBodies('default', '#')
  for (const range of [bodies, { ...bodies, limit: 5_000 }, { ...bodies, limit: 1_100, reverse: true }])
    assert.deepEqual(await remote.kv.scan(range), await local.kv.scan(range))
  assert.ok(Math.max(...frameSizes) < 263_000)
  const page = await connection.query(local.id, { kind: 'get', keys: keys.slice(0, 1_000) })
  assert.deepEqual([page.pairs.length, page.isLast], [301, false])
})

it('a wildcard search transfers only its matches', async () => {
  const { node, local, remote, frameSizes } = await setUp()
  await node.service.retain(Array.from({ length: 200 }, (_, at) => retainedWrite(`${at}/${at === 77 ? 'x' : 'y'}`, at, 'value')))
  const { pairs, isLast } = await remote.searchRetained({
    tenant: 0,
    filter: '+/x',
    after: undefined,
    count: 5_000,
    nowMs: NOW_MS,
    readsBodies: false,
  })
  assert.deepEqual([pairs.map(({ key }) => key), isLast], [[local.keys.retainedHead('default', '77/x')], true])
  assert.ok(frameSizes.reduce((sum, bytes) => sum + bytes) < 300)
})

it('counters arrive with a reply, and the changes of other nodes in one announcement', async () => {
  const { node, server, remote, propose, frameSizes } = await setUp()
  assert.deepEqual(await propose(RETAIN_ONE), [{ count: 1, bytes: remote.counters.retainedBytes }])
  frameSizes.length = 0
  for (const topic of ['b', 'c']) await node.service.retain([retainedWrite(topic, 2, 'value')])
  server.announce()
  server.announce()
  await node.idle()
  assert.deepEqual([remote.counters.retainedCount, frameSizes.length], [3, 1])
})

it('the host refuses malformed commands, foreign keys and requests for another term', async () => {
  const { raft, remote, propose } = await setUp()
  await assert.rejects(propose({ ...RETAIN_ONE, body: RETAIN_ONE.body.subarray(0, 20) }), { code: ERROR_CODES.invalid })
  await assert.rejects(propose({ ...RETAIN_ONE, type: 250 }), { code: ERROR_CODES.invalid })
  await assert.rejects(remote.kv.get(Buffer.from('e')), { code: ERROR_CODES.invalid })
  await assert.rejects(remote.kv.scan({ gte: Buffer.from('m'), lt: Buffer.from('n') }), { code: ERROR_CODES.invalid })
  raft.term = 3
  await assert.rejects(propose(RETAIN_ONE), { code: ERROR_CODES.notLeader })
  assert.deepEqual(raft.entries, [])
})

it('truncated requests and replies of the wrong shape are failures, not crashes', async () => {
  const { raft, connection, propose } = await setUp()
  const frame = wire.encodeRequest({ id: 1, group: 2, term: 3, operation: { kind: 'get', keys: [Buffer.from('key')] } })
  for (let length = 0; length < frame.length; length++)
    assert.throws(() => wire.decodeRequest(frame.subarray(0, length)), { code: ERROR_CODES.invalid })
  raft.held = true
  const nested = Array.from({ length: 100 }).reduce<unknown>((inner) => [inner], 0)
  const outcomes = [[], 'text', nested].map((reply, at) => {
    const outcome = assert.rejects(propose(RETAIN_ONE), { code: ERROR_CODES.outcomeUnknown })
    const response = wire.encodeResponse({ kind: 'result', id: at + 1, isLast: true, bytes: encodeReply(reply) })
    assert.throws(
      () => connection.onMessage(response),
      (error) => isPlatformError(error),
    )
    return outcome
  })
  connection.onEnd()
  await Promise.all(outcomes)
  await assert.rejects(propose(RETAIN_ONE), { code: ERROR_CODES.notLeader })
})

it('an unanswered proposal times out with an unknown outcome', async () => {
  const { raft, connection, propose } = await setUp()
  raft.held = true
  const outcome = propose(RETAIN_ONE)
  for (let tick = 0; tick <= PROPOSAL_TICKS; tick++) connection.tick()
  await assert.rejects(outcome, { code: ERROR_CODES.outcomeUnknown })
})

it('a new stream ends the previous one of the same client', async () => {
  const { node, remote, connection, connect } = await setUp()
  const next = connect()
  await node.idle()
  assert.deepEqual([connection.isClosed, next.isClosed, remote.leader], [true, false, 1])
})
