// SPDX-License-Identifier: Apache-2.0
// Streams on dedicated sockets: when they are used, authentication, and framing.

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { it, type TestContext } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { asOneBuffer } from '#base/binary/gathered'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { directSocket, NodeClock } from '#runtime'

import { ElementReader, encodeElement, encodePreface, HEADER_BYTES, KIND, MARK } from '../../../../src/server/grpc/wire/socket-codec.ts'
import { SocketWire } from '../../../../src/server/grpc/wire/socket-wire.ts'
import { GrpcTestNode, pair, SOCKET_STREAMS } from './grpc-test-node.ts'

const MIB = 1024 * 1024

async function listen(context: TestContext, accept: (socket: Socket) => void): Promise<number> {
  const server = createServer((socket) => {
    context.after(() => socket.destroy())
    accept(socket.on('error', () => undefined))
  })
  context.after(() => server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return (server.address() as AddressInfo).port
}

/** Node 1 reaches node 2 through a proxy that filters connections by their first bytes. */
async function throughProxy(context: TestContext, passes: (first: Buffer) => boolean): Promise<readonly [GrpcTestNode, GrpcTestNode]> {
  const [one, two] = [await GrpcTestNode.start(context, { nodeId: 1 }), await GrpcTestNode.start(context, { nodeId: 2 })]
  const port = await listen(context, (caller) =>
    caller.once('data', (first: Buffer) => {
      if (!passes(first)) return void caller.destroy()
      const called = connect(two.port, '127.0.0.1').on('error', () => undefined)
      context.after(() => called.destroy())
      called.write(first)
      caller.pipe(called).pipe(caller)
    }),
  )
  one.knows({ nodeId: 2, address: `127.0.0.1:${port}` })
  return [one, two]
}

async function sendBothClasses(from: GrpcTestNode, to: GrpcTestNode): Promise<void> {
  const before = to.frames.length
  from.send(to.nodeId, 'a vote')
  from.send(to.nodeId, 'an entry', 'append')
  await to.until(() => to.frames.length === before + 2)
}

/** Resolves with what the node has said, once it has closed the connection. */
async function answerTo({ port }: GrpcTestNode, bytes: Buffer): Promise<Buffer> {
  const chunks: Buffer[] = []
  const socket = connect(port, '127.0.0.1').on('error', () => undefined)
  socket.on('data', (chunk: Buffer) => chunks.push(chunk)).end(bytes)
  await new Promise((resolve) => socket.once('close', resolve))
  return Buffer.concat(chunks)
}

it('frames of each class have a socket', async (context) => {
  const [one, two] = await pair(context)
  await sendBothClasses(one, two)
  assert.equal(two.counts.get(SOCKET_STREAMS), 2)
})

it('frames go by gRPC through a proxy that passes nothing else', async (context) => {
  const [one, two] = await throughProxy(context, (first) => first.toString('latin1').startsWith('PRI'))
  await sendBothClasses(one, two)
  assert.equal(two.counts.get(SOCKET_STREAMS), undefined)
  assert.deepEqual(one.unreachable, [])
})

it('a reused ticket, a forged ticket and a truncated greeting are refused', async (context) => {
  const greetings: Buffer[] = []
  const [one, two] = await throughProxy(context, (first) => first[0] !== MARK || greetings.push(first) > 0)
  await sendBothClasses(one, two)
  assert.equal(greetings.length, 2)
  for (const bytes of [...greetings, encodePreface(Buffer.alloc(32), 'Peer/Frames'), Buffer.of(MARK, 1, 2), Buffer.alloc(0)])
    assert.equal((await answerTo(two, bytes)).length, 0)
  await sendBothClasses(one, two)
  assert.equal(two.counts.get(SOCKET_STREAMS), 2)
})

const element = (kind: number, bytes: Buffer): Buffer => asOneBuffer(encodeElement(kind, bytes))

it('elements are found wherever the chunks end', () => {
  const elements = [
    [KIND.message, 'first'],
    [KIND.message, ''],
    [KIND.failure, 'the third one'],
    [KIND.end, ''],
  ] as const
  const bytes = Buffer.concat(elements.map(([kind, words]) => element(kind, Buffer.from(words))))
  for (let size = 1; size <= bytes.length; size++) {
    const found: unknown[] = []
    const reader = new ElementReader(13, (kind, content) => found.push([kind, content.toString()]))
    for (let at = 0; at < bytes.length; at += size) assert.equal(reader.add(bytes.subarray(at, at + size)), undefined)
    assert.deepEqual(found, elements)
  }
})

it('an element stays as it was when its chunk is used again', () => {
  const found: Buffer[] = []
  const chunk = element(KIND.message, Buffer.from('an entry'))
  new ElementReader(MIB, (_kind, content) => found.push(content)).add(chunk)
  chunk.fill(0)
  assert.deepEqual(found.map(String), ['an entry'])
})

for (const [what, bytes, code] of [
  ['a message that is too large', element(KIND.message, Buffer.alloc(MIB + 1)).subarray(0, HEADER_BYTES), ERROR_CODES.tooLarge],
  ['an element of an unknown kind', element(7, Buffer.alloc(0)), ERROR_CODES.invalid],
  ['a report of room without its number', element(KIND.credit, Buffer.alloc(0)), ERROR_CODES.invalid],
  ['more than there is room for', Buffer.concat(Array(10).fill(element(KIND.message, Buffer.alloc(MIB)))), ERROR_CODES.invalid],
] as const)
  it(`${what} closes the connection of a paused reader`, async (context) => {
    const socket = connect(await listen(context, (writer) => writer.resume().write(bytes)), '127.0.0.1')
    const broken = (reason: string): PlatformError => new PlatformError(ERROR_CODES.unreachable, reason)
    const wire = new SocketWire(socket, new NodeClock(), { messageBytesMax: MIB, directSocket, broken })
    context.after(() => wire.cancel())
    wire.pause()
    const error = await new Promise<PlatformError>((onBreak) =>
      wire.listen({ onMessage: () => assert.fail('a message'), onEnd: () => assert.fail('an end'), onBreak }),
    )
    assert.equal(error.code, code)
  })

it('messages arrive whole and in order across full, partial and blocked socket writes', async (context) => {
  const broken = (reason: string): PlatformError => new PlatformError(ERROR_CODES.unreachable, reason)
  const options = { messageBytesMax: 16 * MIB, directSocket, broken }
  // The large one is more than the buffers of a socket hold, and nobody reads while it is written.
  const messages = [Buffer.from('first'), [randomBytes(5000), randomBytes(12 * MIB), randomBytes(7)], Buffer.from('last')]
  const arrived: Buffer[] = []
  const port = await listen(context, (socket) =>
    new SocketWire(socket, new NodeClock(), options).listen({ onMessage: (one) => arrived.push(one), onEnd: () => {}, onBreak: () => {} }),
  )
  const socket = connect(port, '127.0.0.1')
  await once(socket, 'connect')
  const wire = new SocketWire(socket, new NodeClock(), options)
  context.after(() => wire.cancel())
  wire.listen({ onMessage: () => assert.fail('a message'), onEnd: () => {}, onBreak: () => {} })
  const reported: number[] = []
  const haveLeft = messages.map((message, at) => wire.write(message, () => reported.push(at)))
  assert.deepEqual(haveLeft, [true, false, false])
  while (arrived.length < 3 || reported.length < 2) await nextTurn()
  assert.deepEqual(reported, [1, 2])
  assert.ok(messages.every((message, at) => asOneBuffer(message).equals(arrived[at] as Buffer)))
})

it('a wire announces a change of its urgency once', async (context) => {
  const kinds: number[] = []
  const reader = new ElementReader(MIB, (kind) => kinds.push(kind))
  const socket = connect(await listen(context, (peer) => peer.on('data', (chunk) => reader.add(chunk))), '127.0.0.1')
  await once(socket, 'connect')
  const wire = new SocketWire(socket, new NodeClock(), {
    messageBytesMax: MIB,
    directSocket,
    broken: (reason) => new PlatformError(ERROR_CODES.unreachable, reason),
  })
  context.after(() => wire.cancel())
  for (const text of ['one', 'two']) wire.write(Buffer.from(text), () => {})
  wire.end()
  while (!kinds.includes(KIND.end)) await nextTurn()
  assert.deepEqual(
    kinds.filter((kind) => kind !== KIND.credit),
    [KIND.urgency, KIND.message, KIND.message, KIND.end],
  )
})
