// SPDX-License-Identifier: Apache-2.0
// The pipeline of every request: authentication, the route's role or tag, the body limit, the handler, and an audit entry for each change.

import { type Context, Hono } from 'hono'
import { groupBy } from '#base/collection/group-by'
import { messageOf } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { BODY_BYTES_MAX } from '#contract/http/json-body'
import type { HttpPeer, ManagementApi, OperatorLogins } from '#contract/http/management'
import { RequestBodies } from '#contract/http/request-bodies'
import type { AdminServices } from '../admin/compose-admin.ts'
import { absentFeatureRoutes } from './absent-features.ts'
import { handleAudited, managementEntry } from './audit-entry.ts'
import { bindingRoutes } from './bindings.ts'
import { type Caller, type Requirement, requirementRefusal } from './caller.ts'
import { channelRoutes } from './channels.ts'
import { connectionRoutes } from './connections.ts'
import { definitionRoutes } from './definitions.ts'
import { exchangeRoutes } from './exchanges.ts'
import { healthRoutes } from './health.ts'
import { RequestLogin } from './login.ts'
import { messageRoutes } from './messages.ts'
import { nodeRoutes } from './nodes.ts'
import { overviewRoutes } from './overview.ts'
import { permissionRoutes } from './permissions.ts'
import { policyRoutes } from './policies.ts'
import { queueRoutes } from './queues.ts'
import { notFound, Refusal, refusalOf } from './reply.ts'
import { type ManagementDeps, ManagementRequest, type Route } from './route.ts'
import { userRoutes } from './users.ts'
import { vhostRoutes } from './vhosts.ts'

const TAGGED: Requirement = { role: 'viewer', tag: 'management' }
const UNTAGGED = 'the management API admits users without a tag, within their permissions; amqp.management_requires_tag refuses them'

type Env = { Bindings: HttpPeer }

export const ROUTES: readonly Route[] = [
  ...overviewRoutes,
  ...healthRoutes,
  ...nodeRoutes,
  ...queueRoutes,
  ...exchangeRoutes,
  ...bindingRoutes,
  ...messageRoutes,
  ...connectionRoutes,
  ...channelRoutes,
  ...vhostRoutes,
  ...policyRoutes,
  ...userRoutes,
  ...permissionRoutes,
  ...definitionRoutes,
  ...absentFeatureRoutes,
]

export const managementApi =
  (deps: AdminServices): ManagementApi =>
  (operators, status) => {
    const app = new Hono<Env>({ strict: false })
    const pipeline = new Pipeline({ ...deps, status }, operators)
    for (const route of ROUTES) app.on(route.method, `/api${route.path}`, (context) => pipeline.run(route, context))
    for (const [path, routes] of groupBy(ROUTES, (route) => route.path)) {
      const allow = routes.map(({ method }) => method).join(', ')
      app.all(
        `/api${path}`,
        () => new Refusal(405, 'method_not_allowed', `this path only allows ${allow}`, { headers: { allow } }).response,
      )
    }
    app.notFound(({ req }) => notFound(`there is no ${req.path}: this port serves a subset of RabbitMQ's HTTP API, and no web UI`).response)
    return (request, peer) => app.fetch(request, peer)
  }

class Pipeline {
  readonly #deps: ManagementDeps
  readonly #operators: OperatorLogins
  readonly #bodies = new RequestBodies()
  #hasAdmittedUntagged = false

  constructor(deps: ManagementDeps, operators: OperatorLogins) {
    this.#deps = deps
    this.#operators = operators
  }

  async run(route: Route, context: Context<Env>): Promise<Response> {
    const { logger } = this.#deps.ports
    const { req, env: peer } = context
    const { method, path } = req
    // Any page can make a browser submit a form with its cached Basic credentials. Only browsers send this header.
    if (route.method !== 'GET' && req.header('origin') !== undefined)
      return new Refusal(403, 'forbidden', 'browsers cannot make changes through this API').response
    const login = new RequestLogin(this.#deps, this.#operators, peer)
    let caller: Caller | undefined
    let response: Response
    try {
      caller = await login.authenticate(req.header('authorization'))
      response = await this.#handle(route, context, caller)
    } catch (thrown) {
      const refusal = refusalOf(thrown)
      if (refusal === undefined) logger.log('error', 'a request failed', { method, path, error: messageOf(thrown) })
      if (caller === undefined && refusal?.status === 401 && req.header('authorization') !== undefined)
        this.#deps.audit.record(managementEntry(route, req.url, peer.address, undefined), ERROR_CODES.notAuthenticated.name)
      response = (refusal ?? new Refusal(500, 'internal', 'internal error; see the server log')).response
    } finally {
      login.close()
    }
    if (caller !== undefined && route.method !== 'GET')
      logger
        .scope('audit')
        .log('info', 'request', { [caller.kind]: caller.name, address: peer.address, method, path, status: response.status })
    return response
  }

  /** The body is not read until the caller is admitted. */
  async #handle(route: Route, { req, env }: Context<Env>, caller: Caller): Promise<Response> {
    const { audit } = this.#deps
    const entry = managementEntry(route, req.url, env.address, caller)
    const unmet = (this.#deps.config().amqp.managementRequiresTag ? [TAGGED, route] : [route]).find((one) => !caller.meets(one))
    if (unmet !== undefined) {
      audit.record(entry, ERROR_CODES.notPermitted.name)
      throw requirementRefusal(caller, unmet)
    }
    if (!this.#hasAdmittedUntagged && !caller.meets(TAGGED)) {
      this.#hasAdmittedUntagged = true
      this.#deps.ports.logger.log('warn', UNTAGGED, { user: caller.name.slice(0, 256), address: env.address })
    }
    return await this.#bodies.use(req.raw, route.bodyBytesMax ?? BODY_BYTES_MAX, async (bytes) => {
      // A 404 from an outdated copy would make Terraform forget the object.
      if (route.isLocal !== true) await this.#deps.topology.upToDate()
      const request = new ManagementRequest(this.#deps, caller, { params: req.param(), query: req.query(), raw: req.raw, bytes })
      return await handleAudited(audit, route, request, entry)
    })
  }
}
