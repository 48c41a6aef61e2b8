// SPDX-License-Identifier: Apache-2.0
// Query order and validation of the [authentication] sources.

import { DEFAULT_TENANT_NAME } from '../tenant-name.ts'
import { SECURE_BASE_URL } from '../token/issuer-url.ts'
import { findDuplicates } from './check/duplicates.ts'
import type { Conflict } from './config-error.ts'
import { type Config, rowPath } from './schema.ts'
import { BUILT_IN_USERS } from './section/authentication-schema.ts'

export type AuthenticationSettings = Config['authentication']

/** The kinds of external source, in default query order. */
export const SOURCE_LISTS = ['jwt', 'http', 'sql', 'redis', 'ldap'] as const

/** Source names in query order. `own` is a listener's override, which may also name the sources of other tenants. */
export function orderOf(authentication: AuthenticationSettings, own?: readonly string[]): readonly string[] {
  if (own === undefined && authentication.sources.length > 0) return authentication.sources
  const all = [BUILT_IN_USERS, ...namesOf(authentication)]
  return own?.filter((name) => all.includes(name)) ?? all
}

/**
 * The sources of one tenant. A source that serves several accepts only this tenant's tokens here. Leaving "users" out of `sources`
 * turns off the built-in users of `default` alone.
 */
export function sourcesOfTenant(all: AuthenticationSettings, tenant: string): AuthenticationSettings {
  const isOwn = (row: { readonly tenant?: string | undefined; readonly tenants?: readonly string[] | undefined }): boolean =>
    row.tenants?.includes(tenant) ?? (row.tenant ?? DEFAULT_TENANT_NAME) === tenant
  const own = {
    sources: [],
    jwt: all.jwt.filter(isOwn).map((row) => (row.tenants === undefined ? row : { ...row, tenants: [tenant] })),
    http: all.http.filter(isOwn),
    sql: all.sql.filter(isOwn),
    redis: all.redis.filter(isOwn),
    ldap: all.ldap.filter(isOwn),
  }
  if (all.sources.length === 0) return own
  const listed = orderOf(own, all.sources)
  const lacksUsers = tenant === DEFAULT_TENANT_NAME ? listed.length === 0 : !listed.includes(BUILT_IN_USERS)
  return { ...own, sources: lacksUsers ? [BUILT_IN_USERS, ...listed] : listed }
}

export const hasExternalSources = (authentication: AuthenticationSettings): boolean =>
  SOURCE_LISTS.some((list) => authentication[list].length > 0)

const namesOf = (authentication: AuthenticationSettings): readonly string[] =>
  SOURCE_LISTS.flatMap((list) => authentication[list].map(({ name }) => name))

export const checkSources = ({ authentication }: Config): readonly Conflict[] => [
  ...checkNames(authentication),
  ...authentication.jwt.flatMap((row, index) => checkKeySource(row, rowPath('authentication.jwt', index))),
  ...authentication.jwt.flatMap((row, index) => checkTenants(row, rowPath('authentication.jwt', index))),
  ...(['sql', 'redis'] as const).flatMap((list) =>
    authentication[list].flatMap(({ passwordFormat, iterations }, index) =>
      passwordFormat?.startsWith('pbkdf2') === (iterations !== undefined) || (passwordFormat === undefined && iterations === undefined)
        ? []
        : [
            {
              path: rowPath(`authentication.${list}`, index),
              expected: 'iterations together with a password_format of pbkdf2, and only then',
            },
          ],
    ),
  ),
]

function checkKeySource({ secret, publicKey, jwksUrl, issuer }: AuthenticationSettings['jwt'][number], path: string): readonly Conflict[] {
  const count = [secret, publicKey, jwksUrl].filter((key) => key !== undefined).length
  if (count === 1) return []
  if (count > 1 || issuer === undefined)
    return [{ path, expected: 'one of secret, public_key and jwks_url, or an issuer to discover the keys' }]
  return SECURE_BASE_URL.pattern.test(issuer)
    ? []
    : [{ path: `${path}.issuer`, expected: `${SECURE_BASE_URL.expected}, to discover the keys` }]
}

function checkTenants({ tenant, tenantClaim, tenants }: AuthenticationSettings['jwt'][number], path: string): readonly Conflict[] {
  if (tenant !== undefined && tenantClaim !== undefined) return [{ path, expected: 'either tenant or tenant_claim' }]
  const isValid = tenantClaim === undefined ? tenants === undefined : tenants !== undefined && tenants.length > 0
  return isValid ? [] : [{ path: `${path}.tenants`, expected: 'at least one tenant together with tenant_claim, and only then' }]
}

/** Every name in a `sources` list must refer to a configured source. */
export function checkOrders({ authentication, listener, kafka }: Config): readonly Conflict[] {
  const known = [BUILT_IN_USERS, ...namesOf(authentication)]
  const check = (path: string, order: readonly string[] = []): readonly Conflict[] =>
    order.every((name) => known.includes(name)) ? [] : [{ path, expected: `names of configured sources: ${known.join(', ')}` }]
  return [
    ...check('authentication.sources', authentication.sources),
    ...listener.flatMap(({ sources }, index) => check(`${rowPath('listener', index)}.sources`, sources)),
    ...kafka.listener.flatMap(({ sources }, index) => check(`${rowPath('kafka.listener', index)}.sources`, sources)),
  ]
}

function checkNames(authentication: AuthenticationSettings): readonly Conflict[] {
  const places = SOURCE_LISTS.flatMap((list) =>
    authentication[list].map(({ name }, index) => ({ name, path: `${rowPath(`authentication.${list}`, index)}.name` })),
  )
  return findDuplicates([BUILT_IN_USERS, ...places.map(({ name }) => name)]).map(({ index }) => ({
    path: places[index - 1]?.path ?? 'authentication',
    expected: `a name that no other source has; "${BUILT_IN_USERS}" is reserved for [[security.users]]`,
  }))
}

export const hasConfiguredLogins = ({ security, authentication }: Config): boolean =>
  security.users.length > 0 || hasExternalSources(authentication)
