// SPDX-License-Identifier: Apache-2.0
// Writes to the store pause before the disk is full.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SpaceGuardedKv } from '#raft'
import { settled } from '../../engine/engine-node.ts'
import { ModelKv } from '../../engine/model-kv.ts'
import { ManualClock } from './manual-clock.ts'

const SIZE = 1 << 30

test('writes wait in order while the disk is full, and reads continue', async () => {
  const clock = new ManualClock()
  const store = new ModelKv()
  let freeBytes = SIZE
  let notified = 0
  const kv = new SpaceGuardedKv(store, { space: async () => ({ freeBytes, sizeBytes: SIZE }) }, clock, async () => void notified++)
  const key = Buffer.from('key')
  const write = (value: string): Promise<void> => kv.write([{ key, value: Buffer.from(value) }], { sync: true })
  await write('first')
  await settled()
  freeBytes = 0
  clock.advance(100)
  await write('second')
  await settled()
  const done: string[] = []
  const writing = ['third', 'fourth'].map((value) => write(value).then(() => done.push(value)))
  clock.advance(250)
  await settled()
  assert.deepEqual(done, [])
  assert.ok(notified >= 2)
  assert.equal(String(await kv.get(key)), 'second')
  freeBytes = SIZE
  clock.advance(250)
  await Promise.all(writing)
  assert.deepEqual(done, ['third', 'fourth'])
  assert.equal(String(await kv.get(key)), 'fourth')
})
