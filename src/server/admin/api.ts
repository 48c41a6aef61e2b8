// SPDX-License-Identifier: Apache-2.0
// The admin API: does for every route what all of them need, in this order: who calls and whether they may, the size of the body, the route itself,
// the answer or the problem, and a line in the audit log for everything that changes something.
import { type Context, Hono } from 'hono'
import { bodyLimit } from 'hono/body-limit'
import { must } from '#base/assert'
import { isPlatformError, messageOf, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import { type ApiRoute, type Caller, type FileReply, hasRole, RequestProblem } from '#contract/http/route'
import { apiDocument } from './api-document.ts'
import { eventStream } from './event-stream.ts'
import { fileResponse } from './file-response.ts'
import { type Problem, problemOf, problemResponse, thrownProblem } from './problem.ts'

export const API_PATH = '/api/v1'
const BODY_BYTES_MAX = 1024 * 1024
/** Schemas are checked level by level, on the stack. */
const JSON_DEPTH_MAX = 100
const HEADERS: readonly (readonly [string, string])[] = [
  ['cache-control', 'no-store'],
  ['content-security-policy', "default-src 'none'; frame-ancestors 'none'"],
  ['x-content-type-options', 'nosniff'],
  ['referrer-policy', 'no-referrer'],
]

export interface ApiOptions {
  readonly clock: Clock
  readonly logger: Logger
  /** Who an Authorization header stands for. Undefined: nobody who is known. */
  readonly identify: (authorization: string, address: string, worksWhileStarting?: boolean) => Caller | undefined
  /** Host that a request comes from. */
  readonly addressOf: (context: Context) => string
  /** Command line that makes a call such as 'GET /clients', for the documentation. */
  readonly commandLineOf?: (call: string) => string | undefined
  /** The documentation tells of /ingest, too. */
  readonly takesMessages?: boolean
}

export function createApi(routes: readonly ApiRoute[], options: ApiOptions): Hono {
  const app = new Hono()
  const api = new ApiRoutes(options)
  app.use('/api/*', async (context, next) => {
    await next()
    for (const [name, value] of HEADERS) context.res.headers.set(name, value)
  })
  let document: string | undefined
  app.get('/api/openapi.json', () => {
    document ??= JSON.stringify(apiDocument(routes, API_PATH, options))
    return new Response(document, { headers: { 'content-type': 'application/json' } })
  })
  const methods = new Map<string, string[]>()
  for (const route of routes) {
    const path = API_PATH + route.path.replaceAll(/\{(\w+)\}/g, ':$1')
    methods.set(path, [...(methods.get(path) ?? []), route.method.toUpperCase()])
    app.on(route.method.toUpperCase(), path, api.handlerOf(route))
  }
  for (const [path, allowed] of methods) {
    app.all(path, ({ req }) =>
      problemResponse(problemOf(ERROR_CODES.methodNotAllowed, `${req.path} takes ${allowed.join(', ')}`), { allow: allowed.join(', ') }),
    )
  }
  app.all('/api/*', ({ req }) => problemResponse(problemOf(ERROR_CODES.notFound, `there is no ${req.method} ${req.path}; see /api/docs`)))
  return app
}

class ApiRoutes {
  readonly #options: ApiOptions
  readonly #log: Logger
  readonly #audit: Logger

  constructor(options: ApiOptions) {
    this.#options = options
    this.#log = options.logger.scope('admin')
    this.#audit = options.logger.scope('audit')
  }

  /** The handler of a route. Nothing of a body is read before its sender is known and may send it. */
  handlerOf(route: ApiRoute): (context: Context) => Promise<Response> {
    const maxSize = route.bodyBytesMax ?? BODY_BYTES_MAX
    const limitBody = bodyLimit({
      maxSize,
      onError: () => problemResponse(problemOf(ERROR_CODES.tooLarge, `the body of this request has at most ${maxSize} bytes`)),
    })
    return async (context) => {
      const address = this.#options.addressOf(context)
      let caller: Caller | undefined
      try {
        caller = this.#options.identify(context.req.header('authorization') ?? '', address, route.worksWhileStarting)
      } catch (thrown) {
        return problemResponse(thrownProblem(thrown))
      }
      const refusal = this.#refuse(route, context, caller)
      if (refusal !== undefined) return problemResponse(refusal, refusal.status === 401 ? { 'www-authenticate': 'Bearer' } : {})
      let response: Response | undefined
      const refused = await limitBody(context, async () => {
        response = await this.#answer(route, context, caller ?? { name: '', role: 'viewer', address })
      })
      return refused instanceof Response ? refused : must(response, 'a body that is not refused leads to an answer')
    }
  }

  async #answer(route: ApiRoute, context: Context, caller: Caller): Promise<Response> {
    try {
      const body = route.body === undefined ? undefined : readJson(await context.req.text())
      const isAbandoned = (): boolean => context.req.raw.signal.aborted
      const reply = await route.answer({ params: context.req.param(), query: context.req.query(), body, caller, isAbandoned })
      this.#note(route, context, caller, 'done')
      if (route.form === 'events') {
        const mayGoOn = (): boolean => this.#mayStillCall(route, context, caller)
        return eventStream(context, reply as AsyncIterable<unknown>, this.#options.clock, mayGoOn)
      }
      if (route.form === 'file') return fileResponse(reply as FileReply)
      return route.reply === undefined ? new Response(null, { status: 204 }) : context.json(reply as object, 200, missingHeader(reply))
    } catch (thrown) {
      const problem = thrownProblem(thrown)
      this.#note(route, context, caller, problem.code)
      if (problem.code === ERROR_CODES.internal.name) {
        this.#log.log('error', 'a request failed', { method: context.req.method, path: context.req.path, error: messageOf(thrown) })
      }
      return problemResponse(problem)
    }
  }

  /** A login expires, and operators and keys are deleted, while a stream goes on. */
  #mayStillCall({ role }: ApiRoute, context: Context, { address }: Caller): boolean {
    if (role === 'anyone') return true
    try {
      const caller = this.#options.identify(context.req.header('authorization') ?? '', address)
      return caller !== undefined && hasRole(caller.role, role)
    } catch (error) {
      if (isPlatformError(error)) return false
      throw error
    }
  }

  #refuse({ role }: ApiRoute, context: Context, caller: Caller | undefined): Problem | undefined {
    if (role === 'anyone') return undefined
    if (caller === undefined)
      return problemOf(ERROR_CODES.notAuthenticated, `log in with POST ${API_PATH}/login, or use an API key; the login may have expired`)
    if (hasRole(caller.role, role)) return undefined
    this.#audit.log('warn', 'refused', {
      operator: caller.name,
      address: caller.address,
      method: context.req.method,
      path: context.req.path,
    })
    return problemOf(ERROR_CODES.notPermitted, `this takes the role ${role}, and ${caller.name} has the role ${caller.role}`)
  }

  #note(route: ApiRoute, context: Context, { name, address }: Caller, outcome: string): void {
    // Logins are told by those who decide on them. A trace shows what others send, so it counts as much as a change.
    const isLook = route.method === 'get' && (route.form === 'json' || route.role === 'viewer')
    if (isLook || route.role === 'anyone') return
    const { method, path, url } = context.req
    const query = new URL(url).search.slice(1)
    this.#audit.log('info', 'request', { operator: name, address, method, path, ...(query !== '' && { query }), outcome })
  }
}

/** For those who do not look into the answer. */
function missingHeader(reply: unknown): Record<string, string> {
  const { meta } = reply as { readonly meta?: { readonly missingNodes?: readonly number[] } }
  return meta?.missingNodes === undefined ? {} : { 'robustmq-missing-nodes': meta.missingNodes.join(', ') }
}

/** Whatever the content type says: tools that send JSON often call it something else. */
export function readJson(text: string): unknown {
  if (text === '') return undefined
  if (depthOf(text) > JSON_DEPTH_MAX)
    throw new RequestProblem([{ field: 'body', message: `expected JSON of at most ${JSON_DEPTH_MAX} levels` }])
  try {
    return JSON.parse(text)
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw new PlatformError(ERROR_CODES.internal, messageOf(error))
    throw new RequestProblem([{ field: 'body', message: `expected JSON: ${error.message}` }])
  }
}

/** Levels of lists and objects in each other. */
function depthOf(json: string): number {
  let [depth, deepest] = [0, 0]
  for (const [token] of json.matchAll(/"(?:[^"\\]|\\.)*"|[[\]{}]/gs)) {
    if (token === '[' || token === '{') deepest = Math.max(deepest, ++depth)
    else if (token === ']' || token === '}') depth--
  }
  return deepest
}
