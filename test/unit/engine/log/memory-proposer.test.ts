// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryProposer } from '#engine'
import type { StateMachine } from '#raft'
import { settled } from '../engine-node.ts'

function proposerOf(apply: StateMachine['apply']) {
  const reported: string[] = []
  const machine = { open: async () => 0, persist: async () => 0, apply, onLeader: (term: number) => void reported.push(`leads in ${term}`) }
  const proposer = new MemoryProposer(machine, ({ message }) => reported.push(`crash: ${message}`))
  const propose = (text: string, then = (): void => {}): void =>
    proposer.propose(Buffer.from(text), {
      committed: (index, reply) => {
        reported.push(`${index} ${reply}`)
        then()
      },
      failed: () => assert.fail('nothing is refused'),
    })
  proposer.lead()
  return { reported, propose }
}

test('entries are applied in order after propose returns, including one proposed from a commit callback', async () => {
  const { reported, propose } = proposerOf((entries) => entries.map(({ index, term, data }) => `${data}@${index}/${term}`))
  propose('a', () => propose('c'))
  propose('b')
  assert.deepEqual(reported, ['leads in 1'])
  await settled()
  assert.deepEqual(reported, ['leads in 1', '1 a@1/1', '2 b@2/1', '3 c@3/1'])
})

test('R53: a state machine exception ends the process, and the entry is not acknowledged', async () => {
  const { reported, propose } = proposerOf(() => {
    throw new Error('a gap')
  })
  propose('a')
  await settled()
  assert.deepEqual(reported, ['leads in 1', 'crash: a gap'])
})
