// SPDX-License-Identifier: Apache-2.0
// Collecting groups over the export RPC while their hosts change.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ExportService, GroupCollector, RemoteGroupSource } from '#backup'
import { must } from '#base/assert'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { RpcService } from '#contract/client/cluster/rpc'
import { type BackupRecord, decodePairs, encodePairs } from '../../../../src/backup/backup-format.ts'
import { decodeGroupEnd, groupEndRecord } from '../../../../src/backup/group/group-records.ts'
import { SimRandom } from '../../../sim/world/random.ts'
import { HandClock } from '../../hand-clock.ts'

const [ROOT, OFFSET, DATA, STRIPE, LOG] = [1, 2, 3, 4, 5]
/** Larger than a page of the RPC. */
const VALUE = Buffer.alloc(1_100_000, 'abc')
const RECORDS = 3

/** A node whose groups consist of pairs with the key [group, node]. */
class Host {
  groups: readonly number[]
  isDown = false
  produced = 0
  openExports = 0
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

  async *records(groups: readonly number[]): AsyncGenerator<BackupRecord> {
    this.openExports++
    try {
      for (const group of groups.filter((one) => this.has(one))) {
        for (let count = 0; count < RECORDS; count++) {
          this.produced++
          yield { kind: 'pairs', bytes: encodePairs([{ key: Buffer.of(group, this.node), value: VALUE }]) }
        }
        yield groupEndRecord({ group, last: { index: 1, term: 1 } })
      }
    } finally {
      this.openExports--
    }
  }
}

/** Every delay is over at once. */
class SkippingClock extends HandClock {
  override after(delayMs: number, fire: () => void): { cancel(): void } {
    queueMicrotask(() => this.pass(delayMs))
    return super.after(delayMs, fire)
  }
}

async function startCluster() {
  const [meta, first, second] = [new Host(2, [OFFSET, DATA]), new Host(3, [STRIPE, LOG]), new Host(4, [])]
  const hostClock = new HandClock()
  const peers = new Map<number, RemoteGroupSource>()
  for (const host of [meta, first, second]) {
    const services: RpcService[] = []
    await new ExportService({ clock: hostClock, random: new SimRandom(1) }, { register: (_, one) => services.push(one) }, host).start()
    const unary = async (_: number, call: string, request: Buffer): Promise<Buffer> => {
      if (host.isDown) throw new PlatformError(ERROR_CODES.unreachable, 'connection refused')
      return await must(services[0]?.unary.get(call.replace(/.*\//, '')), 'the method exists')(request, { nodeId: 1, bootEpoch: 1 })
    }
    peers.set(host.node, new RemoteGroupSource({ unary }, host.node))
  }
  const catalogue = [LOG]
  const collector = new GroupCollector(new SkippingClock(), new Host(1, [ROOT]), {
    meta: [[OFFSET], [DATA], [ROOT]],
    stripes: [STRIPE],
    cataloguedBy: ({ key }) => (key[0] === ROOT ? LOG : undefined),
    catalogued: async () => catalogue,
    peers: () => peers,
  })
  /** Resolves with 'group@node' for each copy. Calls `change` while the group `during` arrives. */
  const collect = async (during?: number, change?: () => void): Promise<readonly string[]> => {
    const copies: string[] = []
    let node: number | undefined
    for await (const { kind, bytes } of collector.records('everything')) {
      if (kind === 'group') {
        const { group, last } = decodeGroupEnd(bytes)
        copies.push(last === undefined ? `${group} deleted` : `${group}@${node}`)
        continue
      }
      const { key, value } = must(decodePairs(bytes)[0], 'a record has a pair')
      assert.ok(value.equals(VALUE))
      node = key[1]
      if (key[0] === during) change?.()
    }
    return copies
  }
  return { collector, collect, catalogue, meta, first, second, hostClock }
}

test('cursors come before sessions, the catalogue and its logs; a log created later is left out', async () => {
  const { collector, collect, catalogue } = await startCluster()
  assert.deepEqual([await collector.isAllLocal(), await collector.estimateBytes()], [false, 5])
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
  await assert.rejects(collector.estimateBytes(), /cannot copy raft groups 5: no leader/)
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

test('a host reads at most one page ahead, and stops when the reader leaves', async () => {
  const { collector, meta } = await startCluster()
  const records = collector.records('everything')
  await records.next()
  await new Promise(setImmediate)
  await records.return()
  assert.deepEqual([meta.produced, meta.openExports], [2, 0])
})
