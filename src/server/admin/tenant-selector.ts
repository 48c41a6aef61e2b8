// SPDX-License-Identifier: Apache-2.0
// Runs a request on its tenant's instance of the route. A tenant's operator always gets that tenant; a cluster operator chooses one with
// the `tenant` query parameter.
import * as z from 'zod'
import { must } from '#base/assert'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { type ApiRoute, type Caller, ROLES, routeName } from '#contract/http/route'
import { DEFAULT_TENANT_NAME } from '#contract/record/tenant'

export interface TenantRoutes {
  /** By `routeName`. */
  readonly routes: Pick<ReadonlyMap<string, ApiRoute>, 'get'>
  /** Calls `stopped` when the instance stops, unless the returned function is called before. */
  whenStopped(stopped: () => void): () => void
}

export const TENANT_ROLES = z
  .array(z.object({ name: z.string(), role: z.enum(ROLES) }))
  .readonly()
  .optional()
  .describe('With single sign-on, the tenants in which the person has a role. Select one with the `tenant` parameter.')

export const TENANT_QUERY = {
  tenant: z.string().max(63).optional().describe("The tenant to act in. Defaults to the caller's own, or to `default`."),
}

/** To a tenant's operator, all other tenants are unknown. */
export function tenantOfRequest({ tenant: own }: Pick<Caller, 'tenant'>, selected: string | undefined): string {
  if (own !== undefined && selected !== undefined && selected !== own)
    throw new PlatformError(ERROR_CODES.notFound, `there is no tenant '${selected}'`)
  return own ?? selected ?? DEFAULT_TENANT_NAME
}

/** `routes` are those of `default`, and of the cluster. */
export const withTenantSelector = (routes: readonly ApiRoute[], open: (tenant: string) => Promise<TenantRoutes>): readonly ApiRoute[] =>
  routes.map((route): ApiRoute => {
    if (route.tenancy !== 'per-tenant') return route
    return {
      ...route,
      query: z.object({ ...route.query?.shape, ...TENANT_QUERY }).strict(),
      handle: async (given) => {
        const { tenant: selected, ...query } = given.query as Readonly<Record<string, string>>
        const request = { ...given, query }
        const tenant = tenantOfRequest(given.caller, selected)
        if (tenant === DEFAULT_TENANT_NAME) return await route.handle(request)
        const instance = await open(tenant)
        const own = must(instance.routes.get(routeName(route)), 'every instance has the per-tenant routes')
        const reply = await untilStopped(instance, own.handle(request))
        return route.form === 'events' ? eventsUntilStopped(instance, reply as AsyncIterable<unknown>) : reply
      },
    }
  })

/** A stopped instance runs no timers, so its requests in flight may never end. */
export function untilStopped<T>({ whenStopped }: Pick<TenantRoutes, 'whenStopped'>, work: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const forget = whenStopped(() => reject(new PlatformError(ERROR_CODES.outcomeUnknown, 'the tenant was stopped during the request')))
    void work.then(resolve, reject).finally(forget)
  })
}

function eventsUntilStopped<T>(instance: TenantRoutes, events: AsyncIterable<T>): AsyncIterable<T> {
  const iterator = events[Symbol.asyncIterator]()
  const end = async (): Promise<IteratorResult<T>> => {
    forget()
    await iterator.return?.()
    return { done: true, value: undefined }
  }
  let forget = (): void => {}
  forget = instance.whenStopped(() => void end())
  return { [Symbol.asyncIterator]: () => ({ next: () => iterator.next(), return: end }) }
}
