// SPDX-License-Identifier: Apache-2.0
// Query order and validation of the [authentication] sources.

import { SECURE_BASE_URL } from '../token/issuer-url.ts'
import { findDuplicates } from './check/duplicates.ts'
import type { Conflict } from './config-error.ts'
import { type Config, rowPath } from './schema.ts'
import { BUILT_IN_USERS } from './section/authentication-schema.ts'

export type AuthenticationSettings = Config['authentication']

/** The kinds of external source, in default query order. */
export const SOURCE_LISTS = ['jwt', 'http', 'sql', 'redis', 'ldap'] as const

/** Source names in query order. `own` is a listener's override. */
export const orderOf = (authentication: AuthenticationSettings, own?: readonly string[]): readonly string[] =>
  own ?? (authentication.sources.length > 0 ? authentication.sources : [BUILT_IN_USERS, ...namesOf(authentication)])

export const hasExternalSources = (authentication: AuthenticationSettings): boolean =>
  SOURCE_LISTS.some((list) => authentication[list].length > 0)

const namesOf = (authentication: AuthenticationSettings): readonly string[] =>
  SOURCE_LISTS.flatMap((list) => authentication[list].map(({ name }) => name))

export const checkSources = ({ authentication }: Config): readonly Conflict[] => [
  ...checkNames(authentication),
  ...authentication.jwt.flatMap((row, index) => checkKeySource(row, rowPath('authentication.jwt', index))),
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

/** Every name in a `sources` list must refer to a configured source. */
export function checkOrders({ authentication, listener }: Config): readonly Conflict[] {
  const known = [BUILT_IN_USERS, ...namesOf(authentication)]
  const check = (path: string, order: readonly string[] = []): readonly Conflict[] =>
    order.every((name) => known.includes(name)) ? [] : [{ path, expected: `names of configured sources: ${known.join(', ')}` }]
  return [
    ...check('authentication.sources', authentication.sources),
    ...listener.flatMap(({ sources }, index) => check(`${rowPath('listener', index)}.sources`, sources)),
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
