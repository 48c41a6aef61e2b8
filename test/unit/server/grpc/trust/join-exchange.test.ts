// SPDX-License-Identifier: Apache-2.0
// The exchange of a join token for the secret of the cluster.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { JoinExchange, tokenKey, verifyJoinRequest } from '../../../../../src/server/grpc/trust/join-exchange.ts'

const SECRET = 'the_secret_of_a_cluster'
const NAME = { id: 'one', endsMs: 1000 }
const token = { ...NAME, key: tokenKey(SECRET, NAME) }

describe('a join token', () => {
  it('gets the secret from a member, which knows the token by its name alone', () => {
    const question = new JoinExchange(token)
    const asked = verifyJoinRequest(SECRET, question.bytes)
    assert.ok(asked)
    assert.deepEqual([asked.id, asked.endsMs], [NAME.id, NAME.endsMs])
    const answer = asked.encryptSecret()
    assert.ok(!answer.includes(SECRET))
    assert.equal(question.open(answer), SECRET)
    // The answer was lost, and is given again.
    assert.equal(question.open(asked.encryptSecret()), SECRET)
  })

  it('is invalid at another cluster, with an extended expiry, or with a modified request', () => {
    assert.equal(verifyJoinRequest('another_secret_of_all', new JoinExchange(token).bytes), undefined)
    assert.equal(verifyJoinRequest(SECRET, new JoinExchange({ ...token, endsMs: 2000 }).bytes), undefined)
    const { bytes } = new JoinExchange(token)
    for (let at = 0; at < bytes.length; at++) {
      const changed = Buffer.from(bytes)
      changed.writeUInt8(changed.readUInt8(at) ^ 1, at)
      assert.equal(verifyJoinRequest(SECRET, changed), undefined)
    }
    for (const length of [0, 10, 50, bytes.length - 1]) assert.equal(verifyJoinRequest(SECRET, bytes.subarray(0, length)), undefined)
  })

  it('decrypts only the unmodified reply of a member to its own request', () => {
    const [question, other] = [new JoinExchange(token), new JoinExchange(token)]
    const answer = verifyJoinRequest(SECRET, question.bytes)?.encryptSecret() ?? Buffer.alloc(0)
    const isRefused = (error: unknown): boolean => isPlatformError(error, ERROR_CODES.refusedByPeer)
    assert.throws(() => other.open(answer), isRefused)
    assert.throws(() => question.open(answer.subarray(0, -1)), isRefused)
    assert.throws(() => question.open(Buffer.alloc(0)), isRefused)
  })
})
