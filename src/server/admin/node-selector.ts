// SPDX-License-Identifier: Apache-2.0
// Adds a `node` query parameter to node-local routes, which runs the route on the named node. The node that received the HTTP request
// has already authorized the caller.

import * as z from 'zod'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { ClusterQueries } from '#contract/client/cluster/cluster-queries'
import { type ApiRoute, COUNT_PARAM, type RawRequest, RequestProblem, routeName } from '#contract/http/route'

/** A change may have to wait for the remote node's disk. */
const TIMEOUT_MS = 10_000
const NODE = { node: COUNT_PARAM.optional().describe('Target node. Defaults to the node that receives the request.') }

/** `routes` must be all of this node's routes, because other nodes call them by name. */
export function withNodeSelector(routes: readonly ApiRoute[], nodes: ClusterQueries, clock: Clock): readonly ApiRoute[] {
  const localRoutes = new Map(routes.filter(({ isNodeScoped }) => isNodeScoped).map((route) => [routeName(route), route]))
  const service = nodes.share('routes', {
    answer: async (name: string, request: RawRequest) => {
      const route = localRoutes.get(name)
      if (route === undefined) throw new PlatformError(ERROR_CODES.notReady, `this node has no ${name}`)
      return route.handle({ ...request, clock })
    },
  })
  return routes.map((route): ApiRoute => {
    if (route.isNodeScoped !== true) return route
    return {
      ...route,
      query: z.object({ ...route.query?.shape, ...NODE }).strict(),
      handle: async (request) => {
        const { node: given, ...query } = request.query as Readonly<Record<string, string>>
        if (given === undefined) return route.handle(request)
        const { success, data: node } = COUNT_PARAM.safeParse(given)
        if (!success) throw new RequestProblem([{ field: 'query.node', message: 'expected a number' }])
        const { params, body, caller } = request
        const { answers, missing } = await service.all('answer', [routeName(route), { params, query, body, caller }], {
          node,
          withinMs: TIMEOUT_MS,
        })
        if (missing.length > 0) throw new PlatformError(ERROR_CODES.unreachable, `node ${node} is unreachable`)
        return answers[0]?.value
      },
    }
  })
}
