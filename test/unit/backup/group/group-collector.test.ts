// SPDX-License-Identifier: Apache-2.0
// Collecting groups over the export RPC while their hosts change.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ExportService, GroupCollector, RemoteGroupSource } from '#backup'
import { must } from '#base/assert'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { RpcService } from '#contract/client/cluster/rpc'
import type { PauseLimits, TransactionBarrier, TransactionPause } from '#contract/client/transaction-barrier'
import { type BackupRecord, decodePairs, encodePairs } from '../../../../src/backup/backup-format.ts'
import { decodeGroupEnd, groupEndRecord } from '../../../../src/backup/group/group-records.ts'
import { HeldViews, HOLD_MS } from '../../../../src/backup/group/held-views.ts'
import { SimRandom } from '../../../sim/world/random.ts'
import { HandClock } from '../../hand-clock.ts'

const [ROOT, OFFSET, DATA, STRIPE, LOG] = [1, 2, 3, 4, 5]
/** Larger than a page of the RPC. */
const VALUE = Buffer.alloc(1_100_000, 'abc')
const RECORDS = 3

/** A node whose groups consist of pairs with the key [group, node, version]. */
class Host {
  groups: readonly number[]
  isDown = false
  /** Larger replies are lost. */
  replyBytesMax = Number.POSITIVE_INFINITY
  produced = 0
  openExports = 0
  /** Part of every key, as a stand-in for the content. */
  version = 0
  /** The version of each held group. */
  readonly held = new Map<number, number>()
  readonly node: number

  constructor(node: number, groups: readonly number[]) {
    this.node = node
    this.groups = groups
  }

  has(group: number): boolean {
    return this.groups.includes(group)
  }

  async ledGroups() {
    return { groups: this.groups, bytes: this.groups.length }
  }

  async hold(_cut: string, groups: readonly number[]): Promise<readonly number[]> {
    const own = groups.filter((group) => this.has(group))
    for (const group of own) this.held.set(group, this.version)
    return own
  }

  heldRecords(_cut: string, groups: readonly number[]): AsyncGenerator<BackupRecord> {
    return this.#read(
      groups.filter((group) => this.held.has(group)),
      this.held,
    )
  }

  async *entriesAfter(): AsyncGenerator<BackupRecord, void> {}

  async release(): Promise<void> {
    this.held.clear()
  }

  records(groups: readonly number[]): AsyncGenerator<BackupRecord> {
    return this.#read(groups)
  }

  async *#read(groups: readonly number[], versions?: ReadonlyMap<number, number>): AsyncGenerator<BackupRecord> {
    this.openExports++
    try {
      for (const group of groups.filter((one) => this.has(one))) {
        for (let count = 0; count < RECORDS; count++) {
          this.produced++
          const key = Buffer.of(group, this.node, versions?.get(group) ?? this.version)
          yield { kind: 'pairs', bytes: encodePairs([{ key, value: VALUE }]) }
        }
        yield groupEndRecord({ group, last: { index: 1, term: 1 } })
      }
    } finally {
      this.openExports--
    }
  }
}

/** Counts the steps of transactions, and lets the next `leaks` pauses fail to stop them. */
class Barrier implements TransactionBarrier {
  steps = 0
  leaks = 0
  isPaused = false

  silent: number[] = []
  limits: PauseLimits[] = []

  async silentNodes(): Promise<number[]> {
    return this.silent
  }

  async pause(limits: PauseLimits): Promise<TransactionPause> {
    this.limits.push(limits)
    const { steps } = this
    this.isPaused = true
    if (this.leaks-- > 0) this.steps++
    const resume = async (): Promise<void> => {
      this.isPaused = false
    }
    return { isUnchanged: async () => this.steps === steps, resume }
  }
}

/** Every delay before a retry is over at once. */
class SkippingClock extends HandClock {
  override after(delayMs: number, fire: () => void): { cancel(): void } {
    if (delayMs <= 1000) queueMicrotask(() => this.pass(delayMs))
    return super.after(delayMs, fire)
  }
}

async function startCluster(barrier?: Barrier) {
  const [meta, first, second] = [new Host(2, [OFFSET, DATA]), new Host(3, [STRIPE, LOG]), new Host(4, [])]
  const hostClock = new HandClock()
  const peers = new Map<number, RemoteGroupSource>()
  for (const host of [meta, first, second]) {
    const services: RpcService[] = []
    await new ExportService({ clock: hostClock, random: new SimRandom(1) }, { register: (_, one) => services.push(one) }, host).start()
    const unary = async (_: number, call: string, request: Buffer): Promise<Buffer> => {
      if (host.isDown) throw new PlatformError(ERROR_CODES.unreachable, 'connection refused')
      const reply = await must(services[0]?.unary.get(call.replace(/.*\//, '')), 'the method exists')(request, { nodeId: 1, bootEpoch: 1 })
      if (reply.length > host.replyBytesMax) throw new PlatformError(ERROR_CODES.outcomeUnknown, 'the connection broke')
      return reply
    }
    peers.set(host.node, new RemoteGroupSource({ unary }, new SkippingClock(), host.node))
  }
  const catalogue = [LOG]
  const local = new Host(1, [ROOT])
  const collector = new GroupCollector({ clock: new SkippingClock(), random: new SimRandom(1) }, local, {
    meta: async () => [[OFFSET], [DATA], [ROOT]],
    stripes: [STRIPE],
    cataloguedBy: ({ key }) => (key[0] === ROOT ? LOG : undefined),
    catalogue: async () => ({ groups: catalogue, nextId: 0 }),
    captured: async () => [catalogue],
    isTransactional: ({ key }) => key[0] === LOG,
    describeLogs: async (groups) => new Map(groups.filter((group) => group >= STRIPE).map((group) => [group, 'a log'])),
    peers: () => peers,
  })
  /** Resolves with 'group@node' for each copy, with a prime for each later version. Calls `change` while the group `during` arrives. */
  const collect = async (during?: number, change?: () => void): Promise<readonly string[]> => {
    const copies: string[] = []
    let node = ''
    for await (const { kind, bytes } of barrier ? collector.recordsOfCut(barrier) : collector.records('everything')) {
      if (kind === 'group') {
        const { group, last } = decodeGroupEnd(bytes)
        copies.push(last === undefined ? `${group} deleted` : `${group}@${node}`)
        continue
      }
      const { key, value } = must(decodePairs(bytes)[0], 'a record has a pair')
      assert.ok(value.equals(VALUE))
      node = `${key[1]}${"'".repeat(key[2] ?? 0)}`
      if (key[0] === during) change?.()
    }
    return copies
  }
  const hosts = [local, meta, first, second]
  const write = (): void => {
    for (const host of hosts) host.version = 1
  }
  const heldCount = (): number => hosts.reduce((sum, { held }) => sum + held.size, 0)
  return { collector, collect, catalogue, meta, first, second, hostClock, write, heldCount }
}

test('cursors come before sessions, the catalogue and its logs; a log created later is left out', async () => {
  const { collector, collect, catalogue } = await startCluster()
  assert.deepEqual([await collector.isAllLocal(), (await collector.plan(false)).bytes], [false, 5])
  assert.deepEqual(await collect(ROOT, () => catalogue.push(LOG + 1)), ['2@2', '3@2', '1@1', '4@3', '5@3'])
})

test('a group is followed when it moves, or its host dies, before its turn', async () => {
  for (const isDown of [false, true]) {
    const { collect, first, second } = await startCluster()
    const copies = await collect(ROOT, () => {
      Object.assign(first, { groups: [], isDown })
      second.groups = [STRIPE, LOG]
    })
    assert.deepEqual(copies.slice(3), ['4@4', '5@4'])
  }
})

test('a log without a host fails the backup, unless the catalogue confirms its deletion', async () => {
  const { collector, collect, catalogue, first } = await startCluster()
  first.groups = [STRIPE]
  await assert.rejects(collector.plan(false), /cannot copy raft groups 5: no leader/)
  await assert.rejects(collect(), /cannot copy raft groups 5: no leader/)
  assert.deepEqual((await collect(ROOT, () => catalogue.pop())).slice(3), ['4@3', '5 deleted'])
})

test('a host that is cut off within a group fails the backup, and later releases its view', async () => {
  const { collect, first, second, hostClock } = await startCluster()
  const cutOff = (): void => {
    first.isDown = true
    second.groups = first.groups
  }
  await assert.rejects(collect(STRIPE, cutOff), /node 3 failed while sending its data: connection refused/)
  assert.equal(first.openExports, 1)
  hostClock.pass(60_000)
  await new Promise(setImmediate)
  assert.equal(first.openExports, 0)
})

test('a read whose reply is lost is repeated with a smaller size', async () => {
  const { collect, first } = await startCluster()
  first.replyBytesMax = 100_000
  assert.deepEqual(await collect(), ['2@2', '3@2', '1@1', '4@3', '5@3'])
})

test('a host reads at most one page ahead, and stops when the reader leaves', async () => {
  const { collector, meta } = await startCluster()
  const records = collector.records('everything')
  await records.next()
  await new Promise(setImmediate)
  await records.return()
  assert.deepEqual([meta.produced, meta.openExports], [2, 0])
})

test('a consistent cut has the metadata and the partitions as they were during the pause, which ends before they are read', async () => {
  const barrier = new Barrier()
  const { collect, write, heldCount } = await startCluster(barrier)
  const copies = await collect(OFFSET, () => {
    assert.equal(barrier.isPaused, false)
    barrier.steps++
    write()
  })
  assert.deepEqual([copies, heldCount()], [['2@2', '3@2', '1@1', '5@3', "4@3'"], 0])
})

test('a cut is taken again if transactions went on during the pause, and the backup fails if they always do', async () => {
  const barrier = Object.assign(new Barrier(), { leaks: 2 })
  const { collect, heldCount } = await startCluster(barrier)
  assert.equal((await collect()).length, 5)
  barrier.leaks = Number.POSITIVE_INFINITY
  await assert.rejects(collect(), /Kafka transactions did not pause/)
  assert.deepEqual([barrier.isPaused, heldCount()], [false, 0])
})

test('no attempt pauses clients for over 200 ms, or waits for a node that hangs', async () => {
  const barrier = Object.assign(new Barrier(), { leaks: 5, silent: [7] })
  await (await startCluster(barrier)).collect()
  assert.deepEqual(barrier.limits, Array(6).fill({ maxMs: 200, silent: [7] }))
})

test('a partition that moves after the cut is followed only if no transaction has taken a step', async () => {
  for (const steps of [0, 1]) {
    const barrier = new Barrier()
    const { collect, first, second } = await startCluster(barrier)
    const copies = collect(ROOT, () => {
      barrier.steps += steps
      first.groups = [STRIPE]
      second.groups = [LOG]
    })
    if (steps === 0) assert.deepEqual((await copies).slice(3), ['4@3', '5@4'])
    else await assert.rejects(copies, /cannot copy raft groups 5: the replica moved or failed while queues or Kafka transactions went on/)
  }
})

test('once metadata is newer than the cut, so is every group that follows it', async () => {
  const { collect, meta, second, write } = await startCluster(new Barrier())
  const copies = await collect(OFFSET, () => {
    meta.groups = [OFFSET]
    second.groups = [DATA]
    write()
  })
  assert.deepEqual(copies, ['2@2', "3@4'", "1@1'", "4@3'", "5@3'"])
})

test('a host closes the views of a cut that is no longer renewed', async () => {
  const clock = new HandClock()
  const held = new HeldViews(clock)
  const closed: string[] = []
  for (const cut of ['renewed', 'abandoned']) {
    held.renew(cut)
    held.add(cut, LOG, () => ({ close: async () => void closed.push(cut) }))
  }
  clock.pass(HOLD_MS - 1)
  held.renew('renewed')
  clock.pass(1)
  assert.deepEqual([closed, held.take('abandoned', LOG), held.take('renewed', LOG) !== undefined], [['abandoned'], undefined, true])
})

test('unavailable logs are skipped on request, but metadata never is', async () => {
  const { collector, first, meta } = await startCluster()
  first.groups = [STRIPE]
  const skipped = new Set((await collector.plan(true)).skipped.keys())
  const copied: number[] = []
  for await (const { kind, bytes } of collector.recordsOfCut(new Barrier(), skipped))
    if (kind === 'group') copied.push(decodeGroupEnd(bytes).group)
  assert.deepEqual([[...skipped], copied], [[LOG], [OFFSET, DATA, ROOT, STRIPE]])
  meta.isDown = true
  await assert.rejects(collector.plan(true), /cannot copy raft groups 2, 3, 5/)
})

test('an export stays open while a slow download takes its last page', async () => {
  const clock = new HandClock()
  const services: RpcService[] = []
  await new ExportService({ clock, random: new SimRandom(1) }, { register: (_, one) => services.push(one) }, new Host(2, [DATA])).start()
  const unary = (_: number, call: string, request: Buffer): Promise<Buffer> =>
    must(services[0]?.unary.get(call.replace(/.*\//, '')), 'the method exists')(request, { nodeId: 1, bootEpoch: 1 })
  const kinds: string[] = []
  for await (const { kind } of new RemoteGroupSource({ unary }, clock, 2).records([DATA], 'everything')) {
    kinds.push(kind)
    for (let waitedMs = 0; waitedMs < 180_000; waitedMs += 15_000) {
      clock.pass(15_000)
      await new Promise(setImmediate)
    }
  }
  assert.deepEqual(kinds, ['pairs', 'pairs', 'pairs', 'group'])
})
