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

async function createCluster({ disconnectWithoutQuorum = true, isMetaOnly = false } = {}) {
  const options = { disconnectWithoutQuorum, isMetaOnly }
  const meta = await createMetaNode()
  const clock = new ManualClock()
  const mesh = new RpcMesh()
  const state = { leader: 1, hung: 0 }
  const crash = (reason: Error): never => {
    throw reason
  }
  const start = async (node: number) => {
    const service: MetaService = meta.another(() => false, clock)
    const notified = { fenced: 0, cutOff: 0 }
    let incarnation = await service.registerNode(node, node)
    const view = {
      self: node,
      leader: () => state.leader,
      others: () => NODES.filter((other) => other !== node),
      voters: () => NODES,
      isHung: () => state.hung === node,
      leads: () => state.leader === node,
      confirm: async () => {
        if (mesh.cut.has(node)) throw new PlatformError(ERROR_CODES.notLeader, 'no majority')
      },
      incarnations: () => service.members.incarnations(),
    }
    const registration = {
      get incarnation() {
        return incarnation
      },
      register: async () => {
        incarnation = await service.registerNode(node, clock.realtime())
        return incarnation
      },
    }
    const controller = new Controller({ clock, logger: SILENT, crash }, service.tables, mesh.endpoint(node), view, registration, options)
    controller.watch({ fenced: () => notified.fenced++, cutOff: () => notified.cutOff++ })
    await controller.start()
    return { controller, service, notified }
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
  /** Kills the node's process. */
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
  for (const node of [1, 2]) assert.deepEqual([on(node).controller.isFenced(dead), on(node).notified.fenced], [true, 1])
  await pass(20)
  for (const node of [1, 2]) assert.equal(on(1).controller.isFenced(on(node).controller.incarnation), false)
  await stop()
})

it('a dead leader is fenced by its successor, which first gives every node six seconds to heartbeat', async () => {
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

it('a stalled leader fences nobody for heartbeats missed during its own stall', async () => {
  const { clock, on, pass, stop } = await createCluster()
  await pass(10)
  clock.advance(60_000)
  await pass(3)
  for (const node of NODES) assert.equal(on(1).controller.isFenced(on(node).controller.incarnation), false)
  await stop()
})

it('a meta-only node that was fenced during a stall registers again once its disk works', async () => {
  const { state, on, pass, stop } = await createCluster({ isMetaOnly: true })
  const isFenced = () => on(1).controller.isFenced(on(3).controller.incarnation)
  await pass(10)
  state.hung = 3
  await pass(20)
  assert.equal(isFenced(), true)
  state.hung = 0
  await pass(20)
  assert.deepEqual([isFenced(), on(3).controller.incarnation.bootEpoch], [false, 2])
  await stop()
})

it("a restart fences the node's previous incarnation", async () => {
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

it('a fenced broker returns as a new, live incarnation', async () => {
  const { mesh, on, pass, stop } = await createCluster()
  await pass(2)
  const { controller, notified } = on(3)
  const incarnation = controller.incarnation
  mesh.cut.add(3)
  await pass(8)
  mesh.cut.delete(3)
  assert.deepEqual([controller.isFenced(incarnation), notified.fenced > 0], [true, true])
  const next = await controller.renew()
  await pass(10)
  assert.ok(next.bootEpoch > incarnation.bootEpoch)
  assert.equal(on(1).controller.isFenced(next), false)
  await stop()
})

it('a node that alone cannot reach the leader is marked isolated after five seconds, until it reconnects', async () => {
  const { mesh, on, pass, stop } = await createCluster()
  await pass(2)
  mesh.broken.add('1 3')
  await pass(5)
  assert.deepEqual([on(3).controller.hasMetadata, on(3).notified.cutOff], [true, 0])
  await pass(2)
  const { cutOff } = on(3).notified
  assert.deepEqual([on(3).controller.hasMetadata, cutOff > 0, on(2).notified.cutOff], [false, true, 0])
  mesh.broken.clear()
  await pass(3)
  assert.deepEqual([on(3).controller.hasMetadata, on(3).notified.cutOff], [true, cutOff])
  await stop()
})

it('when no node reaches the metadata, each detects it and none disconnects its clients', async () => {
  const { mesh, state, on, pass, stop } = await createCluster()
  await pass(2)
  // No node can reach the leader, as when quorum is lost.
  mesh.cut.add(1)
  await pass(4)
  assert.equal(on(3).controller.hasMetadata, true)
  await pass(3)
  assert.deepEqual([on(2).controller.hasMetadata, on(3).controller.hasMetadata], [false, false])
  assert.deepEqual([on(2).notified.cutOff, on(3).notified.cutOff], [0, 0], 'clients stay while nobody has it')
  state.leader = 2
  await pass(1)
  assert.deepEqual([on(2).controller.hasMetadata, on(3).controller.hasMetadata], [true, true])
  await stop()
})

for (const disconnectWithoutQuorum of [true, false])
  it(`after six seconds without a quorum, clients ${disconnectWithoutQuorum ? 'are disconnected' : 'stay if so configured'}`, async () => {
    const { mesh, on, pass, stop } = await createCluster({ disconnectWithoutQuorum })
    const { controller, notified } = on(3)
    await pass(2)
    mesh.cut.add(3)
    await pass(5)
    assert.deepEqual([controller.isIsolated, notified.cutOff], [false, 0])
    await pass(1)
    assert.deepEqual(
      [controller.isIsolated, notified.cutOff, on(2).notified.cutOff],
      [disconnectWithoutQuorum, Number(disconnectWithoutQuorum), 0],
    )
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
  assert.deepEqual([on(2).notified.cutOff, on(3).notified.cutOff], [0, 0])
  await stop()
})

it('calls that fail while the machine is starved of CPU disconnect nobody', async () => {
  const { mesh, on, pass, stop } = await createCluster()
  await pass(2)
  mesh.cut.add(3)
  await pass(10, 3_000)
  assert.deepEqual([on(3).controller.hasMetadata, on(3).notified.cutOff], [false, 0])
  await stop()
})

it('a node with an unusable disk drops all clients, and stays fenced until the disk works', async () => {
  const { state, on, pass, stop } = await createCluster()
  const { controller } = on(3)
  const stateOf = () => [controller.isIsolated, controller.isFenced(controller.incarnation)]
  await pass(2)
  state.hung = 3
  await pass(8)
  const renewed = controller.renew()
  await pass(2)
  assert.deepEqual(stateOf(), [true, true])
  state.hung = 0
  await pass(2)
  await renewed
  assert.deepEqual(stateOf(), [false, false])
  await stop()
})

it('takeovers from a silent broker share one revocation, until the broker has looked for moved sessions', async () => {
  const { on, pass, stop } = await createCluster()
  const [silent, second, third] = NODES.map((node) => on(node).controller) as [Controller, Controller, Controller]
  const revoke = () => Promise.all([second, second, third].map(({ appendRights }) => appendRights.revoke(silent.incarnation)))
  const generations = () => [silent.appendRights.own, second.appendRights.lowestOf(1), silent.appendRights.isRevoked]
  await revoke()
  await revoke()
  await pass(1)
  assert.deepEqual(generations(), [1, 2, true])
  await silent.appendRights.renew(async () => void (await revoke()))
  await pass(1)
  assert.deepEqual(generations(), [2, 3, true])
  await second.end(1)
  await silent.appendRights.renew(async () => {})
  assert.deepEqual(generations(), [2, 4, true])
  await silent.renew()
  await silent.appendRights.renew(async () => {})
  assert.deepEqual(generations(), [4, 4, false])
  await stop()
})
