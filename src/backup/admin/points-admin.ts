// SPDX-License-Identifier: Apache-2.0
// Admin routes for continuous backup. Any node serves them, from what the engines report.
import * as z from 'zod'
import { formatDuration } from '#base/config/text/duration'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { formatRfc3339 } from '#base/text/rfc3339'
import type { ClusterQueries } from '#contract/client/cluster/cluster-queries'
import { type ApiRoute, PAGE_QUERY, RequestProblem, route, TIME } from '#contract/http/route'
import type { BackupStatus, ContinuousBackup, ListedPoint } from '../continuous/continuous-backup.ts'
import { pointIdOf } from '../continuous/object-names.ts'
import { outcomeOf } from './outcome.ts'

/** Below the one-minute timeout of API clients. */
const WAIT_MS = 50_000

const POINT = z
  .object({
    id: z.string().describe('For `robustmq restore --point`.'),
    completedAt: TIME.describe('`robustmq restore --at` takes the last point that was completed by its time.'),
    state: z
      .enum(['complete', 'partial', 'damaged'])
      .describe(
        'A partial point lacks the newest messages of logs that were unavailable. A damaged one needs an object that cannot be read.',
      ),
    problem: z.string().optional().describe('What a damaged point lacks.'),
  })
  .meta({ id: 'RecoveryPoint' })

const STATUS = z
  .object({
    state: z
      .enum(['off', 'waiting', 'starting', 'ok', 'failing'])
      .describe(
        '`waiting`: until a trial ends. `starting`: there is no complete point yet. `ok`: the newest point is recent, and has no known damage.',
      ),
    problem: z.string().optional(),
    archive: z.string().optional(),
    interval: z.string().optional(),
    keep: z.string().optional(),
    node: z.number().int().optional().describe('The engine that writes the points.'),
    oldestAt: TIME.optional(),
    newestAt: TIME.optional().describe('When the newest complete point was completed.'),
    damagedPoints: z.number().int().optional().describe('How many points cannot be restored.'),
    damage: z.string().optional().describe('What those points lack.'),
  })
  .meta({ id: 'BackupStatus' })

const POINTS = z.object({
  data: z.array(POINT),
  meta: z.object({ total: z.number().int(), next: z.string().optional().describe('Pass as `after` for the next page.') }),
})

type Point = z.input<typeof POINT>
type NodeStatus = BackupStatus & { readonly node: number }

const turnedOff = (): PlatformError =>
  new PlatformError(ERROR_CODES.conflict, 'continuous backup is off: set backup.archive on every engine')

const pointOf = (name: ListedPoint): Point => ({
  id: pointIdOf(name),
  completedAt: formatRfc3339(name.completedMs),
  state: name.problem === undefined ? (name.kind === 'point' ? 'complete' : 'partial') : 'damaged',
  problem: name.problem,
})

const shareWriter = (nodes: ClusterQueries, local: ContinuousBackup | undefined) =>
  nodes.share('backupWriter', {
    status: async () => local?.status(),
    points: (before: number, limit: number) =>
      outcomeOf(async () => {
        const all = (await local?.points()) ?? []
        const older = all.filter(({ number }) => number < before)
        const page = older.slice(-limit).reverse()
        return { data: page.map(pointOf), total: all.length, next: older.length > limit ? String(page.at(-1)?.number) : undefined }
      }),
    now: () => outcomeOf(async () => await local?.writeNow()),
  })

/** `local` is undefined on a node that is no engine. */
export function pointRoutes(nodes: ClusterQueries, local: ContinuousBackup | undefined): readonly ApiRoute[] {
  const engines = shareWriter(nodes, local)
  /** The writer knows the most, and then any engine with a `[backup]` section. */
  const statusOf = async (): Promise<NodeStatus> => {
    const all = (await engines.all('status', [])).answers.flatMap(({ node, value }) => (value ? { ...value, node } : []))
    const status = all.find(({ isWriter }) => isWriter) ?? all.find(({ state }) => state !== 'off') ?? all[0]
    if (status === undefined) throw new PlatformError(ERROR_CODES.notReady, 'no engine has responded')
    return status
  }
  const tag = 'Storage'
  return [
    route(
      {
        tag,
        method: 'get',
        path: '/backups',
        summary: 'Show the state of continuous backup',
        role: 'viewer',
        reply: STATUS,
        failures: [ERROR_CODES.notReady],
      },
      async () => toResponse(await statusOf()),
    ),
    route(
      {
        tag,
        method: 'get',
        path: '/backups/points',
        summary: 'List the recovery points in the archive, the newest first',
        role: 'viewer',
        query: z.object(PAGE_QUERY),
        reply: POINTS,
        failures: [ERROR_CODES.conflict, ERROR_CODES.notReady],
      },
      async ({ query: { after = String(Number.MAX_SAFE_INTEGER), limit } }) => {
        if (!/^\d{1,16}$/.test(after))
          throw new RequestProblem([{ field: 'query.after', message: 'expected `meta.next` of the previous page' }])
        const found = await statusOf()
        if (found.state === 'off') throw turnedOff()
        const { result, problem } = (await engines.at(found.node, 'points', [Number(after), limit], WAIT_MS)) ?? {}
        if (result === undefined) throw new PlatformError(ERROR_CODES.notReady, `the recovery points cannot be listed: ${problem}`)
        return { data: result.data, meta: { total: result.total, next: result.next } }
      },
    ),
    route(
      {
        tag,
        method: 'post',
        path: '/backups/points',
        summary: 'Write a recovery point now',
        role: 'admin',
        risk: 'none',
        reply: POINT,
        failures: [ERROR_CODES.conflict, ERROR_CODES.notReady],
      },
      async () => {
        const { state, problem, node, isWriter } = await statusOf()
        if (state === 'off') throw turnedOff()
        if (state === 'waiting') throw new PlatformError(ERROR_CODES.conflict, problem ?? state)
        const outcome = isWriter ? await engines.at(node, 'now', [], WAIT_MS) : undefined
        if (outcome?.result !== undefined) return pointOf(outcome.result)
        const reason =
          outcome?.problem ?? 'no engine writes recovery points now: try again, and check that every engine has the [backup] section'
        throw new PlatformError(ERROR_CODES.notReady, reason)
      },
    ),
  ]
}

function toResponse({
  state,
  problem,
  settings,
  node,
  isWriter,
  oldestMs,
  newestMs,
  damagedPoints,
  damage,
}: NodeStatus): z.input<typeof STATUS> {
  if (state === 'off') return { state }
  return {
    state,
    problem,
    archive: settings.archive,
    interval: formatDuration(settings.interval),
    keep: formatDuration(settings.keep),
    ...(isWriter && { node }),
    ...(oldestMs !== undefined && { oldestAt: formatRfc3339(oldestMs) }),
    ...(newestMs !== undefined && { newestAt: formatRfc3339(newestMs) }),
    damagedPoints,
    damage,
  }
}
