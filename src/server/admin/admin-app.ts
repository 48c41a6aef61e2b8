// SPDX-License-Identifier: Apache-2.0
// The root of the admin HTTP server: health, metrics, and what it is given: the admin API, and the pages of the console.
import { Hono } from 'hono'
import { bodyLimit } from 'hono/body-limit'
import { messageOf } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Logger } from '#base/port/logger'
import { type ConsoleFile, mountConsole } from './console-pages.ts'
import { errorResponse, thrownResponse } from './error-response.ts'

const BODY_BYTES_MAX = 1024 * 1024

export interface MetricsSource {
  readonly contentType: string
  exposition(): Promise<string>
}

export interface AdminOptions {
  readonly logger: Logger
  /** Why the node cannot serve; empty when it can. */
  readonly unready: () => readonly string[]
  /** What somebody should look at although the node serves; none by default. */
  readonly warnings?: () => readonly string[]
  /** Undefined: no /metrics. */
  readonly metrics: MetricsSource | undefined
  /** The admin API, which has limits of its own. */
  readonly api?: Hono
  /** Takes messages at /ingest, with limits of its own. */
  readonly ingest?: Hono
  /** The schema registry at /registry, with limits of its own. */
  readonly registry?: Hono
  /** None by default. */
  readonly console?: readonly ConsoleFile[]
}

export function createAdminApp({ logger, unready, warnings = () => [], metrics, api, ingest, registry, console = [] }: AdminOptions): Hono {
  const app = new Hono()
  const log = logger.scope('admin')

  // Before the API, whose answer to unknown paths would hide the page about it.
  mountConsole(app, console)
  if (api !== undefined) app.route('/', api)
  if (ingest !== undefined) app.route('/', ingest)
  if (registry !== undefined) app.route('/', registry)
  app.use(
    bodyLimit({
      maxSize: BODY_BYTES_MAX,
      onError: (context) => errorResponse(context, ERROR_CODES.tooLarge, `a request body has at most ${BODY_BYTES_MAX} bytes`),
    }),
  )

  /** Answers as long as the event loop turns. A restart would cure nothing that it does not see. */
  app.get('/health/live', (context) => context.json({ status: 'live' }))

  app.get('/health/ready', (context) => {
    const reasons = unready()
    if (reasons.length > 0) return context.json({ status: 'unready', reasons }, 503)
    const worrying = warnings()
    return context.json(worrying.length === 0 ? { status: 'ready' } : { status: 'ready', warnings: worrying })
  })

  app.get('/health', (context) => context.redirect('/health/ready'))

  if (metrics !== undefined) {
    app.get('/metrics', async (context) => context.body(await metrics.exposition(), 200, { 'content-type': metrics.contentType }))
  }

  app.notFound((context) => errorResponse(context, ERROR_CODES.notFound, `there is no ${context.req.method} ${context.req.path}`))

  app.onError((thrown, context) => {
    log.log('error', 'a request failed', { method: context.req.method, path: context.req.path, error: messageOf(thrown) })
    return thrownResponse(context, thrown)
  })

  return app
}
