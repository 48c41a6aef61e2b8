// SPDX-License-Identifier: Apache-2.0
// The manual's recipes against mocks of their issuers, and the checks that must hold despite those issuers' deviations.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { parse } from 'smol-toml'
import { newCluster } from './memory-cluster.ts'
import { MockIssuer, newKeys, type Profile } from './mock-issuer.ts'

const MANUAL = readFileSync(new URL('../../../../../../docs/operate/sso-issuers.md', import.meta.url), 'utf8')
const SECRET = 'a-b_c.d~e'
const ANN = 'ann@plant.example'
const [OPS, API] = [['ops'], 'robustmq-api']

/** `service` holds the claims of an access token for the API. */
const ISSUERS = {
  Keycloak: {
    url: 'https://login.example/realms/plant',
    browser: `robustmq:${SECRET}`,
    device: `robustmq:${SECRET}`,
    requiresDevicePkce: true,
    idToken: { typ: 'ID', preferred_username: ANN },
    accessToken: { typ: 'Bearer', aud: 'account', realm_access: { roles: OPS } },
    service: { typ: 'Bearer', aud: [API, 'account'], realm_access: { roles: OPS } },
  },
  Google: {
    url: 'https://accounts.google.com',
    browser: `1-web.apps.googleusercontent.com:${SECRET}`,
    device: '1-tv.apps.googleusercontent.com:of-device',
    pageMember: 'verification_url',
    pendingStatus: 428,
    scopes: ['email'],
    idToken: { email: ANN, hd: 'plant.example' },
    service: undefined,
  },
  'Entra ID': {
    url: 'https://login.microsoftonline.com/DIRECTORY-ID/v2.0',
    browser: `APPLICATION-ID:${SECRET}`,
    device: 'APPLICATION-ID:',
    scopes: ['profile'],
    idToken: { ver: '2.0', preferred_username: ANN, roles: OPS },
    service: { ver: '2.0', aud: 'APPLICATION-ID', azp: 'deployer', azpacr: '1', roles: OPS },
  },
  Auth0: {
    url: 'https://plant.eu.auth0.com/',
    browser: `WEB-ID:${SECRET}`,
    device: 'NATIVE-ID:',
    pendingStatus: 403,
    scopes: ['email'],
    idToken: { email: ANN, 'https://mq.example/roles': OPS },
    service: { aud: API, gty: 'client-credentials', 'https://mq.example/roles': OPS },
  },
  Dex: {
    url: 'https://login.example/dex',
    browser: `robustmq:${SECRET}`,
    device: 'robustmq-ctl:',
    pendingStatus: 401,
    scopes: ['email', 'groups'],
    idToken: { email: ANN, groups: OPS, at_hash: 'h' },
    service: { aud: API, groups: OPS, at_hash: 'h' },
  },
  Okta: {
    url: 'https://plant.okta.com/oauth2/default',
    browser: `WEB-ID:${SECRET}`,
    device: 'NATIVE-ID:',
    idToken: { groups: OPS },
    userinfo: { preferred_username: ANN },
    service: { ver: 1, aud: API, cid: 'deployer', groups: OPS },
  },
}
type Name = keyof typeof ISSUERS

async function follow(name: Name, profile: Partial<Profile> = {}, settings = {}) {
  const tomlAfter = (heading: string) => /```toml\n(.*?)```/s.exec(MANUAL.slice(MANUAL.indexOf(heading)))?.[1] ?? assert.fail(heading)
  const recipe = (tomlAfter('# ') + tomlAfter(`## ${name}`)).replace(/\$\{env:OIDC_SECRET\}/, SECRET).replace(/\$\{.*\}/, 'of-device')
  const oidc = { ...parse(recipe.replace('[admin.oidc]', '')), ...settings }
  const issuer = new MockIssuer({ ...ISSUERS[name], ...profile })
  const { state, startNode, refusals } = newCluster()
  state.respond = issuer.respond
  const [{ sso }, { sso: other }] = [await startNode(oidc), await startNode(oidc)]
  const roleOf = async (claims: object) => (await sso.identify(await issuer.sign(claims), ''))?.role
  return { issuer, sso, other, roleOf, refusals }
}

for (const [name, { service, idToken, browser, device }] of Object.entries(ISSUERS))
  test(`the recipe for ${name} works, and the API refuses the ID tokens of its logins`, async () => {
    const { issuer, sso, other, roleOf } = await follow(name as Name)
    for (const { caller } of [await issuer.browserLogin(sso), await issuer.deviceLogin(sso, other)])
      assert.deepEqual([caller.name, caller.role], [`sso ${ANN}`, 'operator'])
    if (service !== undefined) assert.equal(await roleOf(service), 'operator')
    for (const client of [browser, device]) assert.equal(await roleOf({ ...idToken, aud: [client.split(':')[0], API] }), undefined)
  })

test("a login's access token supplies groups only if it is valid for that issuer, client and person", async () => {
  const { issuer, sso } = await follow('Keycloak')
  const { Keycloak } = ISSUERS
  for (const wrong of [{ iss: 'https://other.example' }, { azp: 'other' }, { sub: 'other' }, { exp: -60 }, { exp: undefined }]) {
    issuer.profile = { ...Keycloak, accessToken: { ...Keycloak.accessToken, ...wrong } }
    await assert.rejects(issuer.browserLogin(sso), /is missing from the ID token and userinfo$/)
  }
  issuer.profile = Keycloak
  issuer.accessTokenKey = newKeys().privateKey
  await assert.rejects(issuer.browserLogin(sso), /has no role/)
})

test('an unverified address has no role', async () => {
  const { issuer, sso } = await follow('Google', { idToken: { email: ANN, email_verified: false } })
  await assert.rejects(issuer.browserLogin(sso), /the claim email is not verified/)
})

test("userinfo never replaces the ID token's groups, and another subject's name is not used", async () => {
  const { issuer, sso } = await follow('Okta', { idToken: { groups: ['guests'] }, userinfo: { groups: OPS } })
  await assert.rejects(issuer.browserLogin(sso), /lists "guests"/)
  issuer.profile = { ...ISSUERS.Okta, userinfo: { sub: 'other', preferred_username: 'bob' } }
  assert.equal((await issuer.browserLogin(sso)).caller.name, 'sso id-1')
})

test('refusals name their cause: too many groups, a version 1 token, no device client, an ID token', async () => {
  const overage = { idToken: { _claim_names: { groups: 'src1' } } }
  const { issuer, sso, roleOf, refusals } = await follow('Entra ID', overage, { groups_claim: 'groups', device_client_id: '' })
  await assert.rejects(issuer.browserLogin(sso), /above 200 groups/)
  await assert.rejects(sso.startDevice(''), /invalid_client; admin.oidc.device_client_id/)
  assert.equal(await roleOf({ ...ISSUERS['Entra ID'].service, ver: '1.0', iss: 'https://sts.windows.net/DIRECTORY-ID/' }), undefined)
  assert.match(refusals.join(), /requestedAccessTokenVersion/)
  const dex = await follow('Dex', {}, { accept_id_tokens: false })
  assert.equal(await dex.roleOf(ISSUERS.Dex.service), undefined)
  assert.match(dex.refusals.join(), /is an ID token/)
})
