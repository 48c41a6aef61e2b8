// SPDX-License-Identifier: Apache-2.0
// Adds a `node` query parameter to node-local routes, which runs the route on the named node. The node that received the HTTP request
// has already authorized the caller.
import { z } from 'zod'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { EveryNode } from '#contract/client/cluster/every-node'
import { type ApiRoute, COUNT_GIVEN, type RawRequest, RequestProblem } from '#contract/http/route'

/** A change may have to wait for the remote node's disk. */
const ANSWER_MS = 10_000
const NODE = { node: COUNT_GIVEN.optional().describe('Target node. Defaults to the node that receives the request.') }

/** `routes` must be all of this node's routes, because other nodes call them by name. */
export function answerForAnyNode(routes: readonly ApiRoute[], nodes: EveryNode): readonly ApiRoute[] {
  const own = new Map(routes.filter(({ isOfOneNode }) => isOfOneNode).map((route) => [nameOf(route), route]))
  const asked = nodes.share('routes', {
    answer: async (name: string, request: RawRequest) => {
      const route = own.get(name)
      if (route === undefined) throw new PlatformError(ERROR_CODES.notReady, `this node has no ${name}`)
      return route.answer(request)
    },
  })
  return routes.map((route): ApiRoute => {
    if (route.isOfOneNode !== true) return route
    return {
      ...route,
      query: z.object({ ...route.query?.shape, ...NODE }).strict(),
      answer: async (request) => {
        const { node: given, ...query } = request.query as Readonly<Record<string, string>>
        if (given === undefined) return route.answer(request)
        const { success, data: node } = COUNT_GIVEN.safeParse(given)
        if (!success) throw new RequestProblem([{ field: 'query.node', message: 'expected a number' }])
        const { params, body, caller } = request
        const { answers, missing } = await asked.all('answer', [nameOf(route), { params, query, body, caller }], {
          node,
          withinMs: ANSWER_MS,
        })
        if (missing.length > 0) throw new PlatformError(ERROR_CODES.unreachable, `node ${node} is unreachable`)
        return answers[0]?.value
      },
    }
  })
}

const nameOf = ({ method, path }: ApiRoute): string => `${method.toUpperCase()} ${path}`
