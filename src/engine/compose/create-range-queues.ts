// SPDX-License-Identifier: Apache-2.0
// Connects range queues to the logs of topics. Such a log gets a queue leader only while processes have sessions with it.

import { must } from '#base/assert'
import type { Compatibility } from '#base/compatibility/compatibility'
import type { LogLevel } from '#base/port/logger'
import { RateLimitedLog } from '#base/rate-limited-log'
import { isCount, isString } from '#base/text/json-shape'
import type { EngineClient, LogId } from '#contract/client/engine-client'
import type { TenantId } from '#contract/record/tenant'
import type { LogQueries } from '../catalogue/log-queries.ts'
import type { EnginePorts } from '../engine-options.ts'
import type { LogGrowth } from '../partition/log-growth.ts'
import { type LimitNotice, messageSpansOf, spansOf } from '../queue/core/range/record-source.ts'
import type { RecordScanner } from '../queue/leader/queue-log.ts'
import type { QueueServer } from '../queue/leader/queue-server.ts'
import { progressIn, RangeQueueService, stateIn } from '../queue/range-queue-service.ts'
import { multiplexedConnector } from '../queue/rpc.ts'
import { queriedLogs } from '../read/queried-logs.ts'
import { locatorOf, type QueueWiring, queueLogOf } from './create-queues.ts'

const SCAN = { bytesMax: 1024 * 1024, recordsMax: 4096 } as const
const LOG_INTERVAL_MS = 10_000

export interface RangeQueueWiring extends QueueWiring {
  readonly server: QueueServer
  readonly queries: LogQueries
  readonly reader: Pick<EngineClient, 'read'>
  readonly growth: LogGrowth
  readonly compatibility: Pick<Compatibility, 'allows'>
}

/** Returns the function that creates a tenant's client. */
export function createRangeQueues(ports: EnginePorts, wiring: RangeQueueWiring): (tenant: TenantId) => RangeQueueService {
  const { node, table, cluster, peers, server, queries, growth } = wiring
  const isTopicLog = (log: LogId): boolean => table.describe(log) !== undefined && !table.holdsQueues(log)
  const limitLogs = limitLogsOf(ports)
  let isWatching = false
  server.openOnDemand = (log) => {
    const stripe = table.get(log)
    if (stripe === undefined || !isTopicLog(log)) return undefined
    if (!isWatching) growth.watch((grown) => (table.get(grown) === undefined ? server.remove(grown) : server.wake(grown)))
    isWatching = true
    stripe.onLeadershipChanged = () => server.remove(log)
    const report = ({ kind, fields }: LimitNotice): void => limitLogs[kind].log({ ...fields, log })
    return Object.assign(queueLogOf(stripe, wiring), { source: { ...sourceOf(wiring, log), report } })
  }
  const connect = peers && multiplexedConnector(peers.client)
  const progress = queries.define('rangeQueueProgress', [isString], async ({ machine }, name: string) =>
    progressIn(machine.tables.queues, name, table.offsetsOf(machine.log).first),
  )
  const stateOf = queries.define('rangeQueueState', [isString, isCount], async ({ machine }, name: string, position: number) =>
    stateIn(machine.tables.queues, name, position),
  )
  return (tenant) => {
    const isOwn = (log: LogId): boolean => isTopicLog(log) && table.tenantOf(log) === tenant
    return new RangeQueueService({
      ports,
      compatibility: wiring.compatibility,
      logsOf: (filter) => queriedLogs(wiring, tenant, filter).flatMap(({ id, storage }) => (storage === 'memory' ? [] : id)),
      boot: peers?.boot,
      incarnation: () => peers?.incarnations.own() ?? 0,
      ...locatorOf(node, cluster, isOwn),
      connect: (leader, client) =>
        leader === node ? server.accept(client, node) : must(connect, 'only a cluster has other leaders')(leader, client),
      progress: async (log, name) => (isOwn(log) ? await progress(log, name) : undefined),
      stateOf: async (log, name, position) => (isOwn(log) ? await stateOf(log, name, position) : undefined),
    })
  }
}

function limitLogsOf({ clock, logger }: EnginePorts): Readonly<Record<LimitNotice['kind'], RateLimitedLog>> {
  const logOf = (level: LogLevel, message: string): RateLimitedLog =>
    new RateLimitedLog({ clock, logger: logger.scope('queues') }, level, message, LOG_INTERVAL_MS)
  return {
    discarded: logOf('warn', 'a share group has discarded records at share.delivery.count.limit'),
    unsettled: logOf('warn', 'a share group or RocketMQ group has its maximum of unacknowledged records; further ones wait'),
    expired: logOf('warn', 'retention has deleted records before a share group or RocketMQ group received them'),
    parked: logOf('info', 'a RocketMQ message group has a backlog behind an unacknowledged message; other message groups continue'),
  }
}

const sourceOf = ({ table, reader }: RangeQueueWiring, log: LogId): Pick<RecordScanner, 'endOf' | 'scan'> => ({
  endOf: (isReadCommitted) => table.offsetsOf(log)[isReadCommitted ? 'stableEnd' : 'end'],
  async scan({ filter, from, isReadCommitted, properties }) {
    const asStored = properties === undefined && (isReadCommitted ? 'stable' : true)
    const result = await reader.read({ log, from, filters: [filter], ...SCAN, asStored })
    const first = Math.max(from, table.offsetsOf(log).first)
    const spans = properties === undefined ? spansOf(result, first) : messageSpansOf(result, first, properties)
    // A queue that starts at 0 stands for one at the start of the log, wherever that is.
    return { spans, next: result.next, expiredTo: from > 0 && result.from > from ? result.from : undefined }
  },
})
