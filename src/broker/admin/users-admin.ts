// SPDX-License-Identifier: Apache-2.0
// Admin routes for users and ACL rules. Changes apply to connected clients within a second.

import { z } from 'zod'
import type { UserRow } from '#base/config/security-table'
import { readRule } from '#base/config/security-table'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { formatStoredPassword, HASH_EXPECTED, hashWithScrypt, parseStoredPassword, SALT_BYTES } from '#base/password'
import type { Ports } from '#base/port/ports'
import { hasReference, REFERENCE_REFUSED } from '#base/secret/reference'
import { userNameOf } from '#base/text/saslprep'
import { type ApiRoute, firstOf, LIMIT_QUERY, listOf, RequestProblem, route } from '#contract/http/route'
import type { ManagedSecurity, StoredRule, StoredTable } from '../security/managed-security.ts'

/** Users and ACL rules from the configuration file, which are read-only here. */
export interface FileSecurity {
  readonly users: readonly UserRow[]
  readonly acl: readonly object[]
}

const SOURCE = z.enum(['cluster', 'file']).describe('"file": of the configuration file, and only changed there.')
const NAME = z.string().min(1).max(1024)
const USER = z.object({ username: z.string(), superuser: z.boolean(), source: SOURCE }).meta({ id: 'User' })

const RULE_BODY = z.strictObject({
  order: z.number().int().default(0).describe('Rules are evaluated in ascending order, then by name; the first that matches decides.'),
  permission: z.enum(['allow', 'deny']),
  action: z.enum(['publish', 'subscribe', 'all']),
  topics: z.array(z.string()).min(1).optional().describe('Topic filters; %u is the user name, %c the client id. All topics when left out.'),
  users: z.array(NAME).min(1).optional(),
  clientIds: z.array(NAME).min(1).optional(),
  ip: z.array(z.string()).min(1).optional().describe('Addresses, or networks in CIDR notation.'),
  qos: z.array(z.number().int().min(0).max(2)).min(1).optional(),
  retain: z.boolean().optional(),
})
const RULE_EXAMPLE = { order: 1, permission: 'allow', action: 'all', users: ['meter-7'], topics: ['meters/%u/#'] }
const RULE = z
  .object({
    name: z.string().optional(),
    source: SOURCE,
    ...RULE_BODY.partial().shape,
    anonymous: z.boolean().optional().describe('Only in rules of the configuration file.'),
    listeners: z.array(z.string()).optional().describe('Only in rules of the configuration file.'),
    userRegex: z.string().optional().describe('Only in rules of the configuration file.'),
    clientIdRegex: z.string().optional().describe('Only in rules of the configuration file.'),
    exactFilters: z.array(z.string()).optional().describe('Only in rules of the configuration file.'),
    multiLevelPlaceholders: z.boolean().optional().describe('Only in rules of the configuration file.'),
  })
  .meta({ id: 'Rule' })

type PasswordPorts = Pick<Ports, 'hashing' | 'random'>

/** `connected` counts the anonymous clients. */
export function userRoutes(
  managed: ManagedSecurity,
  file: () => FileSecurity,
  ports: PasswordPorts,
  anonymousCount: () => Promise<number>,
): readonly ApiRoute[] {
  const common = { tag: 'Users', role: 'admin' } as const
  return [
    route(
      {
        ...common,
        method: 'get',
        path: '/users',
        summary: 'List users of MQTT',
        role: 'viewer',
        query: z.object({ ...LIMIT_QUERY, username: z.string().optional().describe('Part of the user name.') }),
        reply: listOf(USER),
      },
      async ({ query: { limit, username = '' } }) => {
        const fits = ({ userName }: UserRow): boolean => userName.includes(username)
        const own = [...managed.users.entries.values()].filter(fits).map((user) => ({ user, source: 'cluster' as const }))
        const others = file()
          .users.filter(fits)
          .map((user) => ({ user, source: 'file' as const }))
        return firstOf([...own, ...others], limit, ({ user, source }) => shownUser(user, source))
      },
    ),
    route(
      {
        ...common,
        method: 'post',
        path: '/users',
        summary: 'Create a user',
        body: z
          .strictObject({
            username: NAME,
            password: z.string().min(1).max(1024).optional(),
            passwordHash: z.string().optional().describe('In place of the password, as `robustmq --hash-password` writes it.'),
            superuser: z.boolean().default(false).describe('A superuser bypasses the ACL.'),
            allowAnonymous: z.boolean().optional().describe('Required with the first user: whether anonymous clients may still connect.'),
          })
          .meta({ examples: [{ username: 'meter-7', password: 'correct horse', allowAnonymous: true }] }),
        reply: USER,
        failures: [ERROR_CODES.conflict],
      },
      async ({ body: { username, password, passwordHash, superuser, allowAnonymous } }) => {
        const userName = userNameOf(username)
        requireNew(file(), userName)
        if (allowAnonymous !== undefined) await managed.setAllowAnonymous(allowAnonymous)
        else if (managed.users.entries.size === 0 && file().users.length === 0) throw firstUser(await anonymousCount())
        const user = { userName, passwordHash: await hashOf(ports, password, passwordHash), superuser }
        if (!(await managed.users.add(userName, user)))
          throw new PlatformError(ERROR_CODES.conflict, `there is a user '${userName}' already`)
        await managed.applyNow()
        return shownUser(user, 'cluster')
      },
    ),
    ...changeRoutes(managed, ports),
  ]
}

function changeRoutes(managed: ManagedSecurity, ports: PasswordPorts): readonly ApiRoute[] {
  const common = { tag: 'Users', role: 'admin', params: z.object({ username: NAME }), failures: [ERROR_CODES.notFound] } as const
  return [
    route(
      {
        ...common,
        method: 'put',
        path: '/users/{username}',
        summary: 'Change the password or role of a user',
        body: z
          .strictObject({
            password: z.string().min(1).max(1024).optional(),
            passwordHash: z.string().optional(),
            superuser: z.boolean().optional(),
          })
          .meta({ examples: [{ password: 'correct horse' }] }),
        reply: USER,
      },
      async ({ params: { username }, body: { password, passwordHash, superuser } }) => {
        const before = managed.users.entries.get(userNameOf(username))
        if (before === undefined) throw noUser(username)
        const isNewPassword = password !== undefined || passwordHash !== undefined
        const user = {
          ...before,
          ...(isNewPassword && { passwordHash: await hashOf(ports, password, passwordHash), secondHash: undefined }),
          ...(superuser !== undefined && { superuser }),
        }
        await managed.users.put(before.userName, user)
        await managed.applyNow()
        return shownUser(user, 'cluster')
      },
    ),
    route(
      {
        ...common,
        method: 'delete',
        path: '/users/{username}',
        summary: 'Delete a user; its clients are disconnected',
      },
      async ({ params: { username } }) => {
        if (!(await managed.users.remove(userNameOf(username)))) throw noUser(username)
        await managed.applyNow()
      },
    ),
  ]
}

export function ruleRoutes(managed: ManagedSecurity, file: () => FileSecurity): readonly ApiRoute[] {
  const common = { tag: 'Rules', role: 'admin', params: z.object({ name: z.string().regex(/^[\w.-]{1,128}$/) }) } as const
  return [
    route(
      {
        method: 'get',
        path: '/rules',
        tag: 'Rules',
        summary: 'List ACL rules in evaluation order',
        role: 'viewer',
        query: z.object(LIMIT_QUERY),
        reply: listOf(RULE),
      },
      async ({ query: { limit } }) => {
        const own = [...managed.rules.entries]
          .sort(([nameA, a], [nameB, b]) => a.order - b.order || (nameA < nameB ? -1 : 1))
          .map(([name, rule]) => ({ name, source: 'cluster' as const, order: rule.order, ...rule.table }))
        const others = file().acl.map((rule) => ({ source: 'file' as const, ...rule }))
        return firstOf([...own, ...others], limit, (rule) => rule)
      },
    ),
    route(
      {
        ...common,
        method: 'put',
        path: '/rules/{name}',
        summary: 'Set or change an ACL rule',
        body: RULE_BODY.meta({ examples: [RULE_EXAMPLE] }),
      },
      async ({ params: { name }, body: { order, ...table } }) => {
        const rule: StoredRule = { order, table: table as StoredTable }
        const reading = readRule(rule.table)
        if (reading.kind === 'refused')
          throw new RequestProblem(reading.problems.map(({ key, text }) => ({ field: key === '' ? 'body' : `body.${key}`, message: text })))
        await managed.rules.put(name, rule)
        await managed.applyNow()
      },
    ),
    route(
      { ...common, method: 'delete', path: '/rules/{name}', summary: 'Delete an ACL rule', failures: [ERROR_CODES.notFound] },
      async ({ params: { name } }) => {
        if (!(await managed.rules.remove(name)))
          throw new PlatformError(ERROR_CODES.notFound, `there is no rule '${name}' that can be deleted here`)
        await managed.applyNow()
      },
    ),
  ]
}

const shownUser = ({ userName, superuser = false }: UserRow, source: 'cluster' | 'file') => ({ username: userName, superuser, source })

const noUser = (username: string): PlatformError =>
  new PlatformError(
    ERROR_CODES.notFound,
    `there is no user '${username}' that can be changed here; those of the configuration file are changed there`,
  )

function requireNew({ users }: FileSecurity, userName: string): void {
  if (users.some((user) => userNameOf(user.userName) === userName))
    throw new PlatformError(ERROR_CODES.conflict, `the configuration file has a user '${userName}'`)
}

/** Creating the first user would lock out anonymous clients, so the operator must decide explicitly. */
const firstUser = (anonymousCount: number): PlatformError =>
  new PlatformError(
    ERROR_CODES.conflict,
    `this is the first user. From now on user names and passwords are checked. Say what becomes of clients without a user name, of which ${anonymousCount} are connected: ` +
      'send the request again with "allowAnonymous": true to let them in as before, or false to refuse them and disconnect those that are connected',
  )

async function hashOf({ hashing, random }: PasswordPorts, password: string | undefined, hash: string | undefined): Promise<string> {
  if ((password === undefined) === (hash === undefined))
    throw new RequestProblem([{ field: 'body.password', message: 'expected either password or passwordHash' }])
  if (hasReference(password ?? '')) throw new RequestProblem([{ field: 'body.password', message: REFERENCE_REFUSED }])
  if (password !== undefined) return formatStoredPassword(await hashWithScrypt(hashing, Buffer.from(password), random.bytes(SALT_BYTES)))
  if (hash === undefined || parseStoredPassword(hash) === undefined)
    throw new RequestProblem([{ field: 'body.passwordHash', message: `expected ${HASH_EXPECTED}` }])
  return hash
}
