// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { uint64Bytes } from '#base/binary/bytes'
import type { KvOperation } from '#base/port/kv'
import { type PublisherSequence, StoredSequences, sequenceKey } from '../../../../../src/engine/log/state/stored-sequences.ts'
import { keysOfKind } from '../../../../../src/engine/log/store/key-layout.ts'
import { SimRandom } from '../../../../sim/world/random.ts'

const keys = keysOfKind(3, 's')

function changesOf(sequences: StoredSequences): KvOperation[] {
  const operations: KvOperation[] = []
  sequences.takeChanges(keys, operations)
  return operations
}

test('a sequence that is released before the next write costs the store nothing', () => {
  const sequences = new StoredSequences()
  sequences.set(7, 1, 100)
  sequences.release(7, 1)
  assert.deepEqual(changesOf(sequences), [])
})

test('after each write the store has exactly the unreleased sequences, also over restarts', () => {
  const random = new SimRandom(1)
  const wanted = new Map<string, PublisherSequence & { position: number }>()
  const store = new Map<string, Uint8Array>()
  let sequences = new StoredSequences()
  for (let position = 0; position < 5000; position++) {
    const [publisher, sequence] = [random.range(1, 3), random.range(1, 4)]
    const name = sequenceKey(keys, publisher, sequence).toString('hex')
    if (random.chance(0.5)) {
      sequences.set(publisher, sequence, position)
      wanted.set(name, { publisher, sequence, position })
    } else {
      sequences.release(publisher, sequence)
      wanted.delete(name)
    }
    if (!random.chance(0.1)) continue
    for (const { key, value } of changesOf(sequences))
      if (value === undefined) assert.ok(store.delete(key.toString('hex')), 'only what is stored is deleted')
      else store.set(key.toString('hex'), value)
    assert.deepEqual(store, new Map([...wanted].map(([key, kept]) => [key, uint64Bytes(kept.position)])))
    if (!random.chance(0.2)) continue
    sequences = new StoredSequences()
    sequences.restore(wanted.values())
  }
})
