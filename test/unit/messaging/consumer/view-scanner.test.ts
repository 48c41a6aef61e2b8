// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { EngineClient } from '#contract/client/engine-client'
import { ViewScanner } from '#messaging'
import { ManualClock } from '../../raft/log/manual-clock.ts'

test('rounds of any size read only the backlogs that have changed', async () => {
  const [idle, busy] = [25_000, 3_000]
  let reads = 0
  const read = async () => {
    reads++
    return { batches: [], next: 0, atEnd: true }
  }
  const scanner = new ViewScanner(new ManualClock(), { read } as unknown as Pick<EngineClient, 'read'>)
  const readsPerRound: number[] = []
  for (let round = 0; round < 8; round++) {
    reads = 0
    scanner.startRound()
    for (let at = 0; at < idle + busy; at++) await scanner.count(1, `topic/${at}`, at < idle ? 0 : round, 100)
    readsPerRound.push(reads)
  }
  assert.deepEqual(readsPerRound.slice(2), new Array(6).fill(busy))
})
