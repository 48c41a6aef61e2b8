// SPDX-License-Identifier: Apache-2.0
// The sources of [authentication]: their order, and what must hold between their keys.

import { repetitionsOf } from './check/repetition.ts'
import type { Conflict } from './problem.ts'
import { type Config, rowPath } from './schema.ts'
import { BUILT_IN_USERS } from './section/authentication-schema.ts'

export type AuthenticationSettings = Config['authentication']

/** The lists of outside sources, in the order in which they are asked unless another one is given. */
export const SOURCE_LISTS = ['jwt', 'http', 'sql', 'redis', 'ldap'] as const

/** Names of the sources to ask, in order. `own`: of a listener. */
export const orderOf = (authentication: AuthenticationSettings, own?: readonly string[]): readonly string[] =>
  own ?? (authentication.sources.length > 0 ? authentication.sources : [BUILT_IN_USERS, ...namesOf(authentication)])

/** Whether others than the built-in users are asked, somewhere. */
export const hasOutsideSources = (authentication: AuthenticationSettings): boolean =>
  SOURCE_LISTS.some((list) => authentication[list].length > 0)

const namesOf = (authentication: AuthenticationSettings): readonly string[] =>
  SOURCE_LISTS.flatMap((list) => authentication[list].map(({ name }) => name))

/** Inside the lists of sources. */
export const checkSources = ({ authentication }: Config): readonly Conflict[] => [
  ...checkNames(authentication),
  ...authentication.jwt.flatMap(({ secret, publicKey, jwksUrl }, index) =>
    [secret, publicKey, jwksUrl].filter((key) => key !== undefined).length === 1
      ? []
      : [{ path: rowPath('authentication.jwt', index), expected: 'one of secret, public_key and jwks_url' }],
  ),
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

/** Orders name sources that there are. */
export function checkOrders({ authentication, listener }: Config): readonly Conflict[] {
  const known = [BUILT_IN_USERS, ...namesOf(authentication)]
  const check = (path: string, order: readonly string[] = []): readonly Conflict[] =>
    order.every((name) => known.includes(name)) ? [] : [{ path, expected: `names of sources that there are: ${known.join(', ')}` }]
  return [
    ...check('authentication.sources', authentication.sources),
    ...listener.flatMap(({ sources }, index) => check(`${rowPath('listener', index)}.sources`, sources)),
  ]
}

function checkNames(authentication: AuthenticationSettings): readonly Conflict[] {
  const places = SOURCE_LISTS.flatMap((list) =>
    authentication[list].map(({ name }, index) => ({ name, path: `${rowPath(`authentication.${list}`, index)}.name` })),
  )
  return repetitionsOf([BUILT_IN_USERS, ...places.map(({ name }) => name)]).map(({ index }) => ({
    path: places[index - 1]?.path ?? 'authentication',
    expected: `a name that no other source has; "${BUILT_IN_USERS}" are those of [[security.users]]`,
  }))
}
