// SPDX-License-Identifier: Apache-2.0
// How each route of the admin API is audited. A route that is not listed here is a change, unless it is a GET.
import { isJsonObject } from '#base/text/json'
import type { ApiRoute } from '#contract/http/route'
import { actionOf, type RoutePolicy } from '#server'

/** Besides every DELETE: what an operator needs to repair a cluster, free space or stop a client. */
const REPAIRS: ReadonlySet<string> = new Set([
  'PUT /log-level',
  'PUT /nodes/{id}/drain',
  'PUT /topic-settings/{name}',
  'PATCH /topic-settings/{name}',
  'POST /changes/{id}/confirm',
  'POST /changes/{id}/undo',
  'POST /connectors/{name}/pause',
  'POST /connectors/{name}/resume',
  'POST /archives/snapshot',
])

/** Requests that publish or expose data, and change no settings. Scripts may send them at a high rate. */
const EVENTS: ReadonlySet<string> = new Set([
  'POST /publish',
  'POST /publish/bulk',
  'POST /schemas/{name}/check',
  'POST /connector-preview',
  'PUT /backups/rescues/{id}/file',
  'GET /series',
])

type Before = NonNullable<RoutePolicy['before']>

const rowsOf = (list: unknown): readonly Readonly<Record<string, unknown>>[] =>
  isJsonObject(list) && Array.isArray(list['data']) ? list['data'].filter(isJsonObject) : []

/** The resource as its own GET route shows it, or only the `fields` of it that are settings. */
const itself = (path: string, ...fields: readonly string[]): [string, Before] => [
  path,
  async (read) => {
    const found = await read(path)
    return fields.length > 0 && isJsonObject(found) ? Object.fromEntries(fields.map((name) => [name, found[name]])) : found
  },
]

/** The row of a list whose fields equal the path's parameters. */
const listed = (path: string): [string, Before] => [
  path,
  async (read, { params }) => {
    const list = await read(path.replace(/\/\{.*/, ''))
    return rowsOf(list).find((row) => Object.entries(params).every(([name, value]) => row[name] === value))
  },
]

/** By the path of a PUT, PATCH or DELETE. */
const BEFORE: ReadonlyMap<string, Before> = new Map([
  itself('/log-level'),
  itself('/connectors/{name}', 'settings'),
  listed('/topic-settings/{name}'),
])

export function auditPolicyOf(route: ApiRoute): RoutePolicy {
  const { method, path, role, form, query, returnsMessages = false } = route
  const action = actionOf(route)
  // Logins are recorded by the code that checks them.
  if (role === 'anyone') return { kind: 'none' }
  if (route.audit !== undefined) return { kind: route.audit }
  if (EVENTS.has(action)) return { kind: 'event' }
  if (method !== 'get') return { kind: method === 'delete' || REPAIRS.has(action) ? 'repair' : 'change', before: BEFORE.get(path) }
  const showsPayloads = returnsMessages || query?.shape['payload'] !== undefined || (form !== 'json' && role !== 'viewer')
  return { kind: showsPayloads ? 'event' : 'none' }
}
