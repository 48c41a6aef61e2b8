// SPDX-License-Identifier: Apache-2.0
// Which logins derive a key.
import assert from 'node:assert/strict'
import { createHmac, pbkdf2Sync } from 'node:crypto'
import { type TestContext, test } from 'node:test'
import { DEFAULT_ADMISSION } from '#base/config/listener'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { PasswordCache } from '#base/secret/password-cache'
import { ScramClient } from '../../../suite/scram-client.ts'
import { type Json, newSecurity } from './source-fixture.ts'

const hashOf = (password: string): string => `pbkdf2_sha256$1$salt$${pbkdf2Sync(password, 'salt', 1, 32, 'sha256').toString('base64')}`
const ANN = { user_name: 'ann', password_hash: hashOf('right') }

function setUp(context: TestContext, authentication: Json = {}, users: readonly Json[] = [ANN]) {
  const security = newSecurity(context, authentication, { users, scram_iterations: 4096 })
  const { mock } = context.mock.method(security.ports.hashing, 'pbkdf2')
  /** The verdict, and the number of derivations. */
  const costOf = async (login: () => Promise<unknown>): Promise<string> => {
    mock.resetCalls()
    return `${await login()} ${mock.callCount()}`
  }
  return { ...security, mock, costOf, cost: (password: string, user?: string) => costOf(() => security.kind(password, user)) }
}

test('only the first correct login derives a key, and every failure does, whether or not the user exists', async (context) => {
  const { cost, costOf, kind } = setUp(context)
  assert.equal(await costOf(() => Promise.all([kind('right'), kind('right')])), 'accepted,accepted 1')
  for (let round = 0; round < 2; round++)
    assert.deepEqual([await cost('right'), await cost('wrong'), await cost('right', 'nobody')], ['accepted 0', 'refused 1', 'refused 1'])
})

test('a remembered password ends with a change or removal of its user', async (context) => {
  const { cost, kind, reload } = setUp(context)
  await kind('right')
  await reload({}, { users: [{ ...ANN, password_hash: hashOf('new') }] })
  assert.deepEqual([await cost('right'), await cost('new')], ['refused 1', 'accepted 1'])
  await reload({}, { users: [{ user_name: 'bob', password_hash: hashOf('new') }] })
  assert.equal(await cost('new'), 'refused 1')
})

test('a full hashing queue gives no uncounted guesses at a remembered password', async (context) => {
  const { kind, mock } = setUp(context)
  await kind('right')
  mock.mockImplementation(() => Promise.reject(new PlatformError(ERROR_CODES.quotaExceeded, 'full')))
  assert.deepEqual([await kind('right'), await kind('wrong'), await kind('right')], ['accepted', 'busy', 'busy'])
})

test('a valid token pays for no decoy, and a forged one does', async (context) => {
  const secret = 'a secret that only the issuer has'
  const { cost } = setUp(context, { jwt: [{ name: 'tokens', secret }] })
  const content = ['{"alg":"HS256"}', '{"sub":"eve","exp":4000000000}'].map((part) => Buffer.from(part).toString('base64url')).join('.')
  const token = (key: string): string => `${content}.${createHmac('sha256', key).update(content).digest('base64url')}`
  assert.deepEqual([await cost(token(secret), 'eve'), await cost(token('forged'), 'eve')], ['accepted 0', 'distrusted 1'])
})

test("a database's hash is derived once, and again when the record changes", async (context) => {
  const { cost, ports, reload } = setUp(context)
  const record = { password_hash: hashOf('first') }
  context.mock.method(ports.sources, 'redis', () => ({ find: async () => [record], close: () => {} }))
  await reload({ redis: [{ name: 'records', url: 'redis://mock.invalid', key: 'user:%u' }] })
  assert.deepEqual([await cost('first', 'bob'), await cost('first', 'bob')], ['accepted 1', 'accepted 0'])
  record.password_hash = hashOf('second')
  assert.deepEqual([await cost('first', 'bob'), await cost('second', 'bob')], ['refused 2', 'accepted 1'])
})

test('SCRAM derives the verifier of a plaintext password once, and a key for every failure', async (context) => {
  const { guard, costOf } = setUp(context, {}, [{ user_name: 'ann', password: 'right' }])
  const cost = (password: string, user = 'ann'): Promise<string> =>
    costOf(async () => {
      const client = new ScramClient('SCRAM-SHA-256', user, password)
      const exchange = guard.begin('SCRAM-SHA-256', DEFAULT_ADMISSION) ?? assert.fail()
      const challenge = await exchange.respond(client.first())
      assert.ok(challenge.kind === 'challenge' && challenge.data !== undefined)
      return (await exchange.respond(client.final(challenge.data))).kind
    })
  assert.deepEqual(
    [await cost('right'), await cost('right'), await cost('wrong'), await cost('right', 'nobody')],
    ['accepted 1', 'accepted 0', 'refused 1', 'refused 1'],
  )
})

test('a full cache evicts the user who logged in longest ago', async (context) => {
  const cache = new PasswordCache(setUp(context).ports, 2)
  const verified: string[] = []
  for (const user of 'abacab') await cache.check(user, '', Buffer.alloc(0), async () => verified.push(user) > 0)
  assert.deepEqual(verified, [...'abcb'])
})
