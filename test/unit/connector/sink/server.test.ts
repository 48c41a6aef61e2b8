// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { connectionOutcome, hostListDefects, serverUrl } from '../../../../src/connector/sink/server.ts'

it('an address must have a supported scheme, and must not be link-local', () => {
  const url = serverUrl(['redis', 'rediss'], 'redis://host')
  for (const right of ['redis://host', 'rediss://a:b@[::1]:6379/0', 'redis://a:7@b@10.0.0.1:1,other:2/x'])
    assert.equal(url.safeParse(right).success, true, right)
  for (const wrong of ['host', 'redis://', 'http://host', 'redis://a:b@169.254.7.7:80', 'redis://host,[fe80::1]:6379'])
    assert.equal(url.safeParse(wrong).success, false, wrong)
})

it('an untrusted certificate and a missing package are not transient errors', () => {
  assert.equal(connectionOutcome(new PlatformError(ERROR_CODES.platformUnsupported, 'the npm package x is missing')).kind, 'blocked')
  assert.equal(connectionOutcome(new Error('self-signed certificate')).kind, 'blocked')
  assert.deepEqual(connectionOutcome(Object.assign(new AggregateError([]), { code: 'ECONNREFUSED' })), {
    kind: 'retry',
    reason: 'ECONNREFUSED',
  })
})

it('a malformed host list is a defect', () => {
  for (const hosts of ['a', 'a:1,b', 'a:1, [::1]:2', '%2Frun%2Fpostgresql'])
    assert.deepEqual(hostListDefects(`postgresql://u:p,w@${hosts}/d`), [])
  for (const hosts of ['a:1,', 'a:1;b:2', 'a,b:99999']) assert.match(hostListDefects(`postgresql://u:p@${hosts}/d`).join(), /^url: /, hosts)
})
