// SPDX-License-Identifier: Apache-2.0
// Admin routes for archives, aggregated over all nodes that store records.
import * as z from 'zod'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { formatRfc3339 } from '#base/text/rfc3339'
import type { ClusterQueries } from '#contract/client/cluster/cluster-queries'
import { type ApiRoute, MISSING_NODES, missingIn, route, TIME } from '#contract/http/route'
import type { SnapshotReport } from '../snapshot/snapshots.ts'
import { outcomeOf } from './outcome.ts'

interface Totals {
  readonly packs: number
  readonly bytes: number
  readonly records: number
}

/** One node's view of an archive. Times are epoch milliseconds. */
export interface NodeArchiveStatus extends Totals {
  readonly name: string
  /** Undefined when logs name the archive and the configuration of the node does not. */
  readonly description: { readonly type: string; readonly place: string } | undefined
  /** The totals of each log on the node. */
  readonly logs: readonly (Totals & { readonly log: number; readonly leads: boolean })[]
  readonly oldestMs: number | undefined
  /** Unarchived backlog of the logs that the node leads. */
  readonly waitingBytes: number
  readonly waitingSinceMs: number | undefined
  readonly unpackedBytes: number
  readonly pinnedEpochs: number
  /** Why calls fail. */
  readonly failures: readonly string[]
  /** Describes another writer under this cluster's name. */
  readonly conflict?: string | undefined
  /** Names of missing or corrupt packs. */
  readonly damaged: readonly string[]
  readonly snapshots: SnapshotReport | undefined
}

interface PackedLogs {
  readonly packed: readonly number[]
  /** The cluster's stored logs, except those created or deleted meanwhile. */
  readonly expected: readonly number[]
}

export interface ArchivesOfNode {
  list(): Promise<readonly NodeArchiveStatus[]>
  /** Packs the backlog of the logs that the node leads, and waits for its other replicas. Rejects with notReady on timeout. */
  pack(withinMs: number): Promise<PackedLogs>
  /** False when another node writes the snapshots. */
  snapshot(): Promise<boolean>
  /** Resumes deletion after another writer was seen. False if the node has no such archive. */
  claim(name: string): Promise<boolean>
}

/** These timeouts add up to less than the one-minute timeout of API clients. */
const PACK_MS = 25_000
const SNAPSHOT_MS = 25_000
const RESPONSE_MARGIN_MS = 2_000
const CLAIM_MS = 25_000

const COUNT = z.number().int()
const ARCHIVE = z
  .object({
    name: z.string(),
    type: z.string().optional(),
    place: z.string().optional().describe('Location, without secrets.'),
    state: z.enum(['ok', 'failing', 'damaged', 'unconfigured']).describe('Worst state on any node; `error` has the details.'),
    error: z.string().optional(),
    packs: COUNT,
    bytes: COUNT,
    messages: COUNT,
    oldestAt: TIME.optional().describe('When its oldest message was stored.'),
    waitingBytes: COUNT.describe('Lower bound on the unarchived bytes: at most one pack is counted for each log.'),
    waitingSince: TIME.optional().describe('When the oldest unarchived message was stored.'),
    unpackedBytes: COUNT.describe('Payloads of external topics that are in intake objects, and not in packs yet.'),
    pinnedEpochs: COUNT.describe('Epochs whose intake objects some log still needs, in any archive.'),
    snapshotAt: TIME.optional().describe('When the last snapshot was written, or last found to be current.'),
    snapshotBytes: COUNT.optional(),
  })
  .meta({ id: 'Archive' })
const LIST = z.object({ data: z.array(ARCHIVE), meta: z.object(MISSING_NODES) })

type NodeReport = NodeArchiveStatus & { readonly node: number }

/** `local` is undefined on a node that stores no records. */
export function archiveRoutes(nodes: ClusterQueries, local: ArchivesOfNode | undefined): readonly ApiRoute[] {
  const part = nodes.share('archives', {
    list: async () => (await local?.list()) ?? [],
    pack: (withinMs: number) => outcomeOf(async () => await local?.pack(withinMs)),
    snapshot: () => outcomeOf(async () => await local?.snapshot()),
  })
  const list = async (): Promise<z.input<typeof LIST>> => {
    const { answers, missing } = await part.all('list', [])
    const reports = answers.flatMap(({ node, value }) => value.map((archive) => ({ ...archive, node })))
    const names = [...new Set(reports.map(({ name }) => name))].sort()
    return {
      data: names.map((name) =>
        toResponse(
          name,
          reports.filter((archive) => archive.name === name),
        ),
      ),
      meta: missingIn(missing),
    }
  }
  const snapshot = async (): Promise<z.input<typeof LIST>> => {
    if ((await list()).data.length === 0) throw new PlatformError(ERROR_CODES.notFound, 'no node has an [[archive]] table')
    const packed = await part.all('pack', [PACK_MS], { withinMs: PACK_MS + RESPONSE_MARGIN_MS })
    const written = await part.all('snapshot', [], { withinMs: SNAPSHOT_MS })
    const errors = [...packed.answers, ...written.answers].flatMap(({ node, value: { problem } }) =>
      problem === undefined ? [] : [`node ${node}: ${problem}`],
    )
    const unpacked = unconfirmedLogs(packed.answers.flatMap(({ value }) => value.result ?? []))
    if (errors.length === 0 && unpacked.size > 0) errors.push(`no host of ${unpacked.size} logs has responded`)
    if (errors.length === 0 && !written.answers.some(({ value }) => value.result === true))
      errors.push('no node has said that it wrote a snapshot; one may still be writing it, or leaders have changed')
    if (errors.length > 0) throw new PlatformError(ERROR_CODES.notReady, `the archives do not have everything yet: ${errors.join('; ')}`)
    return await list()
  }
  const common = { tag: 'Storage', reply: LIST }
  return [
    route({ ...common, method: 'get', path: '/archives', summary: 'List archives with their cluster-wide status', role: 'viewer' }, list),
    route(
      {
        ...common,
        method: 'post',
        path: '/archives/snapshot',
        audit: 'repair',
        summary: 'Archive all pending messages and write a snapshot to every archive',
        role: 'admin',
        failures: [ERROR_CODES.notFound, ERROR_CODES.notReady],
        risk: 'none',
      },
      snapshot,
    ),
    claimRoute(nodes, local, async () => (await part.all('list', [])).answers.flatMap(({ value }) => value)),
  ]
}

function claimRoute(nodes: ClusterQueries, local: ArchivesOfNode | undefined, list: () => Promise<readonly NodeArchiveStatus[]>): ApiRoute {
  const part = nodes.share('archiveClaims', { claim: (name: string) => outcomeOf(async () => await local?.claim(name)) })
  const statusOf = async (name: string): Promise<readonly NodeArchiveStatus[]> => {
    const found = (await list()).filter((archive) => archive.name === name)
    if (found.length === 0) throw new PlatformError(ERROR_CODES.notFound, `no node has an [[archive]] table named '${name}'`)
    return found
  }
  return route(
    {
      tag: 'Storage',
      method: 'post',
      path: '/archives/{name}/claim',
      summary: 'Resume deletion in an archive that a copy of this cluster has written to',
      role: 'admin',
      params: z.object({ name: z.string() }),
      risk: 'data-loss',
      preview: async ({ params: { name } }) =>
        (await statusOf(name)).some(({ conflict }) => conflict !== undefined)
          ? [{ kind: 'data-loss', message: `the messages that only the other writer has stored in archive '${name}' are deleted` }]
          : [],
      failures: [ERROR_CODES.notFound, ERROR_CODES.notReady],
    },
    async ({ params: { name } }) => {
      await statusOf(name)
      const { answers } = await part.all('claim', [name], { withinMs: CLAIM_MS })
      if (answers.some(({ value }) => value.result === true)) return
      const [problem = 'no engine with its table has answered'] = answers.flatMap(({ value }) => value.problem ?? [])
      throw new PlatformError(ERROR_CODES.notReady, `archive '${name}' could not be claimed: ${problem}`)
    },
  )
}

/** Each replica waits until its log is packed, so a missing node matters only if no other host has responded. */
function unconfirmedLogs(responses: readonly PackedLogs[]): ReadonlySet<number> {
  const logs = new Set(responses.flatMap(({ expected }) => expected))
  for (const { packed } of responses) for (const log of packed) logs.delete(log)
  return logs
}

/** Counts each log once, preferably at its leader. */
function totalsOf(reports: readonly NodeReport[]): Totals {
  const replicas = reports.flatMap(({ logs }) => logs).sort((a, b) => Number(a.leads) - Number(b.leads) || a.packs - b.packs)
  const latest = [...new Map(replicas.map((replica) => [replica.log, replica])).values()]
  const sum = (field: keyof Totals): number => latest.reduce((total, log) => total + log[field], 0)
  return { packs: sum('packs'), bytes: sum('bytes'), records: sum('records') }
}

function toResponse(name: string, reports: readonly NodeReport[]): z.input<typeof ARCHIVE> {
  const { packs, bytes, records } = totalsOf(reports)
  const oldest = reports.flatMap(({ oldestMs }) => oldestMs ?? [])
  const last = reports.find(({ snapshots }) => snapshots?.last !== undefined)?.snapshots?.last
  const waiting = reports.flatMap(({ waitingSinceMs }) => waitingSinceMs ?? [])
  return {
    name,
    ...reports.find(({ description }) => description !== undefined)?.description,
    ...stateOf(reports),
    packs,
    bytes,
    messages: records,
    ...(oldest.length > 0 && { oldestAt: formatRfc3339(Math.min(...oldest)) }),
    waitingBytes: reports.reduce((sum, { waitingBytes }) => sum + waitingBytes, 0),
    ...(waiting.length > 0 && { waitingSince: formatRfc3339(Math.min(...waiting)) }),
    unpackedBytes: reports.reduce((sum, { unpackedBytes }) => sum + unpackedBytes, 0),
    pinnedEpochs: Math.max(...reports.map(({ pinnedEpochs }) => pinnedEpochs)),
    ...(last !== undefined && { snapshotAt: formatRfc3339(last.currentAtMs), snapshotBytes: last.bytes }),
  }
}

function stateOf(reports: readonly NodeReport[]): Pick<z.input<typeof ARCHIVE>, 'state' | 'error'> {
  for (const { node, damaged: corrupt } of reports)
    if (corrupt.length > 0) return { state: 'damaged', error: `node ${node}: ${corrupt[0]} is missing or corrupt` }
  for (const { node, description } of reports)
    if (description === undefined) return { state: 'unconfigured', error: `node ${node} has no [[archive]] table of this name` }
  for (const { node, conflict, failures, snapshots } of reports) {
    const reason = conflict ?? failures[0] ?? snapshots?.failure
    if (reason !== undefined) return { state: 'failing', error: `node ${node}: ${reason}` }
  }
  return { state: 'ok' }
}
