// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { orderOf, sourcesOfTenant } from '#base/config/authentication'
import { admissionOf, DEFAULT_ADMISSION } from '#base/config/listener'
import { tenantConfig } from '#base/config/tenant-config'
import { TenantClaims } from '../../../../src/broker/security/tenant-claims.ts'
import { configOf } from '../client/scope-rig.ts'

const secret = 'a secret that only the issuer has'
const AUTHENTICATION = {
  jwt: [
    { name: 'any', secret },
    { name: 'shared', secret, issuer: 'shared', tenant_claim: 'app.org', tenants: ['acme', 'default'] },
    { name: 'acme-app', secret, issuer: 'cloud', audience: 'a', tenant: 'acme' },
    { name: 'beta-app', secret, issuer: 'cloud', audience: 'b', tenant: 'beta' },
  ],
  http: [
    { name: 'staff', url: 'https://staff.example' },
    { name: 'acme-staff', url: 'https://acme.example', tenant: 'acme' },
  ],
}

function claimsOf(existing: readonly string[], isInUse = existing.length > 0, table: object = AUTHENTICATION): TenantClaims {
  const { authentication } = configOf({ authentication: table })
  const tenants = { named: (name: string) => (existing.includes(name) ? {} : undefined), isInUse }
  return new TenantClaims('default', { tenants, sources: () => authentication })
}

const tokenOf = (claims: unknown): Buffer =>
  Buffer.from(`${[{ alg: 'HS256' }, claims].map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.')}.x`)

test('a user name is split only if its tenant exists, and must agree with the listener', () => {
  const claims = claimsOf(['acme', 'beta'])
  const cases = [
    ['ann', undefined, 'default'],
    ['acme+ann', undefined, 'acme'],
    ['acme+beta+ann', undefined, 'acme'],
    ['\uff41cme+ann', undefined, 'acme'],
    ['ann+news@example.com', undefined, 'default'],
    ['ann', 'acme', 'acme'],
    ['acme+ann', 'acme', 'acme'],
    ['beta+ann', 'acme', undefined],
    ['acme+ann', 'default', undefined],
  ] as const
  for (const [userName, tenant, expected] of cases)
    assert.equal(claims.tenantOf({ userName }, { ...DEFAULT_ADMISSION, tenant }), expected, `${userName} on ${tenant}`)
  const own = new TenantClaims('acme')
  assert.deepEqual(
    ['acme+ann', 'ann', 'beta+ann', 'acme+acme+ann'].map((name) => own.localName(name)),
    ['ann', 'ann', 'beta+ann', 'acme+ann'],
  )
})

test('a token goes to the source of its issuer and audience, and only to a tenant that the source lists', () => {
  const claims = claimsOf(['acme', 'beta'])
  const cases = [
    [{ iss: 'other' }, 'default'],
    [{ iss: 'shared', app: { org: 'acme' } }, 'acme'],
    [{ iss: 'shared' }, 'default'],
    [{ iss: 'shared', app: { org: 'beta' } }, undefined],
    [{ iss: 'shared', app: { org: null } }, undefined],
    [{ iss: 'shared', app: 'acme' }, undefined],
    [{ iss: 'cloud', aud: 'a' }, 'acme'],
    [{ iss: 'cloud', aud: ['x', 'b'] }, 'beta'],
    ['no object', 'default'],
  ] as const
  for (const [body, expected] of cases)
    assert.equal(claims.tenantOf({ userName: '', password: tokenOf(body) }, DEFAULT_ADMISSION), expected, JSON.stringify(body))
})

test("a name with a tenant's form is ignored like any other only in a cluster that never had a tenant", () => {
  const needs = (isInUse: boolean, userName: string) => claimsOf([], isInUse, {}).needsVerification({ userName }, DEFAULT_ADMISSION)
  assert.deepEqual([needs(false, 'acme+ann'), needs(true, 'acme+ann'), needs(true, 'ann')], [false, true, false])
  for (const mistyped of ['Acme+ann', ' acme+ann', 'acme +ann', 'acme_eu+ann', '"acme+ann"', '+ann', 'acme\uff0bann'])
    assert.deepEqual([needs(false, mistyped), needs(true, mistyped)], [false, true], mistyped)
})

test("a token is still verified after its tenant's source has left the configuration", () => {
  const claim = { userName: 'any', password: tokenOf({ iss: 'cloud' }) }
  const needs = (isInUse: boolean) => claimsOf([], isInUse, {}).needsVerification(claim, DEFAULT_ADMISSION)
  assert.deepEqual([needs(false), needs(true)], [false, true])
})

test('each tenant queries only its own sources, in the configured order', () => {
  const orders = (sources: readonly string[], ofListener?: readonly string[]) => {
    const { authentication } = configOf({ authentication: { ...AUTHENTICATION, sources } })
    return ['default', 'acme', 'other'].map((tenant) => orderOf(sourcesOfTenant(authentication, tenant), ofListener).join(' '))
  }
  assert.deepEqual(orders([]), ['users any shared staff', 'users shared acme-app acme-staff', 'users'])
  assert.deepEqual(orders(['acme-staff', 'staff']), ['staff', 'users acme-staff', 'users'])
  assert.deepEqual(orders(['acme-staff']), ['users', 'users acme-staff', 'users'])
  assert.deepEqual(orders([], ['acme-staff', 'staff']), ['staff', 'acme-staff', ''])
})

test('tenant_claim needs a list of tenants, and excludes a fixed tenant', () => {
  const load = (row: object) => () => configOf({ authentication: { jwt: [{ name: 'tokens', secret, ...row }] } })
  assert.throws(load({ tenant_claim: 'org' }), /at least one tenant/)
  assert.throws(load({ tenants: ['acme'] }), /at least one tenant/)
  assert.throws(load({ tenant: 'acme', tenant_claim: 'org', tenants: ['acme'] }), /either tenant or tenant_claim/)
})

test("only a tenant's own listener can admit its anonymous clients", () => {
  const listener = [
    { name: 'open', transport: 'tcp', port: 2001, allow_anonymous: true },
    { name: 'own', transport: 'tcp', port: 2002, tenant: 'acme' },
    { name: 'own-open', transport: 'tcp', port: 2003, tenant: 'acme', allow_anonymous: true },
  ]
  const node = configOf({ listener, security: { allow_anonymous: true } })
  const anonymous = (tenant: string) => tenantConfig(node, tenant).listener.map((row) => admissionOf(row).allowAnonymous)
  assert.deepEqual(
    [anonymous('acme'), anonymous('beta')],
    [
      [false, false, true],
      [false, false, false],
    ],
  )
})
