// SPDX-License-Identifier: Apache-2.0
// Records the requests of the admin API. Every route other than GET is a change unless it says otherwise, so a new route is
// audited without doing anything.

import { withTimeout } from '#base/async/deadline'
import type { Clock } from '#base/port/clock'
import { TENANT_NAME } from '#base/tenant-name'
import { isJsonObject } from '#base/text/json'
import { escapeDots, fromPathSegment } from '#base/text/path-segment'
import { type AuditInput, type AuditRecorder, actorOf, OUTCOME, outcomeOfError, settingsIn, withAuditEntry } from '#contract/client/audit'
import { type ApiRoute, type AuditDetails, type AuditKind, type Caller, isDryRun, type RawRequest, routeName } from '#contract/http/route'

/** The previous settings are worth only a short delay. */
const BEFORE_MS_MAX = 500

type Texts = Readonly<Record<string, string>>

export function auditKindOf({ audit, method, role, form, query, returnsMessages = false }: ApiRoute): AuditKind {
  if (audit !== undefined) return audit
  // Logins are recorded by the code that checks them.
  if (role === 'anyone') return 'none'
  if (method !== 'get') return method === 'delete' ? 'repair' : 'change'
  const showsPayloads = returnsMessages || query?.shape['payload'] !== undefined || (form !== 'json' && role !== 'viewer')
  return showsPayloads ? 'event' : 'none'
}

/** The entry of a request whose body is not read. */
export const requestEntry = (route: ApiRoute, params: Texts, caller: Caller): AuditInput => ({
  ...actorOf(caller),
  api: 'admin',
  action: routeName(route),
  target: route.path.replaceAll(/\{(\w+)\}/g, (_, name: string) => fromPathSegment(params[name] ?? '')),
})

export function withAudit(routes: readonly ApiRoute[], clock: Clock, audit: AuditRecorder): readonly ApiRoute[] {
  const readers = new Map(routes.filter(({ method }) => method === 'get').map((route) => [route.path, route]))
  const readBefore = async ({ before, params: paramsOf }: AuditDetails, request: RawRequest): Promise<unknown> => {
    if (before === undefined) return undefined
    const given = decoded(request)
    const params = mapTexts(paramsOf?.(given) ?? given.params, escapeDots)
    const read = async (path: string, more: Texts = {}): Promise<unknown> => {
      const reader = readers.get(path)
      const shared = Object.entries(request.query as Texts).filter(([name]) => reader?.query?.shape[name] !== undefined)
      return await reader?.handle({
        params,
        query: { ...Object.fromEntries(shared), ...more },
        body: undefined,
        caller: request.caller,
        clock,
      })
    }
    // A new object has no previous settings, and the change itself reports what is wrong with the request.
    return await withTimeout(clock, BEFORE_MS_MAX, before(read, given), () => new Error('timed out')).catch(() => undefined)
  }
  return routes.map((route): ApiRoute => {
    const kind = auditKindOf(route)
    if (kind === 'none') return route
    const handle = async (request: RawRequest): Promise<unknown> => {
      if (isDryRun(request.query)) return await route.handle(request)
      if (kind === 'event') return await handleEvent(audit, route, request)
      const input = {
        ...changeEntry(route, request),
        before: await readBefore(route.auditDetails ?? {}, request),
        isRepair: kind === 'repair',
      }
      return await withAuditEntry(audit, input, () => route.handle(request))
    }
    return { ...route, handle }
  })
}

async function handleEvent(audit: AuditRecorder, route: ApiRoute, request: RawRequest): Promise<unknown> {
  const entry = entryOf(route, request)
  // Reads of different topics are different events.
  const topic = textIn(request.query, 'topic') ?? textIn(request.body, 'topic')
  const input = topic === undefined ? entry : { ...entry, target: `${entry.target}/${topic}` }
  try {
    const reply = await route.handle(request)
    audit.record(input, OUTCOME.done)
    return reply
  } catch (error) {
    audit.record(input, outcomeOfError(error))
    throw error
  }
}

function changeEntry(route: ApiRoute, request: RawRequest): AuditInput {
  const entry = entryOf(route, request)
  const { body } = request
  const details = route.auditDetails
  const name = route.method === 'post' && route.params === undefined ? (textIn(body, 'name') ?? textIn(body, 'username')) : undefined
  return {
    ...entry,
    ...(name !== undefined && { target: `${entry.target}/${name}` }),
    ...(details?.target && { target: details.target(decoded(request)) }),
    publicFields: details?.publicFields,
    after: Buffer.isBuffer(body) ? settingsIn(body) : body,
  }
}

function entryOf(route: ApiRoute, { params, query, body, caller }: RawRequest): AuditInput {
  const hasQuery = Object.values(query as Texts).some((value) => !Array.isArray(value) || value.length > 0)
  const selected = route.path.startsWith('/tenants')
    ? (textIn(params, 'name') ?? textIn(body, 'name'))
    : (route.tenancy ?? route.query?.shape['tenant']) && textIn(query, 'tenant')
  const tenant = caller.tenant ?? (TENANT_NAME.test(selected ?? '') ? selected : undefined)
  return { ...requestEntry(route, params as Texts, caller), tenant, ...(hasQuery && { parameters: query }) }
}

const decoded = ({ params, body }: RawRequest) => ({ params: mapTexts(params as Texts, fromPathSegment), body })

const mapTexts = (values: Readonly<Record<string, unknown>>, map: (text: string) => string): Texts =>
  Object.fromEntries(Object.entries(values).map(([name, value]) => [name, map(String(value))]))

const textIn = (value: unknown, name: string): string | undefined =>
  isJsonObject(value) && typeof value[name] === 'string' ? value[name] : undefined
