// SPDX-License-Identifier: Apache-2.0
// Which brokers count as alive, over three nodes that share their metadata.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Logger } from '#base/port/logger'
import { Controller, type MetaService } from '#meta'
import { ManualClock } from '../../raft/log/manual-clock.ts'
import { createMetaNode } from '../meta-node.ts'
import { RpcMesh } from '../rpc-mesh.ts'

const SILENT: Logger = { log: () => undefined, scope: () => SILENT }
const NODES = [1, 2, 3]

async function createCluster(options = { disconnectWithoutQuorum: true }) {
  const meta = await createMetaNode()
  const clock = new ManualClock()
  const mesh = new RpcMesh()
  const state = { leader: 1 }
  const crash = (reason: Error): never => {
    throw reason
  }
  const start = async (node: number) => {
    const service: MetaService = meta.another(() => false, clock)
    const told = { fenced: 0, cutOff: 0 }
    let life = await service.registerNode(node, node)
    const view = {
      self: node,
      leader: () => state.leader,
      others: () => NODES.filter((other) => other !== node),
      voters: () => NODES,
      leads: () => state.leader === node,
      confirm: async () => {
        if (mesh.cut.has(node)) throw new PlatformError(ERROR_CODES.notLeader, 'no majority')
      },
      incarnations: () => service.members.incarnations(),
    }
    const registration = {
      get incarnation() {
        return life
      },
      register: async () => {
        life = await service.registerNode(node, clock.realtime())
        return life
      },
    }
    const controller = new Controller({ clock, logger: SILENT, crash }, service.tables, mesh.endpoint(node), view, registration, options)
    controller.watch({ fenced: () => told.fenced++, cutOff: () => told.cutOff++ })
    await controller.start()
    return { controller, service, told }
  }
  const nodes = new Map<number, Awaited<ReturnType<typeof start>>>()
  for (const node of NODES) nodes.set(node, await start(node))
  const on = (node: number) => nodes.get(node) as Awaited<ReturnType<typeof start>>
  const pass = async (turns: number, turnMs = 1_000): Promise<void> => {
    for (let at = 0; at < turns; at++) {
      clock.advance(turnMs)
      await meta.idle()
    }
  }
  /** The process is gone. */
  const kill = async (node: number): Promise<void> => {
    mesh.cut.add(node)
    await on(node).controller.stop()
    on(node).service.tables.stop()
  }
  const restart = async (node: number): Promise<void> => {
    mesh.cut.delete(node)
    nodes.set(node, await start(node))
  }
  const stop = async (): Promise<void> => {
    for (const { controller, service } of nodes.values()) {
      await controller.stop()
      service.tables.stop()
    }
  }
  return { clock, mesh, state, on, pass, kill, restart, stop }
}

it('a broker that was silent for six seconds is fenced, and every node is told; the others are not', async () => {
  const { on, pass, kill, stop } = await createCluster()
  await pass(10)
  const dead = on(3).controller.incarnation
  await kill(3)
  await pass(5)
  assert.equal(on(2).controller.isFenced(dead), false)
  await pass(2)
  for (const node of [1, 2]) assert.deepEqual([on(node).controller.isFenced(dead), on(node).told.fenced], [true, 1])
  await pass(20)
  for (const node of [1, 2]) assert.equal(on(1).controller.isFenced(on(node).controller.incarnation), false)
  await stop()
})

it('a leader that dies is judged by the next one, which gives everybody six seconds to be heard', async () => {
  const { state, on, pass, kill, stop } = await createCluster()
  await pass(10)
  const dead = on(1).controller.incarnation
  await kill(1)
  await pass(3)
  state.leader = 2
  await pass(6)
  assert.equal(on(3).controller.isFenced(dead), false)
  await pass(2)
  assert.equal(on(3).controller.isFenced(dead), true)
  assert.equal(on(3).controller.isFenced(on(2).controller.incarnation) || on(2).controller.isFenced(on(3).controller.incarnation), false)
  await stop()
})

it('a leader that was held up itself judges nobody by the silence that it slept through', async () => {
  const { clock, on, pass, stop } = await createCluster()
  await pass(10)
  clock.advance(60_000)
  await pass(3)
  for (const node of NODES) assert.equal(on(1).controller.isFenced(on(node).controller.incarnation), false)
  await stop()
})

it('a node that starts again has ended its earlier life by that', async () => {
  const { on, pass, kill, restart, stop } = await createCluster()
  await pass(1)
  const earlier = on(2).controller.incarnation
  await kill(2)
  await restart(2)
  await pass(2)
  assert.equal(on(3).controller.isFenced(earlier), true)
  assert.equal(on(3).controller.isFenced(on(2).controller.incarnation), false)
  await stop()
})

it('a broker that was fenced and is back begins another life, which counts', async () => {
  const { mesh, on, pass, stop } = await createCluster()
  await pass(2)
  const { controller, told } = on(3)
  const life = controller.incarnation
  mesh.cut.add(3)
  await pass(8)
  mesh.cut.delete(3)
  assert.deepEqual([controller.isFenced(life), told.fenced > 0], [true, true])
  const next = await controller.renew()
  await pass(10)
  assert.ok(next.bootEpoch > life.bootEpoch)
  assert.equal(on(1).controller.isFenced(next), false)
  await stop()
})

it('a node that cannot reach the leader while another one can is told so after five seconds, and until it can again', async () => {
  const { mesh, on, pass, stop } = await createCluster()
  await pass(2)
  mesh.broken.add('1 3')
  await pass(5)
  assert.deepEqual([on(3).controller.hasMetadata, on(3).told.cutOff], [true, 0])
  await pass(2)
  const { cutOff } = on(3).told
  assert.deepEqual([on(3).controller.hasMetadata, cutOff > 0, on(2).told.cutOff], [false, true, 0])
  mesh.broken.clear()
  await pass(3)
  assert.deepEqual([on(3).controller.hasMetadata, on(3).told.cutOff], [true, cutOff])
  await stop()
})

it('when no node reaches the metadata, each knows it and nobody is told to send its clients away', async () => {
  const { mesh, state, on, pass, stop } = await createCluster()
  await pass(2)
  // The leader is out of reach for everybody, as without a majority.
  mesh.cut.add(1)
  await pass(4)
  assert.equal(on(3).controller.hasMetadata, true)
  await pass(3)
  assert.deepEqual([on(2).controller.hasMetadata, on(3).controller.hasMetadata], [false, false])
  assert.deepEqual([on(2).told.cutOff, on(3).told.cutOff], [0, 0], 'clients stay while nobody has it')
  state.leader = 2
  await pass(1)
  assert.deepEqual([on(2).controller.hasMetadata, on(3).controller.hasMetadata], [true, true])
  await stop()
})

for (const disconnectWithoutQuorum of [true, false])
  it(`after six seconds without a quorum, clients ${disconnectWithoutQuorum ? 'are disconnected' : 'stay if so configured'}`, async () => {
    const { mesh, on, pass, stop } = await createCluster({ disconnectWithoutQuorum })
    const { controller, told } = on(3)
    await pass(2)
    mesh.cut.add(3)
    await pass(5)
    assert.deepEqual([controller.isIsolated, told.cutOff], [false, 0])
    await pass(1)
    assert.deepEqual([controller.isIsolated, told.cutOff, on(2).told.cutOff], [disconnectWithoutQuorum, Number(disconnectWithoutQuorum), 0])
    mesh.cut.clear()
    await pass(1)
    assert.deepEqual([controller.isIsolated, controller.unready()], [false, undefined])
    await stop()
  })

it('a long election with one node down disconnects nobody', async () => {
  const { state, kill, on, pass, stop } = await createCluster()
  await kill(1)
  state.leader = 0
  await pass(30)
  assert.deepEqual([on(2).told.cutOff, on(3).told.cutOff], [0, 0])
  await stop()
})

it('calls that fail while the machine is starved of CPU disconnect nobody', async () => {
  const { mesh, on, pass, stop } = await createCluster()
  await pass(2)
  mesh.cut.add(3)
  await pass(10, 3_000)
  assert.deepEqual([on(3).controller.hasMetadata, on(3).told.cutOff], [false, 0])
  await stop()
})
