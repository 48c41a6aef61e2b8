// SPDX-License-Identifier: Apache-2.0
// Concurrent callers share calls, but never get the result of a call that started before they asked.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { setImmediate as settled } from 'node:timers/promises'
import { CoalescedCall } from '#base/async/coalesced-call'

function manualCall() {
  const begun: { readonly resolve: (answer: string) => void; readonly reject: (error: Error) => void }[] = []
  return { begun, call: new CoalescedCall(() => new Promise<string>((resolve, reject) => begun.push({ resolve, reject }))) }
}

it('concurrent callers share a call, and callers that arrive during it share the next', async () => {
  const { begun, call } = manualCall()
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

it('a failed call affects only the callers that share it', async () => {
  const { begun, call } = manualCall()
  const failing = call.join()
  await settled()
  const next = call.join()
  begun[0]?.reject(new Error('no leader'))
  await assert.rejects(failing, /no leader/)
  await settled()
  begun[1]?.resolve('second')
  assert.equal(await next, 'second')
})
