// SPDX-License-Identifier: Apache-2.0
// Admin routes that list, show and cancel moves. Each protocol has its own routes to start one.
import * as z from 'zod'
import { ERROR_CODES } from '#base/error-code'
import { MOVE, moveJson } from '#contract/http/move'
import { type ApiRoute, MISSING_NODES, missingIn, tenantRoute } from '#contract/http/route'
import type { Moves } from './moves.ts'

export function moveRoutes(moves: Moves): readonly ApiRoute[] {
  const tag = 'Messages'
  const params = z.object({ id: z.string().regex(/^\d{1,10}-[\da-f]{8}$/, 'expected the id of a move, such as 1-5f3a9c01') })
  const one = { tag, path: '/moves/{id}', params, reply: MOVE, failures: [ERROR_CODES.notFound] }
  const reply = z.object({ data: z.array(MOVE), meta: z.object(MISSING_NODES) })
  return [
    tenantRoute(
      { tag, method: 'get', path: '/moves', summary: 'List the running and recent moves of messages', role: 'viewer', reply },
      async () => {
        const { moves: all, missing } = await moves.list()
        return { data: all.map(moveJson), meta: missingIn(missing) }
      },
    ),
    tenantRoute({ ...one, method: 'get', summary: 'Show the progress of a move', role: 'viewer' }, async ({ params: { id } }) =>
      moveJson(await moves.find(id)),
    ),
    tenantRoute(
      { ...one, method: 'delete', summary: 'Cancel a move; what it has moved stays moved', role: 'operator', risk: 'none' },
      async ({ params: { id } }) => moveJson(await moves.find(id, true)),
    ),
  ]
}
