// SPDX-License-Identifier: Apache-2.0
// Bulk transfers over real sockets that break or fill up.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { it, type TestContext } from 'node:test'
import { type GrpcTestNode, pair, refuseSockets, SOCKET_STREAMS } from './grpc-test-node.ts'

const MIB = 1024 * 1024
const CHUNKS = Array.from({ length: 24 }, (_, ordinal) => Buffer.alloc(MIB / 4, ordinal))

/** Routes `from` through a proxy that drops each connection after `budget` bytes. */
async function breakAfter(context: TestContext, from: GrpcTestNode, to: GrpcTestNode, budget: number): Promise<{ breaks: number }> {
  const line = { breaks: 0 }
  const { port, nodeId } = to
  const server = createServer((near) => {
    const far = connect(port, '127.0.0.1')
    const drop = (): void => void [near.destroy(), far.destroy()]
    for (const socket of [near, far]) socket.on('error', drop).on('close', drop)
    near.pipe(far).pipe(near)
    near.on('data', () => {
      if (near.bytesRead < budget || near.destroyed) return
      line.breaks++
      drop()
    })
  }).listen(0, '127.0.0.1')
  context.after(() => void server.close())
  await once(server, 'listening')
  from.knows({ nodeId, address: `127.0.0.1:${(server.address() as AddressInfo).port}` })
  return line
}

async function setUp(context: TestContext) {
  const taken: Buffer[] = []
  const onSnapshot = async (_: number, __: Buffer, chunks: AsyncIterable<Buffer>): Promise<void> => {
    for await (const chunk of chunks) taken.push(chunk)
  }
  const [one, two] = await pair(context, {}, { onSnapshot })
  async function* chunks(): AsyncIterable<Buffer> {
    yield* CHUNKS
  }
  const arrivesWhole = async (): Promise<boolean> => {
    await one.transport.sendSnapshot(2, Buffer.from('header'), chunks())
    return Buffer.concat(taken).equals(Buffer.concat(CHUNKS))
  }
  return { one, two, arrivesWhole }
}

it('a snapshot resumes over a line that never carries the whole of it', async (context) => {
  const { one, two, arrivesWhole } = await setUp(context)
  const line = await breakAfter(context, one, two, 1.9 * MIB)
  assert.ok(await arrivesWhole())
  assert.ok(line.breaks >= 3)
})

it('a snapshot goes by gRPC where a dedicated socket is refused, and resumes there too', async (context) => {
  refuseSockets(context)
  const { one, two, arrivesWhole } = await setUp(context)
  const line = await breakAfter(context, one, two, 3.9 * MIB)
  assert.ok(await arrivesWhole())
  assert.ok(line.breaks >= 1)
  assert.equal(two.counts.get(SOCKET_STREAMS), undefined)
})

it('old entries of many groups take turns, so that none is dropped and a live append overtakes them', async (context) => {
  const [one, two] = await pair(context)
  one.send(2, 'connected', 'append')
  await two.until(() => two.frames.length === 1)
  const losses = one.unreachable.length
  one.transport.whenDrained?.(2, MIB, () => {})
  for (let group = 0; group < 40; group++) one.transport.whenDrained?.(2, MIB, () => one.transport.send(2, 'append', Buffer.alloc(MIB)))
  one.send(2, 'live', 'append')
  await two.until(() => two.frames.length === 42)
  assert.deepEqual([two.frames[1]?.frame.toString(), one.unreachable.length], ['live', losses])
})
