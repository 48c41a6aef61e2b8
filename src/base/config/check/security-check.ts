// SPDX-License-Identifier: Apache-2.0
// Validates users and ACL rules.
import { userNameOf } from '../../text/saslprep.ts'
import type { Conflict } from '../config-error.ts'
import { type ListenerRow, listenerRowsOf } from '../listener.ts'
import { type Config, rowPath } from '../schema.ts'
import { findDuplicates } from './duplicates.ts'

const USERS = 'security.users'
const ACL = 'security.acl'

export const checkSecurity = (config: Config): readonly Conflict[] => [
  ...checkUsers(config.security),
  ...checkRules(config.security),
  ...checkListenerNames(USERS, config.security.users, listenerRowsOf(config)),
  ...checkListenerNames(ACL, config.security.acl, listenerRowsOf(config)),
]

/** The first `overridingCount` rules have a purpose without any denial: they extend RabbitMQ permissions. */
export const hasOnlyAllowRules = (acl: readonly { readonly permission: string }[], overridingCount = 0): boolean =>
  acl.length > overridingCount && acl.every(({ permission }) => permission === 'allow')

/** Allow rules alone restrict nobody, which is rarely what their author means. `isSet`: the configuration sets security.acl_default. */
export const checkAclDefault = ({ security }: Config, isSet: boolean): readonly Conflict[] =>
  isSet || !hasOnlyAllowRules(security.acl)
    ? []
    : [
        {
          path: 'security.acl_default',
          expected: `"deny", which refuses what no rule allows, or "allow", which restricts nobody, because [[${ACL}]] has only allow rules`,
        },
      ]

export function checkDefaultUser({ defaultUser, defaultPassword, security }: Config): readonly Conflict[] {
  if (defaultUser === '')
    return defaultPassword === '' ? [] : [{ path: 'default_user', expected: 'a name, because default_password is set' }]
  if (defaultPassword === '') return [{ path: 'default_password', expected: 'a password, because default_user is set' }]
  const isTaken = security.users.some(({ userName, password }) => userName === defaultUser && password !== defaultPassword)
  return isTaken ? [{ path: 'default_user', expected: `a name that [[${USERS}]] does not have already` }] : []
}

/** A misspelled name would turn a deny rule off. */
const checkListenerNames = (
  path: string,
  rows: readonly { readonly listeners?: readonly string[] }[],
  known: readonly ListenerRow[],
): readonly Conflict[] =>
  rows.flatMap(({ listeners }, index) => {
    const unknown = listeners?.find((name) => !known.some((listener) => listener.name === name))
    return unknown === undefined
      ? []
      : [
          {
            path: `${rowPath(path, index)}.listeners`,
            expected: `names of [[listener]] or [[kafka.listener]] tables, but none is named "${unknown}"`,
          },
        ]
  })

const checkUsers = ({ users }: Config['security']): readonly Conflict[] => [
  ...users.flatMap(({ password, passwordHash }, index) =>
    (password === undefined) === (passwordHash === undefined)
      ? [{ path: rowPath(USERS, index), expected: 'either password_hash or password' }]
      : [],
  ),
  ...findDuplicates(users.map(({ userName }) => userNameOf(userName))).map(({ index, first }) => ({
    path: `${rowPath(USERS, index)}.user_name`,
    expected: `a name that ${rowPath(USERS, first)} does not have already`,
  })),
]

/** Rejects a condition that would be ignored, because the rule would match more than its author expects. */
const checkRules = ({ acl }: Config['security']): readonly Conflict[] =>
  acl.flatMap(({ action, retain, topics, exactFilters }, index) => {
    const conflict = (key: string, expected: string): Conflict => ({ path: `${rowPath(ACL, index)}.${key}`, expected })
    if (action === 'subscribe' && retain !== undefined)
      return conflict('retain', 'no value with action = "subscribe": retain applies only to publishes')
    if (exactFilters !== undefined && (action !== 'subscribe' || topics !== undefined))
      return conflict('exact_filters', 'a rule with action = "subscribe" and without topics')
    return []
  })
