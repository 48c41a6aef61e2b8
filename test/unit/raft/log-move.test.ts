// SPDX-License-Identifier: Apache-2.0
// Moving a running group's log to another store.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { RaftGroup } from '#raft'
import { RaftHost } from '../../../src/raft/host.ts'
import { FakeLogStore, fakePorts, Outcomes, RecordingMachine, settled } from './fakes.ts'

interface Node {
  readonly host: RaftHost
  readonly group: RaftGroup
  readonly machine: RecordingMachine
  readonly outcomes: Outcomes
  readonly durable: FakeLogStore
  readonly retained: FakeLogStore
}

/** A host with one group, which began in the retained log. */
async function start(durable = new FakeLogStore(), retained = new FakeLogStore(), machine = new RecordingMachine()): Promise<Node> {
  const host = new RaftHost(fakePorts().ports, { durable, retained }, { nodeId: 1, trailingBytes: 0 })
  const group = host.createGroup({ id: 1, machine, store: 'retained' })
  await host.start()
  return { host, group, machine, outcomes: new Outcomes(), durable, retained }
}

async function propose({ group, outcomes }: Node, ...names: readonly string[]): Promise<void> {
  for (const name of names) group.propose(Buffer.from(name), outcomes.waiter(name))
  await settled()
}

const placesOf = ({ durable, retained }: Node): readonly boolean[] => [durable.content.has(1), retained.content.has(1)]

test('a group continues in the new store, without copying entries that its state already covers', async () => {
  const node = await start()
  await propose(node, 'a', 'b')
  await node.host.locations.move(1, 'durable')
  assert.deepEqual(placesOf(node), [true, false])
  await propose(node, 'c')
  assert.deepEqual(node.machine.commands, ['a', 'b', 'c'])
  assert.deepEqual(
    node.durable.content.get(1)?.entries.map(({ data }) => data.toString()),
    ['c'],
  )
  await node.host.locations.move(1, 'retained')
  await propose(node, 'd')
  assert.deepEqual(placesOf(node), [false, true])
  assert.deepEqual(node.outcomes.notified.length, 4)
})

test('proposals made during a move wait for it, and are written to the new store', async () => {
  const node = await start()
  await propose(node, 'a')
  node.durable.manual = true
  const moving = node.host.locations.move(1, 'durable')
  await settled()
  assert.ok(node.durable.isWriting, 'the copy is being written')
  await propose(node, 'b')
  assert.deepEqual(node.machine.commands, ['a'])
  node.durable.manual = false
  node.durable.complete()
  await moving
  await settled()
  assert.deepEqual(node.machine.commands, ['a', 'b'])
  assert.deepEqual(placesOf(node), [true, false])
})

test('startup finds the log in either store, and picks one copy if a crash left two', async () => {
  const first = await start()
  await propose(first, 'a')
  await first.host.locations.move(1, 'durable')
  await propose(first, 'b')
  const { applied } = first.machine
  const second = await start(first.durable.next(), first.retained.next(), new RecordingMachine(applied))
  await propose(second, 'c')
  assert.deepEqual(second.machine.commands, ['c'])
  assert.deepEqual(placesOf(second), [true, false])
  const copied = new FakeLogStore(new Map(second.durable.content))
  const third = await start(second.durable.next(), copied, new RecordingMachine(second.machine.applied))
  await propose(third, 'd')
  assert.deepEqual(third.machine.commands, ['d'])
  assert.deepEqual(placesOf(third), [false, true])
})

test('a group that is removed while its log moves is left in neither store', async () => {
  const [durable, retained] = [new FakeLogStore(), new FakeLogStore()]
  const host = new RaftHost(fakePorts().ports, { durable, retained }, { nodeId: 1 })
  await host.start()
  await host.addGroup({ id: 1, machine: new RecordingMachine(), store: 'retained' }).serving
  durable.manual = true
  const moving = host.locations.move(1, 'durable')
  await settled()
  const removing = host.removeGroup(1)
  await settled()
  durable.manual = false
  durable.complete()
  await Promise.all([moving, removing])
  assert.deepEqual([durable.content.has(1), retained.content.has(1), host.groups()], [false, false, []])
})
