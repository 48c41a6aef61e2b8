// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryProposer } from '#engine'
import type { StateMachine } from '#raft'
import { settled } from '../engine-node.ts'

function proposerOf(apply: StateMachine['apply']) {
  const told: string[] = []
  const machine = { open: async () => 0, persist: async () => 0, apply, onLeader: (term: number) => void told.push(`leads in ${term}`) }
  const proposer = new MemoryProposer(machine, ({ message }) => told.push(`crash: ${message}`))
  const propose = (text: string, then = (): void => {}): void =>
    proposer.propose(Buffer.from(text), {
      committed: (index, reply) => {
        told.push(`${index} ${reply}`)
        then()
      },
      failed: () => assert.fail('nothing is refused'),
    })
  proposer.lead()
  return { told, propose }
}

test('entries are applied after their proposers have returned and in order, also one that is proposed by who is told', async () => {
  const { told, propose } = proposerOf((entries) => entries.map(({ index, term, data }) => `${data}@${index}/${term}`))
  propose('a', () => propose('c'))
  propose('b')
  assert.deepEqual(told, ['leads in 1'])
  await settled()
  assert.deepEqual(told, ['leads in 1', '1 a@1/1', '2 b@2/1', '3 c@3/1'])
})

test('R53: an exception of the state machine ends the process, and nobody is told that the entry is committed', async () => {
  const { told, propose } = proposerOf(() => {
    throw new Error('a gap')
  })
  propose('a')
  await settled()
  assert.deepEqual(told, ['leads in 1', 'crash: a gap'])
})
