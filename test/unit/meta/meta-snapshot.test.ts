// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { readUint64, uint64Bytes } from '#base/binary/bytes'
import type { KvPair } from '#base/port/kv'
import { RestoredMeta } from '#meta'
import { encodeApplied } from '../../../src/meta/codec/applied-codec.ts'
import { GroupKeys } from '../../../src/meta/codec/key.ts'
import { decodePair, encodePair } from '../../../src/meta/codec/kv-codec.ts'
import { decodeCatalogueLog, encodeCatalogueLog } from '../../../src/meta/codec/log-codec.ts'

const FIRST = { metadata: 1, offset: 0x100, data: 0x200 }
const KEYS = new GroupKeys(FIRST.metadata)
const APPLIED = { key: KEYS.applied, value: encodeApplied({ kind: 'metadata', ordinal: 0, groupCount: 1 }, 42, 7) }

const pairOf = (name: string, value: Buffer): KvPair => ({
  key: KEYS.kvPair(Buffer.from(name)),
  value: encodePair({ createRevision: 1, modRevision: 1, version: 1, value }),
})
const numberIn = (pair: KvPair | undefined): number | undefined => pair && readUint64(decodePair(pair.value).value, 0)

test('a restored cluster has no owner and no members of the old one, and its node founds the logs of the catalogue', () => {
  const meta = new RestoredMeta(9, FIRST)
  const replication = { replicas: 3, voters: [1, 2, 3], learners: [4] }
  const log = meta.take({ key: KEYS.catalogueLog('segment', 'a/b'), value: encodeCatalogueLog({ id: 12, createdAtMs: 1, replication }) })
  assert.deepEqual(log && decodeCatalogueLog(log.value).replication, { replicas: 3, voters: [9], learners: [] })
  assert.equal(meta.take(pairOf('archive-owner', Buffer.from('old'))), undefined)
  assert.equal(meta.take({ key: KEYS.member(2), value: Buffer.alloc(1) }), undefined)
  assert.equal(meta.take(APPLIED), APPLIED)
  assert.deepEqual([[...meta.applied], [...meta.logs]], [[[1, 42]], [[12, { storage: 'segment', topic: 'a/b' }]]])
})

test('Kafka producer ids resume far beyond those in the snapshot, even if it has none', () => {
  const [some, none] = [new RestoredMeta(1, FIRST), new RestoredMeta(1, FIRST)]
  for (const meta of [some, none]) meta.take(APPLIED)
  assert.equal(numberIn(some.take(pairOf('kafka-producer-ids', uint64Bytes(2000)))), 2 ** 32 + 2000)
  assert.deepEqual([some.extraPairs(), none.extraPairs().map(numberIn)], [[], [2 ** 32]])
})
