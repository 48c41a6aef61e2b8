// SPDX-License-Identifier: Apache-2.0
// Admin routes for logging in and for managing operators and API keys.

import { z } from 'zod'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { hasReference, REFERENCE_REFUSED } from '#base/secret/reference'
import { formatRfc3339 } from '#base/text/rfc3339'
import { type ApiRoute, type Caller, KEY_ROLES, ROLES, route, TIME, TIME_PARAM } from '#contract/http/route'
import type { Operator } from './operator.ts'
import type { OperatorAccess } from './operator-access.ts'

const PASSWORD = z
  .string()
  .min(8)
  .max(1024)
  .refine((password) => !hasReference(password), REFERENCE_REFUSED)
  .describe('At least 8 characters.')
const NAME = z.string().regex(/^[\w.@-]{1,128}$/, 'expected 1 to 128 letters, digits, ".", "_", "-" or "@"')
const ROLE = z.enum(ROLES).describe('viewer: read-only; operator: also manages clients and messages; admin: full access.')

const KEY_ROLE = z.enum(KEY_ROLES).describe('ingest: only sends messages to /ingest. The other roles are the same as for operators.')

const OPERATOR = z.object({ username: NAME, role: ROLE, createdAt: TIME }).meta({ id: 'Operator' })
const API_KEY = z
  .object({ name: NAME, role: KEY_ROLE, description: z.string(), createdAt: TIME, expiresAt: TIME.optional() })
  .meta({ id: 'ApiKey' })

export function operatorRoutes(access: OperatorAccess): readonly ApiRoute[] {
  return [...loginRoutes(access), ...operatorTableRoutes(access), ...apiKeyRoutes(access)]
}

const operatorResponse = (username: string, { role, createdMs }: Operator) => ({
  username,
  role,
  createdAt: formatRfc3339(createdMs),
})

function loginRoutes(access: OperatorAccess): readonly ApiRoute[] {
  const reply = z.object({ token: z.string().describe('Send it as `Authorization: Bearer …`.'), expiresAt: TIME, role: ROLE })
  return [
    route(
      {
        method: 'post',
        path: '/login',
        tag: 'Login',
        summary: 'Log in',
        role: 'anyone',
        body: z.object({ username: z.string().max(128), password: z.string().max(1024) }),
        bodyBytesMax: 16 * 1024,
        reply,
        failures: [ERROR_CODES.notAuthenticated, ERROR_CODES.quotaExceeded],
      },
      async ({ body: { username, password }, caller }) => {
        const login = await access.login(username, password, caller.address)
        if (login.kind === 'refused') throw new PlatformError(ERROR_CODES.notAuthenticated, 'unknown user name, or wrong password')
        if (login.kind === 'throttled')
          throw new PlatformError(ERROR_CODES.quotaExceeded, 'too many attempts to log in: wait a few seconds and try again')
        return { token: login.token, expiresAt: formatRfc3339(login.expiresMs), role: login.operator.role }
      },
    ),
    route(
      {
        method: 'get',
        path: '/me',
        tag: 'Login',
        summary: 'Show the current identity and role',
        worksWhileStarting: true,
        role: 'viewer',
        reply: z.object({ name: z.string(), role: KEY_ROLE, address: z.string() }),
      },
      async ({ caller: { name, role, address } }) => ({ name, role, address }),
    ),
    route(
      {
        method: 'put',
        path: '/me/password',
        tag: 'Login',
        summary: 'Change your own password',
        role: 'viewer',
        body: z.strictObject({ oldPassword: z.string().max(1024), newPassword: PASSWORD }),
        failures: [ERROR_CODES.quotaExceeded],
      },
      async ({ caller, body }) => changeOwnPassword(access, caller, body),
    ),
  ]
}

function operatorTableRoutes(access: OperatorAccess): readonly ApiRoute[] {
  const { operators } = access
  const params = z.object({ username: NAME })
  const common = { tag: 'Operators', role: 'admin', params } as const
  return [
    route(
      {
        method: 'get',
        path: '/operators',
        tag: 'Operators',
        summary: 'List operators',
        role: 'admin',
        reply: z.object({ data: z.array(OPERATOR) }),
      },
      async () => ({ data: [...operators.entries].sort().map(([name, operator]) => operatorResponse(name, operator)) }),
    ),
    route(
      {
        method: 'post',
        path: '/operators',
        tag: 'Operators',
        summary: 'Create an operator',
        role: 'admin',
        body: z.strictObject({ username: NAME, password: PASSWORD, role: ROLE }),
        reply: OPERATOR,
        failures: [ERROR_CODES.conflict],
      },
      async ({ body: { username, password, role } }) => {
        const operator = await access.prepare(role, password)
        if (!(await operators.add(username, operator)))
          throw new PlatformError(ERROR_CODES.conflict, `operator '${username}' already exists`)
        return operatorResponse(username, operator)
      },
    ),
    route(
      {
        ...common,
        method: 'put',
        path: '/operators/{username}',
        summary: 'Change the role or password of an operator',
        body: z.strictObject({ role: ROLE.optional(), password: PASSWORD.optional() }),
        reply: OPERATOR,
        failures: [ERROR_CODES.notFound, ERROR_CODES.conflict],
      },
      async ({ params: { username }, body: { role, password } }) => {
        const before = operatorOf(access, username)
        if (role !== undefined && role !== 'admin') requireOtherAdmin(access, username)
        const changed = password === undefined ? before : await access.prepare(before.role, password, before.createdMs)
        const after = { ...changed, role: role ?? before.role }
        await operators.put(username, after)
        return operatorResponse(username, after)
      },
    ),
    route(
      {
        ...common,
        method: 'delete',
        path: '/operators/{username}',
        summary: 'Delete an operator',
        failures: [ERROR_CODES.notFound, ERROR_CODES.conflict],
      },
      async ({ params: { username } }) => {
        operatorOf(access, username)
        requireOtherAdmin(access, username)
        await operators.remove(username)
      },
    ),
  ]
}

function apiKeyRoutes(access: OperatorAccess): readonly ApiRoute[] {
  const { apiKeys } = access
  const common = { tag: 'API keys', role: 'admin' } as const
  return [
    route(
      { ...common, method: 'get', path: '/api-keys', summary: 'List API keys', reply: z.object({ data: z.array(API_KEY) }) },
      async () => ({
        data: [...apiKeys.entries].sort().map(([name, { role, description, createdMs, expiresMs }]) => ({
          name,
          role,
          description,
          createdAt: formatRfc3339(createdMs),
          ...(expiresMs !== 0 && { expiresAt: formatRfc3339(expiresMs) }),
        })),
      }),
    ),
    route(
      {
        ...common,
        method: 'post',
        path: '/api-keys',
        summary: 'Create an API key',
        body: z.strictObject({
          name: NAME,
          role: KEY_ROLE,
          description: z.string().max(1024).default(''),
          expiresAt: TIME_PARAM.optional().describe('Omit for a key that never expires.'),
        }),
        reply: z.object({ name: NAME, secret: z.string().describe('Shown once.') }),
        failures: [ERROR_CODES.conflict],
      },
      async ({ body: { name, role, description, expiresAt } }) => {
        return { name, secret: await access.createKey(name, { role, description, expiresMs: expiresAt ?? 0 }) }
      },
    ),
    route(
      {
        ...common,
        method: 'delete',
        path: '/api-keys/{name}',
        summary: 'Delete an API key',
        params: z.object({ name: NAME }),
        failures: [ERROR_CODES.notFound],
      },
      async ({ params: { name } }) => {
        if (!(await apiKeys.remove(name))) throw new PlatformError(ERROR_CODES.notFound, `there is no API key '${name}'`)
      },
    ),
  ]
}

function operatorOf({ operators }: OperatorAccess, username: string): Operator {
  const operator = operators.entries.get(username)
  if (operator === undefined) throw new PlatformError(ERROR_CODES.notFound, `there is no operator '${username}'`)
  return operator
}

/** Protects the last admin, because only an admin can create another. */
function requireOtherAdmin({ operators }: OperatorAccess, username: string): void {
  const others = [...operators.entries].filter(([name, { role }]) => name !== username && role === 'admin')
  if (others.length === 0) throw new PlatformError(ERROR_CODES.conflict, `'${username}' is the only operator with the role admin`)
}

async function changeOwnPassword(
  access: OperatorAccess,
  { name, address, login: method }: Caller,
  { oldPassword, newPassword }: { readonly oldPassword: string; readonly newPassword: string },
): Promise<void> {
  if (method === 'sso') throw new PlatformError(ERROR_CODES.notPermitted, 'you are signed in with SSO: change your password at the issuer')
  const before = access.operators.entries.get(name)
  if (before === undefined) throw new PlatformError(ERROR_CODES.notPermitted, 'an API key has no password: create a new key instead')
  const login = await access.login(name, oldPassword, address)
  if (login.kind === 'refused') throw new PlatformError(ERROR_CODES.notPermitted, 'the old password is wrong')
  if (login.kind === 'throttled') throw new PlatformError(ERROR_CODES.quotaExceeded, 'too many attempts: wait a few seconds and try again')
  await access.operators.put(name, await access.prepare(before.role, newPassword, before.createdMs))
}
