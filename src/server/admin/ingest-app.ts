// SPDX-License-Identifier: Apache-2.0
// HTTP publishing at /ingest/NAME. Authenticates the sender, limits the body, and responds with 204 once all messages are stored.
import { type Context, Hono } from 'hono'
import { isPlatformError, messageOf } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Logger } from '#base/port/logger'
import type { Ingest, IngestRequest } from '#contract/http/ingest'
import { RequestBodies } from '#contract/http/request-bodies'
import { RequestProblem } from '#contract/http/route'
import type { ApiOptions } from './api.ts'
import { problemOf, problemResponse, thrownProblem } from './problem.ts'

const PATH = '/ingest/'
/** The Retry-After value for retriable errors. */
const RETRY_SECONDS = 5

export function createIngestApp(ingest: Ingest, options: Pick<ApiOptions, 'logger' | 'identify' | 'addressOf'>): Hono {
  const app = new Hono()
  const bodies = new RequestBodies()
  const log = options.logger.scope('admin')
  app.post(`${PATH}*`, async (context) => {
    try {
      const request = await requestOf(context, options)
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
    caller: authorization === undefined ? undefined : await identify(authorization, addressOf(context)),
    header: (header) => req.header(header),
  }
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
