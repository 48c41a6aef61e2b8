// SPDX-License-Identifier: Apache-2.0
// Three processes share one tenant's quotas, in virtual time.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { type LogSize, QuotaExchange, QuotaMonitor, type TenantQuota } from '#broker'
import type { ClusterQueries, QueryHandlers } from '#contract/client/cluster/cluster-queries'
import type { ArchiveAllowance, Tenant, TenantDirectory, TenantSettings } from '#contract/client/tenant-directory'
import type { StorageUse } from '../../../../src/broker/quota/quota-exchange.ts'
import { fairShare } from '../../../../src/broker/quota/shared-rate.ts'
import { SimMetrics } from '../../../sim/port/metrics.ts'
import { HandClock } from '../../hand-clock.ts'

const ID = 1
const STEP_MS = 10
const NODES = [0, 1, 2]

async function cluster(settings: TenantSettings) {
  const clock = new HandClock()
  const state = { settings, cutOff: -1, fenced: -1, calls: 0, logs: NODES.map((): readonly LogSize[] => []) }
  const storage: (StorageUse | undefined)[] = []
  const allowances: ArchiveAllowance[] = []
  const watchers: ((id: number) => void)[] = []
  const row = (): Tenant => ({ id: ID, name: 'acme', state: 'active', isUsed: true, createdAtMs: 0, settings: state.settings })
  const tenants: TenantDirectory = { named: row, numbered: row, all: () => [row()], size: 1, watch: (one) => void watchers.push(one) }
  const served: QueryHandlers[] = []
  const quotas: TenantQuota[] = []
  for (const self of NODES) {
    const at = async (node: number, method: string, parameters: never[]): Promise<unknown> => {
      state.calls++
      if ([self, node].includes(state.cutOff)) throw new PlatformError(ERROR_CODES.unreachable, 'cut off')
      return JSON.parse(JSON.stringify(await served[node]?.[method]?.(...parameters)))
    }
    const share = (_: string, handlers: QueryHandlers) => served.push(handlers) > 0 && { at }
    const exchange = new QuotaExchange(
      { clock, crash: assert.fail },
      {
        tenants,
        nodes: { self, share } as unknown as ClusterQueries,
        peers: () => NODES.filter((node) => node !== self && node !== state.fenced),
        logSizes: () => new Map([[ID, state.logs[self] ?? []]]),
        setArchiveAllowance: (_, allowance) => {
          allowances[self] = allowance
        },
        setStorage: (use) => {
          storage[self] = use.get(ID)
        },
      },
    )
    await exchange.start()
    quotas.push(exchange.open(ID))
  }
  const pass = async (ms: number, each = (): void => {}): Promise<void> => {
    for (let passed = 0; passed < ms; passed += STEP_MS) {
      each()
      clock.pass(STEP_MS)
      await new Promise(setImmediate)
      clock.endTurn()
    }
  }
  const clients = quotas.map((quota) => ({ quota, accounts: quota.openAccounts() }))
  /** A client of each node offers messages per second, and waits when told to. Resolves with the rates that they get. */
  const offer = async (seconds: number, offered: readonly number[]): Promise<readonly number[]> => {
    const before = quotas.map(({ rates }) => rates.messageRate.taken)
    await pass(seconds * 1000, () => {
      for (const [node, { quota, accounts }] of clients.entries())
        for (let left = ((offered[node] ?? 0) * STEP_MS) / 1000; left > 0 && accounts.messageRate.waitMs() === 0; left--)
          quota.take(accounts, 'messageRate', 1)
    })
    return quotas.map(({ rates }, node) => (rates.messageRate.taken - (before[node] ?? 0)) / seconds)
  }
  const set = (next: TenantSettings): void => {
    state.settings = next
    for (const changed of watchers) changed(ID)
  }
  await pass(STEP_MS)
  return { clock, tenants, state, storage, allowances, quotas: quotas as [TenantQuota, TenantQuota, TenantQuota], pass, offer, set }
}

const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0)

function assertNear(actual: readonly number[], expected: readonly number[]): void {
  const isNear = expected.every((value, at) => Math.abs((actual[at] ?? Number.NaN) - value) <= value * 0.05)
  assert.ok(isNear, `${actual} instead of ${expected}`)
}

function monitorOf(clock: HandClock, tenants: TenantDirectory, needsExactSizes: () => boolean): QuotaMonitor {
  const deps = { tenants, exchange: { quotas: new Map(), logs: new Map() }, capacityBytes: async () => undefined }
  return new QuotaMonitor({ clock, crash: assert.fail, metrics: new SimMetrics() }, { ...deps, needsExactSizes })
}

const connectAll = (quota: TenantQuota, count: number): number =>
  Array.from({ length: count }, () => quota.connect(false)).filter((refusal) => refusal === undefined).length

test('fair shares meet small demands, and add up to the quota', () => {
  const sharesOf = (demands: readonly number[]) =>
    demands.map((own, at) =>
      fairShare(
        90,
        own,
        demands.filter((_, other) => other !== at),
      ),
    )
  assert.deepEqual(sharesOf([0, 0, 0]), [30, 30, 30])
  assert.deepEqual(sharesOf([10, 90, 90]), [10, 40, 40])
  assert.deepEqual(sharesOf([60, 0, 0]), [70, 10, 10])
})

test('a rate follows the demand from node to node, and never runs two seconds ahead', async () => {
  const { offer } = await cluster({ messageRate: 3000 })
  const phases = [
    { offered: [30_000, 0, 0], expected: [3000, 0, 0] },
    { offered: [0, 0, 30_000], expected: [0, 0, 3000] },
    { offered: [10_000, 10_000, 10_000], expected: [1000, 1000, 1000] },
    { offered: [200, 30_000, 0], expected: [200, 2800, 0] },
  ]
  for (const { offered, expected } of phases) {
    const early = sum(await offer(3, offered)) * 3
    assert.ok(early <= 3000 * 5, `${early} messages in three seconds`)
    assertNear(await offer(5, offered), expected)
  }
})

test('a node that is cut off keeps its share, and the others get it once the node is fenced', async () => {
  const { state, offer } = await cluster({ messageRate: 3000 })
  const offered = [10_000, 10_000, 10_000]
  await offer(3, offered)
  state.cutOff = 2
  assertNear(await offer(10, offered), [1000, 1000, 1000])
  state.fenced = 2
  await offer(3, [10_000, 10_000, 0])
  assertNear(await offer(5, [10_000, 10_000, 0]), [1500, 1500, 0])
})

test('removing a rate releases a client that is deep in debt', async () => {
  const { quotas, set } = await cluster({ byteRate: 1024 })
  const accounts = quotas[0].openAccounts()
  quotas[0].take(accounts, 'byteRate', 1 << 20)
  assert.ok(accounts.byteRate.waitMs() > 60_000)
  set({})
  assert.equal(accounts.byteRate.waitMs(), 0)
})

test('one node can take all connections, the others learn of it at once, and a closed one makes way', async () => {
  const { quotas, pass } = await cluster({ connections: 10 })
  assert.equal(connectAll(quotas[1], 20), 10)
  await pass(120)
  assert.deepEqual([quotas[0].connect(false), quotas[2].connect(false)], ['connections', 'connections'])
  quotas[1].disconnect()
  await pass(120)
  assert.equal(connectAll(quotas[2], 5), 1)
  assert.equal(quotas[0].connect(true), undefined)
})

test('both sides of a partition together stay within the connections', async () => {
  const { state, quotas, pass } = await cluster({ connections: 30 })
  state.cutOff = 2
  await pass(4000)
  const first = connectAll(quotas[0], 100)
  await pass(1000)
  assert.deepEqual([first, connectAll(quotas[1], 100), connectAll(quotas[2], 100)], [20, 0, 10])
})

test('stored bytes count each log once, and drop-oldest refuses only for queues', async () => {
  const { state, storage, quotas, pass, set } = await cluster({ storedBytes: 1000 })
  const fullness = () => quotas.map(({ storage: { isFull, isPinnedFull } }) => `${isFull} ${isPinnedFull}`)
  state.logs = [[[1, 600, false]], [[1, 590, false]], [[2, 300, true]]]
  await pass(2100)
  assert.deepEqual(storage[0], { bytesMax: 1000, dropsOldest: false, hasExactSizes: true, usedBytes: 900 })
  assert.deepEqual(fullness(), Array(3).fill('false false'))
  state.logs[2] = [[2, 400, true]]
  await pass(2100)
  assert.deepEqual(fullness(), Array(3).fill('true true'))
  set({ storedBytes: 1000, onFull: 'drop-oldest' })
  assert.deepEqual(fullness(), Array(3).fill('false false'))
  state.logs[2] = [[2, 1000, true]]
  await pass(2100)
  assert.deepEqual(fullness(), Array(3).fill('false true'))
})

test('nodes exchange one request per pair and second, and none for quotas that each can check alone', async () => {
  const { state, pass, set, storage } = await cluster({ queues: 5 })
  await pass(5000)
  assert.equal(state.calls, 0)
  assert.deepEqual(storage[1], { bytesMax: undefined, dropsOldest: false, hasExactSizes: true, usedBytes: 0 })
  set({ connections: 5 })
  await pass(500)
  state.calls = 0
  await pass(10_000)
  assert.ok(state.calls >= 27 && state.calls <= 30, `${state.calls} requests`)
})

test('concurrent creations get exactly the quota, and a failed one makes way', async () => {
  const { quotas, pass } = await cluster({ queues: 3 })
  const created: number[] = []
  quotas[0].countStored('queues', () => created.length)
  const create = async (id: number): Promise<void> => {
    const { count, release } = await quotas[0].reserve('queues')
    await new Promise(setImmediate)
    if (count === 1 && id !== 1) created.push(id)
    release()
  }
  await Promise.all([pass(300), ...[0, 1, 2, 3, 4, 5].map(create)])
  assert.deepEqual(created, [0, 2, 3])
})

test('a replica that has yet to drop its excess makes no other node drop', async () => {
  const { state, storage, pass } = await cluster({ storedBytes: 1000, onFull: 'drop-oldest' })
  state.logs = [[[1, 800, false]], [[2, 200, false]], [[1, 1600, false]]]
  await pass(2100)
  assert.deepEqual(
    storage.map((use) => use?.usedBytes),
    [1000, 1000, 1800],
  )
})

test('metadata fills the quota, unless count_all_bytes is off', async () => {
  const { quotas, set } = await cluster({ storedBytes: 1000, countAllBytes: false })
  const { storage } = quotas[0]
  storage.countMetadata(() => 1000)
  assert.equal(storage.admitsMetadata(), true)
  set({ storedBytes: 1000 })
  assert.equal(storage.admitsMetadata(), false)
  assert.deepEqual(
    [100, 100, 50].map((bytes) => storage.admitsSessionState(bytes)),
    [true, false, true],
  )
})

test('a bounded number of closed connections drain without counting', async () => {
  const { quotas } = await cluster({ connections: 1 })
  const drains = Array.from({ length: 101 }, () => quotas[0].connect(false) === undefined && quotas[0].beginDrain())
  assert.equal(drains.indexOf(false), 100)
  quotas[0].endDrain()
  assert.equal(quotas[0].beginDrain(), true)
})

test('a tenant with exact_max_bytes = false keeps whole files, and is warned when they fill it', async () => {
  const settings = { storedBytes: 1000 }
  const { clock, tenants, storage, pass, set } = await cluster(settings)
  const monitor = monitorOf(clock, tenants, () => true)
  for (const exactMaxBytes of [undefined, false, true]) {
    set({ ...settings, exactMaxBytes })
    await pass(1100)
    assert.equal(storage[0]?.hasExactSizes, exactMaxBytes !== false)
    assert.equal(/exact_max_bytes=true/.test(monitor.warnings().join()), exactMaxBytes === false)
  }
})

test('with drop-oldest, the metadata displaces messages only where it is counted', async () => {
  const { quotas, storage, pass, set } = await cluster({})
  quotas[0].storage.countMetadata(() => 600)
  for (const countAllBytes of [false, undefined]) {
    set({ storedBytes: 1000, onFull: 'drop-oldest', countAllBytes })
    await pass(1100)
    assert.equal(storage[0]?.bytesMax, countAllBytes === false ? 1000 : 400)
  }
})

test('a copy takes space from its start until a measurement includes it', async () => {
  const { state, quotas, pass } = await cluster({ storedBytes: 1000 })
  const { storage } = quotas[0]
  const endCopy = storage.beginCopy(1050)
  await pass(5000)
  assert.deepEqual([storage.copySpace('queue'), storage.isPinnedFull], [50, true])
  state.logs[2] = [[1, 1050, true]]
  endCopy?.()
  await pass(2100, () => assert.ok(storage.copySpace('queue') <= 50))
  assert.equal(storage.copySpace('queue'), 50)
})

test('copies get a tenth of the quota at a time in a tenant that publishers have overfilled', async () => {
  const { state, quotas, pass } = await cluster({ storedBytes: 1000 })
  const spaceAt = async (topicBytes: number, queueBytes: number): Promise<readonly number[]> => {
    state.logs[1] = [
      [1, topicBytes, false],
      [2, queueBytes, true],
    ]
    await pass(7000)
    return (['queue', 'dead-letter', 'log'] as const).map((kind) => Math.max(0, quotas[0].storage.copySpace(kind)))
  }
  assert.deepEqual(await spaceAt(1500, 0), [100, 100, 0])
  assert.deepEqual(await spaceAt(1500, 100), [0, 0, 0])
  assert.deepEqual(await spaceAt(0, 500), [600, 600, 600])
  assert.deepEqual(await spaceAt(0, 3000), [0, 100, 0])
  assert.deepEqual(await spaceAt(0, 3100), [0, 0, 0])
  assert.deepEqual(await spaceAt(0, 2000), [0, 100, 0])
})

test('archived bytes count once for each log, and every process learns what is left', async () => {
  const { state, quotas, allowances, pass, set } = await cluster({ archives: ['cold'], archivedBytes: 1000 })
  state.logs = [[[7, 10, false, 600, 0]], [[7, 10, false, 500, 0]], [[8, 10, false, 300, 0]]]
  await pass(2000)
  assert.deepEqual(allowances, Array(3).fill({ archives: ['cold'], freeBytes: 100 }))
  assert.deepEqual(quotas[0]?.nearlyReached(), ['archivedBytes'])
  set({ archivedBytes: 900 })
  assert.deepEqual([allowances[2], quotas[2]?.refusals], [{ archives: [], freeBytes: 0 }, { archivedBytes: 1 }])
})

test('with "drop-oldest", records that wait for an archive cannot grow beyond stored_bytes', async () => {
  const { state, quotas, pass } = await cluster({ storedBytes: 1000, onFull: 'drop-oldest' })
  for (const heldBytes of [999, 1000, 0]) {
    state.logs = [[[7, 1200, false, 0, heldBytes]], [], []]
    await pass(2000)
    assert.equal(quotas[2]?.storage.isFull, heldBytes === 1000)
  }
})
