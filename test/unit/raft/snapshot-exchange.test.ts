// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BROKER_NODES_FROM } from '#base/node-kind'
import type { SnapshotOffer } from '../../../src/raft/core/message.ts'
import { CatchUpThrottle } from '../../../src/raft/peer/catch-up-throttle.ts'
import { SnapshotExchange, type SnapshotGroup } from '../../../src/raft/peer/snapshot-exchange.ts'
import { encodeSnapshotHeader } from '../../../src/raft/wire/message-codec.ts'
import { SimDisk } from '../../sim/port/disk.ts'
import { HandClock } from '../hand-clock.ts'
import { fakePorts, RecordingMachine } from './fakes.ts'
import { Wire } from './raft-cluster.ts'

const OFFER: SnapshotOffer = {
  kind: 'snapshotOffer',
  from: 1,
  to: 2,
  term: 3,
  start: { index: 39, term: 2, conf: { voters: [1, 2], learners: [], outgoing: [], learnersNext: [] } },
  formatVersion: 1,
}

test("R40 a replica that already has a snapshot's state tells the leader, which would otherwise offer it forever", async () => {
  const answered: SnapshotOffer[] = []
  const group: SnapshotGroup = {
    id: 1,
    machine: new RecordingMachine(),
    offer: () => undefined,
    continueSnapshot: () => true,
    snapshotDone: () => {},
    snapshotTooLarge: () => {},
    wouldInstall: () => false,
    offered: async (offer) => void answered.push(offer),
  }
  const { logger, probe } = fakePorts().ports
  const throttle = new CatchUpThrottle(new HandClock())
  const exchange = new SnapshotExchange(
    { nodeId: 2, clock: new HandClock(), transport: new Wire().transport(2), disk: new SimDisk(), logger, probe, throttle },
    () => group,
  )
  const chunks = (async function* () {
    yield assert.fail('nothing of it is read')
  })()
  await assert.rejects(exchange.receive(1, encodeSnapshotHeader({ group: 1, offer: OFFER }), chunks), /not needed/)
  assert.deepEqual(answered, [OFFER])
})

test('a snapshot that arrives after its replica was replaced is discarded, and none of the old replica is sent', async () => {
  const calls: string[] = []
  const replicaOf = (): SnapshotGroup => ({
    id: 1,
    machine: Object.assign(new RecordingMachine(), { snapshot: async () => assert.fail(String(calls.push('snapshot'))) }),
    offer: () => OFFER,
    continueSnapshot: () => true,
    snapshotDone: () => {},
    snapshotTooLarge: () => {},
    wouldInstall: () => true,
    offered: async () => void calls.push('offered'),
  })
  const dropped = replicaOf()
  let current = dropped
  const disk = new SimDisk()
  const ports = {
    ...fakePorts().ports,
    nodeId: 2,
    transport: new Wire().transport(2),
    disk,
    throttle: new CatchUpThrottle(new HandClock()),
  }
  const exchange = new SnapshotExchange(ports, () => current)
  await exchange.open()
  const chunks = (async function* () {
    current = replicaOf()
    yield Buffer.from('state')
  })()
  await exchange.receive(1, encodeSnapshotHeader({ group: 1, offer: OFFER }), chunks)
  exchange.send(dropped, 1, OFFER.start.conf)
  assert.deepEqual([calls, disk.paths()], [[], []])
})

const CHUNK = Buffer.alloc(256 * 1024)
const CHUNKS = 8
const LEARNER = 4

/** A snapshot sender on node 1, with a manual clock. Each send takes the id of its group. */
function openSender() {
  const clock = new HandClock()
  const throttle = new CatchUpThrottle(clock)
  const done: string[] = []
  const sendSnapshot = async (_to: number, _header: Buffer, chunks: AsyncIterable<Buffer>): Promise<void> => {
    for await (const chunk of chunks) assert.equal(chunk, CHUNK)
  }
  const transport = { ...new Wire().transport(1), sendSnapshot }
  const exchange = new SnapshotExchange({ ...fakePorts().ports, nodeId: 1, transport, disk: new SimDisk(), throttle }, (id) => groups[id])
  async function* chunks(): AsyncGenerator<Buffer> {
    for (let count = 0; count < CHUNKS; count++) yield CHUNK
  }
  const groups = [0, 1, 2].map(
    (id): SnapshotGroup => ({
      id,
      machine: Object.assign(new RecordingMachine(), {
        snapshot: async () => ({ index: 39, formatVersion: 1, chunks: chunks(), close: async () => {} }),
      }),
      offer: () => OFFER,
      continueSnapshot: () => true,
      snapshotDone: (to) => void done.push(`${id} to ${to}`),
      snapshotTooLarge: () => {},
      wouldInstall: () => false,
      offered: async () => {},
    }),
  )
  const send = (id: number, to: number): void => exchange.send(groups[id] as SnapshotGroup, to, OFFER.start.conf)
  const pass = async (steps: number): Promise<void> => {
    await new Promise(setImmediate)
    for (let step = 0; step < steps; step++) {
      clock.pass(200)
      await new Promise(setImmediate)
    }
  }
  return { pace: throttle, done, send, pass, groups }
}

test("a learner's first snapshot is throttled, but its second and those for voters and broker nodes are not", async () => {
  const { done, send, pass } = openSender()
  send(0, LEARNER)
  send(0, 2)
  await pass(0)
  send(0, BROKER_NODES_FROM)
  await pass(2)
  assert.deepEqual(done.splice(0), ['0 to 2', `0 to ${BROKER_NODES_FROM}`])
  await pass(CHUNKS)
  assert.deepEqual(done.splice(0), ['0 to 4'])
  send(0, LEARNER)
  await pass(0)
  assert.deepEqual(done, ['0 to 4'])
})

test("learner snapshots speed up when a voter's snapshot is queued behind them", async () => {
  const { done, send, pass } = openSender()
  send(0, LEARNER)
  send(1, LEARNER)
  await pass(0)
  send(2, 2)
  await pass(1)
  assert.ok(done.includes('2 to 2'))
})

test('a throttled snapshot ends when the node stops', async () => {
  const { pace, done, send, pass } = openSender()
  send(0, LEARNER)
  await pass(0)
  pace.stop()
  await pass(0)
  assert.deepEqual(done, ['0 to 4'])
})

test('a snapshot that is no longer needed is cancelled at its next chunk', async () => {
  const { send, pass, groups } = openSender()
  const outcomes: unknown[] = []
  let chunks = 0
  Object.assign(groups[0] as SnapshotGroup, {
    continueSnapshot: () => ++chunks < 3,
    snapshotDone: (_: number, index: unknown) => outcomes.push(index),
  })
  send(0, 2)
  await pass(0)
  assert.deepEqual([chunks, outcomes], [3, [undefined]])
})
