// SPDX-License-Identifier: Apache-2.0
// Duplex streams over real sockets: the contract suite, buffering for a stalled reader, and every kind of disconnect.
import assert from 'node:assert/strict'
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { it, type TestContext } from 'node:test'
import { ERROR_CODES } from '#base/error-code'
import type { DuplexHandler, RpcDuplex } from '#contract/client/cluster/rpc'
import { TcpGate } from '../../../cluster/tcp-gate.ts'
import { duplexSuite, fill, Side } from '../../../suite/duplex.ts'
import { GrpcTestNode, refuseSockets } from './grpc-test-node.ts'

const MIB = 1024 * 1024

async function nodes(context: TestContext, duplex: ReadonlyMap<string, DuplexHandler>): Promise<readonly [GrpcTestNode, GrpcTestNode]> {
  const one = await GrpcTestNode.start(context, { nodeId: 1 })
  const two = await GrpcTestNode.start(context, { nodeId: 2 })
  two.server.register('Test', { unary: new Map(), serverStream: new Map(), duplex })
  one.knows(two, { nodeId: 3, address: '127.0.0.1:1' })
  return [one, two]
}

for (const name of ['a socket', 'gRPC'])
  duplexSuite(name, async (context, duplex) => {
    if (name === 'gRPC') refuseSockets(context)
    const [one] = await nodes(context, duplex)
    return (call, listener, to = 2) => one.client.duplex(to, call, listener)
  })

/** A stream on which both sides have exchanged a frame. */
async function talking(
  context: TestContext,
  one: GrpcTestNode,
  service: Side,
): Promise<{ readonly stream: RpcDuplex; readonly caller: Side }> {
  const caller = new Side()
  const stream = one.client.duplex(2, 'Test/talk', caller)
  context.after(() => stream.end())
  stream.write(Buffer.from('hello'))
  await service.until(() => service.frames.length === 1)
  service.stream?.write(Buffer.from('hello'))
  await caller.until(() => caller.frames.length === 1)
  return { stream, caller }
}

it('buffering for a stalled reader is bounded at any frame size', { timeout: 60_000 }, async (context) => {
  for (const size of [1024, 256 * 1024, 4 * MIB]) {
    const service = new Side()
    const [one] = await nodes(context, new Map([['talk', service.open]]))
    const { stream, caller } = await talking(context, one, service)
    service.stream?.pause()
    const frame = Buffer.alloc(size)
    let written = fill(stream, frame)
    // Keep writing while the connection accepts data, and then wait one round trip.
    for (let drains = -1; drains < caller.drains; ) {
      drains = caller.drains
      for (let round = 0; round < 50 && drains === caller.drains; round++)
        await assert.rejects(one.client.unary(2, 'Test/none', Buffer.alloc(0), 60_000))
      if (drains < caller.drains) written += fill(stream, frame)
    }
    assert.ok(written * size < 12 * MIB, `${(written * size) / MIB} MiB of frames of ${size} bytes`)
    service.stream?.resume()
    await service.until(() => service.frames.length === 1 + written)
  }
})

it('stopping a node ends the stream on both sides, and the next stream reaches the restarted node', async (context) => {
  const service = new Side()
  const [one, two] = await nodes(context, new Map([['talk', service.open]]))
  const { caller, stream } = await talking(context, one, service)
  const again = await two.restart(context, { bootEpoch: 2 })
  await Promise.all([caller.ended(), service.ended()])
  for (const side of [caller, service]) assert.ok(side.hasEndedWith(ERROR_CODES.unreachable))
  assert.equal(stream.write(Buffer.from('late')), false)
  const successor = new Side()
  again.server.register('Test', { unary: new Map(), serverStream: new Map(), duplex: new Map([['talk', successor.open]]) })
  await talking(context, one, successor)
})

it('a node that is killed ends the streams that it serves, and those that it has opened', { timeout: 60_000 }, async (context) => {
  const service = new Side()
  const [one, two] = await nodes(context, new Map([['talk', service.open]]))
  const child = fork(new URL('duplex-child.js', import.meta.url), [two.address])
  context.after(() => child.kill('SIGKILL'))
  const [address] = (await once(child, 'message')) as [string]
  one.knows({ nodeId: 4, address })
  const caller = new Side()
  one.client.duplex(4, 'Test/talk', caller).write(Buffer.from('hello'))
  await Promise.all([caller, service].map((side) => side.until(() => side.frames.length === 1)))
  child.kill('SIGKILL')
  await Promise.all([caller.ended(), service.ended()])
  for (const side of [caller, service]) assert.ok(side.hasEndedWith(ERROR_CODES.unreachable))
})

it('both sides detect a dead link, even while paused', { timeout: 60_000 }, async (context) => {
  const service = new Side()
  const [one, two] = await nodes(context, new Map([['talk', service.open]]))
  const gate = await TcpGate.open(context, two.port)
  one.knows({ nodeId: 2, address: `127.0.0.1:${gate.port}` })
  const { caller } = await talking(context, one, service)
  service.stream?.pause()
  gate.close()
  await Promise.all([caller.ended(), service.ended()])
  for (const side of [caller, service]) assert.ok(side.hasEndedWith(ERROR_CODES.unreachable))
})

it('an oversized frame is rejected by the writer, and the stream continues', async (context) => {
  const service = new Side()
  const [one] = await nodes(context, new Map([['talk', service.open]]))
  const { stream } = await talking(context, one, service)
  assert.throws(() => stream.write(Buffer.alloc(4 * MIB + 1)), { code: ERROR_CODES.tooLarge })
  stream.write(Buffer.from('next'))
  await service.until(() => service.frames.length === 2)
})
