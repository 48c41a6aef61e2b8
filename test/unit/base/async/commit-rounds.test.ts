// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { InputCadence } from '#base/async/coalescing'
import { CommitRounds } from '#base/async/commit-rounds'

const COMMIT_MS = 15

/** The round at each millisecond, under a fleet. Between `awaits`, one more client sends whenever it has its response. */
function roundsOf(chunksPerMs: number, [fromMs, toMs] = [0, 0]): readonly number[] {
  const rounds = new CommitRounds()
  const cadence = new InputCadence()
  let [chunks, dueMs] = [0, fromMs]
  return Array.from({ length: 2000 }, (_, nowMs) => {
    for (; chunks < chunksPerMs * nowMs; chunks++) rounds.noteClient(false, nowMs)
    if (nowMs >= dueMs && nowMs < toMs) {
      cadence.classify(nowMs)
      rounds.noteClient(cadence.isFrequent, nowMs)
      dueMs = nowMs + rounds.roundMs + COMMIT_MS
    }
    return rounds.roundMs
  })
}

test('the round grows with the traffic', () => {
  assert.deepEqual(
    [0.07, 0.3, 1, 10].map((chunksPerMs) => [...new Set(roundsOf(chunksPerMs).slice(200))]),
    [[0], [4], [8], [8]],
  )
})

test('a client that awaits each response ends the rounds, although they slow it down, until it stops', () => {
  const rounds = roundsOf(1, [500, 1500])
  assert.deepEqual([rounds[499], ...new Set(rounds.slice(700, 1500)), rounds.at(-1)], [8, 0, 8])
})

test('the rounds end with the traffic', () => {
  const rounds = new CommitRounds()
  for (let nowMs = 0; nowMs < 500; nowMs++) rounds.noteClient(false, nowMs)
  assert.equal(rounds.roundMs, 8)
  rounds.advance(1000)
  assert.equal(rounds.roundMs, 0)
})
