// SPDX-License-Identifier: Apache-2.0
// Which kinds of data may displace the messages of topics with unread = "delete", on a modelled disk whose logs consist of files of one unit each.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { RefusedFilter } from '#contract/client/cluster/disk-pressure'
import { SpaceReclaimer } from '../../../../src/engine/maintenance/space-reclaimer.ts'
import { SILENT } from '../../protocol/kafka/topic/topic-nodes.ts'
import { ManualClock, settled } from '../engine-node.ts'

const UNIT = 1024 * 1024
/** Purging starts at 240 units in use, and backpressure at 280. */
const DISK_UNITS = 320
const LOGS = { topic: 1, compacted: 2 } as const

type Kind = keyof typeof LOGS | 'queue' | 'metadata'

class Node {
  readonly clock = new ManualClock()
  readonly used: Record<Kind, number> = { topic: 0, compacted: 0, queue: 0, metadata: 0 }
  dropped = 0
  isQuorumShort = true
  refused: readonly RefusedFilter[] = []
  reclaimer = this.#start()

  async restart(): Promise<void> {
    await this.reclaimer.stop()
    this.reclaimer = this.#start()
  }

  /** Writes a unit of each kind per second, unless its publishers are held back. */
  async write(seconds: number, ...kinds: readonly Kind[]): Promise<void> {
    for (let left = seconds; left > 0; left--) {
      for (const kind of kinds)
        if (!this.isPaused && (kind !== 'queue' || this.reclaimer.queueBudget.reason === undefined)) this.used[kind]++
      await this.clock.pass(1_000)
      await settled()
    }
  }

  get isPaused(): boolean {
    return this.#freeUnits < DISK_UNITS / 8
  }

  get #freeUnits(): number {
    return Object.values(this.used).reduce((free, units) => free - units, DISK_UNITS)
  }

  #start(): SpaceReclaimer {
    const { clock, used } = this
    const disk = { space: async () => ({ freeBytes: this.#freeUnits * UNIT, sizeBytes: DISK_UNITS * UNIT }) }
    const reclaimer = new SpaceReclaimer(
      { disk, freeMinBytes: Number.POSITIVE_INFINITY, queueBytesMax: Number.POSITIVE_INFINITY, reclaimLog: async () => {} },
      {
        clock,
        logger: SILENT,
        runExclusive: (work) => work(),
        removeObsoleteFiles: async () => {},
        unread: () => ({
          outlook: undefined,
          assess: async () => {},
          hasten: async () => true,
          takeCompactable: () => [],
          refused: this.refused,
        }),
        tenantOf: () => 0,
        excessBytes: () => undefined,
        tableBytes: () => used.metadata * UNIT,
        tableBytesOf: async () => 0,
        storedBytesOf: (log) => (log === LOGS.topic ? used.topic : used.compacted) * UNIT,
        queueUsage: () => ({ storedBytes: used.queue * UNIT, fileBytes: used.queue * UNIT }),
        mayDrop: () => this.isQuorumShort,
        advanceMarks: () => {},
        compact: async () => {},
        relieve: async () => false,
        pause: () => {},
        resume: () => {},
      },
    )
    const run = async () => {
      used.topic--
      this.dropped++
      return { bytes: UNIT, lost: 1 }
    }
    for (const kind of ['topic', 'compacted'] as const) {
      const log = LOGS[kind]
      const purger = { oldestMs: async () => (used[kind] > 0 ? 0 : Number.POSITIVE_INFINITY), run }
      const pressure = () => ({ bytes: used[kind] * UNIT, freedBytes: this.dropped * UNIT, holders: [{ log, through: 1 }] })
      const partition = { purger, mayLose: kind === 'topic', isArchived: false, isOldestInline: false }
      reclaimer.addPartition(log, partition, { pressure, reclaim: async () => {} })
    }
    reclaimer.start()
    return reclaimer
  }
}

test('a queue is blocked at its budget, or before it takes the space of unread messages', async () => {
  for (const [topic, queue] of [
    [20, 161],
    [200, 52],
  ] as const) {
    const node = new Node()
    await node.write(topic, 'topic')
    await node.write(300, 'queue')
    await node.write(5, 'topic')
    assert.deepEqual([node.used.queue, node.dropped, node.isPaused], [queue, 0, false])
  }
})

for (const kind of ['compacted', 'metadata'] as const)
  test(`${kind} data ends in backpressure and costs no unread message, also after a restart`, async () => {
    const node = new Node()
    await node.write(150, 'topic')
    await node.write(300, kind)
    await node.restart()
    await node.write(20, kind, 'topic')
    assert.deepEqual([node.used.topic, node.dropped, node.isPaused], [150, 0, true])
  })

test('beside a refused backlog, such messages go whatever has caused the shortage, since they were counted as room', async () => {
  const node = new Node()
  await node.write(150, 'topic')
  await node.write(300, 'compacted')
  node.refused = [{ tenant: 0, filter: 'owed/#', isPartitioned: false }]
  await node.write(5)
  assert.deepEqual([node.used.topic + node.used.compacted, node.isPaused], [240, false])
})

test('topics that fill the disk keep flowing beside other data and across restarts, and a queue cannot squeeze them', async () => {
  const node = new Node()
  await node.write(100, 'compacted')
  await node.write(200, 'topic')
  for (let restarts = 0; restarts < 10; restarts++) {
    await node.restart()
    await node.write(37, 'topic')
    assert.equal(node.isPaused, false)
  }
  await node.write(500, 'topic', 'queue')
  assert.equal(node.used.topic + node.dropped, 1070, 'no write was held back')
  assert.ok(node.used.queue > 0 && node.used.queue <= 30, `the queue has ${node.used.queue} units`)
})

test('a replica that is short of space reports it, and drops nothing until most of the others are too', async () => {
  const node = new Node()
  node.isQuorumShort = false
  await node.write(300, 'topic')
  assert.deepEqual([node.dropped, node.isPaused, node.reclaimer.isShort], [0, true, true])
  node.isQuorumShort = true
  await node.write(2)
  assert.deepEqual([node.used.topic, node.reclaimer.isShort], [240, true])
  node.used.topic = 100
  await node.write(2)
  assert.equal(node.reclaimer.isShort, false)
})
