// SPDX-License-Identifier: Apache-2.0
// Many who ask share calls, and nobody gets the answer of one that began before the question.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { setImmediate as settled } from 'node:timers/promises'
import { CoalescedCall } from '#base/async/coalesced-call'

function callByHand() {
  const begun: { readonly resolve: (answer: string) => void; readonly reject: (error: Error) => void }[] = []
  return { begun, call: new CoalescedCall(() => new Promise<string>((resolve, reject) => begun.push({ resolve, reject }))) }
}

it('those who ask together share a call, and those who ask while it is under way share the next', async () => {
  const { begun, call } = callByHand()
  const early = [call.join(), call.join()]
  await settled()
  const late = [call.join()]
  await settled()
  late.push(call.join())
  assert.equal(begun.length, 1)
  begun[0]?.resolve('first')
  await settled()
  begun[1]?.resolve('second')
  assert.deepEqual(await Promise.all([...early, ...late]), ['first', 'first', 'second', 'second'])
  assert.equal(begun.length, 2)
})

it('a call that fails does so only for those who share it', async () => {
  const { begun, call } = callByHand()
  const failing = call.join()
  await settled()
  const next = call.join()
  begun[0]?.reject(new Error('no leader'))
  await assert.rejects(failing, /no leader/)
  await settled()
  begun[1]?.resolve('second')
  assert.equal(await next, 'second')
})
