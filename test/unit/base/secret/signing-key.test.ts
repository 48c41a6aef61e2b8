// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { createHash, createHmac } from 'node:crypto'
import { test } from 'node:test'
import fc from 'fast-check'
import { SIGNING_KEY, signingKeyOf, signWith } from '#base/secret/signing-key'

const hashing = { hash: (digest: string, content: Buffer) => createHash(digest).update(content).digest() }
const bytes = fc.uint8Array({ maxLength: 200, size: 'max' }).map((array) => Buffer.from(array))

test("a signing key signs as its secret does in OpenSSL's HMAC, at every length", () => {
  const signsAlike = (secret: Buffer, content: Buffer): void => {
    const key = signingKeyOf(hashing, secret)
    assert.match(key, SIGNING_KEY)
    assert.deepEqual(signWith(key, content), createHmac('sha1', secret).update(content).digest())
  }
  fc.assert(fc.property(bytes, bytes, signsAlike), { seed: 1, numRuns: 200 })
  for (let length = 0; length <= 130; length++) signsAlike(Buffer.alloc(length, 7), Buffer.alloc(length, 9))
})
