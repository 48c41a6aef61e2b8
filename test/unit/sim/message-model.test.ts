// SPDX-License-Identifier: Apache-2.0
// When the retention simulation accepts that a message is gone.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { Explanation } from '#contract/topic/explanation'
import { MessageModel, type Step } from '../../sim/retention/message-model.ts'

const explained = (limits: Record<string, number>, heldBy?: string) =>
  ({ settings: [], limits: Object.entries(limits).map(([name, amount]) => ({ name, amount, heldBy })) }) as unknown as Explanation

function sentUnder(ageMs: number) {
  const message = new MessageModel('a/1', 'payload', 0, explained({ age: ageMs }))
  const observe = (nowMs: number, explanation: Explanation, step: Partial<Step> = {}): boolean => {
    message.passTime(nowMs)
    message.observe(explanation, { heldIds: [], ...step }, nowMs)
    return message.mayBeGone
  }
  observe(0, explained({ age: ageMs }))
  return observe
}

it('a confirmation ends only its own hold, also if it makes another one visible', () => {
  for (const confirmed of ['topics-1', 'topics-2']) {
    const observe = sentUnder(40_000)
    observe(5_000, explained({ age: 40_000 }, 'topics-1'), { heldIds: ['topics-1', 'topics-2'], newId: 'topics-1' })
    const heldIds = ['topics-1', 'topics-2', 'kafka-events'].filter((id) => id !== confirmed)
    const operation = { kind: 'confirm', named: [], detail: confirmed, confirmed } as const
    assert.equal(observe(12_000, explained({ age: 9_000 }), { operation, heldIds, newId: 'kafka-events' }), confirmed === 'topics-1')
  }
})
