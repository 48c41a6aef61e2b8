// SPDX-License-Identifier: Apache-2.0
// The request pipeline shared by all admin API routes: authentication, authorization, body limits, the route's handler, the response
// or problem document, and an audit log entry for every change.

import { type Context, Hono } from 'hono'
import { LoopShare } from '#base/async/loop-share'
import { isPlatformError, messageOf, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { AuditRecorder } from '#contract/client/audit'
import { BODY_BYTES_MAX, readJson, writeJson } from '#contract/http/json-body'
import { RequestBodies } from '#contract/http/request-bodies'
import { type ApiRoute, type Caller, type Condition, type CredentialUse, type FileReply, hasRole, isDryRun } from '#contract/http/route'
import { requestEntry } from '../audit/audited-routes.ts'
import { apiDocument } from './api-document.ts'
import { eventStream } from './event-stream.ts'
import { fileResponse } from './file-response.ts'
import { type Problem, problemOf, problemResponse, thrownProblem } from './problem.ts'

export const API_PATH = '/api/v1'
const HEADERS: readonly (readonly [string, string])[] = [
  ['cache-control', 'no-store'],
  ['content-security-policy', "default-src 'none'; frame-ancestors 'none'"],
  ['x-content-type-options', 'nosniff'],
  ['referrer-policy', 'no-referrer'],
]

export interface ApiOptions {
  readonly clock: Clock
  readonly logger: Logger
  /** Records refusals. The routes record what they do (`withAudit`). */
  readonly audit: AuditRecorder
  /** Authenticates an Authorization header; undefined if the credentials are invalid. */
  readonly identify: (authorization: string, address: string, use?: CredentialUse) => Promise<Caller | undefined>
  /** Reports changes of operators and API keys until the returned function is called. */
  readonly watchCallers: (changed: () => void) => () => void
  /** The client's IP address. */
  readonly addressOf: (context: Context) => string
  /** Gives the CLI equivalent of an operation such as 'GET /clients', for the OpenAPI document. */
  readonly loadCommandLines?: () => Promise<{ commandLineOf(call: string): string | undefined }>
  /** Whether the OpenAPI document includes /ingest. */
  readonly hasIngest?: boolean
}

export function createApi(routes: readonly ApiRoute[], options: ApiOptions): Hono {
  const app = new Hono()
  const api = new ApiRoutes(options)
  app.use('/api/*', async (context, next) => {
    await next()
    for (const [name, value] of HEADERS) context.res.headers.set(name, value)
  })
  let document: Promise<string> | undefined
  app.get('/api/openapi.json', async () => {
    document ??= apiDocument(routes, API_PATH, new LoopShare(options.clock), options).then(JSON.stringify)
    return new Response(await document, { headers: { 'content-type': 'application/json' } })
  })
  const methods = new Map<string, string[]>()
  for (const route of routes) {
    const path = API_PATH + route.path.replaceAll(/\{(\w+)\}/g, ':$1')
    methods.set(path, [...(methods.get(path) ?? []), route.method.toUpperCase()])
    app.on(route.method.toUpperCase(), path, api.handlerOf(route))
  }
  for (const [path, allowed] of methods) {
    app.all(path, ({ req }) =>
      problemResponse(problemOf(ERROR_CODES.methodNotAllowed, `${req.path} only allows ${allowed.join(', ')}`), {
        allow: allowed.join(', '),
      }),
    )
  }
  app.all('/api/*', ({ req }) => problemResponse(problemOf(ERROR_CODES.notFound, `there is no ${req.method} ${req.path}; see /api/docs`)))
  return app
}

class ApiRoutes {
  readonly #options: ApiOptions
  readonly #log: Logger
  readonly #audit: Logger
  readonly #bodies = new RequestBodies()
  readonly #share: LoopShare

  constructor(options: ApiOptions) {
    this.#options = options
    this.#share = new LoopShare(options.clock)
    this.#log = options.logger.scope('admin')
    this.#audit = options.logger.scope('audit')
  }

  /** The body is not read until the caller has been authenticated and authorized. */
  handlerOf(route: ApiRoute): (context: Context) => Promise<Response> {
    return async (context) => {
      const address = this.#options.addressOf(context)
      let caller: Caller | undefined
      try {
        caller = await this.#identify(route, context, address)
      } catch (thrown) {
        return problemResponse(thrownProblem(thrown))
      }
      const refusal = this.#authorize(route, context, caller)
      caller ??= { name: '', role: 'viewer', address, login: 'none' }
      if (refusal === undefined) return await this.#respond(route, context, caller)
      if (context.req.header('authorization') !== undefined)
        this.#options.audit.record(requestEntry(route, context.req.param(), caller), refusal.code)
      return problemResponse(refusal, refusal.status === 401 ? { 'www-authenticate': 'Bearer' } : {})
    }
  }

  #identify({ query, worksWhileStarting, worksWhileSuspended }: ApiRoute, { req }: Context, address: string): Promise<Caller | undefined> {
    const acceptsAnyTenant = query?.shape['tenant'] === undefined
    const use = { tenant: req.query('tenant'), acceptsAnyTenant, worksWhileStarting, worksWhileSuspended }
    return this.#options.identify(req.header('authorization') ?? '', address, use)
  }

  async #respond(route: ApiRoute, context: Context, caller: Caller): Promise<Response> {
    try {
      const { req } = context
      const { clock } = this.#options
      const isAbandoned = (): boolean => req.raw.signal.aborted
      const condition = conditionOf(route, req)
      const headers: Record<string, string> = { 'content-type': 'application/json' }
      const setEtag = (etag: string): void => void Object.assign(headers, { etag })
      const reply = await this.#bodies.use(req.raw, route.bodyBytesMax ?? BODY_BYTES_MAX, async (bytes) => {
        const body =
          route.body === undefined
            ? undefined
            : route.hasRawBody === true
              ? bytes
              : await readJson(bytes, this.#share, route.verbatimMember)
        // The body may have taken so long that the name now belongs to a new tenant.
        if (caller.tenant !== undefined && !(await this.#isStillAuthorized(route, context, caller)))
          throw new PlatformError(ERROR_CODES.notAuthenticated, 'the credentials were revoked during the request')
        const lists = Object.fromEntries((route.listParams ?? []).map((name) => [name, req.queries(name) ?? []]))
        const query = { ...req.query(), ...lists }
        return await route.handle({ params: req.param(), query, body, caller, isAbandoned, clock, condition, setEtag })
      })
      this.#logAudit(route, context, caller, 'done')
      if (route.form === 'events') {
        const permission = { isGranted: () => this.#isStillAuthorized(route, context, caller), watch: this.#options.watchCallers }
        return eventStream(context, reply as AsyncIterable<unknown>, clock, permission)
      }
      if (route.form === 'file') return fileResponse(reply as FileReply, () => this.#isStillAuthorized(route, context, caller))
      if (route.reply === undefined && !isDryRun(req.query())) return new Response(null, { status: 204 })
      return new Response(writeJson(reply, this.#share), { headers: { ...headers, ...missingHeader(reply) } })
    } catch (thrown) {
      const problem = thrownProblem(thrown)
      this.#logAudit(route, context, caller, problem.code)
      if (problem.code === ERROR_CODES.internal.name) {
        this.#log.log('error', 'a request failed', { method: context.req.method, path: context.req.path, error: messageOf(thrown) })
      }
      return problemResponse(problem)
    }
  }

  /** Reauthorizes an open stream or download: its token can expire, and its operator or API key can be deleted. */
  async #isStillAuthorized(route: ApiRoute, context: Context, { address, tenant }: Caller): Promise<boolean> {
    const { role } = route
    if (role === 'anyone') return true
    try {
      const caller = await this.#identify(route, context, address)
      return caller !== undefined && caller.tenant === tenant && hasRole(caller.role, role)
    } catch (error) {
      if (isPlatformError(error)) return false
      throw error
    }
  }

  #authorize({ role, tenancy }: ApiRoute, context: Context, caller: Caller | undefined): Problem | undefined {
    if (role === 'anyone') return undefined
    if (caller === undefined)
      return problemOf(ERROR_CODES.notAuthenticated, `log in with POST ${API_PATH}/login, or use an API key; the login may have expired`)
    const isClosed = caller.tenant !== undefined && tenancy === undefined
    if (hasRole(caller.role, role) && !isClosed) return undefined
    this.#audit.log('warn', 'refused', {
      operator: caller.name,
      address: caller.address,
      method: context.req.method,
      path: context.req.path,
    })
    if (isClosed) return problemOf(ERROR_CODES.notPermitted, 'this is for operators of the cluster, not of a tenant')
    return problemOf(ERROR_CODES.notPermitted, `this requires the role ${role}, and ${caller.name} has the role ${caller.role}`)
  }

  #logAudit(route: ApiRoute, context: Context, { name, address }: Caller, outcome: string): void {
    // Logins are logged by the code that checks them. Privileged streams and downloads expose client data, so they are audited like
    // changes.
    const isPlainRead = route.method === 'get' && (route.form === 'json' || route.role === 'viewer')
    if (isPlainRead || route.role === 'anyone' || isDryRun(context.req.query())) return
    const { method, path, url } = context.req
    const query = new URL(url).search.slice(1)
    this.#audit.log('info', 'request', { operator: name, address, method, path, ...(query !== '' && { query }), outcome })
  }
}

/** A change that ignored its condition would overwrite what the caller wanted to protect. */
function conditionOf({ method, failures }: ApiRoute, request: Context['req']): Condition {
  const condition = { ifMatch: request.header('if-match'), ifNoneMatch: request.header('if-none-match') }
  if (method !== 'get' && (condition.ifMatch ?? condition.ifNoneMatch) !== undefined && !failures?.includes(ERROR_CODES.preconditionFailed))
    throw new PlatformError(ERROR_CODES.invalid, 'this route takes neither If-Match nor If-None-Match')
  return condition
}

/** Repeats `meta.missingNodes` in a header, for clients that do not inspect the body. */
function missingHeader(reply: unknown): Record<string, string> {
  const { meta } = reply as { readonly meta?: { readonly missingNodes?: readonly number[] } }
  return meta?.missingNodes === undefined ? {} : { 'robustmq-missing-nodes': meta.missingNodes.join(', ') }
}
