// SPDX-License-Identifier: Apache-2.0
// What must hold between the keys of [security].
import { userNameOf } from '../../text/saslprep.ts'
import type { Conflict } from '../problem.ts'
import { type Config, rowPath } from '../schema.ts'
import { repetitionsOf } from './repetition.ts'

const USERS = 'security.users'
const ACL = 'security.acl'

export const checkSecurity = ({ security }: Config): readonly Conflict[] => [...checkUsers(security), ...checkRules(security)]

const checkUsers = ({ users }: Config['security']): readonly Conflict[] => [
  ...users.flatMap(({ password, passwordHash }, index) =>
    (password === undefined) === (passwordHash === undefined)
      ? [{ path: rowPath(USERS, index), expected: 'either password_hash or password' }]
      : [],
  ),
  ...repetitionsOf(users.map(({ userName }) => userNameOf(userName))).map(({ index, first }) => ({
    path: `${rowPath(USERS, index)}.user_name`,
    expected: `a name that ${rowPath(USERS, first)} does not have already`,
  })),
]

/** A condition that is never looked at is a misunderstanding, and with access rules those are dear. */
const checkRules = ({ acl }: Config['security']): readonly Conflict[] =>
  acl.flatMap(({ action, retain }, index) =>
    action === 'subscribe' && retain !== undefined
      ? [{ path: `${rowPath(ACL, index)}.retain`, expected: 'no such key beside action = "subscribe", which retain says nothing about' }]
      : [],
  )
