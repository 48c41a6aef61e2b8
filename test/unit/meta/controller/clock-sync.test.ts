// SPDX-License-Identifier: Apache-2.0
// The time of day that three nodes agree on, when the clock of one is wrong.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import type { Logger } from '#base/port/logger'
import { ClockSync, ClusterClock } from '#meta'
import { ManualClock } from '../../raft/log/manual-clock.ts'
import { RpcMesh } from '../rpc-mesh.ts'

const SILENT: Logger = { log: () => undefined, scope: () => SILENT }
const NODES = [1, 2, 3]
const DAY_MS = 86_400_000
const NOON_MS = 20_000 * DAY_MS

function createNodes(errors: readonly number[]) {
  const mesh = new RpcMesh()
  const nodes = NODES.map((self, at) => {
    const machine = new ManualClock()
    machine.set(NOON_MS + (errors[at] ?? 0))
    const clock = new ClusterClock(machine)
    const others = (): readonly number[] => NODES.filter((other) => other !== self)
    return { machine, clock, council: new ClockSync(clock, SILENT, mesh.endpoint(self), { self, leader: () => 1, others }) }
  })
  const pass = async (seconds: number): Promise<void> => {
    for (let at = 0; at < seconds * 10; at++) {
      for (const { machine } of nodes) machine.advance(100)
      await turn()
    }
  }
  return { mesh, nodes, pass }
}

for (const [wrong, errorMs] of [
  [1, DAY_MS],
  [2, DAY_MS],
  [3, -DAY_MS],
] as const)
  it(`a clock of node ${wrong} that is a day ${errorMs > 0 ? 'ahead' : 'behind'} changes nothing, whoever leads`, async () => {
    const { nodes, pass } = createNodes(NODES.map((node) => (node === wrong ? errorMs : 0)))
    const started = Promise.all(nodes.map(({ council }) => council.start()))
    await pass(5)
    await started
    for (const { clock } of nodes) assert.equal(clock.realtime(), NOON_MS + 5_000)
    assert.deepEqual(
      nodes.map(({ council }) => council.warnings().length),
      NODES.map((node) => (node === wrong ? 1 : 0)),
    )
  })

it('a step does not count before the others confirm it, and a clock that is set right counts again', async () => {
  const { nodes, pass } = createNodes([0, 0, 0])
  const started = Promise.all(nodes.map(({ council }) => council.start()))
  await pass(3)
  await started
  const [, second] = nodes as [unknown, (typeof nodes)[number]]
  second.machine.set(NOON_MS - DAY_MS)
  assert.equal(second.clock.realtime(), NOON_MS + 3_000)
  await pass(3)
  assert.equal(second.clock.realtime(), NOON_MS + 6_000)
  for (const { machine } of nodes) machine.set(NOON_MS + DAY_MS)
  await pass(5)
  for (const { clock } of nodes) assert.equal(clock.realtime(), NOON_MS + DAY_MS + 5_000)
})

it('a node that reaches nobody starts all the same, with its own clock', async () => {
  const { mesh, nodes, pass } = createNodes([0, DAY_MS, 0])
  mesh.cut.add(2)
  const [, second] = nodes as [unknown, (typeof nodes)[number]]
  const started = second.council.start()
  await pass(3)
  await started
  assert.equal(second.clock.realtime(), NOON_MS + DAY_MS + 3_000)
})

it('the clock of the leader is set back: nobody follows it, though others have told their time before', async () => {
  const { nodes, pass } = createNodes([0, 0, 0])
  const started = Promise.all(nodes.map(({ council }) => council.start()))
  await pass(3)
  await started
  const [leader, ...others] = nodes as [(typeof nodes)[number], ...typeof nodes]
  leader.machine.set(NOON_MS - DAY_MS)
  for (let step = 1; step <= 30; step++) {
    await pass(0.1)
    for (const { clock } of others) assert.equal(clock.realtime(), NOON_MS + 3_000 + step * 100)
  }
})
