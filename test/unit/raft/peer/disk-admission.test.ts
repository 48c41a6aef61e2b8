// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { test } from 'node:test'
import { ERROR_CODES } from '#base/error-code'
import { SILENT } from '../../../../roles/wiring/silent-logger.ts'
import type { AppendRequest } from '../../../../src/raft/core/message.ts'
import { DiskAdmission } from '../../../../src/raft/peer/disk-admission.ts'
import { ManualClock } from '../../engine/engine-node.ts'

const QUEUE_LOG = { id: 1, machine: { freesSpaceByEntries: true } }
const TOPIC_LOG = { id: 2, machine: {} }

/** An append request with entry 8. */
const append = (commit: number): AppendRequest => ({
  kind: 'appendRequest',
  from: 1,
  to: 2,
  term: 1,
  sequence: 1,
  previousIndex: 7,
  previousTerm: 1,
  commit,
  entries: [{ index: 8, term: 1, kind: 'normal', data: Buffer.alloc(10) }],
})

function onFullDisk() {
  const clock = new ManualClock()
  return {
    clock,
    admission: new DiskAdmission(clock, SILENT, { firstGroup: 1, isBulk: () => true, reserve: (_bytes, isUrgent) => isUrgent }),
  }
}

test('a full follower takes only those messages of a queue log that have lacked a quorum for a while', async () => {
  const { clock, admission } = onFullDisk()
  for (const waitMs of [2_000, 3_000]) {
    for (const group of [QUEUE_LOG, TOPIC_LOG]) assert.equal(admission.admits(group, append(7)), false)
    await clock.pass(waitMs)
  }
  assert.equal(admission.admits(TOPIC_LOG, append(7)), false)
  assert.equal(admission.admits(QUEUE_LOG, append(7)), true)
  assert.equal(admission.admits(QUEUE_LOG, append(8)), false)
})

test('a full follower takes only the snapshot of a queue log', async () => {
  const { clock, admission } = onFullDisk()
  async function* chunks(): AsyncGenerator<Buffer> {
    yield Buffer.alloc(10)
  }
  const received: number[] = []
  for (const group of [QUEUE_LOG, TOPIC_LOG])
    void admission
      .admitChunks(group, chunks())
      [Symbol.asyncIterator]()
      .next()
      .then(
        () => received.push(group.id),
        () => {},
      )
  await clock.pass(10_000)
  assert.deepEqual(received, [QUEUE_LOG.id])
})

test('a snapshot is given up unless it can be installed too, in the free space and that of the state which it replaces', async () => {
  const receive = async (storeBytes: number): Promise<number> => {
    const clock = new ManualClock()
    let freeBytes = 50
    const reserve = (bytes: number, _isUrgent: boolean, laterBytes: number): boolean => {
      if (freeBytes < bytes + laterBytes) return false
      freeBytes -= bytes
      return true
    }
    const admission = new DiskAdmission(clock, SILENT, { firstGroup: 1, isBulk: () => true, reserve })
    const chunks = Readable.from([1, 2, 3, 4].map(() => Buffer.alloc(10)))
    const outcome = Readable.from(admission.admitChunks({ id: 2, machine: { storeBytes } }, chunks))
      .toArray()
      .then(
        ({ length }) => length,
        ({ code }) => code,
      )
    for (let step = 0; step < 50; step++) await clock.pass(250)
    return await outcome
  }
  assert.deepEqual([await receive(50), await receive(49)], [4, ERROR_CODES.diskFull])
})
