// SPDX-License-Identifier: Apache-2.0
// The admin routes that can withdraw access through the cluster's own tables: operators, keys, logins, tenants and runtime settings.
// Users, rules and bans pass the barrier in their broker, since other APIs change them too.
import type { AccessBarrier } from '#contract/client/cluster/access-barrier'
import type { ClusterTables } from '#contract/client/cluster/cluster-table'
import { type ApiRoute, isDryRun, routeName } from '#contract/http/route'
import { DEFAULT_TENANT } from '#contract/record/tenant'

const WITHDRAWING = /^(PUT|PATCH|DELETE) \/(me|operators|api-keys|sso-sessions|tenants|config)(\/|$)|^POST \/(logout|config\/rollback)$/

export const withAccessBarrier = (routes: readonly ApiRoute[], barrier: AccessBarrier, tables: ClusterTables): readonly ApiRoute[] =>
  routes.map((route): ApiRoute => {
    if (!WITHDRAWING.test(routeName(route))) return route
    return {
      ...route,
      handle: async (request) => {
        const reply = await route.handle(request)
        if (!isDryRun(request.query)) await Promise.all([barrier.awaitLocal(DEFAULT_TENANT), barrier.awaitOthers(DEFAULT_TENANT, tables)])
        return reply
      },
    }
  })
