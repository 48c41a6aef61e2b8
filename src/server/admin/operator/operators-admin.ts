// SPDX-License-Identifier: Apache-2.0
// Admin routes for logging in and for managing operators and API keys.

import * as z from 'zod'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { hasReference, REFERENCE_REFUSED } from '#base/secret/reference'
import { qualifiedName, splitQualifiedName } from '#base/tenant-name'
import { formatRfc3339 } from '#base/text/rfc3339'
import { widening } from '#contract/http/preview'
import {
  type ApiRoute,
  type AuditDetails,
  type Caller,
  EXPIRY_PARAM,
  hasRole,
  KEY_ROLES,
  plannedRoute,
  ROLES,
  route,
  TIME,
} from '#contract/http/route'
import { DEFAULT_TENANT_NAME } from '#contract/record/tenant'
import type { Fields } from '#contract/resource/resource'
import { TENANT_ROLES, tenantOfRequest } from '../tenant-selector.ts'
import type { ApiKey, Operator } from './operator.ts'
import type { OperatorAccess } from './operator-access.ts'
import type { Accounts } from './tenant-accounts.ts'

const PASSWORD = z
  .string()
  .min(8)
  .max(1024)
  .refine((password) => !hasReference(password), REFERENCE_REFUSED)
  .describe('At least 8 characters.')
const NAME = z.string().regex(/^[\w.@-]{1,128}$/, 'expected 1 to 128 letters, digits, ".", "_", "-" or "@"')
const ROLE = z.enum(ROLES).describe('viewer: read-only; operator: also manages clients and messages; admin: full access.')

const KEY_ROLE = z
  .enum(KEY_ROLES)
  .describe(
    'ingest: only sends messages to /ingest. registry: only reads and registers schemas at /registry. The other roles are the same as for operators.',
  )

const OPERATOR = z.object({ username: NAME, role: ROLE, createdAt: TIME }).meta({ id: 'Operator' })
const API_KEY = z
  .object({ name: NAME, role: KEY_ROLE, description: z.string(), createdAt: TIME, expiresAt: TIME.optional() })
  .meta({ id: 'ApiKey' })

const TENANT = z.string().optional().describe("The caller's tenant. Absent for an operator of the cluster.")
const IN_REALM = {
  role: 'admin',
  tenancy: 'aware',
  query: z.object({
    tenant: z.string().max(63).optional().describe("Whose accounts. Defaults to the caller's own tenant, or to the cluster."),
  }),
} as const

/** Audits a change with the previous row of the list at `path`. */
const rowOf = (path: string, key: string): AuditDetails => ({
  before: async (read, { params }) =>
    ((await read(path)) as { readonly data: readonly Fields[] }).data.find((row) => row[key] === params[key]),
})

/** The accounts of the cluster, or of one tenant. */
interface Realm {
  readonly tenant: string | undefined
  readonly operators: Accounts<Operator>
  readonly apiKeys: Accounts<ApiKey>
}

async function realmOf(
  access: OperatorAccess,
  { caller, query }: { readonly caller: Caller; readonly query: { readonly tenant?: string | undefined } },
): Promise<Realm> {
  if (caller.tenant === undefined && query.tenant === undefined)
    return { tenant: undefined, operators: access.operators, apiKeys: access.apiKeys }
  const name = tenantOfRequest(caller, query.tenant)
  // Whoever asks for this expects an operator who is confined, and must not get one of the cluster.
  if (name === DEFAULT_TENANT_NAME)
    throw new PlatformError(
      ERROR_CODES.invalid,
      "'default' has no operators or keys of its own: leave the tenant out for those of the cluster",
    )
  const { tenants, operators, apiKeys } = access.ofTenants
  if (tenants.named(name) === undefined) await tenants.upToDate()
  const tenant = tenants.named(name)
  if (tenant === undefined) throw new PlatformError(ERROR_CODES.notFound, `there is no tenant '${name}'`)
  return { tenant: name, operators: operators.of(tenant), apiKeys: apiKeys.of(tenant) }
}

export function operatorRoutes(access: OperatorAccess): readonly ApiRoute[] {
  return [...loginRoutes(access), logoutRoute(access), ...operatorTableRoutes(access), ...apiKeyRoutes(access)]
}

const operatorResponse = (username: string, { role, createdMs }: Operator) => ({
  username,
  role,
  createdAt: formatRfc3339(createdMs),
})

function loginRoutes(access: OperatorAccess): readonly ApiRoute[] {
  const reply = z.object({
    token: z.string().describe('Send it as `Authorization: Bearer …`.'),
    expiresAt: TIME,
    role: ROLE,
    tenant: TENANT,
  })
  return [
    route(
      {
        method: 'post',
        path: '/login',
        tag: 'Login',
        summary: 'Log in',
        role: 'anyone',
        body: z.object({
          username: z.string().max(192).describe('`TENANT+NAME` for an operator of a tenant.'),
          password: z.string().max(1024),
        }),
        bodyBytesMax: 16 * 1024,
        reply,
        failures: [ERROR_CODES.notAuthenticated, ERROR_CODES.quotaExceeded],
        risk: 'none',
      },
      async ({ body: { username, password }, caller }) => {
        const login = await access.login(username, password, caller.address)
        if (login.kind === 'refused') throw new PlatformError(ERROR_CODES.notAuthenticated, 'unknown user name, or wrong password')
        if (login.kind === 'throttled')
          throw new PlatformError(ERROR_CODES.quotaExceeded, 'too many attempts to log in: wait a few seconds and try again')
        return { token: login.token, expiresAt: formatRfc3339(login.expiresMs), role: login.operator.role, tenant: login.tenant }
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
        tenancy: 'aware',
        reply: z.object({ name: z.string(), role: KEY_ROLE, address: z.string(), tenant: TENANT, tenants: TENANT_ROLES }),
      },
      async ({ caller: { name, role, address, tenant, tenants } }) => ({ name, role, address, tenant, tenants }),
    ),
    route(
      {
        method: 'put',
        path: '/me/password',
        tag: 'Login',
        summary: 'Change your own password',
        role: 'viewer',
        tenancy: 'aware',
        body: z.strictObject({ oldPassword: z.string().max(1024), newPassword: PASSWORD }),
        failures: [ERROR_CODES.quotaExceeded],
        risk: 'none',
      },
      async ({ caller, body }) => changeOwnPassword(access, caller, body),
    ),
  ]
}

const logoutRoute = (access: OperatorAccess): ApiRoute =>
  route(
    {
      method: 'post',
      path: '/logout',
      tag: 'Login',
      summary: 'Log out: end the token of this request on every node',
      // Otherwise the token would be valid again when the tenant resumes.
      worksWhileSuspended: true,
      audit: 'repair',
      role: 'viewer',
      tenancy: 'aware',
      risk: 'none',
      failures: [ERROR_CODES.conflict, ERROR_CODES.quotaExceeded],
    },
    ({ caller }) => access.logout(caller),
  )

function operatorTableRoutes(access: OperatorAccess): readonly ApiRoute[] {
  return [
    route(
      {
        method: 'get',
        path: '/operators',
        tag: 'Operators',
        summary: 'List operators',
        ...IN_REALM,
        reply: z.object({ data: z.array(OPERATOR) }),
      },
      async (request) => {
        const { operators } = await realmOf(access, request)
        return { data: [...operators.entries].sort().map(([name, operator]) => operatorResponse(name, operator)) }
      },
    ),
    plannedRoute(
      {
        method: 'post',
        path: '/operators',
        tag: 'Operators',
        summary: 'Create an operator',
        ...IN_REALM,
        body: z.strictObject({ username: NAME, password: PASSWORD, role: ROLE }),
        reply: OPERATOR,
        failures: [ERROR_CODES.conflict],
        risk: 'access',
      },
      async ({ body: { username, password, role }, ...request }) => {
        const realm = await realmOf(access, request)
        if (realm.operators.entries.has(username)) throw nameTaken('operator', username)
        return {
          effects: async () => (role === 'admin' ? widening(`operator '${username}' gets full access to ${scopeOf(realm)}`) : []),
          commit: async () => {
            const operator = await access.prepare(role, password)
            if (!(await realm.operators.add(username, operator))) throw nameTaken('operator', username)
            return operatorResponse(username, operator)
          },
        }
      },
    ),
    ...oneOperatorRoutes(access),
  ]
}

function oneOperatorRoutes(access: OperatorAccess): readonly ApiRoute[] {
  const common = {
    ...IN_REALM,
    tag: 'Operators',
    params: z.object({ username: NAME }),
    auditDetails: rowOf('/operators', 'username'),
  } as const
  return [
    plannedRoute(
      {
        ...common,
        method: 'put',
        path: '/operators/{username}',
        summary: 'Change the role or password of an operator',
        body: z.strictObject({ role: ROLE.optional(), password: PASSWORD.optional() }),
        reply: OPERATOR,
        failures: [ERROR_CODES.notFound, ERROR_CODES.conflict],
        risk: 'access',
      },
      async ({ params: { username }, body, ...request }) => {
        const realm = await realmOf(access, request)
        const before = operatorOf(realm, username)
        if ((body.role ?? 'admin') !== 'admin') requireOtherAdmin(realm, username)
        const { role = before.role, password } = body
        return {
          effects: async () =>
            hasRole(before.role, role) ? [] : widening(`operator '${username}' is promoted from ${before.role} to ${role}`),
          commit: async () => {
            const after = password === undefined ? { ...before, role } : await access.prepare(role, password, before.createdMs)
            await realm.operators.put(username, after)
            return operatorResponse(username, after)
          },
        }
      },
    ),
    route(
      {
        ...common,
        method: 'delete',
        path: '/operators/{username}',
        summary: 'Delete an operator',
        failures: [ERROR_CODES.notFound, ERROR_CODES.conflict],
        risk: 'none',
      },
      async ({ params: { username }, ...request }) => {
        const realm = await realmOf(access, request)
        operatorOf(realm, username)
        requireOtherAdmin(realm, username)
        await realm.operators.remove(username)
      },
    ),
  ]
}

function apiKeyRoutes(access: OperatorAccess): readonly ApiRoute[] {
  const common = { ...IN_REALM, tag: 'API keys' } as const
  return [
    route(
      { ...common, method: 'get', path: '/api-keys', summary: 'List API keys', reply: z.object({ data: z.array(API_KEY) }) },
      async (request) => ({
        data: [...(await realmOf(access, request)).apiKeys.entries].sort().map(([name, { role, description, createdMs, expiresMs }]) => ({
          name,
          role,
          description,
          createdAt: formatRfc3339(createdMs),
          ...(expiresMs !== 0 && { expiresAt: formatRfc3339(expiresMs) }),
        })),
      }),
    ),
    plannedRoute(
      {
        ...common,
        method: 'post',
        path: '/api-keys',
        summary: 'Create an API key',
        body: z.strictObject({
          name: NAME,
          role: KEY_ROLE,
          description: z.string().max(1024).default(''),
          expiresAt: EXPIRY_PARAM.optional().describe('Omit for a key that never expires.'),
        }),
        reply: z.object({
          name: z.string().describe('Send it with the secret. `TENANT+NAME` for a key of a tenant.'),
          secret: z.string().describe('Shown once.'),
        }),
        failures: [ERROR_CODES.conflict],
        risk: 'access',
      },
      async ({ body: { name, role, description, expiresAt }, ...request }) => {
        const realm = await realmOf(access, request)
        const { tenant, apiKeys } = realm
        if (apiKeys.entries.has(name)) throw nameTaken('API key', name)
        return {
          effects: async () => (role === 'admin' ? widening(`API key '${name}' gets full access to ${scopeOf(realm)}`) : []),
          commit: async () => ({
            name: tenant === undefined ? name : qualifiedName(tenant, name),
            secret: await access.createKey(apiKeys, name, { role, description, expiresMs: expiresAt?.(access.now()) ?? 0 }),
          }),
        }
      },
    ),
    route(
      {
        ...common,
        method: 'delete',
        path: '/api-keys/{name}',
        summary: 'Delete an API key',
        params: z.object({ name: NAME }),
        auditDetails: rowOf('/api-keys', 'name'),
        failures: [ERROR_CODES.notFound],
        risk: 'none',
      },
      async ({ params: { name }, ...request }) => {
        const { apiKeys } = await realmOf(access, request)
        if (!(await apiKeys.remove(name))) throw new PlatformError(ERROR_CODES.notFound, `there is no API key '${name}'`)
      },
    ),
  ]
}

const scopeOf = ({ tenant }: Realm): string => (tenant === undefined ? 'the cluster and all its tenants' : `tenant '${tenant}'`)

const nameTaken = (kind: string, name: string): PlatformError => new PlatformError(ERROR_CODES.conflict, `${kind} '${name}' already exists`)

function operatorOf({ operators }: Realm, username: string): Operator {
  const operator = operators.entries.get(username)
  if (operator === undefined) throw new PlatformError(ERROR_CODES.notFound, `there is no operator '${username}'`)
  return operator
}

/** Protects the cluster's last admin, because only an admin can create another. That one can also create a tenant's. */
function requireOtherAdmin({ tenant, operators }: Realm, username: string): void {
  if (tenant !== undefined) return
  const others = [...operators.entries].filter(([name, { role }]) => name !== username && role === 'admin')
  if (others.length === 0) throw new PlatformError(ERROR_CODES.conflict, `'${username}' is the only operator with the role admin`)
}

async function changeOwnPassword(
  access: OperatorAccess,
  caller: Caller,
  { oldPassword, newPassword }: { readonly oldPassword: string; readonly newPassword: string },
): Promise<void> {
  const { name, address, login: method } = caller
  if (method === 'sso') throw new PlatformError(ERROR_CODES.notPermitted, 'you are signed in with SSO: change your password at the issuer')
  const before = access.findOperator(name)?.entry
  const { operators } = await realmOf(access, { caller, query: {} })
  if (before === undefined) throw new PlatformError(ERROR_CODES.notPermitted, 'an API key has no password: create a new key instead')
  const login = await access.login(name, oldPassword, address)
  if (login.kind === 'refused') throw new PlatformError(ERROR_CODES.notPermitted, 'the old password is wrong')
  if (login.kind === 'throttled') throw new PlatformError(ERROR_CODES.quotaExceeded, 'too many attempts: wait a few seconds and try again')
  await operators.put(splitQualifiedName(name)?.name ?? name, await access.prepare(before.role, newPassword, before.createdMs))
}
