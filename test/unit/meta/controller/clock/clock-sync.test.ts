// SPDX-License-Identifier: Apache-2.0
// The wall time that nodes agree on when some clocks are wrong.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { BROKER_NODES_FROM } from '#base/node-kind'
import { expiryTime } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import { ClockSync, ClusterClock } from '#meta'
import { ManualClock } from '../../../raft/log/manual-clock.ts'
import { RpcMesh } from '../../rpc-mesh.ts'

const SILENT: Logger = { log: () => undefined, scope: () => SILENT }
const NODES = [1, 2, 3]
const WORKERS = [0, 1, 2, 3].map((at) => BROKER_NODES_FROM + at)
const DAY_MS = 86_400_000
const NOON_MS = 20_000 * DAY_MS

interface Layout {
  readonly ids?: readonly number[]
  readonly machineOf?: (node: number) => string
  /** The stored checkpoint; none by default. */
  readonly checkpointMs?: number
  readonly isNew?: boolean
}

/** Node 1 leads. The hold is disabled, so that only the vote protects the time. */
function createNodes(errors: readonly number[], { ids = NODES, machineOf = String, checkpointMs, isNew = false }: Layout = {}) {
  const mesh = new RpcMesh()
  const nodes = ids.map((self, at) => {
    const machine = new ManualClock()
    machine.set(NOON_MS + (errors[at] ?? 0))
    const clock = new ClusterClock(machine, { isStandalone: false, holdMs: 0 })
    clock.restore(checkpointMs === undefined ? undefined : { timeMs: checkpointMs })
    const view = { self, leader: () => 1, others: () => ids.filter((other) => other !== self), machineOf, isNewCluster: () => isNew }
    return { machine, clock, electorate: new ClockSync(clock, SILENT, mesh.endpoint(self), view) }
  })
  const pass = async (seconds: number): Promise<void> => {
    for (let at = 0; at < seconds * 10; at++) {
      for (const { machine } of nodes) machine.advance(100)
      await turn()
    }
  }
  const start = async (): Promise<void> => {
    const started = Promise.all(nodes.map(({ electorate }) => electorate.start()))
    await pass(10)
    await started
  }
  /** The distinct errors of the nodes' expiry times. */
  const expiryErrors = (): readonly number[] => [...new Set(nodes.map(({ clock }) => expiryTime(clock) - NOON_MS - clock.monotonic()))]
  return { mesh, nodes, pass, start, expiryErrors }
}

for (const [wrong, errorMs] of [
  [1, DAY_MS],
  [2, DAY_MS],
  [3, -DAY_MS],
] as const)
  it(`a clock of node ${wrong} that is a day ${errorMs > 0 ? 'ahead' : 'behind'} changes nothing, whoever leads`, async () => {
    const { nodes, pass } = createNodes(NODES.map((node) => (node === wrong ? errorMs : 0)))
    const started = Promise.all(nodes.map(({ electorate }) => electorate.start()))
    await pass(5)
    await started
    for (const { clock } of nodes) assert.equal(clock.realtime(), NOON_MS + 5_000)
    assert.deepEqual(
      nodes.map(({ electorate }) => electorate.warnings().length),
      NODES.map((node) => (node === wrong ? 1 : 0)),
    )
  })

it('a step does not count before the others confirm it, and a clock that is set right counts again', async () => {
  const { nodes, pass } = createNodes([0, 0, 0])
  const started = Promise.all(nodes.map(({ electorate }) => electorate.start()))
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

it('an isolated node still starts, and expires data by the checkpoint instead of its own clock', async () => {
  const { mesh, nodes, pass } = createNodes([0, DAY_MS, 0], { checkpointMs: NOON_MS })
  mesh.cut.add(2)
  const [, second] = nodes as [unknown, (typeof nodes)[number]]
  const started = second.electorate.start()
  await pass(3)
  await started
  assert.equal(second.clock.realtime(), NOON_MS + DAY_MS + 3_000)
  assert.equal(expiryTime(second.clock), NOON_MS + 3_000)
})

it('no node follows a leader whose clock is set back, even if the others reported their time earlier', async () => {
  const { nodes, pass } = createNodes([0, 0, 0])
  const started = Promise.all(nodes.map(({ electorate }) => electorate.start()))
  await pass(3)
  await started
  const [leader, ...others] = nodes as [(typeof nodes)[number], ...typeof nodes]
  leader.machine.set(NOON_MS - DAY_MS)
  for (let step = 1; step <= 30; step++) {
    await pass(0.1)
    for (const { clock } of others) assert.equal(clock.realtime(), NOON_MS + 3_000 + step * 100)
  }
})

for (const errorMs of [DAY_MS, -DAY_MS]) {
  const direction = errorMs > 0 ? 'ahead' : 'behind'
  const layouts: readonly (readonly [string, readonly number[], Layout])[] = [
    ['a node and its four workers are', [3, ...WORKERS], { ids: [...NODES, ...WORKERS] }],
    ['three nodes on one machine of three are', [1, 4, 5], { ids: [1, 2, 3, 4, 5], machineOf: (node) => String(node > 3 ? 1 : node) }],
    ['one of three nodes at the same address is', [1], { machineOf: () => 'localhost' }],
    ['the leader of two nodes is', [1], { ids: [1, 2] }],
    ['the follower of two nodes is', [2], { ids: [1, 2] }],
    ['two of four nodes are', [1, 3], { ids: [1, 2, 3, 4] }],
  ]
  for (const [subject, wrong, layout] of layouts) {
    const errors = (layout.ids ?? NODES).map((node) => (wrong.includes(node) ? errorMs : 0))

    it(`the time stays right when ${subject} set a day ${direction}`, async () => {
      const { nodes, pass, start, expiryErrors } = createNodes([], layout)
      await start()
      for (const [at, { machine }] of nodes.entries()) machine.set(machine.realtime() + (errors[at] ?? 0))
      await pass(10)
      assert.deepEqual(expiryErrors(), [0])
    })

    it(`the time is right when ${subject} a day ${direction} at the start`, async () => {
      const { start, expiryErrors } = createNodes(errors, { ...layout, checkpointMs: NOON_MS - 600_000 })
      await start()
      assert.deepEqual(expiryErrors(), [0])
    })
  }
}

it('a node that is left alone with its workers cannot move the time', async () => {
  const { mesh, nodes, pass, start, expiryErrors } = createNodes([], { ids: [...NODES, ...WORKERS] })
  await start()
  mesh.cut.add(2).add(3)
  for (const { machine } of nodes) machine.set(machine.realtime() + DAY_MS)
  await pass(20)
  assert.deepEqual(expiryErrors(), [0])
})

it('voters that stay down do not prevent the first agreement', async () => {
  const { mesh, nodes, start } = createNodes([], { ids: [1, 2, 3, 4, 5] })
  mesh.cut.add(3).add(4).add(5)
  await start()
  assert.deepEqual(
    nodes.map(({ clock }) => clock.isAgreed),
    [true, true, false, false, false],
  )
})

it('a tie without a checkpoint goes to the earlier clock, but in a new cluster to the later one', async () => {
  for (const isNew of [false, true]) {
    const { start, expiryErrors } = createNodes([0, isNew ? -DAY_MS : DAY_MS], { ids: [1, 2], isNew })
    await start()
    assert.deepEqual(expiryErrors(), [0])
  }
})
