// SPDX-License-Identifier: Apache-2.0
// Root app of the admin port: serves health checks and metrics, and mounts the console and the HTTP APIs.
import { type Context, Hono } from 'hono'
import { bodyLimit } from 'hono/body-limit'
import type { ContentfulStatusCode } from 'hono/utils/http-status'
import { ignoreFailure, isPlatformError, messageOf } from '#base/error'
import { ERROR_CODES, type ErrorCode } from '#base/error-code'
import type { Logger } from '#base/port/logger'
import { type ConsoleFile, mountConsole } from './console-pages.ts'

const BODY_BYTES_MAX = 1024 * 1024

export interface MetricsSource {
  readonly contentType: string
  /** Without `includesNames`, leaves out the series that name tenants, queues, groups or topics. */
  exposition(includesNames: boolean): Promise<string>
}

export interface AdminOptions {
  readonly logger: Logger
  /** Reasons why the node is not ready; empty when it is. */
  readonly unready: () => readonly string[]
  /** Conditions that need attention but do not affect readiness. */
  readonly warnings?: () => readonly string[]
  /** Undefined disables /metrics. */
  readonly metrics: MetricsSource | undefined
  /** Whether the request has the credentials of a viewer of the cluster. Others see no names in metrics and health checks. */
  readonly isViewer?: (context: Context) => Promise<boolean>
  readonly metricsNeedLogin?: boolean
  /** The admin API. Like `ingest` and `registry`, it enforces its own body limits. */
  readonly api?: Hono
  /** HTTP publishing, at /ingest. */
  readonly ingest?: Hono
  /** The schema registry, at /registry. */
  readonly registry?: Hono
  readonly console?: readonly ConsoleFile[]
}

export function createAdminApp(options: AdminOptions): Hono {
  const {
    logger,
    unready,
    warnings = () => [],
    metrics,
    isViewer = async () => false,
    metricsNeedLogin = false,
    api,
    ingest,
    registry,
    console = [],
  } = options
  const app = new Hono()
  const log = logger.scope('admin')

  // Mounted first, or the API's catch-all 404 would shadow /api/docs.
  mountConsole(app, console)
  if (api !== undefined) app.route('/', api)
  if (ingest !== undefined) app.route('/', ingest)
  if (registry !== undefined) app.route('/', registry)
  app.use(
    bodyLimit({
      maxSize: BODY_BYTES_MAX,
      onError: (context) => errorResponse(context, ERROR_CODES.tooLarge, `request bodies are limited to ${BODY_BYTES_MAX} bytes`),
    }),
  )

  /** Liveness only shows that the event loop runs; a restart would not fix any other condition. */
  app.get('/health/live', (context) => context.json({ status: 'live' }))

  app.get('/health/ready', async (context) => {
    // A starting node cannot check credentials yet, and must still say why it is not ready.
    const showsNames = hasCredentials(context) && (await isViewer(context).catch(ignoreFailure)) === true
    const shown = (texts: readonly string[]): readonly string[] => (showsNames ? texts : texts.map(withoutNames))
    const reasons = shown(unready())
    if (reasons.length > 0) return context.json({ status: 'unready', reasons }, 503)
    const activeWarnings = shown(warnings())
    return context.json(activeWarnings.length === 0 ? { status: 'ready' } : { status: 'ready', warnings: activeWarnings })
  })

  app.get('/health', (context) => context.redirect('/health/ready'))

  if (metrics !== undefined) {
    app.get('/metrics', async (context) => {
      const isAnonymous = !metricsNeedLogin && !hasCredentials(context)
      if (isAnonymous || (await isViewer(context))) {
        const text = anonymityOf(isAnonymous) + (await metrics.exposition(!isAnonymous))
        return context.body(text, 200, { 'content-type': metrics.contentType })
      }
      context.header('www-authenticate', 'Basic realm="metrics"')
      return errorResponse(context, ERROR_CODES.notAuthenticated, 'send an API key of the cluster with the viewer role')
    })
  }

  app.notFound((context) => errorResponse(context, ERROR_CODES.notFound, `there is no ${context.req.method} ${context.req.path}`))

  app.onError((thrown, context) => {
    log.log('error', 'a request failed', { method: context.req.method, path: context.req.path, error: messageOf(thrown) })
    if (isPlatformError(thrown)) return errorResponse(context, thrown.code, thrown.message)
    // The message of an unexpected exception could leak internal data.
    return errorResponse(context, ERROR_CODES.internal, 'internal error; see the server log')
  })

  return app
}

const hasCredentials = (context: Context): boolean => context.req.header('authorization') !== undefined

/** Messages quote the names that they mention. Those of archives stay, as in the metrics. */
const withoutNames = (text: string): string =>
  text.replace(/(archive )?(?<!\w)(['"]).*?\2(?!\w)/gs, (quoted, archive) => (archive === undefined ? "'…'" : quoted))

/** Lets an alert rule notice that the series which it needs are left out. */
const anonymityOf = (
  isAnonymous: boolean,
): string => `# HELP robustmq_scrape_anonymous Whether this scrape had no login, and so lacks the series with names.
# TYPE robustmq_scrape_anonymous gauge
robustmq_scrape_anonymous ${Number(isAnonymous)}
`

/** The error format of paths outside the mounted APIs. */
const errorResponse = (context: Context, code: ErrorCode, message: string): Response =>
  context.json({ error: { code: code.name, message } }, code.http as ContentfulStatusCode)
