// SPDX-License-Identifier: Apache-2.0
// Forwarded HTTP over real sockets: large bodies, and failures halfway on either side.
import assert from 'node:assert/strict'
import { it, type TestContext } from 'node:test'
import { type Handler, Hono } from 'hono'
import { NodeClock } from '#runtime'
import { relayedAddressOf, withForwarding } from '#server'
import { eventually } from '../../../cluster/eventually.ts'
import { GrpcTestNode } from '../grpc/grpc-test-node.ts'

const MIB = 1024 * 1024

/** The app of node 1, which forwards everything. Node 2 has no admin port, and node 3 serves `handler`. */
async function forwardingTo(context: TestContext, handler: Handler): Promise<Hono> {
  const start = (nodeId: number) => GrpcTestNode.start(context, { nodeId })
  const [entry, closed, serving] = await Promise.all([start(1), start(2), start(3)])
  entry.knows(closed, serving)
  const appOf = ({ server, client }: GrpcTestNode, app: Hono): Hono =>
    withForwarding(app, {
      server,
      client,
      clock: new NodeClock(),
      roster: { serving: () => [2, 3] },
      destinationOf: () => ({ roles: ['broker'], hasLocalFallback: false }),
      forwardedAuthorization: (authorization) => authorization,
      addressOf: () => '192.0.2.7',
    })
  appOf(serving, new Hono().all('*', handler))
  return appOf(entry, new Hono())
}

it('bodies larger than a frame arrive intact both ways, with the address of the caller', async (context) => {
  const app = await forwardingTo(context, async (served) =>
    served.body(await served.req.arrayBuffer(), 201, { caller: relayedAddressOf(served) ?? '' }),
  )
  const body = Buffer.alloc(20 * MIB, '0123456')
  const response = await app.request('/echo', { method: 'POST', body })
  assert.deepEqual([response.status, response.headers.get('caller'), response.headers.get('robustmq-served-by')], [201, '192.0.2.7', '3'])
  assert.ok(body.equals(Buffer.from(await response.arrayBuffer())))
})

it('a refusal arrives while the request body is unread', async (context) => {
  const app = await forwardingTo(context, (served) => served.text('too large', 413))
  const body = new ReadableStream({ pull: (controller) => controller.enqueue(Buffer.alloc(MIB)) })
  const response = await app.request('/upload', { method: 'POST', body, duplex: 'half' })
  assert.deepEqual([response.status, await response.text()], [413, 'too large'])
})

it('a response that is cut off fails instead of ending', async (context) => {
  const body = new ReadableStream({
    start: (controller) => controller.enqueue(Buffer.from('half')),
    pull: (controller) => controller.error(new Error('disk error')),
  })
  const app = await forwardingTo(context, () => new Response(body))
  await assert.rejects((await app.request('/backup')).text(), /disk error/)
})

it('a caller that leaves cancels the response at the serving node', async (context) => {
  const cancel = context.mock.fn()
  const app = await forwardingTo(
    context,
    () => new Response(new ReadableStream({ pull: (controller) => controller.enqueue(Buffer.alloc(MIB)), cancel })),
  )
  await (await app.request('/backup')).body?.cancel()
  await eventually(() => assert.equal(cancel.mock.callCount(), 1))
})
