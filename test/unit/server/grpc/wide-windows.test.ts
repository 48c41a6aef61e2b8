// SPDX-License-Identifier: Apache-2.0
// How much may be under way to a node that has not yet answered that it took anything: over a long way that bounds the speed.
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { it } from 'node:test'
import { BenchNode, WITHOUT_SOCKETS } from './grpc-bench.ts'

it('three mebibytes of entries reach a node from which no word comes back', { timeout: 120_000 }, async (context) => {
  const two = await BenchNode.start(context, { nodeId: 2, ...WITHOUT_SOCKETS })
  const ways: { readonly caller: Socket; readonly called: Socket }[] = []
  const between = createServer((caller) => {
    const called = connect(two.port, '127.0.0.1')
    ways.push({ caller, called })
    for (const socket of [caller, called]) socket.on('error', () => undefined)
    caller.pipe(called)
    called.pipe(caller)
  })
  between.listen(0, '127.0.0.1')
  await once(between, 'listening')
  context.after(() => {
    between.close()
    for (const { caller, called } of ways) for (const socket of [caller, called]) socket.destroy()
  })
  const one = await BenchNode.start(context, { nodeId: 1 })
  one.knows({ nodeId: 2, address: `127.0.0.1:${(between.address() as AddressInfo).port}` })
  one.send(2, 'first', 'append')
  await two.until(() => two.frames.length === 1)
  for (const { caller, called } of ways) called.unpipe(caller)
  one.transport.send(2, 'append', Buffer.alloc(3 * 1024 * 1024))
  await two.until(() => two.frames.length === 2)
})
