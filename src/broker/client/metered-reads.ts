// SPDX-License-Identifier: Apache-2.0
// Applies a tenant's `delivery_byte_rate` to the admin routes that return messages.
import type { ApiRoute } from '#contract/http/route'
import type { ClientScope } from './client-scope.ts'

/** Stands for a number, a boolean or null. */
const SCALAR_BYTES = 4

export function withMeteredReads(route: ApiRoute, scope: Pick<ClientScope, 'admitRead' | 'chargeRead'>): ApiRoute {
  if (route.returnsMessages !== true) return route
  return {
    ...route,
    async handle(request) {
      scope.admitRead()
      const reply = await route.handle(request)
      scope.chargeRead(sizeOf(reply))
      return reply
    },
  }
}

/** About the length of the reply as JSON, without encoding it twice. */
function sizeOf(reply: unknown): number {
  let bytes = 0
  for (const pending = [reply]; pending.length > 0; ) {
    const value = pending.pop()
    if (typeof value === 'string' || value instanceof Uint8Array) bytes += value.length
    else if (typeof value !== 'object' || value === null) bytes += SCALAR_BYTES
    else if (Array.isArray(value)) for (const item of value) pending.push(item)
    else for (const [name, member] of Object.entries(value)) pending.push(name, member)
  }
  return bytes
}
