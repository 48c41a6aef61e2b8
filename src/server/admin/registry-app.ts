// SPDX-License-Identifier: Apache-2.0
// The schema registry for Kafka clients, at /registry: tells who calls and whether they may, bounds the body, and answers in the forms of Confluent's API.
import { type Context, Hono } from 'hono'
import { bodyLimit } from 'hono/body-limit'
import type { RegistryOpening } from '#base/config/section/admin-schema'
import { isPlatformError, messageOf } from '#base/error'
import type { Logger } from '#base/port/logger'
import { type RegistryAction, type RegistryAnswer, type RegistryRefusal, type RegistryRoute, refusal } from '#contract/http/registry-route'
import { type Caller, hasRole, RequestProblem, type Role } from '#contract/http/route'
import { readJson } from './api.ts'

const PATH = '/registry'
const BODY_BYTES_MAX = 1024 * 1024
const HEADERS = {
  'content-type': 'application/vnd.schemaregistry.v1+json',
  'cache-control': 'no-store',
  'x-content-type-options': 'nosniff',
}

/** A new version widens what topics accept, so registering one takes the role that the admin API asks for. */
const ROLE_OF: Readonly<Record<RegistryAction, Role>> = { read: 'viewer', register: 'admin', administer: 'admin' }
const OPEN_ACTIONS: Readonly<Record<RegistryOpening, readonly RegistryAction[]>> = {
  none: [],
  read: ['read'],
  register: ['read', 'register'],
}

export interface RegistryOptions {
  readonly logger: Logger
  /** What needs no credentials. */
  readonly open: RegistryOpening
  /** Who an Authorization header stands for. Undefined: nobody who is known. */
  readonly identify: (authorization: string, address: string) => Promise<Caller | undefined>
  readonly addressOf: (context: Context) => string
}

export function createRegistryApp(routes: readonly RegistryRoute[], options: RegistryOptions): Hono {
  const app = new Hono()
  for (const route of routes) {
    // Clients differ in whether they end a path with a slash.
    const paths = route.path === '/' ? [PATH, `${PATH}/`] : [PATH + route.path, `${PATH}${route.path}/`]
    app.on(route.method.toUpperCase(), paths, async (context) => responseOf(await answerOf(route, context, options)))
  }
  for (const path of new Set(routes.map(({ path }) => path)))
    app.all(PATH + path, ({ req }) => responseOf(refusal(405, `${req.path} does not take ${req.method}`)))
  app.all(`${PATH}/*`, ({ req }) => responseOf(refusal(404, `there is no ${req.method} ${req.path}`)))
  return app
}

async function answerOf(route: RegistryRoute, context: Context, options: RegistryOptions): Promise<RegistryAnswer> {
  const { req } = context
  const { method, path } = req
  const address = options.addressOf(context)
  try {
    const authorization = req.header('authorization')
    const caller = authorization === undefined ? undefined : await options.identify(authorization, address)
    if (authorization !== undefined && caller === undefined) return refusal(401, 'Unauthorized: the name or the secret is wrong')
    let answer: RegistryAnswer | undefined = refusalOf(route, context, caller, options.open)
    if (answer === undefined) {
      await bodyLimit({ maxSize: BODY_BYTES_MAX, onError: () => new Response() })(context, async () => {
        answer = await route.answer({ params: req.param(), query: req.query(), body: readJson(await req.text()) })
      })
    } else if (caller === undefined) return answer
    answer ??= refusal(413, `a request body has at most ${BODY_BYTES_MAX} bytes`)
    if (route.action !== 'read') {
      const outcome = answer.kind === 'refused' ? String(answer.errorCode) : 'done'
      options.logger.scope('audit').log('info', 'request', { operator: caller?.name ?? '', address, method, path, outcome })
    }
    return answer
  } catch (thrown) {
    if (thrown instanceof RequestProblem) return refusal(400, thrown.message)
    // "Error in the backend data store": clients try again.
    if (isPlatformError(thrown)) return refusal(50001, thrown.message)
    options.logger.scope('admin').log('error', 'a request failed', { method, path, error: messageOf(thrown) })
    return refusal(500, 'Internal Server Error')
  }
}

function refusalOf(
  { action }: RegistryRoute,
  { req }: Context,
  caller: Caller | undefined,
  open: RegistryOpening,
): RegistryRefusal | undefined {
  // A browser sends a form of any page, with the credentials that it remembers.
  if (action !== 'read' && req.header('origin') !== undefined) return refusal(40301, 'pages in a browser change schemas through /api/v1')
  if (OPEN_ACTIONS[open].includes(action)) return undefined
  if (caller === undefined)
    return refusal(401, 'Unauthorized: send an API key or an operator by HTTP Basic, or set admin.registry_open at the server')
  const role = ROLE_OF[action]
  return hasRole(caller.role, role)
    ? undefined
    : refusal(40301, `this takes the role ${role}, and ${caller.name} has the role ${caller.role}`)
}

function responseOf(answer: RegistryAnswer): Response {
  if (answer.kind !== 'refused')
    return new Response(answer.kind === 'text' ? answer.text : JSON.stringify(answer.value), { headers: HEADERS })
  const { errorCode, message } = answer
  const status = errorCode < 1000 ? errorCode : Math.floor(errorCode / 100)
  const headers = { ...HEADERS, ...(status === 401 && { 'www-authenticate': 'Basic realm="registry"' }) }
  return new Response(JSON.stringify({ error_code: errorCode, message }), { status, headers })
}
