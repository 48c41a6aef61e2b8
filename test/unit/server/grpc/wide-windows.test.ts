// SPDX-License-Identifier: Apache-2.0
// The flow-control window towards a node that has acknowledged nothing yet, which limits throughput on high-latency links.
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { it } from 'node:test'
import { GrpcTestNode, refuseSockets } from './grpc-test-node.ts'

it('three mebibytes of entries reach a node whose replies are blocked', { timeout: 120_000 }, async (context) => {
  refuseSockets(context)
  const two = await GrpcTestNode.start(context, { nodeId: 2 })
  const links: { readonly caller: Socket; readonly called: Socket }[] = []
  const between = createServer((caller) => {
    const called = connect(two.port, '127.0.0.1')
    links.push({ caller, called })
    for (const socket of [caller, called]) socket.on('error', () => undefined)
    caller.pipe(called)
    called.pipe(caller)
  })
  between.listen(0, '127.0.0.1')
  await once(between, 'listening')
  context.after(() => {
    between.close()
    for (const { caller, called } of links) for (const socket of [caller, called]) socket.destroy()
  })
  const one = await GrpcTestNode.start(context, { nodeId: 1 })
  one.knows({ nodeId: 2, address: `127.0.0.1:${(between.address() as AddressInfo).port}` })
  one.send(2, 'first', 'append')
  await two.until(() => two.frames.length === 1)
  for (const { caller, called } of links) called.unpipe(caller)
  one.transport.send(2, 'append', Buffer.alloc(3 * 1024 * 1024))
  await two.until(() => two.frames.length === 2)
})
