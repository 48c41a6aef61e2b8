// SPDX-License-Identifier: Apache-2.0
// How each route of the admin API is audited. A route that is not listed here is a change, unless it is a GET.
import type { ApiRoute } from '#contract/http/route'
import { actionOf, type RoutePolicy } from '#server'

/** Besides every DELETE: what an operator needs to repair a cluster, free space or stop a client. */
const REPAIRS: ReadonlySet<string> = new Set([
  'PUT /log-level',
  'PUT /nodes/{id}/drain',
  'POST /changes/{id}/confirm',
  'POST /changes/{id}/undo',
  'POST /archives/snapshot',
])

/** Requests that publish or expose data, and change no settings. Scripts may send them at a high rate. */
const EVENTS: ReadonlySet<string> = new Set(['POST /publish', 'POST /publish/bulk', 'PUT /backups/rescues/{id}/file', 'GET /series'])

export function auditPolicyOf(route: ApiRoute): RoutePolicy {
  const { method, path, role, form, query, returnsMessages = false } = route
  const action = actionOf(route)
  // Logins are recorded by the code that checks them.
  if (role === 'anyone') return { kind: 'none' }
  if (route.audit !== undefined) return { kind: route.audit }
  if (EVENTS.has(action)) return { kind: 'event' }
  if (method !== 'get')
    return {
      kind: method === 'delete' || REPAIRS.has(action) ? 'repair' : 'change',
      before: path === '/log-level' ? (read) => read(path) : undefined,
    }
  const showsPayloads = returnsMessages || query?.shape['payload'] !== undefined || (form !== 'json' && role !== 'viewer')
  return { kind: showsPayloads ? 'event' : 'none' }
}
