// SPDX-License-Identifier: Apache-2.0
// Admin routes that list log replicas and remove corrupt ranges.

import * as z from 'zod'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { ClusterQueries } from '#contract/client/cluster/cluster-queries'
import { groupOfLog } from '#contract/client/cluster/replica-directory'
import { lossOf } from '#contract/http/preview'
import { GROUP_ID } from '#contract/http/replicas'
import { type ApiRoute, COUNT_PARAM, FLAG_PARAM, MISSING_NODES, missingIn, NODE_QUERY, route } from '#contract/http/route'

interface LogReport {
  readonly log: number
  readonly tenant?: number
  readonly type: 'segment' | 'rocksdb' | 'memory'
  readonly model: 'shared' | 'independent'
  readonly topic: string | undefined
  readonly partition: number | undefined
  readonly holdsQueues?: true
  readonly holdsPartitions?: true
  readonly start: number
  readonly end: number
  readonly bytes: number
  readonly indexBytes: number
  readonly indexFileBytes: number
  readonly topics: number
  readonly sequences: number
  readonly damaged: readonly { readonly from: number; readonly to: number }[]
  readonly blocked: readonly { readonly reader: string }[]
}

export interface Storage {
  storage(): readonly LogReport[]
  /** Also updates the index sizes that `storage` reports. */
  indexBytes(): Promise<number>
  removeCorrupt(log: number, from: number, to: number, relocates?: boolean): Promise<number>
}

const RANGE = z.object({ from: z.number().int(), to: z.number().int() })

const LOG = z
  .object({
    node: z.number().int().describe('Node that holds this replica.'),
    log: z.number().int(),
    group: GROUP_ID.optional(),
    tenantId: z.number().int().optional().describe('The tenant that owns the log. Absent for the default tenant.'),
    storage: z.enum(['segment', 'rocksdb', 'memory']),
    model: z.enum(['shared', 'independent']),
    topic: z.string().optional().describe('The topic that the log belongs to.'),
    partition: z.number().int().optional().describe('Partition index, if the topic is partitioned.'),
    holdsQueues: z.boolean().optional().describe('True for a log of queued messages.'),
    holdsPartitions: z.boolean().optional().describe('True for a log that Kafka partitions share.'),
    firstOffset: z.number().int(),
    endOffset: z.number().int(),
    bytes: z.number().int(),
    indexBytes: z.number().int().describe('Approximate disk space of the index, which `bytes` leaves out.'),
    indexFileBytes: z
      .number()
      .int()
      .describe('The part of `indexBytes` that is in index files. The rest is in RocksDB, and no size limit counts it.'),
    topics: z.number().int(),
    unreleased: z.number().int().describe('QoS 2 messages whose packet id is not released yet.'),
    damaged: z.array(RANGE),
    blocked: z.array(z.string()).describe('Readers blocked until a corrupt range is restored or removed.'),
  })
  .meta({ id: 'Log' })

export function storageRoutes(nodes: ClusterQueries, storage: Storage): readonly ApiRoute[] {
  const reports = nodes.share('logs', {
    list: async (): Promise<readonly LogReport[]> => {
      await storage.indexBytes()
      return storage.storage()
    },
  })
  return [
    route(
      {
        method: 'get',
        path: '/logs',
        tag: 'Storage',
        summary: 'List the logs of all nodes',
        role: 'viewer',
        query: z.object(NODE_QUERY),
        reply: z.object({ data: z.array(LOG), meta: z.object(MISSING_NODES) }),
      },
      async ({ query: { node } }) => {
        const { answers, missing } = await reports.all('list', [], { node })
        return { data: answers.flatMap(({ node: of, value }) => value.map((log) => toResponse(of, log))), meta: missingIn(missing) }
      },
    ),
    removeCorruptRoute(storage, async (log, from, to) => {
      const { answers } = await reports.all('list', [])
      return answers.filter(({ value }) => value.some((report) => report.log === log && isIntact(report, from, to))).map(({ node }) => node)
    }),
  ]
}

/** `soundOn` returns the nodes that have an intact copy of a range. */
const removeCorruptRoute = (storage: Storage, soundOn: (log: number, from: number, to: number) => Promise<number[]>): ApiRoute =>
  route(
    {
      method: 'delete',
      path: '/logs/{log}/damaged',
      tag: 'Storage',
      summary: 'Discard corrupt messages to unblock their readers',
      role: 'admin',
      isNodeScoped: true,
      params: z.object({ log: COUNT_PARAM }),
      query: z.object({
        from: COUNT_PARAM,
        to: COUNT_PARAM,
        relocate: FLAG_PARAM.optional().describe(
          'Also copy all earlier messages to RocksDB, so that a `segment` log can be replicated again.',
        ),
      }),
      reply: z.object({
        lost: z.number().int().describe('Messages that this node has lost, as far as it is known.'),
        soundOn: z
          .array(z.number().int())
          .describe('Other nodes with an intact copy. If there are any, replacing this node loses nothing.'),
      }),
      failures: [ERROR_CODES.notFound, ERROR_CODES.diskFull, ERROR_CODES.conflict],
      risk: 'data-loss',
      preview: async ({ params: { log }, query: { from, to }, estimate }) => {
        if (!storage.storage().some((report) => report.log === log))
          throw new PlatformError(ERROR_CODES.notFound, `this node has no log ${log}`)
        const [intact] = (await estimate(soundOn(log, from, to))) ?? []
        const copy = intact === undefined ? '' : `, although node ${intact} has an intact copy`
        return lossOf('data-loss', `the corrupt messages of log ${log} from offset ${from} to ${to} are discarded${copy}`, {
          messages: Math.max(0, to - from),
        })
      },
    },
    async ({ params: { log }, query: { from, to, relocate } }) => {
      // Query first: after the removal this node reports no corruption and would appear intact.
      const intact = await soundOn(log, from, to)
      return { lost: await storage.removeCorrupt(log, from, to, relocate), soundOn: intact }
    },
  )

const isIntact = ({ start, end, damaged: corrupt }: LogReport, from: number, to: number): boolean =>
  start <= from && end >= to && corrupt.every((range) => range.to <= from || range.from >= to)

const toResponse = (node: number, report: LogReport): z.input<typeof LOG> => ({
  node,
  log: report.log,
  group: report.type === 'memory' ? undefined : groupOfLog(report.log),
  tenantId: report.tenant,
  storage: report.type,
  model: report.model,
  topic: report.topic,
  partition: report.partition,
  holdsQueues: report.holdsQueues,
  holdsPartitions: report.holdsPartitions,
  firstOffset: report.start,
  endOffset: report.end,
  bytes: report.bytes,
  indexBytes: report.indexBytes,
  indexFileBytes: report.indexFileBytes,
  topics: report.topics,
  unreleased: report.sequences,
  damaged: report.damaged.map(({ from, to }) => ({ from, to })),
  blocked: report.blocked.map(({ reader }) => reader),
})
