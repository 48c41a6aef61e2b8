// SPDX-License-Identifier: Apache-2.0
// Checks that a node's replicas have caught up, with scripted Raft groups.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { Replicas } from '../../../../src/engine/cluster/replicas.ts'
import { HandClock } from '../../hand-clock.ts'

function openReplicas() {
  const clock = new HandClock()
  const replicas = new Replicas(clock)
  const asked: { readonly resolve: () => void; readonly reject: (error: Error) => void }[] = []
  const readIndex = (): Promise<void> => new Promise((resolve, reject) => asked.push({ resolve, reject }))
  replicas.add(4, { leader: 1, readIndex })
  return { clock, replicas, asked }
}

/** Resolves once all pending microtasks have run. */
const settle = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

describe('replicas that catch up', () => {
  it('callers in one turn share a read-index request, and later callers use the next', async () => {
    const { replicas, asked } = openReplicas()
    const first = [replicas.catchUp([4]), replicas.catchUp([4, 99])]
    await settle()
    assert.equal(asked.length, 1)
    const later = [replicas.catchUp([4]), replicas.catchUp([4])]
    await settle()
    assert.equal(asked.length, 1)
    asked[0]?.resolve()
    assert.deepEqual(await Promise.all(first), [[], []])
    await settle()
    assert.equal(asked.length, 2)
    asked[1]?.resolve()
    assert.deepEqual(await Promise.all(later), [[], []])
  })

  it('a leaderless log is retried, and reported after one second', async () => {
    const { clock, replicas, asked } = openReplicas()
    const caughtUp = replicas.catchUp([4])
    await settle()
    asked[0]?.reject(new PlatformError(ERROR_CODES.notLeader, 'nobody leads'))
    await settle()
    clock.pass(20)
    assert.equal(asked.length, 2)
    clock.pass(1000)
    assert.deepEqual(await caughtUp, [4])
  })
})

it('a removed log has no leader', () => {
  const { replicas } = openReplicas()
  replicas.remove(4)
  assert.equal(replicas.leaderOf(4), 0)
})
