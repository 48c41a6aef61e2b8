// SPDX-License-Identifier: Apache-2.0
// Each test compares the estimate from before a size limit is reached with the age of the oldest message once it is.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { LogId } from '#contract/client/engine-client'
import { decidingLifetime, type ScopedLifetime, sizeScopesOf } from '#contract/topic/lifetime'
import { EngineNode, type NodeOptions, recordsOf, STORED_LOGS } from '../engine-node.ts'
import { partitionOf, pass, produce } from '../partition/partition-node.ts'

const MINUTE_MS = 60_000
const DAY_MS = 86_400_000
const payload = 'x'.repeat(2000)
/** A limit that one payload a minute reaches after about 50 minutes. */
const MAX_BYTES = 50 * (payload.length + 60)

const start = (retention: Partial<NonNullable<NodeOptions['retention']>>, stripes = 1): Promise<EngineNode> =>
  EngineNode.start({ stripes, tailBytes: 0, retention: { maxAgeMs: 0, maxBytes: 0, intervalMs: MINUTE_MS, ...retention } })

async function everyMinute(node: EngineNode, minutes: number, write: () => Promise<void>): Promise<void> {
  for (let minute = 0; minute < minutes; minute++) {
    await write()
    await node.flush()
    await pass(node, MINUTE_MS)
  }
}

function assertAbout([lifetime, ...others]: readonly ScopedLifetime[], minutes: number, isEstimate: boolean): void {
  const found = (lifetime?.ms ?? 0) / MINUTE_MS
  assert.ok(Math.abs(found - minutes) <= 0.1 * minutes, `${found} minutes instead of ${minutes}`)
  assert.deepEqual([lifetime?.isEstimate, others], [isEstimate, []])
}

async function assertForeseen(node: EngineNode, write: () => Promise<void>, ask: () => Promise<readonly ScopedLifetime[]>): Promise<void> {
  assert.deepEqual(await ask(), [])
  await everyMinute(node, 20, write)
  assertAbout(await ask(), 50, true)
  await everyMinute(node, 50, write)
  assertAbout(await ask(), 50, false)
}

for (const { storage, log } of STORED_LOGS) {
  const shared = { storage, model: 'shared' } as const
  const writer = (node: EngineNode, id: LogId, ...topics: readonly string[]) => {
    const records = topics.map((topic) => ({ topic, payload }))
    return () => node.write(id, records)
  }

  test(`a quiet topic in a ${storage} stripe lives as long as the busy ones allow`, async () => {
    const node = await start({ maxBytes: MAX_BYTES })
    await assertForeseen(node, writer(node, log, 'busy'), () => node.engine.defaultTenant.lifetimesOf('quiet', shared, ['shared']))
  })

  test(`the estimate for a ${storage} stripe follows the recent write rate`, async () => {
    const node = await start({ maxBytes: 40 * MAX_BYTES })
    await everyMinute(node, 40, writer(node, log, 'a'))
    await everyMinute(node, 10, writer(node, log, 'a', 'a', 'a', 'a'))
    assertAbout(await node.engine.defaultTenant.lifetimesOf('a', shared, ['shared']), 500, true)
  })

  test(`the limit of a topic in a ${storage} stripe counts only its own messages`, async () => {
    const node = await start({ topics: [{ filter: 'small', maxAgeMs: 0, maxBytes: MAX_BYTES }] })
    const ask = () => node.engine.defaultTenant.lifetimesOf('small', shared, ['topic', 'shared'])
    await assertForeseen(node, writer(node, log, 'small', 'other', 'other'), ask)
  })

  test(`a long-lived topic in a ${storage} stripe gets the default age, and then a limit of its own`, async () => {
    const topics = [{ filter: 'long', maxAgeMs: DAY_MS, maxBytes: 0 }]
    const node = await start({ maxAgeMs: 10 * MINUTE_MS, maxBytes: MAX_BYTES, topics })
    const ask = () => node.engine.defaultTenant.lifetimesOf('long', shared, ['kept'])
    await everyMinute(node, 30, writer(node, log, 'long', 'other'))
    assertAbout(await ask(), 60, true)
    await everyMinute(node, 50, writer(node, log, 'long', 'other'))
    assertAbout(await ask(), 60, false)
  })

  test(`an independent ${storage} log has its own limit`, async () => {
    const node = await start({ maxBytes: MAX_BYTES })
    const { defaultTenant } = node.engine
    const id = defaultTenant.logOf(storage, 'own', 'independent')
    await pass(node, 0)
    await assertForeseen(node, writer(node, id, 'own'), () =>
      defaultTenant.lifetimesOf('own', { storage, model: 'independent' }, ['topic']),
    )
  })
}

test('segment stripes share their limit, so a stripe without messages has the lifetime of the others', async () => {
  const node = await start({ maxBytes: 4 * MAX_BYTES }, 2)
  const { defaultTenant } = node.engine
  const busy = defaultTenant.logOf('segment', 'busy')
  const quiet = [...'abcdefgh'].find((topic) => defaultTenant.logOf('segment', topic) !== busy) as string
  await everyMinute(node, 20, () => node.write(busy, [{ topic: 'busy', payload }]))
  assertAbout(await defaultTenant.lifetimesOf(quiet, { storage: 'segment', model: 'shared' }, ['shared']), 200, true)
})

test("a partition's limit counts the producers' batches, without their framing", async () => {
  const node = await start({})
  const { defaultTenant } = node.engine
  const log = await defaultTenant.partitions.create(partitionOf('orders', 0), undefined)
  await produce(node, log, { bytes: 40 })
  const [{ payload: batch } = { payload: '' }] = await defaultTenant
    .read({ log, from: 0, filters: ['orders'], bytesMax: 1, asStored: true })
    .then(({ batches }) => recordsOf(batches))
  defaultTenant.partitions.setRetentionLookup(() => ({ maxAgeMs: 0, maxBytes: 50 * batch.length }))
  const ask = () => defaultTenant.lifetimesOf('orders', 'partitions', ['partition'])
  await everyMinute(node, 20, () => produce(node, log, { bytes: 40 }))
  assertAbout(await ask(), 50, true)
  await everyMinute(node, 50, () => produce(node, log, { bytes: 40 }))
  assertAbout(await ask(), 50, false)
})

test('a size limit decides only if it deletes unread messages for good, and before every age limit', () => {
  const limits = [
    { name: 'age', removes: 'messages', amount: 7 * DAY_MS },
    { name: 'size', removes: 'local-copies', amount: 1 },
    { name: 'size of each partition', removes: 'messages' },
    { name: 'size of the shared logs', removes: 'messages', amount: 1 },
    { name: 'size of the tenant', removes: 'messages', amount: 1 },
  ]
  assert.deepEqual(sizeScopesOf(limits), ['shared', 'tenant'])
  const lifetimes: ScopedLifetime[] = [
    { scope: 'shared', ms: 8 * DAY_MS, isEstimate: true },
    { scope: 'tenant', ms: DAY_MS, isEstimate: false },
  ]
  assert.deepEqual(decidingLifetime(limits, lifetimes), { limit: 'size of the tenant', ms: DAY_MS, isEstimate: false })
  assert.equal(decidingLifetime(limits, lifetimes.slice(0, 1)), undefined)
  assert.equal(decidingLifetime([...limits, { name: 'retention.ms', removes: 'messages', amount: DAY_MS }], lifetimes), undefined)
})
