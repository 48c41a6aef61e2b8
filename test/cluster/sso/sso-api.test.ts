// SPDX-License-Identifier: Apache-2.0
// Single sign-on on one node with workers, by HTTP: who gets which role, what is refused, and what survives an outage of the issuer or a restore.
import assert from 'node:assert/strict'
import { generateKeyPairSync } from 'node:crypto'
import { copyFileSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { after, before, test } from 'node:test'
import { decodeJwt, type JWTPayload, UnsecuredJWT } from 'jose'
import { ProgramPack } from '../../../src/runtime/program/program-pack.ts'
import { ADMIN_PASSWORD_SETTING, adminCall } from '../admin-call.ts'
import { eventually } from '../eventually.ts'
import { freePortsFrom, ServerProcess, type TestScope, temporaryDirectory } from '../server-process.ts'
import { CLIENT_ID, CLIENT_SECRET, IdentityProvider } from './identity-provider.ts'
import { API_AUDIENCE, beginLogin, call, finishLogin, manualConfig, type Reply, signIn, statusOf } from './sso-nodes.ts'

const FOREIGN_KEY = generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey
const settings = [ADMIN_PASSWORD_SETTING]

const ending: (() => Promise<void> | void)[] = []
const scope: TestScope = { after: (end) => void ending.unshift(end) }
let issuer: IdentityProvider
let config: string
let node: ServerProcess
let dataPath: string

before(async () => {
  issuer = await IdentityProvider.plan(scope)
  config = manualConfig(scope, issuer)
  const workers = ['broker.workers=2', `grpc_port=${await freePortsFrom(3)}`]
  dataPath = temporaryDirectory(scope)
  node = await ServerProcess.start({ directory: dataPath, config, settings: [...settings, ...workers], context: scope })
})

after(async () => {
  for (const end of ending) await end()
})

const sessions = async (): Promise<Reply['body']['data']> => (await adminCall<Reply['body']>(node, 'GET', '/sso-sessions')).body.data

function assertRefused({ status, body }: Reply, expected: number, reason: RegExp): void {
  assert.deepEqual([status, body.token], [expected, undefined], body.detail)
  assert.match(body.detail, reason)
}

test('the node starts while the issuer is down, passwords work, and logins work once it is up', async () => {
  assertRefused(await call(node, 'POST', '/sso/start'), 503, /no answer from the issuer at .*ECONNREFUSED/)
  assert.equal((await adminCall(node, 'GET', '/me')).status, 200)
  await issuer.start()
  assert.equal(await statusOf(node, await signIn(node, issuer, 'ann')), 200)
})

test('the first matching role applies, and a person is never the local operator of the same name', async () => {
  const shown = []
  for (const person of ['bob', 'ann', 'admin']) {
    const token = await signIn(node, issuer, person)
    const { name, role } = (await call(node, 'GET', '/me', { token })).body
    shown.push([name, role, await statusOf(node, token, '/sso-sessions')])
    const body = { oldPassword: ADMIN_PASSWORD_SETTING.split('=')[1], newPassword: 'another password' }
    assertRefused(await call(node, 'PUT', '/me/password', { token, body }), 403, /at the issuer/)
  }
  assert.deepEqual(shown, [
    ['sso bob', 'admin', 200],
    ['sso ann', 'operator', 403],
    ['sso admin', 'viewer', 403],
  ])
  assertRefused(await finishLogin(node, await beginLogin(node, issuer, 'eve')), 403, /eve has no role.*lists "sales", "<b>guests<\/b>"/)
  assertRefused(await finishLogin(node, await beginLogin(node, issuer, 'nobody')), 401, /access_denied/)
})

test('the audit log names the person, the subject and the login method', async () => {
  const token = await signIn(node, issuer, 'bob')
  assert.equal((await call(node, 'POST', '/api-keys', { token, body: { name: 'of-bob', role: 'viewer' } })).status, 200)
  await eventually(async () => {
    const { data } = (await call(node, 'GET', '/audit', { token })).body
    const lines = data.map(({ actor, login, action, outcome }) => `${actor}, ${login}, ${action}, ${outcome}`)
    for (const line of ['sso bob, sso, login, done', 'sso bob, sso, POST /api-keys, done', 'sso eve, sso, login, not-permitted'])
      assert.ok(lines.includes(line), lines.join('\n'))
    assert.match(JSON.stringify(data), /"subject":"id-of-bob"/)
  })
})

test('a wrong state, issuer or ticket, and a reused code, each give 401', async () => {
  const known = await sessions()
  const [login, other] = [await beginLogin(node, issuer, 'ann'), await beginLogin(node, issuer, 'ann')]
  const changed = (name: string, value: string) => {
    const query = new URLSearchParams(login.query)
    query.set(name, value)
    return finishLogin(node, { ...login, query: String(query) })
  }
  assertRefused(await changed('state', 'other'), 401, /"state"/)
  assertRefused(await changed('iss', `${issuer.url}/other`), 401, /"iss"/)
  assertRefused(await changed('code', new URLSearchParams(other.query).get('code') ?? ''), 401, /invalid_grant/)
  assertRefused(await finishLogin(node, { ...login, ticket: other.ticket }), 401, /"state"/)
  for (const ticket of ['', `9${login.ticket}`, `${login.ticket}A`])
    assertRefused(await finishLogin(node, { ...login, ticket }), 401, /not started on this cluster/)
  assertRefused(await call(node, 'POST', '/sso/device/finish', { body: { ticket: login.ticket } }), 401, /not started on this cluster/)
  assert.deepEqual(await sessions(), known)

  assert.equal((await finishLogin(node, login)).status, 200)
  assertRefused(await finishLogin(node, login), 401, /invalid_grant/)
})

test('an ID token with a wrong nonce, issuer, audience or signature, with alg=none, or past its expiry gives 401', async (context) => {
  context.after(() => {
    issuer.replaceIdToken = undefined
  })
  const finishWith = async (replace: (claims: JWTPayload) => Promise<string>): Promise<Reply> => {
    issuer.replaceIdToken = replace
    return await finishLogin(node, await beginLogin(node, issuer, 'ann'))
  }
  const having = (changes: JWTPayload) => finishWith((claims) => issuer.sign({ ...claims, ...changes }))
  const known = await sessions()
  assertRefused(await having({ nonce: 'other' }), 401, /"nonce"/)
  assertRefused(await having({ iss: `${issuer.url}/other` }), 401, /"iss"/)
  assertRefused(await having({ aud: 'other' }), 401, /"aud"/)
  assertRefused(await having({ exp: Math.floor(Date.now() / 1000) - 60 }), 401, /"exp"/)
  assertRefused(await having({ sub: 'id-of-bob' }), 401, /"sub"/)
  assertRefused(await finishWith(async (claims) => new UnsecuredJWT(claims).encode()), 401, /"alg"/)
  assertRefused(await finishWith((claims) => issuer.sign(claims, FOREIGN_KEY)), 401, /signature/)
  assert.deepEqual(await sessions(), known)

  // The groups of the ID token apply, although the name comes from userinfo.
  const { body } = await having({ realm_access: { roles: ['staff'] } })
  assert.deepEqual([body.name, body.role], ['sso ann', 'viewer'])
})

test('the API and the schema registry take access tokens for the audience, and no others', async () => {
  const token = await issuer.accessToken('deployer', API_AUDIENCE)
  const { name, role } = (await call(node, 'GET', '/me', { token })).body
  assert.deepEqual([name, role, await statusOf(node, token, '/registry/subjects')], ['sso deployer', 'operator', 200])
  const claims = decodeJwt(token)
  const { exp: _, ...unlimited } = claims
  assert.equal(await statusOf(node, await issuer.sign(claims)), 200, 'a token that is not marked as an access token')
  const refused = {
    audience: await issuer.accessToken('deployer', 'other'),
    issuer: await issuer.sign({ ...claims, iss: `${issuer.url}/other` }),
    expired: await issuer.sign({ ...claims, exp: Math.floor(Date.now() / 1000) - 60 }),
    unlimited: await issuer.sign(unlimited),
    unsigned: new UnsecuredJWT(claims).encode(),
    'foreign key': await issuer.sign(claims, FOREIGN_KEY),
    'ID token by audience': await issuer.sign({ ...claims, aud: [CLIENT_ID, API_AUDIENCE] }),
    'ID token by nonce': await issuer.sign({ ...claims, nonce: 'n' }),
    'no subject': await issuer.sign({ ...claims, sub: '' }),
    truncated: token.slice(0, 40),
  }
  for (const [what, wrong] of Object.entries(refused))
    assert.deepEqual([await statusOf(node, wrong), await statusOf(node, wrong, '/registry/subjects')], [401, 401], what)
  const guest = await issuer.accessToken('kiosk', API_AUDIENCE)
  assertRefused(await call(node, 'GET', '/me', { token: guest }), 403, /kiosk has no role.*"guests"/)
  assert.equal(await statusOf(node, guest, '/registry/subjects'), 403)
})

test('a login works at once after the issuer rotates its key', async () => {
  issuer.rotateKey()
  assert.equal(await statusOf(node, await signIn(node, issuer, 'ann')), 200)
})

test('a restore keeps the tokens of operators, and revives no SSO session', async (context) => {
  const token = await signIn(node, issuer, 'bob')
  const body = { username: 'admin', password: ADMIN_PASSWORD_SETTING.split('=')[1] }
  assert.equal((await adminCall(node, 'POST', '/operators', { ...body, username: 'local', role: 'viewer' })).status, 200)
  const local = (await call(node, 'POST', '/login', { body: { ...body, username: 'local' } })).body.token
  const backup = await fetch(`http://127.0.0.1:${node.httpPort}/api/v1/backup`, { headers: { authorization: `Bearer ${token}` } })
  const [file, directory] = [join(temporaryDirectory(context), 'backup'), temporaryDirectory(context)]
  writeFileSync(file, Buffer.from(await backup.arrayBuffer()))
  copyFileSync(join(dataPath, 'encryption.key'), join(directory, 'encryption.key'))
  const restore = await ServerProcess.run(['restore', file, '--set', `data_path=${directory}`])
  assert.equal(await restore.exited, 0, restore.stderr)
  const restored = await ServerProcess.start({ directory, config, settings, context })
  assert.deepEqual([await statusOf(restored, local), await statusOf(restored, token), await statusOf(node, token)], [200, 401, 200])
  assert.equal(await statusOf(restored, await signIn(restored, issuer, 'bob')), 200)
})

test('a wrong client secret is reported, and no secret or token is shown or logged', async (context) => {
  const wrong = await ServerProcess.start({
    directory: temporaryDirectory(context),
    config,
    settings: [...settings, 'admin.oidc.client_secret=Wrong4711'],
    context,
  })
  assertRefused(await finishLogin(wrong, await beginLogin(wrong, issuer, 'ann')), 401, /invalid_client/)
  const token = await signIn(node, issuer, 'bob')
  const shown = [(await call(node, 'GET', '/config', { token })).body, (await adminCall(wrong, 'GET', '/config')).body, await sessions()]
  const text = JSON.stringify(shown) + node.stderr + wrong.stderr
  assert.match(text, /admin\.oidc\.client_secret/)
  assert.match(node.stderr, /login.*sso bob.*id-of-bob/)
  for (const secret of [CLIENT_SECRET, 'Wrong4711', token]) assert.ok(!text.includes(secret))
  const change = await call(node, 'PATCH', '/config', { token, body: { values: { 'admin.oidc.issuer': issuer.url } } })
  assert.equal(change.status, 400)
  assert.match(JSON.stringify(change.body), /configuration of each node/)
})

test('sessions, access tokens and API keys outlast the issuer', async () => {
  const session = await signIn(node, issuer, 'ann')
  const claims = decodeJwt(await issuer.accessToken('deployer', API_AUDIENCE))
  const pending = await beginLogin(node, issuer, 'ann')
  // The node asks for unknown keys at most every 30 s.
  await eventually(async () => assert.equal(await statusOf(node, await issuer.sign(claims)), 200), {
    intervalMs: 1_000,
    timeoutMs: 120_000,
  })
  const { body: key } = await adminCall<{ secret: string }>(node, 'POST', '/api-keys', { name: 'grafana', role: 'viewer' })
  issuer.stop()
  assertRefused(await finishLogin(node, pending), 503, /no answer from the issuer/)
  for (const token of [session, await issuer.sign({ ...claims, jti: 'unseen' }), `grafana:${key.secret}`])
    assert.equal(await statusOf(node, token), 200)
})

test('a node without [admin.oidc] says so, and does not load the library', async (context) => {
  const directory = temporaryDirectory(context)
  const coverage = join(directory, 'coverage')
  mkdirSync(coverage)
  const plain = await ServerProcess.start({ directory: temporaryDirectory(context), environment: { NODE_V8_COVERAGE: coverage }, context })
  assert.deepEqual((await call(plain, 'GET', '/sso/status')).body, { enabled: false })
  assertRefused(await call(plain, 'POST', '/sso/start'), 404, /not configured/)
  await plain.stop()
  const scripts = readdirSync(coverage).flatMap(
    (file) => JSON.parse(readFileSync(join(coverage, file), 'utf8')).result as { url: string }[],
  )
  const pack = ProgramPack.open()
  const loaded = scripts.filter(({ url }) => url.includes('/dist/program/')).map(({ url }) => pack.read(basename(url)).toString())
  assert.ok(loaded.some((code) => code.includes('/sso/start')))
  assert.ok(!loaded.some((code) => code.includes('oauth4webapi')))
})
