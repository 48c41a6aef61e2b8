// SPDX-License-Identifier: Apache-2.0
// JSON from another broker is checked before it changes a shared subscription.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { ERROR_CODES } from '#base/error-code'
import { decodeCall, decodeHoldings, decodeReply } from '../../../../../src/messaging/share/cluster/share-wire.ts'

const MALFORMED = { code: ERROR_CODES.dataDamaged }
const frameOf = (json: string): Buffer => Buffer.from(`\x01${json}`)

it('unknown calls and messages of the wrong shape are refused', () => {
  for (const json of ['{', 'null', '{"call":"later","group":1}', '{"call":"giveUp","group":1}', '{"call":"leave","group":1,"uid":-1}'])
    assert.throws(() => decodeCall(frameOf(json)), MALFORMED)
  for (const json of ['null', '{"id":1,"records":[7]}']) assert.throws(() => decodeReply(frameOf(json)), MALFORMED)
  for (const json of ['', '{"boot":1}', '{"boot":1,"groups":{"g":{}}}']) assert.throws(() => decodeHoldings(Buffer.from(json)), MALFORMED)
})

it('other versions may omit optional fields and add new ones', () => {
  const call = { call: 'hold', group: 1, uid: 2, records: [[3, 4, 1]], added: true }
  assert.deepEqual(decodeCall(frameOf(JSON.stringify(call))), call)
  const holdings = { boot: 1, groups: { g: { uids: [2], held: [], done: [] } } }
  assert.deepEqual(decodeHoldings(Buffer.from(JSON.stringify(holdings))), holdings)
})
