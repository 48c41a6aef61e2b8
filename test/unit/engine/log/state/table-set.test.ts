// SPDX-License-Identifier: Apache-2.0
// A table that the engine does not know, plugged in beside the built-in ones.
import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { test } from 'node:test'
import { uint64Bytes } from '#base/binary/bytes'
import { ERROR_CODES } from '#base/error-code'
import { BROKER_NODES_FROM } from '#base/node-kind'
import type { KvOperation, KvPair, KvRange } from '#base/port/kv'
import type { LogId, Position } from '#contract/client/engine-client'
import type { RecordBatch } from '#contract/record/record-batch'
import { type Entry, encodePairs } from '#raft'
import {
  type ControlRecord,
  decodePositionCommand,
  encodeControl,
  encodePositionCommand,
} from '../../../../../src/engine/log/state/control-record.ts'
import { encodeModeChange } from '../../../../../src/engine/log/state/replica-mode-table.ts'
import type { CommandContext, ReplicatedTable } from '../../../../../src/engine/log/state/replicated-table.ts'
import { restorePolicyOf, TABLE_TYPES } from '../../../../../src/engine/log/state/table-set.ts'
import { decodeUint64, keysOfKind, PREFIX_BYTES } from '../../../../../src/engine/log/store/key-layout.ts'
import type { StripeMachine } from '../../../../../src/engine/log/stripe-machine.ts'
import { settled } from '../../manual-group.ts'
import { ModelKv } from '../../model-kv.ts'
import { packedBatch } from '../../packed-samples.ts'
import { standaloneStripe } from '../standalone-stripe.ts'

const ACKNOWLEDGE = 200
const CORRUPT = { code: ERROR_CODES.dataDamaged }

/** A minimal queue: the positions of the batches that are not acknowledged yet. */
class QueueTable implements ReplicatedTable<Position, Position> {
  static readonly keyKind: string = '}'
  static readonly commandKinds = [ACKNOWLEDGE]
  static readonly restore = 'withRecords'
  readonly range: KvRange
  pending = new Set<Position>()

  constructor(log: LogId) {
    this.range = keysOfKind(log, QueueTable.keyKind)
  }

  decodeRow({ key }: KvPair): Position {
    return decodeUint64(key.subarray(PREFIX_BYTES))
  }

  load(rows: readonly Position[]): void {
    this.pending = new Set(rows)
  }

  decodeCommand(record: ControlRecord): Position {
    return decodePositionCommand(record)
  }

  applyCommand(position: Position, { operations }: CommandContext): boolean {
    operations.push({ key: this.#key(position), value: undefined })
    return this.pending.delete(position)
  }

  applyBatch({ basePosition }: RecordBatch): readonly KvOperation[] {
    this.pending.add(basePosition)
    return [{ key: this.#key(basePosition), value: Buffer.alloc(0) }]
  }

  #key(position: Position): Buffer {
    return Buffer.concat([this.range.gte, uint64Bytes(position)])
  }
}

async function open(storage: 'rocksdb' | 'segment', kv = new ModelKv()): Promise<StripeMachine> {
  const { machine } = standaloneStripe({ storage, kv, tableTypes: { ...TABLE_TYPES, queue: QueueTable } })
  await machine.open()
  return machine
}

function pendingOf({ tables }: StripeMachine): readonly Position[] {
  assert.ok('queue' in tables && tables.queue instanceof QueueTable)
  return [...tables.queue.pending]
}

/** The batch also changes a built-in table: the producer's id is the position plus one. */
function publish(position: Position): Buffer {
  const batch = packedBatch('jobs', ['a=1'], { producer: position + 1, producerEpoch: 0, firstSequence: 0 })
  batch.stamp(position, 1000, 1)
  return batch.seal().bytes
}

const acknowledge = (position: Position): Buffer => encodePositionCommand(ACKNOWLEDGE, position)
const ENTRIES = [publish(0), publish(1), publish(2), acknowledge(1), acknowledge(1)].map(
  (data, at): Entry => ({ index: at + 1, term: 1, kind: 'normal', data }),
)

for (const storage of ['rocksdb', 'segment'] as const) {
  test(`${storage}: a table applies batches and commands, and survives a restart`, async () => {
    const kv = new ModelKv()
    const machine = await open(storage, kv)
    assert.deepEqual(await machine.apply(ENTRIES), [undefined, undefined, undefined, true, false])
    await machine.persist()
    const restarted = await open(storage, kv.fork())
    assert.deepEqual(pendingOf(restarted), [0, 2])
    assert.deepEqual(
      restarted.tables.producers.all().map(({ id }) => id),
      [1, 2, 3],
    )
  })

  for (const [receiver, node] of Object.entries({ engine: 2, broker: BROKER_NODES_FROM }))
    test(`${storage}: a snapshot replaces the table of a lagging ${receiver}`, async () => {
      const [leader, follower] = [await open(storage), await open(storage)]
      await leader.apply(ENTRIES)
      await follower.apply(ENTRIES.slice(0, 2))
      const snapshot = await leader.snapshot(node)
      await follower.install({ ...snapshot, chunks: follower.validateSnapshot(snapshot) })
      await snapshot.close()
      assert.deepEqual(pendingOf(follower), [0, 2])
      await follower.apply(ENTRIES.slice(snapshot.index))
      assert.deepEqual([pendingOf(follower), follower.end], [[0, 2], 3])
    })
}

test('the decoders of a table validate forwarded commands and snapshot rows', async () => {
  const machine = await open('rocksdb')
  machine.validateProposal(acknowledge(1))
  assert.throws(() => machine.validateProposal(encodeControl(ACKNOWLEDGE, Buffer.of(1))), CORRUPT)
  assert.throws(() => standaloneStripe({ storage: 'rocksdb' }).machine.validateProposal(acknowledge(1)), /unknown control record kind 200/)
  const chunks = encodePairs(Readable.from([[{ key: Buffer.from('}abc'), value: Buffer.alloc(0) }]]))
  await assert.rejects(buffer(machine.validateSnapshot({ index: 1, formatVersion: 1, chunks })), /integer has 3 bytes/)
})

test('a table cannot take a key kind or a command kind that is in use', () => {
  const plug = (keyKind: string, commandKind: number): unknown => {
    const queue = Object.assign(class extends QueueTable {}, { keyKind, commandKinds: [commandKind] })
    return standaloneStripe({ storage: 'rocksdb', tableTypes: { ...TABLE_TYPES, queue } })
  }
  for (const keyKind of ['s', 'm']) assert.throws(() => plug(keyKind, ACKNOWLEDGE), /each key kind has one owner/)
  for (const commandKind of [1, 4]) assert.throws(() => plug('}', commandKind), /each command kind has one owner/)
})

test('a key has the restore policy of its table', () => {
  const keys = [...['b', 'o', 'q', 'r'].map((kind) => keysOfKind(7, kind).gte), Buffer.from('m0000o')]
  assert.deepEqual(keys.map(restorePolicyOf), ['always', 'never', 'withRecords', undefined, undefined])
})

const MAKE_PARTIAL = [4, 5].map(
  (node, at): Entry => ({ index: at + 1, term: 1, kind: 'normal', data: encodeModeChange({ node, mode: 'partial', since: 0 }) }),
)

test('a command that is applied while a snapshot waits for the disk still reaches the receiver', async () => {
  const kv = new ModelKv()
  const [leader, follower] = [await open('rocksdb', kv), await open('rocksdb')]
  await leader.apply(MAKE_PARTIAL.slice(0, 1))
  kv.hold()
  const pending = leader.snapshot(2)
  await settled()
  await leader.apply(MAKE_PARTIAL.slice(1))
  kv.release()
  const snapshot = await pending
  await follower.install(snapshot)
  await snapshot.close()
  await follower.apply(MAKE_PARTIAL.slice(snapshot.index))
  assert.deepEqual(follower.tables.replicaModes.all(), leader.tables.replicaModes.all())
})

test('a snapshot starts over when its state is older than its tables', async ({ mock }) => {
  const kv = new ModelKv()
  const leader = await open('rocksdb', kv)
  await leader.apply(MAKE_PARTIAL.slice(0, 1))
  await leader.persist()
  const earlier = kv.fork()
  await leader.apply(MAKE_PARTIAL.slice(1))
  mock.method(kv, 'iterate', (range: KvRange) => earlier.iterate(range), { times: 1 })
  const snapshot = await leader.snapshot(BROKER_NODES_FROM)
  await snapshot.close()
  assert.equal(snapshot.index, 2)
})
