// SPDX-License-Identifier: Apache-2.0
// Connects range queues to the logs of topics. Such a log gets a queue leader only while processes have sessions with it.
import { must } from '#base/assert'
import { isString } from '#base/text/json-shape'
import type { EngineClient, LogId } from '#contract/client/engine-client'
import type { PartitionClient } from '#contract/client/partition-client'
import { messageSpansOf, spansOf } from '../queue/core/range/record-source.ts'
import type { RecordScanner } from '../queue/leader/queue-log.ts'
import type { QueueServer } from '../queue/leader/queue-server.ts'
import { progressIn, RangeQueueService } from '../queue/range-queue-service.ts'
import { multiplexedConnector } from '../queue/rpc.ts'
import { locatorOf, type QueueWiring, queueLogOf } from './create-queues.ts'
import type { EnginePorts } from './engine-options.ts'
import type { LogQueries } from './log-queries.ts'

const SCAN = { bytesMax: 1024 * 1024, recordsMax: 4096 } as const

export interface RangeQueueWiring extends QueueWiring {
  readonly server: QueueServer
  readonly queries: LogQueries
  readonly engine: Pick<EngineClient, 'read'> & { readonly partitions: Pick<PartitionClient, 'offsetsOf' | 'watch'> }
}

export function createRangeQueues(ports: EnginePorts, wiring: RangeQueueWiring): RangeQueueService {
  const { node, table, cluster, peers, server, queries, engine } = wiring
  const isTopicLog = (log: LogId): boolean => table.describe(log) !== undefined && !table.holdsQueues(log)
  let isWatching = false
  server.openOnDemand = (log) => {
    const stripe = table.get(log)
    if (stripe === undefined || !isTopicLog(log)) return undefined
    if (!isWatching) engine.partitions.watch((grown) => (table.get(grown) === undefined ? server.remove(grown) : server.wake(grown)))
    isWatching = true
    stripe.onLeadershipChanged = () => server.remove(log)
    return Object.assign(queueLogOf(stripe), { source: sourceOf(engine, log) })
  }
  const connect = peers && multiplexedConnector(peers.client)
  return new RangeQueueService({
    ports,
    isSupported: () => peers?.supportsRangeQueues() ?? true,
    logsOf: (filter) => table.matchingIds(filter).filter((log) => table.describe(log)?.storage !== 'memory'),
    boot: peers?.boot,
    incarnation: () => peers?.incarnations.own() ?? 0,
    ...locatorOf(node, cluster, isTopicLog),
    connect: (leader, client) =>
      leader === node ? server.accept(client, node) : must(connect, 'only a cluster has other leaders')(leader, client),
    progress: queries.define('rangeQueueProgress', [isString], async ({ machine }, name: string) =>
      progressIn(machine.tables.queues, name, engine.partitions.offsetsOf(machine.log).first),
    ),
  })
}

const sourceOf = (engine: RangeQueueWiring['engine'], log: LogId): RecordScanner => ({
  endOf: (isReadCommitted) => engine.partitions.offsetsOf(log)[isReadCommitted ? 'stableEnd' : 'end'],
  async scan({ filter, from, isReadCommitted, properties }) {
    const asStored = properties === undefined && (isReadCommitted ? 'stable' : true)
    const result = await engine.read({ log, from, filters: [filter], ...SCAN, asStored })
    const first = Math.max(from, engine.partitions.offsetsOf(log).first)
    return { spans: properties === undefined ? spansOf(result, first) : messageSpansOf(result, first, properties), next: result.next }
  },
})
