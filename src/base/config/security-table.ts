// SPDX-License-Identifier: Apache-2.0
// Validates users and ACL rules from the admin API with the same rules as the configuration file.

import { checkSecurity } from './check/security-check.ts'
import type { ConfigError, Source } from './config-error.ts'
import { readTables } from './read-tables.ts'
import { type Config, SCHEMA } from './schema.ts'

export type UserRow = Config['security']['users'][number]
export type RuleRow = Config['security']['acl'][number]

export type SecurityRowResult<Row> =
  | { readonly kind: 'read'; readonly row: Row }
  | { readonly kind: 'refused'; readonly problems: readonly KeyError[] }

export interface KeyError {
  /** The camelCase property name, such as 'clientIds'. */
  readonly key: string
  /** 'expected …' */
  readonly text: string
}

const { users: USERS, acl: ACL } = SCHEMA.entries.security.entries
const NOBODY = { users: [], acl: [] }

/** `table`: keys and values of [[security.users]]. */
export const readUser = (table: Readonly<Record<string, unknown>>): SecurityRowResult<UserRow> =>
  read('security.users', USERS, 'users', table)

/** `table`: keys and values of [[security.acl]]. */
export const readRule = (table: Readonly<Record<string, unknown>>): SecurityRowResult<RuleRow> => read('security.acl', ACL, 'acl', table)

function read<Row>(
  path: string,
  schema: typeof USERS | typeof ACL,
  list: 'users' | 'acl',
  table: Readonly<Record<string, unknown>>,
): SecurityRowResult<Row> {
  const source: Source = { kind: 'stored', name: list === 'users' ? 'user' : 'rule' }
  const { rows, problems } = readTables(path, schema, [table], () => source)
  const found: ConfigError[] = [...problems]
  if (found.length === 0) {
    const conflicts = checkSecurity({ security: { ...NOBODY, [list]: rows }, listener: [], kafka: { listener: [] } } as unknown as Config)
    found.push(...conflicts.map((conflict) => ({ ...conflict, value: undefined, nearest: undefined, source })))
  }
  return found.length === 0 ? { kind: 'read', row: rows[0] as Row } : { kind: 'refused', problems: found.map(keyError) }
}

/** Strips the list prefix, which is meaningless for a single table. */
const keyError = ({ path, expected }: ConfigError): KeyError => ({
  key: path.replace(/^security\.\w+\[0\]\.?/, '').replaceAll(/_(\w)/g, (_, letter: string) => letter.toUpperCase()),
  text: expected === undefined ? 'there is no such key' : `expected ${expected}`,
})
