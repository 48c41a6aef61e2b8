// SPDX-License-Identifier: Apache-2.0
// Builds a tenant's admin routes when they are requested, and drops them when idle, because their schemas take much heap.
import { idleCache } from '#base/async/idle-cache'
import type { Clock } from '#base/port/clock'
import { type ApiRoute, buildRoutes, type RouteSource, routeName } from '#contract/http/route'

const IDLE_MS = 5_000

/** The index of the source that last yielded each route. Instances list their sources alike, so one search serves all. */
export type RouteHints = Map<string, number>

export function lazyRoutes(
  clock: Pick<Clock, 'after'>,
  sources: readonly RouteSource[],
  hints: RouteHints,
  wrap: (route: ApiRoute) => ApiRoute,
): Pick<ReadonlyMap<string, ApiRoute>, 'get'> {
  const cache = idleCache(clock, IDLE_MS, () => new Map<string, ApiRoute>())
  return {
    get(name) {
      const built = cache()
      for (const index of [hints.get(name) ?? 0, ...sources.keys()]) {
        if (built.has(name)) break
        for (const route of buildRoutes(sources.slice(index, index + 1))) {
          built.set(routeName(route), wrap(route))
          hints.set(routeName(route), index)
        }
      }
      return built.get(name)
    },
  }
}
