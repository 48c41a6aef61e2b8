// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { createHmac, generateKeyPairSync, type KeyObject, sign as signBytes } from 'node:crypto'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { suite, type TestContext, test } from 'node:test'
import { DEFAULT_ADMISSION } from '#base/config/listener'
import { temporaryDirectory } from '../../../cluster/server-process.ts'
import { type Json, newSecurity } from './source-fixture.ts'

const SECRET = 'a secret that only the issuer has'
const SOON = Math.floor(Date.now() / 1000) + 600

const part = (value: unknown): string => Buffer.from(JSON.stringify(value)).toString('base64url')

function sign(claims: Json, key: string | KeyObject = SECRET, header: Json = {}): string {
  const algorithm = typeof key === 'string' ? 'HS256' : key.asymmetricKeyType === 'ec' ? 'ES256' : 'RS256'
  const content = `${part({ alg: algorithm, ...header })}.${part({ exp: SOON, ...claims })}`
  const signature =
    typeof key === 'string'
      ? createHmac('sha256', key).update(content).digest()
      : signBytes(key.asymmetricKeyType === 'ed25519' ? null : 'sha256', Buffer.from(content), { key, dsaEncoding: 'ieee-p1363' })
  return `${content}.${signature.toString('base64url')}`
}

/** Responds to each request with the result of `answer` for its body. */
async function serve(
  context: TestContext,
  answer: (body: string) => { status?: number; body: unknown } | 'nothing' | 'reset',
): Promise<string> {
  const server: Server = createServer((request, response) => {
    let body = ''
    request.on('data', (chunk: Buffer) => {
      body += chunk.toString()
    })
    request.on('end', () => {
      const given = answer(body)
      if (given === 'reset') request.socket.resetAndDestroy()
      if (typeof given === 'string') return
      response.writeHead(given.status ?? 200).end(typeof given.body === 'string' ? given.body : JSON.stringify(given.body))
    })
  })
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  context.after(() => {
    server.close()
    server.closeAllConnections()
  })
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}/`
}

/** Returns the address of a server that has been closed. */
async function closed(): Promise<string> {
  const server = createServer()
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  server.close()
  await once(server, 'close')
  return `http://127.0.0.1:${port}/`
}

suite('tokens', () => {
  const jwt = { name: 'tokens', secret: SECRET, audience: 'robustmq', rights_claim: 'mqtt' }

  test('a token is verified by signature, audience and validity period, and identifies the user', async (context) => {
    const { login, kind, lines } = newSecurity(context, { jwt: [jwt] })
    const claims = { sub: 'meter-7', aud: ['x', 'robustmq'], exp: SOON, mqtt: {} }
    const verdict = await login(sign(claims))
    assert.ok(verdict.kind === 'accepted')
    assert.deepEqual(
      [verdict.account.userName, verdict.account.superuser, verdict.account.outside?.expiresAtMs],
      ['meter-7', false, (SOON + 30) * 1000],
    )
    const none = `${part({ alg: 'none' })}.${part(claims)}.`
    const wrong = [
      sign(claims, 'another secret than the right one'),
      none,
      sign({ ...claims, aud: 'x' }),
      sign({ ...claims, exp: SOON - 1200 }),
      sign({ ...claims, exp: 'never' }),
      sign({ ...claims, nbf: SOON }),
      sign({ ...claims, sub: '' }),
      sign({ ...claims, sub: 7 }),
      sign({ ...claims, mqtt: 'all' }),
      sign(claims).replace('.', '.e'),
    ]
    for (const token of wrong) assert.notEqual(await kind(token), 'accepted', token)
    assert.equal(await kind(sign(claims)), 'accepted', 'wrong tokens are no guesses at a password: nobody has to wait')
    assert.equal(await kind(sign(claims, SECRET, { crit: ['b64'] })), 'refused')
    assert.equal(await kind('no token'), 'refused')
    assert.equal(
      lines.some((line) => line.includes(SECRET)),
      false,
    )
  })

  test('token permissions are evaluated after the global ACL rules', async (context) => {
    const acl = [{ permission: 'deny', action: 'all', topics: ['a/closed/#'] }]
    const { access } = newSecurity(context, { jwt: [jwt] }, { acl })
    const claims = { sub: 'ann', aud: 'robustmq' }
    const some = await access(sign({ ...claims, mqtt: { publish: ['a/%u/#', 'a/closed/b'], subscribe: [] } }))
    assert.deepEqual(
      ['a/ann/1', 'a/bob/1', 'a/closed/b'].map((topic) => some.mayPublish(topic, 1, false)),
      [true, false, false],
    )
    assert.equal(some.maySubscribe('a/ann/1', 1), false)
    for (const mqtt of [{}, { superuser: false }, { publish: ['a'] }, { subscribe: ['a'], publish: null }]) {
      const client = await access(sign({ ...claims, mqtt }))
      assert.deepEqual([client.mayPublish('x', 1, true), client.maySubscribe('x', 1)], [false, false], 'an omitted list grants nothing')
    }
    assert.equal((await access(sign({ ...claims, mqtt: { superuser: true } }))).maySubscribe('#', 2), true)
  })

  test('claims may be nested, and their names may contain dots', async (context) => {
    const rights = { publish: ['a'] }
    for (const [path, claims] of [
      ['app.mqtt', { app: { mqtt: rights } }],
      ['app.mqtt', { 'app.mqtt': rights, app: { mqtt: {} } }],
      ['https://example.org/app.mqtt', { 'https://example.org/app': { mqtt: rights } }],
    ] as const) {
      const { access } = newSecurity(context, { jwt: [{ ...jwt, rights_claim: path, user_claim: 'user.name' }] })
      const client = await access(sign({ aud: 'robustmq', user: { name: 'eve' }, ...claims }))
      assert.deepEqual(
        [client.principal.userName, client.mayPublish('a', 1, false), client.mayPublish('b', 1, false)],
        ['eve', true, false],
      )
    }
  })

  test('a token without its permissions claim is refused, unless rights_required is false', async (context) => {
    const tokens = [{}, { app: 'text' }, { other: { mqtt: { publish: ['a'] } } }].map((rest) =>
      sign({ sub: 'ann', aud: 'robustmq', ...rest }),
    )
    for (const [setting, verdicts] of [
      [{}, 'distrusted distrusted distrusted'],
      [{ rights_claim: undefined }, 'accepted accepted distrusted'],
      [{ rights_required: true }, 'distrusted distrusted distrusted'],
      [{ rights_required: false }, 'accepted distrusted accepted'],
    ] as const) {
      const { kind } = newSecurity(context, { jwt: [{ ...jwt, rights_claim: 'app.mqtt', ...setting }] })
      assert.equal((await Promise.all(tokens.map((token) => kind(token)))).join(' '), verdicts)
    }
  })

  test('a permissions claim with unknown keys is refused unless they cannot matter', async (context) => {
    const { login, kind } = newSecurity(context, { jwt: [jwt] })
    const token = (mqtt: Json): string => sign({ sub: 'ann', aud: 'robustmq', iat: '1700000000', mqtt })
    const both = { publish: ['a'], subscribe: ['a'] }
    const refused = { pub: {}, Publish: {}, subscibe: { publish: ['a'] }, listen: { superuser: false }, deny: both }
    for (const [key, known] of Object.entries(refused)) {
      const verdict = await login(token({ ...known, [key]: ['a/#'] }))
      assert.ok(verdict.kind === 'distrusted' && verdict.why.includes(`unknown key "${key}"`), key)
    }
    for (const claim of [{}, { publish: ['a'], version: 2 }, { ...both, pub: ['a'] }]) assert.equal(await kind(token(claim)), 'accepted')
  })

  test('a burst of tokens is not limited by the queue for passwords', async (context) => {
    const { kind } = newSecurity(context, { jwt: [jwt] }, { password_queue_max: 2 })
    const token = sign({ sub: 'ann', aud: 'robustmq', mqtt: {} })
    const names = Array.from({ length: 200 }, (_, index) => (index % 2 === 0 ? 'any' : `device-${index}`))
    assert.deepEqual(new Set(await Promise.all(names.map((name) => kind(token, name)))), new Set(['accepted']))
  })

  test('an unverified email address is no user name', async (context) => {
    const { kind } = newSecurity(context, { jwt: [{ name: 'tokens', secret: SECRET, user_claim: 'email' }] })
    const verdicts = [true, undefined, false, 'false'].map((flag) => kind(sign({ email: 'ann@example.org', email_verified: flag })))
    assert.deepEqual(await Promise.all(verdicts), ['accepted', 'accepted', 'distrusted', 'distrusted'])
  })

  test('a source without an audience refuses every token that names one', async (context) => {
    const { kind } = newSecurity(context, { jwt: [{ name: 'tokens', secret: SECRET }] })
    for (const aud of ['wiki', ['wiki'], [], '', null]) assert.equal(await kind(sign({ sub: 'ann', aud })), 'distrusted')
    assert.equal(await kind(sign({ sub: 'ann' })), 'accepted')
  })

  test('an issuer that throttles is left alone for 30 s, and its known keys stay valid', async (context) => {
    const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
    const key = { ...publicKey.export({ format: 'jwk' }), kid: 'known', key_ops: ['sign', 'verify'] }
    const keys = [key, { kty: 'oct', k: Buffer.from(SECRET).toString('base64url') }]
    let requests = 0
    const url = await serve(context, () => (requests++ === 0 ? { body: { keys } } : { status: 429, body: '' }))
    const { kind, pass, lines } = newSecurity(context, { jwt: [{ name: 'tokens', jwks_url: url }] })
    const withKey = (kid: string): Promise<string> => kind(sign({ sub: 'ann' }, privateKey, { kid }))
    assert.equal(await kind(sign({ sub: 'ann' })), 'distrusted', 'a published HMAC secret is no key')
    pass(31_000)
    assert.equal(await withKey('new'), 'failed')
    pass(5_000)
    assert.deepEqual([await withKey('new'), await withKey('known'), requests], ['failed', 'accepted', 2])
    assert.match(lines.join(), /answered 429: it is throttling/)
  })

  test('an issuer alone discovers its keys, which may be Ed25519 keys, and follows their rotation', async (context) => {
    const [first, second] = [generateKeyPairSync('ed25519'), generateKeyPairSync('ed25519')]
    let published = { ...first.publicKey.export({ format: 'jwk' }), kid: 'first' }
    const keysUrl = await serve(context, () => ({ body: { keys: [published] } }))
    const issuer: string = await serve(context, () => ({ body: { issuer, jwks_uri: keysUrl } }))
    const { kind, pass } = newSecurity(context, { jwt: [{ name: 'tokens', issuer }] })
    const signedBy = (key: KeyObject, kid: string, alg: string) => kind(sign({ sub: 'ann', iss: issuer }, key, { kid, alg }))
    assert.equal(await signedBy(first.privateKey, 'first', 'EdDSA'), 'accepted')
    assert.equal(await signedBy(second.privateKey, 'first', 'EdDSA'), 'distrusted')
    published = { ...second.publicKey.export({ format: 'jwk' }), kid: 'second' }
    pass(31_000)
    assert.equal(await signedBy(second.privateKey, 'second', 'Ed25519'), 'accepted')
    assert.equal(await signedBy(first.privateKey, 'first', 'EdDSA'), 'distrusted')
  })

  test('an Ed25519 key in a file verifies tokens', async (context) => {
    const { publicKey, privateKey } = generateKeyPairSync('ed25519')
    const file = join(temporaryDirectory(context), 'issuer.pem')
    writeFileSync(file, publicKey.export({ format: 'pem', type: 'spki' }))
    const { kind } = newSecurity(context, { jwt: [{ name: 'tokens', public_key: file }] })
    assert.equal(await kind(sign({ sub: 'ann' }, privateKey, { alg: 'EdDSA' })), 'accepted')
  })

  test('discovery fails with a reason for another issuer, and for keys without TLS', async (context) => {
    let document: Json = {}
    const issuer = await serve(context, () => ({ body: document }))
    for (const [answer, reason] of [
      [{ issuer: `${issuer}other`, jwks_uri: issuer }, /names the issuer/],
      [{ issuer, jwks_uri: 'ftp://127.0.0.1/keys' }, /no https URL as its jwks_uri/],
    ] as const) {
      document = answer
      const { kind, lines } = newSecurity(context, { jwt: [{ name: 'tokens', issuer }] })
      assert.equal(await kind(sign({ sub: 'ann', iss: issuer })), 'failed')
      assert.match(lines.join(), reason)
    }
    assert.throws(() => newSecurity(context, { jwt: [{ name: 'tokens', issuer: 'http://login.example' }] }), /only on loopback/)
  })

  test('the log names a trailing slash that only the configured issuer has', async (context) => {
    const { kind, lines } = newSecurity(context, { jwt: [{ ...jwt, issuer: 'https://login.example/' }] })
    assert.equal(await kind(sign({ sub: 'ann', iss: 'https://login.example' })), 'refused')
    assert.match(lines.join(), /differ by a trailing slash/)
  })

  test('a token without exp is refused, unless expiry_required is false', async (context) => {
    const token = sign({ sub: 'ann', aud: 'robustmq', mqtt: {}, exp: undefined })
    const outcomes = []
    for (const setting of [{}, { expiry_required: false }, { expiry_required: true }])
      outcomes.push(await newSecurity(context, { jwt: [{ ...jwt, ...setting }] }).kind(token))
    assert.deepEqual(outcomes, ['distrusted', 'accepted', 'distrusted'])
  })

  test('ACL rules match the groups of a token, follow its renewal, and let its will message pass', async (context) => {
    const acl = [
      { permission: 'deny', action: 'all', topics: ['plant/secret'], groups: ['guests'] },
      { permission: 'allow', action: 'all', topics: ['plant/#'], groups: ['machines', 'guests'] },
      { permission: 'deny', action: 'all', topics: ['#'] },
    ]
    const { guard, access, kind } = newSecurity(
      context,
      { jwt: [{ ...jwt, rights_claim: undefined, groups_claim: 'realm.roles' }] },
      { acl },
    )
    const tokenOf = (roles: unknown): string => sign({ sub: 'ann', aud: 'robustmq', realm: { roles } })
    const client = await access(tokenOf(['x', 'machines']))
    const allowed = (): readonly string[] => ['plant/a', 'plant/secret', 'office'].filter((topic) => client.mayPublish(topic, 1, false))
    assert.deepEqual(allowed(), ['plant/a', 'plant/secret'])
    client.renew((await access(tokenOf('guests'))).account)
    assert.deepEqual(allowed(), ['plant/a'])
    client.renew((await access(tokenOf(undefined))).account)
    assert.deepEqual(allowed(), [])
    for (const malformed of [7, ['guests', 7], { guests: true }, [['guests']]]) assert.equal(await kind(tokenOf(malformed)), 'distrusted')
    const mayPublishLater = (topic: string, source: 'outside' | 'users'): boolean =>
      guard.mayPublishLater({ clientId: 'c', topic, qos: 1, retain: false, author: { userName: 'ann', source, address: '' } })
    assert.deepEqual(
      [mayPublishLater('plant/a', 'outside'), mayPublishLater('office', 'outside'), mayPublishLater('plant/a', 'users')],
      [true, false, false],
    )
  })

  test('a client is disconnected when its token expires or its authentication source changes', async (context) => {
    const { guard, access, pass, reload } = newSecurity(context, { jwt: [jwt] })
    const client = await access(sign({ sub: 'ann', aud: 'robustmq', mqtt: {} }))
    assert.equal(guard.review(client), 'good')
    await reload({ jwt: [{ ...jwt, timeout: '1s' }] })
    assert.equal(guard.review(client), 'good')
    pass(700_000)
    assert.equal(guard.review(client), 'expired')
    await reload({ jwt: [{ ...jwt, secret: `${SECRET} from now on` }] })
    assert.equal(guard.review(client), 'changed')
    await reload({ jwt: [] })
    assert.equal(guard.review(client), 'removed')
  })

  test('a public key file verifies only its own algorithms, and cannot be used as an HMAC secret', async (context) => {
    const [old, young] = [generateKeyPairSync('rsa', { modulusLength: 2048 }), generateKeyPairSync('ec', { namedCurve: 'P-256' })]
    const file = join(temporaryDirectory(context), 'issuer.pem')
    const pem = old.publicKey.export({ type: 'spki', format: 'pem' }).toString()
    writeFileSync(file, pem)
    const { kind, pass } = newSecurity(context, { jwt: [{ name: 'tokens', public_key: file }] })
    assert.equal(await kind(sign({ sub: 'ann' }, old.privateKey)), 'accepted')
    assert.equal(await kind(sign({ sub: 'ann' }, pem)), 'distrusted')
    writeFileSync(file, young.publicKey.export({ type: 'spki', format: 'pem' }))
    pass(11_000)
    assert.deepEqual(
      [await kind(sign({ sub: 'ann' }, old.privateKey)), await kind(sign({ sub: 'ann' }, young.privateKey))],
      ['distrusted', 'accepted'],
    )
  })

  test('an unknown key triggers a JWKS fetch, at most every 30 s', async (context) => {
    const keys = [1, 2].map((id) => ({ id: `k${id}`, ...generateKeyPairSync('ec', { namedCurve: 'P-256' }) }))
    const signed = (at: number): string => sign({ sub: 'ann' }, keys[at]?.privateKey, { kid: keys[at]?.id })
    let [published, requests] = [1, 0]
    const url = await serve(context, () => {
      requests++
      return {
        body: {
          keys: [
            { kty: 'oct', k: 'AAAA' },
            ...keys.slice(0, published).map(({ id, publicKey }) => ({ ...publicKey.export({ format: 'jwk' }), kid: id })),
          ],
        },
      }
    })
    const { kind, pass } = newSecurity(context, { jwt: [{ name: 'tokens', jwks_url: url }] })
    assert.deepEqual(await Promise.all([kind(signed(0)), kind(signed(0)), kind(signed(1))]), ['accepted', 'accepted', 'distrusted'])
    published = 2
    for (let at = 0; at < 20; at++) assert.equal(await kind(signed(1)), 'distrusted')
    assert.equal(requests, 1)
    pass(31_000)
    assert.deepEqual([await kind(signed(1)), requests], ['accepted', 2])
  })
})

suite('an HTTP authentication service', () => {
  test('is queried in configured order, and decides for the users it knows', async (context) => {
    const questions: Json[] = []
    const answers: Readonly<Record<string, Json>> = {
      ann: { result: 'allow', publish: 'a/#, b', superuser: 0 },
      eve: { result: 'deny' },
      bob: { result: 'ignore' },
    }
    const url = await serve(context, (body) => {
      const question = JSON.parse(body) as { user_name: string }
      questions.push(question)
      return { body: answers[question.user_name] }
    })
    const sources = { sources: ['service', 'users'], http: [{ name: 'service', url, cache: '1m' }] }
    const users = ['ann', 'bob', 'eve'].map((name) => ({ user_name: name, password: 'built in' }))
    const { access, kind, pass } = newSecurity(context, sources, { users })
    const ann = await access('any')
    assert.deepEqual(questions, [{ user_name: 'ann', password: 'any', client_id: 'c', address: '192.0.2.1' }])
    assert.deepEqual([ann.mayPublish('b', 0, false), ann.mayPublish('c', 0, false), ann.maySubscribe('c', 0)], [true, false, false])
    assert.deepEqual([await kind('built in', 'bob'), await kind('built in', 'eve')], ['accepted', 'refused'])
    await kind('any')
    assert.equal(questions.length, 3, 'what was answered is remembered')
    pass(61_000)
    await kind('any')
    assert.equal(questions.length, 4)
  })

  test('may close idle connections, and add unrelated data to its answers', async (context) => {
    const body = { result: 'allow', sub: 'u-17', subscribed: true, permissions: ['billing'], public_key: 'ab/c' }
    let requests = 0
    const url = await serve(context, () => (++requests === 2 ? 'reset' : { body }))
    const { kind, access } = newSecurity(context, { http: [{ name: 'service', url }] })
    assert.deepEqual([await kind('a'), await kind('a'), requests], ['accepted', 'accepted', 3])
    assert.equal((await access('a')).maySubscribe('#', 0), true, 'without any list, the ACL decides')
  })

  test('that hangs, answers invalidly or is down fails only its own clients, within the timeout and with one log line a minute', async (context) => {
    let body: unknown = 'x'.repeat(5_000_000)
    const url = await serve(context, () => ({ body }))
    const silent = await serve(context, () => 'nothing')
    const http = [
      { name: 'liar', url },
      { name: 'silent', url: silent, timeout: '200ms', connections: 1 },
      { name: 'dead', url: await closed() },
    ]
    const { guard, lines } = newSecurity(context, { http }, { users: [{ user_name: 'ann', password: 'a' }], password_queue_max: 2 })
    const ask = async (userName: string, ...sources: readonly string[]): Promise<string> => {
      const credentials = { userName, password: Buffer.from('a'), clientId: 'c', address: '192.0.2.1' }
      return (await guard.login(credentials, { ...DEFAULT_ADMISSION, sources })).kind
    }
    const invalidReplies = [
      '{',
      '[]',
      'null',
      '<html>Sign in</html>',
      { result: 'allow', acl: [{ permission: 'allow', action: 'publish', topic: 'a' }] },
      { result: 'allow', publish_topics: 'a' },
      { result: 'allow', subscibe: ['a/#'] },
      { result: 'allowed' },
      { result: 'allow', publish: ['a/#/b'] },
      { result: 'allow', superuser: 'maybe' },
    ]
    for (body of [body, ...invalidReplies]) assert.equal(await ask('bob', 'liar'), 'failed')
    assert.equal(await ask('bob', 'dead', 'users'), 'failed')
    assert.equal(lines.filter((line) => line.startsWith('a client is refused')).length, 2, lines.join('\n'))
    const waiting = ['p', 'q', 'r'].map((name) => ask(name, 'silent'))
    assert.equal(await ask('s', 'silent'), 'busy')
    assert.equal(await ask('ann', 'users'), 'accepted')
    assert.deepEqual(await Promise.all(waiting), ['failed', 'failed', 'failed'])
  })
})

test('built-in users keep the hashes of mosquitto_passwd and bcrypt', async (context) => {
  const hashes = [
    '$7$101$2wFLVoYVEeoBWZSI$B7vH82Pw+RpN24rKnhK/DrBMFGYgjdc2b5SVURQw2AVfoCUFVTN8GivgvyVQYWO2twr6jS22YNcS+JwkWrlG4Q==',
    '$6$o9uYP8n1vvWfKQp3$JRX7M+TzmJKY+NGkHvC+nzuPg3AAvqBc61ClnKJYxK+rDr4EirhhVLOoCluPHAyz9H4gEbdqEofq7nU8T4mqMg==',
    '$2y$04$gilrRfNTqOtxLuTPnLS/MOiDy.4LWgIo.YTO.OKeC1vD4XL.Qd2.6',
  ]
  const users = hashes.map((hash, index) => ({ user_name: `user-${index}`, password_hash: hash }))
  const { kind } = newSecurity(context, {}, { users })
  for (const { user_name: name } of users) assert.deepEqual([await kind('right', name), await kind('wrong', name)], ['accepted', 'refused'])
})
