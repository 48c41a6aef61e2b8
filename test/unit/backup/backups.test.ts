// SPDX-License-Identifier: Apache-2.0
// Backups and splits exclude each other, and a backup names the logs that it lacks.

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Backups, type GroupCollector, verifyBackup } from '#backup'
import { THIS_RELEASE } from '#base/compatibility/releases'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import { NodeClock } from '#runtime'
import { SILENT } from '../../../roles/wiring/silent-logger.ts'
import { MemoryKv } from '../meta/memory-kv.ts'
import { ManualClock } from '../raft/log/manual-clock.ts'
import { FakeSplits } from './fake-splits.ts'

function nodeThat(makes: 'an image' | 'a collected backup', clock: Clock = new NodeClock(), catchUp = async () => {}) {
  const splits = new FakeSplits()
  const collector = {
    isAllLocal: async () => makes === 'an image',
    plan: async (skips: boolean) => ({ bytes: 0, skipped: new Map(skips ? [[9, 'log 9']] : []) }),
    records: async function* () {},
  }
  const backups = new Backups(
    { clock, kv: new MemoryKv(), logger: SILENT },
    {
      about: { version: '1', clusterName: 'c', nodeId: 1, numbers: {} },
      clusterVersion: () => THIS_RELEASE.version,
      catchUp,
      missingData: () => undefined,
      copy: async (view) => ({ view: view(), logs: [] }),
      inventory: () => ({ count: () => {}, result: () => ({}) }),
      collector: () => collector as unknown as GroupCollector,
      splits,
    },
  )
  return { splits, backups, take: async (isAsItIs = false) => verifyBackup((await backups.start(isAsItIs)).chunks) }
}

it('an image waits for a group that is electing a leader', async () => {
  let calls = 0
  const catchUp = async () => {
    if (++calls === 1) throw new PlatformError(ERROR_CODES.notReady, 'no leader')
  }
  await nodeThat('an image', new NodeClock(), catchUp).take()
  assert.equal(calls, 2)
})

for (const kind of ['an image', 'a collected backup'] as const)
  describe(kind, () => {
    it('is refused during a split, unless it is of the local data as it is', async () => {
      const { splits, take } = nodeThat(kind)
      splits.isSplitting = true
      await assert.rejects(take(), { message: 'a split is in progress' })
      await take(true)
    })

    it('leaves out an unavailable log on request', async () => {
      const { warnings } = await verifyBackup((await nodeThat(kind).backups.start(false, true)).chunks)
      assert.match(String(warnings), /^log 9 was unavailable/)
    })

    it('fails if a split has started meanwhile, and releases its hold', async () => {
      const { splits, take } = nodeThat(kind)
      splits.hasOverlapped = true
      await assert.rejects(take(), /a split started/)
      assert.equal(splits.holds, 0)
      splits.hasOverlapped = false
      await take()
    })

    it('holds splits back only while it reads from the cluster, and not after its reader has left', async () => {
      const { splits, backups } = nodeThat(kind)
      const { chunks } = await backups.start(false)
      assert.equal(splits.holds, kind === 'an image' ? 0 : 1)
      await chunks[Symbol.asyncIterator]().return?.()
      assert.equal(splits.holds, 0)
    })
  })

it('a download outlasts long pauses of its reader, unless another backup is requested during one', async () => {
  const clock = new ManualClock()
  const { backups, splits } = nodeThat('a collected backup', clock)
  const open = async () => (await backups.start(false)).chunks[Symbol.asyncIterator]()
  const slow = await open()
  for (let chunk = 0; chunk < 2; chunk++) {
    clock.advance(590_000)
    assert.equal((await slow.next()).done, false)
  }
  await assert.rejects(open(), /making a backup already/)
  clock.advance(60_000)
  const next = await open()
  await assert.rejects(slow.next(), /no progress/)
  assert.equal(splits.holds, 1)
  clock.advance(600_000)
  await assert.rejects(next.next(), /no progress/)
})
