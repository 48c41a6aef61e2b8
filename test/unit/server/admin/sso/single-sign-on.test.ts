// SPDX-License-Identifier: Apache-2.0
// The limits of single sign-on and its configuration. The flows are tested against a real issuer in test/cluster/sso.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { HttpOutcome } from '#base/port/http'
import { SESSIONS_MAX, SESSIONS_PER_SUBJECT_MAX } from '../../../../../src/server/admin/sso/sso-sessions.ts'
import { answer, HOUR_MS, ISSUER, load, METADATA, newCluster, OIDC } from './memory-cluster.ts'

test('a node whose cache lags accepts a new session, which ends with admin.token_lifetime and is deleted by a later login', async () => {
  const { clock, stored, startNode } = newCluster()
  const [one, other] = [await startNode(), await startNode()]
  const token = await one.open('ann')
  assert.equal(await other.nameOf(token), 'sso ann')
  clock.pass(HOUR_MS)
  assert.deepEqual([await other.nameOf(token), other.access.ssoSessions.list()], [undefined, []])
  await one.open('bob')
  assert.deepEqual(
    [...(stored.get('sso-sessions')?.keys() ?? [])],
    one.access.ssoSessions.list().map(([id]) => id),
  )
})

test("one session too many ends that person's oldest, and a full table refuses only other people", async () => {
  const { clock, stored, startNode } = newCluster()
  const others = Array.from({ length: SESSIONS_MAX - SESSIONS_PER_SUBJECT_MAX }, (_, at) => `other-${at}`)
  stored.set('sso-sessions', new Map(others.map((subject) => [subject, { subject, createdMs: 0, expiresMs: Number.MAX_SAFE_INTEGER }])))
  const { open, nameOf } = await startNode()
  const tokens: string[] = []
  for (let count = 0; count <= SESSIONS_PER_SUBJECT_MAX; count++) {
    tokens.push(await open('ann'))
    clock.pass(1)
  }
  assert.deepEqual(await Promise.all(tokens.map(nameOf)), [undefined, ...tokens.slice(1).map(() => 'sso ann')])
  await assert.rejects(open('bob'), /has 10000 SSO sessions/)
})

test('a login must finish within ten minutes', async () => {
  const { clock, state, startNode } = newCluster()
  const { sso } = await startNode()
  const { url, ticket } = await sso.startCode('')
  const { searchParams } = new URL(url)
  assert.deepEqual([searchParams.get('redirect_uri'), searchParams.get('code_challenge_method')], [OIDC.public_url, 'S256'])
  const query = `code=c&state=${searchParams.get('state')}`
  state.respond = async () => answer({ error: 'invalid_grant' }, 400)
  await assert.rejects(sso.finishCode(ticket, query, ''), /invalid_grant/)
  clock.pass(10 * 60_000)
  await assert.rejects(sso.finishCode(ticket, query, ''), /took too long/)
})

test('an unusable issuer is reported with the cause, and a silent one holds only 32 logins', async () => {
  const { clock, state, startNode } = newCluster()
  const { sso } = await startNode()
  for (const [outcome, reason] of [
    [answer({}, 404), /cannot be discovered: .*status 404/],
    [answer({}, 502), /answered 502/],
    [answer({ ...METADATA, issuer: `${ISSUER}/` }), /calls itself "https:\/\/login.example\/"/],
    [answer({ ...METADATA, issuer: `${ISSUER}/other` }), /calls itself "https:\/\/login.example\/other"/],
    [answer({ ...METADATA, authorization_endpoint: 'http://login.example/auth' }), /endpoint without TLS/],
  ] as const) {
    state.respond = async () => outcome
    await assert.rejects(sso.startCode(''), reason)
  }
  await assert.rejects(sso.startDevice(''), /does not offer the device flow/)
  clock.pass(HOUR_MS)
  let release = (): void => {}
  const slow = new Promise<HttpOutcome>((resolve) => {
    release = () => resolve(answer(METADATA))
  })
  state.respond = () => slow
  const waiting = Array.from({ length: 32 }, () => sso.startCode(''))
  await assert.rejects(sso.startCode(''), /too many logins/)
  release()
  assert.equal(new Set((await Promise.all(waiting)).map(({ url }) => url)).size, 32)
})

test('the configuration is refused with the key to correct', () => {
  const { issuer: _, ...withoutIssuer } = OIDC
  for (const [oidc, path] of [
    [{ ...OIDC, issuer: 'http://login.example' }, 'issuer'],
    [{ ...OIDC, issuer: `${ISSUER}/.well-known/openid-configuration` }, 'issuer'],
    [withoutIssuer, 'issuer'],
    [{ ...OIDC, public_url: 'http://mq.example' }, 'public_url'],
    [{ ...OIDC, public_url: '' }, 'public_url'],
    [{ ...OIDC, client_id: '' }, 'client_id'],
    [{ ...OIDC, device_client_secret: 'secret' }, 'device_client_id'],
    [{ ...OIDC, accept_id_tokens: true, audience: 'mq' }, 'audience'],
    [{ ...OIDC, roles: [] }, 'roles'],
    [{ ...OIDC, roles: [{ group: 'ops', role: 'root' }] }, 'roles[0].role'],
  ] as const)
    assert.match(JSON.stringify(load(oidc)), new RegExp(`"path":"admin.oidc.${path.replace(/[[\]]/g, '\\$&')}"`))
  assert.equal(load({ ...OIDC, issuer: 'http://[::1]:8080', public_url: 'http://localhost:58080' }).kind, 'loaded')
})
