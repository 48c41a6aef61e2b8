// SPDX-License-Identifier: Apache-2.0
// HTTP publishing at /ingest/NAME. Authenticates the sender, limits the body, and responds with 204 once all messages are stored.
// The API key chooses the tenant. A sender without one names it: /ingest/TENANT+NAME.

import { type Context, Hono } from 'hono'
import { isPlatformError, messageOf } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Logger } from '#base/port/logger'
import { splitQualifiedName } from '#base/tenant-name'
import type { Ingest, IngestRequest } from '#contract/http/ingest'
import { RequestBodies } from '#contract/http/request-bodies'
import { type Caller, RequestProblem } from '#contract/http/route'
import type { ApiOptions } from './api.ts'
import { problemOf, problemResponse, thrownProblem } from './problem.ts'
import { tenantOfRequest } from './tenant-selector.ts'

const PATH = '/ingest/'
/** The Retry-After value for retriable errors. */
const RETRY_SECONDS = 5

export interface IngestOptions extends Pick<ApiOptions, 'logger' | 'identify' | 'addressOf'> {
  readonly ofTenant: (tenant: string, caller: Caller | undefined) => Promise<Ingest>
}

export function createIngestApp(ofDefault: Ingest, options: IngestOptions): Hono {
  const app = new Hono()
  const bodies = new RequestBodies()
  const log = options.logger.scope('admin')
  app.post(`${PATH}*`, async (context) => {
    try {
      const { tenant, request } = inTenant(await requestOf(context, options))
      const ingest = tenant === undefined ? ofDefault : await options.ofTenant(tenant, request.caller)
      await bodies.use(context.req.raw, ingest.admit(request), (body) => ingest.take(request, body))
      return new Response(null, { status: 204 })
    } catch (thrown) {
      return errorResponse(thrown, log)
    }
  })
  app.all(`${PATH}*`, () => problemResponse(problemOf(ERROR_CODES.methodNotAllowed, 'use POST to publish messages'), { allow: 'POST' }))
  return app
}

async function requestOf(context: Context, { identify, addressOf }: Pick<ApiOptions, 'identify' | 'addressOf'>): Promise<IngestRequest> {
  const { req } = context
  const [name = '', ...levels] = new URL(req.url).pathname.slice(PATH.length).replace(/\/$/, '').split('/').map(levelOf)
  const authorization = req.header('authorization')
  return {
    name,
    levels,
    caller:
      authorization === undefined
        ? undefined
        : await identify(authorization, addressOf(context), { tenant: splitQualifiedName(name)?.tenant }),
    header: (header) => req.header(header),
  }
}

/** The request as its tenant's connectors know the names. `tenant` is undefined for `default`. */
function inTenant(request: IngestRequest): { readonly tenant: string | undefined; readonly request: IngestRequest } {
  const { caller } = request
  const named = splitQualifiedName(request.name)
  if (named === undefined && caller?.tenant === undefined) return { tenant: undefined, request }
  const tenant = tenantOfRequest(caller ?? {}, named?.tenant)
  // The cluster's ingest keys are those of devices in `default`.
  const isForeign = caller?.tenant === undefined && caller?.role === 'ingest'
  const sender = caller === undefined || isForeign ? undefined : { ...caller, name: caller.name.replace(`key ${tenant}+`, 'key ') }
  return { tenant, request: { ...request, name: named?.name ?? request.name, caller: sender } }
}

function levelOf(segment: string, at: number): string {
  try {
    return decodeURIComponent(segment)
  } catch {
    throw new RequestProblem([{ field: at === 0 ? 'path.name' : 'path.topic', message: `'${segment}' has invalid percent-encoding` }])
  }
}

function errorResponse(thrown: unknown, log: Logger): Response {
  const problem = thrownProblem(thrown)
  if (!isPlatformError(thrown)) log.log('error', 'a request failed', { path: PATH, error: messageOf(thrown) })
  const isRetriable = isPlatformError(thrown) && thrown.retry !== 'never'
  return problemResponse(problem, {
    ...(problem.status === 401 && { 'www-authenticate': 'Basic realm="ingest"' }),
    ...(isRetriable && { 'retry-after': String(RETRY_SECONDS) }),
  })
}
