// SPDX-License-Identifier: Apache-2.0
// Messages between nodes round-trip, and malformed bytes are reported as the sender's error.
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { describe, it } from 'node:test'
import { fileURLToPath } from 'node:url'
import fc from 'fast-check'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { KvAction, KvCompare, KvItem } from '#contract/client/kv-client'
import * as proto from '#contract/proto/generated/meta'
import * as admin from '../../../../src/meta/wire/admin-wire.ts'
import * as wire from '../../../../src/meta/wire/kv-wire.ts'

const record = <T>(model: { [K in keyof T]: fc.Arbitrary<T[K]> }): fc.Arbitrary<T> =>
  fc.record<T>(model, { noNullPrototype: true }) as fc.Arbitrary<T>
const bytes = fc.uint8Array({ maxLength: 40 }).map((array) => Buffer.from(array))
const key = fc.uint8Array({ minLength: 1, maxLength: 20 }).map((array) => Buffer.from(array))
const end = fc.option(bytes, { nil: undefined })
const number = fc.maxSafeNat()
const item: fc.Arbitrary<KvItem> = record({ key, value: bytes, createRevision: number, modRevision: number, version: number })
const optionalItem = fc.option(item, { nil: undefined })
const compare: fc.Arbitrary<KvCompare> = fc.oneof(
  record({ kind: fc.constant('revision' as const), key, revision: number }),
  record({ kind: fc.constant('value' as const), key, value: bytes }),
)
const action: fc.Arbitrary<KvAction> = fc.oneof(
  record({ kind: fc.constantFrom('get' as const, 'delete' as const), key }),
  record({ kind: fc.constant('put' as const), key, value: bytes }),
  record({ kind: fc.constant('deleteSpan' as const), span: record({ gte: bytes, lt: end }) }),
)
const transaction = record({ compares: fc.array(compare), success: fc.array(action), failure: fc.array(action) })
const attempt = fc.option(record({ session: fc.integer({ min: 1 }), sequence: fc.integer({ min: 1 }) }), { nil: undefined })
const result = fc.oneof(
  record({ kind: fc.constant('get' as const), item: optionalItem }),
  fc.constant({ kind: 'put' as const }),
  record({ kind: fc.constant('delete' as const), deleted: number }),
)
const event = record({ kind: fc.constantFrom('put' as const, 'delete' as const), item, previous: optionalItem })
const watchMessage = fc.oneof(
  record({ kind: fc.constant('events' as const), revision: number, events: fc.array(event) }),
  record({ kind: fc.constant('progress' as const), revision: number }),
  record({ kind: fc.constant('compacted' as const), firstRevision: number }),
)
const groupStatus = record({
  group: number,
  role: fc.constantFrom('leader', 'follower'),
  term: number,
  leader: number,
  commit: number,
  applied: number,
  voters: fc.array(number),
  learners: fc.array(number),
  votesMax: number,
  partial: fc.array(number),
})

function roundTrip<T>(values: fc.Arbitrary<T>, encode: (value: T) => Buffer, decode: (message: Buffer) => unknown): () => void {
  return () => fc.assert(fc.property(values, (value) => assert.deepEqual(decode(encode(value)), value)))
}

describe('a message round-trips:', () => {
  it('get', roundTrip(record({ key, stale: fc.boolean() }), proto.GetRequest.encode, proto.GetRequest.decode))
  it('reply to a get', roundTrip(record({ revision: number, item: optionalItem }), proto.GetReply.encode, proto.GetReply.decode))
  it(
    'range',
    roundTrip(
      record({
        request: record({ gte: bytes, lt: end, limit: fc.integer({ min: 1, max: 1000 }), keysOnly: fc.boolean() }),
        stale: fc.boolean(),
      }),
      wire.encodeRangeRequest,
      wire.decodeRangeRequest,
    ),
  )
  it(
    'page of a range',
    roundTrip(record({ revision: number, items: fc.array(item), more: fc.boolean() }), proto.RangeReply.encode, proto.RangeReply.decode),
  )
  it('transaction', roundTrip(record({ transaction, attempt }), wire.encodeTransactRequest, wire.decodeTransactRequest))
  it(
    'reply to a transaction',
    roundTrip(
      record({ succeeded: fc.boolean(), revision: number, results: fc.array(result) }),
      wire.encodeTransactReply,
      wire.decodeTransactReply,
    ),
  )
  it(
    'watch',
    roundTrip(
      record({ gte: bytes, lt: end, fromRevision: fc.integer({ min: 1 }), previousValues: fc.boolean() }),
      proto.WatchRequest.encode,
      wire.decodeWatchRequest,
    ),
  )
  it('watch event', roundTrip(watchMessage, wire.encodeWatchMessage, wire.decodeWatchMessage))
  it('session', roundTrip(record({ session: number }), proto.OpenSessionReply.encode, proto.OpenSessionReply.decode))
  it(
    'members',
    roundTrip(
      record({ clusterVersion: number, members: fc.array(record({ node: number, address: fc.string(), programVersion: number })) }),
      admin.encodeMembersReply,
      admin.decodeMembersReply,
    ),
  )
  it(
    'address of a member',
    roundTrip(record({ node: number, address: fc.string() }), proto.SetAddressRequest.encode, proto.SetAddressRequest.decode),
  )
  it('member without an address', roundTrip(record({ node: number }), proto.RemoveAddressRequest.encode, proto.RemoveAddressRequest.decode))
  it('abandoned log', roundTrip(record({ group: number }), proto.DropLogRequest.encode, proto.DropLogRequest.decode))
  it('status', roundTrip(record({ groups: fc.array(groupStatus) }), proto.StatusReply.encode, proto.StatusReply.decode))
  it(
    'change of members',
    roundTrip(
      record({
        group: number,
        change: fc.constantFrom('addLearner' as const, 'promote' as const, 'remove' as const),
        nodes: fc.array(number),
      }),
      admin.encodeChangeMembers,
      admin.decodeChangeMembers,
    ),
  )
})

it('the generated descriptors match the .proto files', () => {
  const script = fileURLToPath(new URL('../../../../scripts/gen-proto.js', import.meta.url))
  const { status, stderr } = spawnSync(process.execPath, [script, '--check'], { encoding: 'utf8' })
  assert.equal(status, 0, stderr)
})

it('repeated numbers are written unpacked, as earlier releases require', () => {
  assert.equal(admin.encodeChangeMembers({ group: 1, change: 'promote', nodes: [4, 5] }).toString('hex'), '0801100218041805')
  assert.equal(proto.GroupStatus.encode({ voters: [1], learners: [2], partial: [3] }).toString('hex'), '380140025003')
})

it('absent fields decode as their defaults, or as undefined if optional', () => {
  const empty = Buffer.alloc(0)
  const defaults = { key: empty, value: empty, createRevision: 0, modRevision: 0, version: 0 }
  assert.deepEqual(proto.Event.decode(empty), { kind: 0, item: defaults, previous: undefined })
})

it('a truncated string and an integer above 2^53 - 1 are rejected', () => {
  for (const hex of ['12056162', '088080808080808010'])
    assert.throws(
      () => proto.SetAddressRequest.decode(Buffer.from(hex, 'hex')),
      (error) => isPlatformError(error, ERROR_CODES.invalid),
    )
})

describe('arbitrary bytes', () => {
  it('are refused as invalid, or read as some message, and never break the reader', () => {
    const decoders: readonly ((message: Buffer) => unknown)[] = [
      proto.GetReply.decode,
      proto.RangeReply.decode,
      wire.decodeTransactRequest,
      wire.decodeTransactReply,
      wire.decodeWatchMessage,
      proto.StatusReply.decode,
      admin.decodeMembersReply,
      proto.SetAddressRequest.decode,
      proto.RemoveAddressRequest.decode,
      proto.DropLogRequest.decode,
      admin.decodeChangeMembers,
    ]
    const hostile = fc.oneof(
      fc.uint8Array({ maxLength: 60 }).map((array) => Buffer.from(array)),
      fc.tuple(transaction, fc.nat(200)).map(([value, cut]) => {
        const whole = wire.encodeTransactRequest({ transaction: value, attempt: undefined })
        return whole.subarray(0, cut)
      }),
    )
    fc.assert(
      fc.property(hostile, (message) => {
        for (const decode of decoders) {
          try {
            decode(message)
          } catch (error) {
            assert.ok(isPlatformError(error, ERROR_CODES.invalid))
          }
        }
      }),
      { numRuns: 1000 },
    )
  })

  it('may have fields that a newer program has added', () => {
    const added = Buffer.concat([
      proto.OpenSessionReply.encode({ session: 7 }),
      Buffer.from([0x78, 0x96, 0x01, 0x7a, 0x01, 0x61, 0x7d, 1, 2, 3, 4, 0x79, 1, 2, 3, 4, 5, 6, 7, 8]),
    ])
    assert.equal(proto.OpenSessionReply.decode(added).session, 7)
  })
})
