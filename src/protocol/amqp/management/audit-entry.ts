// SPDX-License-Identifier: Apache-2.0
// Records the requests of the management API in the audit log.
import { ERROR_CODES } from '#base/error-code'
import { percentDecoded } from '#base/text/percent-decoded'
import { type AuditInput, type AuditRecorder, OUTCOME, settingsIn } from '#contract/client/audit'
import type { Caller } from './caller.ts'
import { refusalOf } from './reply.ts'
import type { ManagementRequest, Route } from './route.ts'

/** These publish or expose data, and change no settings. */
const EVENTS: ReadonlySet<string> = new Set([
  'POST /exchanges/{vhost}/{name}/publish',
  'POST /queues/{vhost}/{name}/get',
  'GET /definitions/{vhost}',
])

/** RabbitMQ answers a denied request with 401 too. */
const OUTCOME_OF_STATUS: Readonly<Record<number, string>> = {
  400: ERROR_CODES.invalid.name,
  401: ERROR_CODES.notPermitted.name,
  404: ERROR_CODES.notFound.name,
  504: OUTCOME.unknown,
}

/** `caller` is undefined if the login has failed. */
export const managementEntry = ({ method, path }: Route, url: string, address: string, caller: Caller | undefined): AuditInput => ({
  api: 'rabbitmq',
  actor: caller?.name ?? '',
  login: caller?.login ?? 'none',
  address,
  action: `${method} ${path.replace(/:(\w+)(?:\{[^}]*\})?\??/g, '{$1}')}`,
  target: percentDecoded(new URL(url).pathname.slice('/api'.length)),
})

export async function handleAudited(audit: AuditRecorder, route: Route, request: ManagementRequest, entry: AuditInput): Promise<Response> {
  const isEvent = EVENTS.has(entry.action)
  if (route.method === 'GET' && !isEvent) return await route.handle(request)
  const input = { ...entry, ...(Object.keys(request.query).length > 0 && { parameters: request.query }) }
  const change = isEvent
    ? undefined
    : await audit.begin({ ...input, after: settingsIn(request.bytes), isRepair: route.method === 'DELETE' })
  let outcome: string = ERROR_CODES.internal.name
  try {
    const response = await route.handle(request)
    outcome = response.ok ? OUTCOME.done : (OUTCOME_OF_STATUS[response.status] ?? String(response.status))
    return response
  } catch (error) {
    const refusal = refusalOf(error)
    if (refusal !== undefined) outcome = OUTCOME_OF_STATUS[refusal.status] ?? refusal.error.replaceAll('_', '-')
    throw error
  } finally {
    if (change === undefined) audit.record(input, outcome)
    else await change.finish(outcome)
  }
}
