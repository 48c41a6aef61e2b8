// SPDX-License-Identifier: Apache-2.0
// Roles in several tenants, and what a change of the role mappings does to sessions.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { CredentialUse } from '#contract/http/route'
import { configOf, ISSUER, newCluster, OIDC } from './memory-cluster.ts'
import { MockIssuer } from './mock-issuer.ts'

const STAGING = { group: 'dev', role: 'admin', tenant: 'staging' }
const LIVE = { group: 'dev', role: 'viewer', tenant: 'live' }
const STAFF = { group: 'staff', role: 'operator' }

async function start(roles: readonly object[], groups = ['dev', 'staff', 'interns']) {
  const cluster = newCluster()
  for (const [at, name] of ['staging', 'live', 'foreign'].entries()) cluster.setTenant(name, at + 1, 'active')
  const issuer = new MockIssuer({ url: ISSUER, browser: 'mq:', device: 'mq:', idToken: { groups } })
  cluster.state.respond = issuer.respond
  const { sso, access } = await cluster.startNode({ ...OIDC, audience: 'api', roles })
  const { token } = await issuer.browserLogin(sso)
  const grantOf = async (use: CredentialUse = {}) => {
    const caller = await access.identify(`Bearer ${token}`, '', use)
    return caller && `${caller.role} of ${caller.tenant ?? 'the cluster'}`
  }
  const reload = (next: readonly object[]) => sso.reload(configOf({ ...OIDC, audience: 'api', roles: next }))
  return { ...cluster, issuer, sso, access, token, grantOf, reload }
}

test('the first match in each tenant applies, and a later mapping for the cluster does not lift the confinement', async () => {
  const { grantOf, access } = await start([STAGING, STAFF, LIVE, { ...LIVE, role: 'admin' }])
  assert.equal(await grantOf({ tenant: 'live' }), 'viewer of live')
  for (const tenant of [undefined, 'staging', 'foreign', 'default']) assert.equal(await grantOf({ tenant }), 'admin of staging')
  assert.equal(await access.ssoSessions.revoke('live+id-1'), 1)
  assert.equal(await (await start([STAFF, STAGING])).grantOf({ tenant: 'staging' }), 'operator of the cluster')
})

test('a suspended or replaced tenant leaves the other usable, and requests that name none do not move there', async () => {
  const { grantOf, setTenant, issuer, sso } = await start([STAGING, LIVE])
  const grants = () => Promise.all([{}, { tenant: 'staging' }, { tenant: 'live' }, { acceptsAnyTenant: true }].map(grantOf))
  const expected = [undefined, undefined, 'viewer of live', 'viewer of live']
  setTenant('staging', 1, 'suspended')
  assert.deepEqual(await grants(), expected)
  assert.equal((await issuer.browserLogin(sso)).caller.tenant, 'live')
  const accessToken = await issuer.sign({ aud: 'api', groups: ['dev'] })
  await assert.rejects(sso.identify(accessToken, ''), /'staging' is suspended/)
  assert.equal((await sso.identify(accessToken, '', { tenant: 'live' }))?.role, 'viewer')
  setTenant('staging', 1, 'deleting')
  setTenant('staging', 9, 'active')
  assert.deepEqual(await grants(), expected)
})

test('a terminal chooses its default among its own tenants', async () => {
  const { issuer, sso } = await start([STAGING, LIVE])
  assert.equal((await issuer.deviceLogin(sso, sso, 'live')).caller.name, 'sso live+id-1')
  await assert.rejects(issuer.deviceLogin(sso, sso, 'foreign'), /no role in the tenant 'foreign'/)
})

test('a session outlasts added and raised roles, which apply from the next login', async () => {
  const { grantOf, reload, issuer, sso } = await start([LIVE])
  reload([{ ...LIVE, role: 'admin' }, STAGING])
  assert.equal(await grantOf(), 'viewer of live')
  assert.equal((await issuer.browserLogin(sso)).caller.role, 'admin')
})

test('a session that loses a role ends, and undoing the change does not revive it', async () => {
  for (const [before, after] of [
    [[STAGING, LIVE], [STAGING]],
    [[STAFF], [{ group: 'interns', role: 'viewer' }, STAFF]],
    [[STAFF], [STAGING, STAFF]],
  ] as const) {
    const { grantOf, reload } = await start(before)
    reload(after)
    assert.equal(await grantOf(), undefined)
    reload(before)
    assert.equal(await grantOf(), undefined)
  }
})

test('a restart with lower roles ends sessions too, and a node without a quorum refuses them', async () => {
  const { startNode, stored, token, state } = await start([STAFF])
  const restart = async () => [await (await startNode({ ...OIDC, roles: [LIVE] })).nameOf(token), stored.get('sso-sessions')?.size]
  state.hasQuorum = false
  assert.deepEqual(await restart(), [undefined, 1])
  state.hasQuorum = true
  assert.deepEqual(await restart(), [undefined, 0])
})

test('a session with too many groups to store ends with any change of the mappings', async () => {
  const { grantOf, reload, access } = await start([STAFF], ['staff', ...Array.from({ length: 2000 }, (_, at) => `group-${at}`)])
  assert.deepEqual(access.ssoSessions.list()[0]?.[1].groups, ['staff'])
  reload([STAFF])
  assert.equal(await grantOf(), 'operator of the cluster')
  reload([{ group: 'group-7', role: 'viewer' }, STAFF])
  assert.equal(await grantOf(), undefined)
})
