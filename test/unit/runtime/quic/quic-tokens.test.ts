// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { QuicTokens } from '../../../../src/runtime/quic/quic-tokens.ts'

const tokens = new QuicTokens(Buffer.from('secret'))
const [ID, ORIGINAL] = [Buffer.alloc(16, 1), Buffer.alloc(8, 2)]

test('a Retry token is valid only for its address and connection ID, and expires', () => {
  const token = tokens.retryToken('192.0.2.1', ID, ORIGINAL, 0)
  assert.deepEqual(tokens.verifyRetry(token, '192.0.2.1', ID, 19_999), ORIGINAL)
  assert.equal(tokens.verifyRetry(token, '192.0.2.1', ID, 20_000), undefined)
  assert.equal(tokens.verifyRetry(token, '192.0.2.2', ID, 0), undefined)
  assert.equal(tokens.verifyRetry(token, '192.0.2.1', ORIGINAL, 0), undefined)
  for (const length of [0, 15, 16, 23]) assert.equal(tokens.verifyRetry(token.subarray(0, length), '192.0.2.1', ID, 0), undefined)
})

test('a stateless reset is shorter than the packet that it answers', () => {
  assert.deepEqual(
    [21, 22, 43, 1200].map((bytes) => tokens.resetPacket(ID, bytes)?.length),
    [undefined, 21, 42, 43],
  )
})
