// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { QueueLedger } from '../../sim/queue/queue-ledger.ts'

/** A consumer gets the last of three messages first, and a failover revokes one grant. Returns a function that delivers the others. */
function overtaken(isAlone: boolean): (id: 0 | 1) => void {
  const ledger = new QueueLedger(undefined, () => 0)
  const session = ledger.open('consumer', 'work', isAlone)
  const publish = () => ledger.publish('work', 'publisher', 0, 10)
  const messages = [publish(), publish(), publish()] as const
  ledger.receive(session, messages[2], false)
  ledger.onGrantRevoked()
  return (id) => void ledger.receive(session, messages[id], false)
}

it('a revoked grant explains one late delivery to a competing consumer', () => {
  const deliver = overtaken(false)
  deliver(0)
  assert.throws(() => deliver(1), { checker: 'order' })
})

it('a revoked grant explains no late delivery to the only consumer', () => {
  assert.throws(() => overtaken(true)(0), { checker: 'order' })
})
