// SPDX-License-Identifier: Apache-2.0
// HTTP layer of the schema registry at /registry: authentication, authorization, body limits and Confluent-compatible responses.

import { type Context, Hono } from 'hono'
import { LoopShare } from '#base/async/loop-share'
import type { RegistryAccessLevel } from '#base/config/section/admin-schema'
import { isPlatformError, messageOf } from '#base/error'
import { ERROR_CODES, type ErrorCode } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import { percentDecoded } from '#base/text/percent-decoded'
import { type AuditInput, type AuditRecorder, actorOf, OUTCOME, withAuditEntry } from '#contract/client/audit'
import { BODY_BYTES_MAX, readJson } from '#contract/http/json-body'
import {
  type RegistryAction,
  type RegistryRefusal,
  type RegistryRequest,
  type RegistryResponse,
  type RegistryRoute,
  refusal,
} from '#contract/http/registry-route'
import { RequestBodies } from '#contract/http/request-bodies'
import { type Caller, type CredentialUse, hasRole, type Role, routeName } from '#contract/http/route'
import { DEFAULT_TENANT_NAME } from '#contract/record/tenant'

import { tenantOfRequest } from './tenant-selector.ts'

const PATH = '/registry'
const CLIENT_ERRORS: ReadonlySet<ErrorCode> = new Set([
  ERROR_CODES.invalid,
  ERROR_CODES.tooLarge,
  ERROR_CODES.notAuthenticated,
  ERROR_CODES.notPermitted,
])
const HEADERS = {
  'content-type': 'application/vnd.schemaregistry.v1+json',
  'cache-control': 'no-store',
  'x-content-type-options': 'nosniff',
}

/** An API key with the role 'registry' may read and register too. */
const ROLE_OF: Readonly<Record<RegistryAction, Role>> = { read: 'viewer', register: 'admin', administer: 'admin' }
const OPEN_ACTIONS: Readonly<Record<RegistryAccessLevel, readonly RegistryAction[]>> = {
  none: [],
  read: ['read'],
  register: ['read', 'register'],
}

export interface RegistryOptions {
  readonly clock: Clock
  readonly logger: Logger
  readonly audit: AuditRecorder
  /** The actions allowed without credentials, in `default` only. */
  readonly open: RegistryAccessLevel
  /** Authenticates an Authorization header; undefined if the credentials are invalid. */
  readonly identify: (authorization: string, address: string, use: CredentialUse) => Promise<Caller | undefined>
  readonly addressOf: (context: Context) => string
  /** A tenant's instance of the route. */
  readonly ofTenant: (tenant: string, route: RegistryRoute) => Promise<RegistryRoute>
}

type BodyReader = (request: Request) => Promise<unknown>

export function createRegistryApp(routes: readonly RegistryRoute[], options: RegistryOptions): Hono {
  const app = new Hono()
  const bodies = new RequestBodies()
  const share = new LoopShare(options.clock)
  const readBody: BodyReader = (request) => bodies.use(request, BODY_BYTES_MAX, (bytes) => readJson(bytes, share))
  for (const route of routes) {
    // Clients differ in whether they end a path with a slash.
    const paths = route.path === '/' ? [PATH, `${PATH}/`] : [PATH + route.path, `${PATH}${route.path}/`]
    app.on(route.method.toUpperCase(), paths, async (context) => responseOf(await handle(route, context, readBody, options)))
  }
  for (const path of new Set(routes.map(({ path }) => path)))
    app.all(PATH + path, ({ req }) => responseOf(refusal(405, `${req.path} does not allow ${req.method}`)))
  app.all(`${PATH}/*`, ({ req }) => responseOf(refusal(404, `there is no ${req.method} ${req.path}`)))
  return app
}

async function handle(route: RegistryRoute, context: Context, readBody: BodyReader, options: RegistryOptions): Promise<RegistryResponse> {
  const { req } = context
  const { method, path } = req
  const address = options.addressOf(context)
  try {
    const authorization = req.header('authorization')
    const caller = authorization === undefined ? undefined : await options.identify(authorization, address, { tenant: req.query('tenant') })
    const tenant = caller?.tenant ?? req.query('tenant') ?? DEFAULT_TENANT_NAME
    const entry = auditEntry(
      route,
      path,
      caller === undefined ? { name: '', role: 'viewer', address, login: 'none' } : { ...caller, tenant },
    )
    if (authorization !== undefined && caller === undefined) {
      options.audit.record(entry, ERROR_CODES.notAuthenticated.name)
      return refusal(401, 'Unauthorized: the name or the secret is wrong')
    }
    const refused = refusalOf(route, context, caller, tenant === DEFAULT_TENANT_NAME ? options.open : 'none')
    if (refused !== undefined && caller === undefined) return refused
    if (refused !== undefined) options.audit.record(entry, ERROR_CODES.notPermitted.name)
    const answer = refused ?? (await answerInTenant(route, context, caller ?? {}, readBody, entry, options))
    if (route.action !== 'read') {
      const outcome = answer.kind === 'refused' ? String(answer.errorCode) : 'done'
      options.logger.scope('audit').log('info', 'request', { operator: caller?.name ?? '', address, method, path, outcome })
    }
    return answer
  } catch (thrown) {
    if (isPlatformError(thrown) && CLIENT_ERRORS.has(thrown.code)) return refusal(thrown.code.http, thrown.message)
    // Confluent's "Error in the backend data store", which clients retry.
    if (isPlatformError(thrown)) return refusal(50001, thrown.message)
    options.logger.scope('admin').log('error', 'a request failed', { method, path, error: messageOf(thrown) })
    return refusal(500, 'Internal Server Error')
  }
}

const auditEntry = ({ method, path }: RegistryRoute, target: string, caller: Caller): AuditInput => ({
  ...actorOf(caller),
  api: 'registry',
  action: routeName({ method, path: path.replaceAll(/:(\w+)/g, '{$1}') }),
  target: percentDecoded(target.slice(PATH.length)),
})

async function answerInTenant(
  route: RegistryRoute,
  { req }: Context,
  caller: Partial<Caller>,
  readBody: BodyReader,
  entry: AuditInput,
  options: RegistryOptions,
): Promise<RegistryResponse> {
  let own = route
  let isRestricted = caller.role === 'registry'
  try {
    const tenant = tenantOfRequest(caller, req.query('tenant'))
    if (tenant !== DEFAULT_TENANT_NAME) own = await options.ofTenant(tenant, route)
    else if (options.open === 'register') isRestricted = false
  } catch (error) {
    if (!isPlatformError(error) || error.retry !== 'never') throw error
    return refusal(error.code.http, error.message)
  }
  return await answerOf(own, { params: req.param(), query: req.query(), body: await readBody(req.raw), isRestricted }, entry, options)
}

function answerOf(
  route: RegistryRoute,
  request: RegistryRequest,
  entry: AuditInput,
  { audit }: RegistryOptions,
): Promise<RegistryResponse> {
  if (route.action === 'read' || route.path.startsWith('/compatibility/')) return route.handle(request)
  const { query, body } = request
  const input = { ...entry, ...(Object.keys(query).length > 0 && { parameters: query }), after: body, isRepair: route.method === 'delete' }
  const outcomeOf = (answer: RegistryResponse): string => (answer.kind === 'refused' ? String(answer.errorCode) : OUTCOME.done)
  return withAuditEntry(audit, input, () => route.handle(request), outcomeOf)
}

function refusalOf(
  { action }: RegistryRoute,
  { req }: Context,
  caller: Caller | undefined,
  open: RegistryAccessLevel,
): RegistryRefusal | undefined {
  // CSRF protection: any page can make a browser submit a form with its cached Basic credentials.
  if (action !== 'read' && req.header('origin') !== undefined) return refusal(40301, 'browsers must change schemas through /api/v1')
  if (OPEN_ACTIONS[open].includes(action)) return undefined
  if (caller === undefined)
    return refusal(401, 'Unauthorized: send an API key or an operator by HTTP Basic, or set admin.registry_open at the server')
  if (caller.role === 'registry' && action !== 'administer') {
    const isForeign = caller.tenant === undefined && (req.query('tenant') ?? DEFAULT_TENANT_NAME) !== DEFAULT_TENANT_NAME
    return isForeign ? refusal(40301, `${caller.name} belongs to the tenant '${DEFAULT_TENANT_NAME}'`) : undefined
  }
  const role = ROLE_OF[action]
  const needed = action === 'register' ? `${role} or an API key with the role registry` : role
  return hasRole(caller.role, role)
    ? undefined
    : refusal(40301, `this requires the role ${needed}, and ${caller.name} has the role ${caller.role}`)
}

function responseOf(answer: RegistryResponse): Response {
  if (answer.kind !== 'refused')
    return new Response(answer.kind === 'text' ? answer.text : JSON.stringify(answer.value), { headers: HEADERS })
  const { errorCode, message } = answer
  const status = errorCode < 1000 ? errorCode : Math.floor(errorCode / 100)
  const headers = { ...HEADERS, ...(status === 401 && { 'www-authenticate': 'Basic realm="registry"' }) }
  return new Response(JSON.stringify({ error_code: errorCode, message }), { status, headers })
}
