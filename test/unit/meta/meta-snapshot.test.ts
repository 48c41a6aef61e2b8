// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { readUint64, uint64Bytes } from '#base/binary/bytes'
import type { KvPair } from '#base/port/kv'
import { MetaObjectCounter, RestoredMeta, skipDelayedIds, skipProducerIds } from '#meta'
import { encodeApplied } from '../../../src/meta/codec/applied-codec.ts'
import { decodeCount, encodeCount } from '../../../src/meta/codec/count-codec.ts'
import { GroupKeys } from '../../../src/meta/codec/key.ts'
import { decodePair, encodePair } from '../../../src/meta/codec/kv-codec.ts'
import { decodeCatalogueLog, encodeCatalogueLog } from '../../../src/meta/codec/log-codec.ts'
import { keyPrefixOf } from '../../../src/meta/codec/tenant-codec.ts'
import { MemoryKv } from './memory-kv.ts'

const KEYS = new GroupKeys(1)
const APPLIED = { key: KEYS.applied, value: encodeApplied({ kind: 'metadata', ordinal: 0, groupCount: 1 }, 42, 7) }

const pairOf = (name: string, value: Buffer, tenant = 0): KvPair => ({
  key: KEYS.kvPair(Buffer.concat([keyPrefixOf(tenant), Buffer.from(name)])),
  value: encodePair({ createRevision: 1, modRevision: 1, version: 1, value }),
})
const numberIn = (stored: Buffer | undefined): number | undefined => stored && readUint64(decodePair(stored).value, 0)

test('a restored cluster has no owner and no members of the old one, and its node founds the logs of the catalogue', () => {
  const meta = new RestoredMeta(9)
  const replication = { replicas: 3, voters: [1, 2, 3], learners: [4] }
  const log = meta.take({ key: KEYS.catalogueLog('segment', 'a/b'), value: encodeCatalogueLog({ id: 12, createdAtMs: 1, replication }) })
  assert.deepEqual(log && decodeCatalogueLog(log.value).replication, { replicas: 3, voters: [9], learners: [] })
  assert.equal(meta.take(pairOf('archive-owner', Buffer.from('old'))), undefined)
  assert.equal(meta.take({ key: KEYS.member(2), value: Buffer.alloc(1) }), undefined)
  assert.equal(meta.take(APPLIED), APPLIED)
  assert.deepEqual([[...meta.applied], [...meta.logs]], [[[1, 42]], [[12, { storage: 'segment', topic: 'a/b' }]]])
})

test('the Kafka producer ids of every tenant resume beyond those in the snapshot, even if it has none', async () => {
  const producerIds = (tenant: number, next = 0): KvPair => pairOf('kafka-producer-ids', uint64Bytes(next), tenant)
  const kv = new MemoryKv()
  await kv.write([APPLIED, producerIds(1, 2000), pairOf('table/mqtt-users/ann', Buffer.from('{}'), 2)], { sync: false })
  await skipProducerIds(kv, KEYS.group, 2 ** 32)
  const stored = await kv.getMany([0, 1, 2, 3].map((tenant) => producerIds(tenant).key))
  assert.deepEqual(stored.map(numberIn), [2 ** 32, 2 ** 32 + 2000, 2 ** 32, undefined])
})

test('the ids of delayed messages resume beyond those in the snapshot, in every tenant and data group', async () => {
  const groups = [256, 257]
  const counters = groups.flatMap((group) => [0, 1, 2].map((tenant) => new GroupKeys(group).delayedCounter(tenant)))
  const user = pairOf('table/mqtt-users/ann', Buffer.from('{}'), 1)
  const kv = new MemoryKv()
  await kv.write([APPLIED, user, { key: new GroupKeys(257).delayedCounter(1), value: encodeCount(70) }], { sync: false })
  await skipDelayedIds(kv, KEYS.group, groups)
  const gap = 2 ** 22
  assert.deepEqual((await kv.getMany(counters)).map(decodeCount), [gap, gap, 0, gap, gap + 70, 0])
})

test('a tenant of a restored cluster gets new record ids, and keeps its users', () => {
  const meta = new RestoredMeta(1)
  const user = pairOf('table/mqtt-users/ann', Buffer.from('{}'), 1)
  assert.deepEqual([meta.take(pairOf('connector-ids', Buffer.from('old'), 1)), meta.take(user)], [undefined, user])
})

test("a backup's summary counts the objects of all tenants, and no shared subscription as a session", () => {
  const counter = new MetaObjectCounter()
  const sessions = ['default', '$share', '~1:default', '~1:$share'].map((tenant) => KEYS.session({ tenant, clientId: 'c' }))
  const others = [0, 1].flatMap((tenant) => [
    KEYS.delayedHead(tenant, { dueMs: 1, id: 1 }),
    pairOf('table/mqtt-users/a', APPLIED.value, tenant).key,
  ])
  for (const key of [...sessions, ...others]) counter.count({ key, value: Buffer.alloc(0) })
  const counted = Object.entries(counter.result()).filter(([, count]) => count > 0)
  assert.deepEqual(Object.fromEntries(counted), { sessions: 2, delayedMessages: 2, users: 2 })
})
