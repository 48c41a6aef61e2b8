// SPDX-License-Identifier: Apache-2.0
// An idle cluster renews its snapshot, despite its heartbeats, and a change in any kind of group is followed by a new one.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MetaService } from '#meta'
import { MemoryStore } from '../../unit/engine/archive/memory-store.ts'
import { drawBrokerConfiguration } from '../cluster/broker/broker-configuration.ts'
import { portOf } from '../cluster/broker/broker-program.ts'
import { Device } from '../cost/device.ts'
import { ReplicaCluster } from '../replica/replica-cluster.ts'
import { World } from '../world/world.ts'
import { rowOf } from './archive-cluster.ts'

const INTERVAL_MS = 5_000
/** Logs commit their retained marks within a minute of their last change, and the clock has a checkpoint each minute. */
const SETTLE_MS = 90_000

for (const voters of [1, 3])
  test(`${voters} nodes write snapshots only after a change`, async () => {
    const world = new World({ seed: 1 })
    const store = new MemoryStore()
    const limits = { packBytes: 1, packAgeMs: 1_000, deleteAfterMs: 6_000, maxAgeMs: Number.POSITIVE_INFINITY }
    const archive = { name: 'cold', store, ...limits, snapshotIntervalMs: INTERVAL_MS, flushBytes: 8 << 20, flushIntervalMs: 5 }
    const archives = { get: () => archive, all: () => [archive], describe: () => undefined, conflictOf: () => undefined }
    const cluster = new ReplicaCluster(world, {
      ...drawBrokerConfiguration(world.random.stream('nodes')),
      ...{ voters, brokers: 0, votersServe: true, moves: false, faults: {} },
      archivesOf: () => ({ name: 'archives', start: async () => {}, stop: async () => {}, ...archives }),
      adjust: (config) => ({ ...config, topic: [rowOf({ filter: 'plant/#', archive: 'cold' })] }),
    })
    await cluster.run.start()
    const lastNumber = (): number =>
      Math.max(...[...store.objects.keys()].map((name) => Number(/\/snapshots\/(\d+)-/.exec(name)?.[1] ?? 0)))
    const names = (): string => [...store.objects.keys()].join()
    const snapshotsWithin = async (ms: number): Promise<number> => {
      const before = lastNumber()
      await world.runFor(ms)
      return lastNumber() - before
    }
    const device = await world.runUntil(Device.connect(cluster.nodes.network, portOf(1), { clientId: 'device', clean: false }))
    // The first message creates its log, which changes the root group too.
    await world.runUntil(device.publish('office/1', 1))
    await world.runFor(SETTLE_MS)
    assert.equal(await snapshotsWithin(SETTLE_MS), 0)

    const components = cluster.nodes.nodes()[0]?.program?.components ?? []
    const meta = components.find((component) => component instanceof MetaService) ?? assert.fail('the node runs')
    const changes = {
      data: () => device.subscribe('commands', 1),
      root: () => meta.kv.put(Buffer.from('any'), Buffer.from('value')),
      log: () => device.publish('office/1', 1),
    }
    for (const [group, change] of Object.entries(changes)) {
      // The archiver commits its progress a second after a message. Starting just after a renewal keeps both within one interval.
      for (const before = names(); names() === before; ) await world.runFor(100)
      await world.runUntil<unknown>(change())
      assert.equal(await snapshotsWithin(6 * INTERVAL_MS), 3, group)
    }
  })
