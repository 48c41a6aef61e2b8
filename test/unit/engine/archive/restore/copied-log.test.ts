// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SESSION_UIDS_END } from '#contract/record/session'
import { packetIdRetirements } from '#engine'
import { encodeForget, encodeRetire } from '../../../../../src/engine/log/state/sequence-table.ts'
import { MemoryKv } from '../../../meta/memory-kv.ts'
import { batchOf } from '../../engine-node.ts'

test("a restore retires a session's packet ids, and forgets those of a bridge", async () => {
  const [session, bridge] = [3, SESSION_UIDS_END + 3]
  const batch = batchOf([session, bridge].map((publisher) => ({ topic: 'a', qos: 2, publisher, sequence: 7 })))
  batch.stamp(0, 1000, 1)
  const commands = await packetIdRetirements(new MemoryKv(), 4, async function* () {
    yield [{ index: 1, term: 1, kind: 'normal', data: batch.bytes }]
  })
  assert.deepEqual(commands, [encodeRetire([{ publisher: session, sequence: 7, epoch: 0 }]), encodeForget([bridge])])
})
