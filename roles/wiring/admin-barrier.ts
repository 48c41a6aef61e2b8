// SPDX-License-Identifier: Apache-2.0
// The admin routes that can withdraw the access of operators, keys and logins. Resources pass the barrier in their `afterWrite`.
import { type AccessBarrier, passBarrier } from '#contract/client/cluster/access-barrier'
import type { ClusterTables } from '#contract/client/cluster/cluster-table'
import { type ApiRoute, isDryRun, routeName } from '#contract/http/route'

const WITHDRAWING = /^(PUT|PATCH|DELETE) \/(me|operators|api-keys|sso-sessions)(\/|$)|^POST \/logout$/

export const withAccessBarrier = (routes: readonly ApiRoute[], barrier: AccessBarrier, tables: ClusterTables): readonly ApiRoute[] =>
  routes.map((route): ApiRoute => {
    if (!WITHDRAWING.test(routeName(route))) return route
    return {
      ...route,
      handle: async (request) => {
        const reply = await route.handle(request)
        if (!isDryRun(request.query)) await passBarrier(barrier, tables)
        return reply
      },
    }
  })
