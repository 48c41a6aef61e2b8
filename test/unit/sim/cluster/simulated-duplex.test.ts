// SPDX-License-Identifier: Apache-2.0
// Simulated duplex streams: the contract suite, and when each side detects process and link failures.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { ERROR_CODES } from '#base/error-code'
import type { DuplexHandler, RpcDuplex } from '#contract/client/cluster/rpc'
import { depth } from '../../../depth.ts'
import { HEALTHY_LINKS, type Links } from '../../../sim/cluster/duplex/duplex-network.ts'
import { RpcNetwork } from '../../../sim/cluster/meta/rpc/rpc-network.ts'
import { Incarnation } from '../../../sim/world/incarnation.ts'
import { World } from '../../../sim/world/world.ts'
import { duplexSuite, Side } from '../../../suite/duplex.ts'

const CONDITIONS = { delayMsMean: 1, tailRatio: 0, tailMs: 0, lossRatio: 0, breakRatio: 0, windowMessages: 32 }
/** The ping interval of one second, its timeout of three, and the network delay. */
const NOTICED_MS = 4500

async function network(world: World, duplex: ReadonlyMap<string, DuplexHandler>, conditions = CONDITIONS, links: Links = HEALTHY_LINKS) {
  const rpc = new RpcNetwork(world, world.random.stream('rpc'), conditions, links)
  const caller = new Incarnation(1, 1)
  const called = new Incarnation(2, 1)
  const server = rpc.serverFor(called)
  server.register('Test', { unary: new Map(), serverStream: new Map(), duplex })
  await server.start()
  return { caller, called, client: rpc.clientFor({ nodeId: 1, bootEpoch: 1 }, caller) }
}

duplexSuite('simulated', async (_context, duplex) => {
  const { client } = await network(new World({ seed: 1, selfRunning: true }), duplex)
  return (call, listener, to = 2) => client.duplex(to, call, listener)
})

interface Talk {
  readonly world: World
  readonly caller: Side
  readonly service: Side
  readonly stream: RpcDuplex
  readonly incarnations: readonly [Incarnation, Incarnation]
}

async function talk(seed: number, conditions = CONDITIONS, links = HEALTHY_LINKS): Promise<Talk> {
  const world = new World({ seed })
  const service = new Side()
  const { caller: incarnation, called, client } = await network(world, new Map([['talk', service.open]]), conditions, links)
  const caller = new Side()
  const stream = client.duplex(2, 'Test/talk', caller)
  await world.runFor(100)
  assert.ok(service.stream !== undefined)
  return { world, caller, service, stream, incarnations: [incarnation, called] }
}

const isCut = (side: Side): boolean => side.hasEndedWith(ERROR_CODES.unreachable)

it('a process that ends is noticed by the other side, at once or when it answers no ping', async () => {
  const outcomes = new Set<string>()
  for (let seed = 1; seed <= depth(10, 40); seed++) {
    const { world, caller, service, incarnations } = await talk(seed)
    const dead = seed % 2
    incarnations[dead]?.end()
    await world.runFor(1)
    const [lost, left] = dead === 0 ? [caller, service] : [service, caller]
    await world.runFor(100)
    outcomes.add(isCut(left) ? 'at once' : 'later')
    await world.runFor(NOTICED_MS)
    assert.ok(isCut(left))
    assert.equal(lost.end, undefined, 'who is dead is told nothing')
  }
  assert.deepEqual([...outcomes].sort(), ['at once', 'later'])
})

it('a brief partition loses nothing, and a long one in either direction ends the stream on both sides', async () => {
  for (const from of [1, 2]) {
    let isFree = true
    const links: Links = { ...HEALTHY_LINKS, passes: (sender) => isFree || sender !== from }
    const { world, caller, service, stream } = await talk(from, CONDITIONS, links)
    isFree = false
    stream.write(Buffer.from('question'))
    service.stream?.write(Buffer.from('answer'))
    await world.runFor(1500)
    assert.equal(caller.frames.length + service.frames.length, 1)
    isFree = true
    await world.runFor(1000)
    assert.deepEqual([...caller.words(), ...service.words()], ['answer', 'question'])
    isFree = false
    await world.runFor(2 * NOTICED_MS)
    assert.ok(isCut(caller) && isCut(service))
  }
})

it('a stream survives a one-second stall but not ten seconds, which the stalled process learns last', async () => {
  const { world, caller, service, stream, incarnations } = await talk(1)
  const [, called] = incarnations
  called.pauseUntil(world.nowUs + 1_000_000)
  for (let count = 0; count < 20; count++) stream.write(Buffer.from([count]))
  await world.runFor(900)
  assert.equal(service.frames.length, 0)
  await world.runFor(300)
  assert.deepEqual(
    service.frames.map((frame) => frame[0]),
    Array.from({ length: 20 }, (_, count) => count),
  )
  called.pauseUntil(world.nowUs + 10_000_000)
  await world.runFor(NOTICED_MS)
  assert.ok(isCut(caller))
  assert.equal(service.end, undefined)
  await world.runFor(10_000)
  assert.ok(isCut(service))
})

it('both sides detect a broken connection, and the received data is a prefix of the written data', async () => {
  const arrived = new Set<number>()
  for (let seed = 1; seed <= depth(10, 40); seed++) {
    const { world, caller, service, stream } = await talk(seed, { ...CONDITIONS, breakRatio: 0.1 })
    for (let count = 0; count < 100; count++) {
      stream.write(Buffer.from([count]))
      await world.runFor(1)
    }
    await world.runFor(2 * NOTICED_MS)
    assert.ok(isCut(caller) && isCut(service))
    for (const [count, frame] of service.frames.entries()) assert.equal(frame[0], count)
    arrived.add(service.frames.length)
  }
  assert.ok(arrived.size > 5)
})
