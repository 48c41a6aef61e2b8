// SPDX-License-Identifier: Apache-2.0
// Connects the queue service to this node's queue logs and to the cluster.

import { must } from '#base/assert'
import { WriteGate } from '#base/async/write-gate'
import type { NodeId } from '#base/port/peer-transport'
import { isCount } from '#base/text/json-shape'
import type { LogId } from '#contract/client/engine-client'
import type { RestoredQueues } from '#contract/client/rescue'
import { RecordBatch } from '#contract/record/record-batch'
import type { BrokerIdentity } from '#contract/record/session'
import type { TenantId } from '#contract/record/tenant'
import { packedMessagesOf } from '../archive/queue/packed-messages.ts'
import type { QueuePolicies } from '../archive/queue/queue-packing.ts'
import { countQueued, type QueuedPage, readQueued } from '../archive/queue/queue-reads.ts'
import type { ArchivedReads } from '../archive/read/archived-reads.ts'
import type { LogQueries } from '../catalogue/log-queries.ts'
import type { LogTable } from '../catalogue/log-table.ts'
import type { EngineCluster, EngineClusterOptions } from '../cluster/engine-cluster.ts'
import type { EnginePorts } from '../engine-options.ts'
import type { QueueLogs } from '../hosting/queue-logs.ts'
import type { Stripe } from '../log/stripe.ts'
import type { SessionHost } from '../queue/client/log-session.ts'
import { queueRecordsOf } from '../queue/core/entry-builder.ts'
import { QUEUE_LIMITS } from '../queue/core/limits.ts'
import type { LeaderDeps } from '../queue/leader/queue-leader.ts'
import type { QueueLog } from '../queue/leader/queue-log.ts'
import { QueueServer } from '../queue/leader/queue-server.ts'
import { storedMessages } from '../queue/leader/stored-messages.ts'
import type { MemoryBudget } from '../queue/memory/memory-budget.ts'
import { MemoryQueues } from '../queue/memory/memory-queues.ts'
import { QueueService } from '../queue/queue-service.ts'
import { connectToLeader, serveQueues } from '../queue/rpc.ts'

export interface QueueWiring {
  readonly node: NodeId
  readonly table: LogTable
  readonly logs: QueueLogs
  readonly queries: LogQueries
  /** Undefined on a node without data. */
  readonly archived: ArchivedReads | undefined
  /** Both are undefined on a standalone node. */
  readonly cluster: EngineCluster | undefined
  readonly peers: EngineClusterOptions | undefined
}

export interface NodeQueues extends RestoredQueues, Pick<QueuePolicies, 'archiveOf'> {
  readonly server: QueueServer
  readonly gate: WriteGate
  readonly memory: MemoryQueues
  /** The local replicas with range queues. */
  leasedLogs(): readonly LogId[]
  /** Creates a tenant's client. */
  readonly open: (tenant: TenantId) => QueueService
}

export function createQueues(ports: EnginePorts, wiring: QueueWiring, budget: MemoryBudget): NodeQueues {
  const { node, table, logs, queries, cluster, peers } = wiring
  const deps: LeaderDeps = {
    ports: { ...ports, logger: ports.logger.scope('queues') },
    node,
    boot: peers?.boot,
    limits: QUEUE_LIMITS,
    discarded: ports.metrics.counter(
      'robustmq_kafka_share_discarded_total',
      'Records that share groups dropped at their delivery limit, in the logs that this node leads.',
    ),
    gate: new WriteGate(ports, 'queues'),
    lastFenced: (other) => peers?.incarnations.lastFenced(other) ?? 0,
    tryReserve: (log, bytes) => logs.tryReserve(log, bytes),
    isOverBudget: (log) => logs.isOverBudget(log),
  }
  const server = new QueueServer(deps)
  if (peers !== undefined) serveQueues(peers.server, (client, from) => server.accept(client, from))
  logs.watch({
    opened: (stripe) => {
      const log = queueLogOf(stripe, wiring)
      stripe.onLeadershipChanged = () => server.update(log)
      server.update(log)
    },
    closed: (stripe) => {
      stripe.onLeadershipChanged = undefined
      server.remove(stripe.machine.log)
    },
  })
  const packed = queries.define('packedMessages', [isCount], async ({ machine }, uid: number) => packedMessagesOf(machine.archive, uid))
  const memory = new MemoryQueues({ ports, node, server, budget, incarnations: peers?.incarnations })
  const { metrics } = ports
  metrics.gauge('robustmq_memory_queue_bytes', 'Memory that the messages of memory queues take in this process.', () => budget.memoryBytes)
  metrics.gauge('robustmq_memory_queue_spilled_bytes', 'Disk space that the backlog of memory queues takes.', () => budget.files.bytes)
  const open = (tenant: TenantId): QueueService =>
    new QueueService(
      {
        ...deps,
        logs: { place: (uid) => logs.place(uid, tenant), packed },
        homes: {
          place: (uid) => memory.place(uid, tenant),
          locatorOf: (home) => homeLocatorOf(wiring, home),
          close: () => memory.close(tenant),
        },
        incarnation: () => peers?.incarnations.own() ?? 0,
        ...locatorOf(node, cluster, (log) => table.holdsQueues(log) && table.tenantOf(log) === tenant),
        connect: (leader, client) => connectToLeader(must(peers, 'only a cluster has other leaders').client, leader, client),
      },
      server,
      tenant,
    )
  const leasedLogs = (): LogId[] => table.all.flatMap(({ machine }) => (machine.tables.queues.rangeQueues.size > 0 ? machine.log : []))
  const messagesOf: NodeQueues['messagesOf'] = ({ log, uid }) =>
    storedMessages(queueLogOf(must(table.get(log), 'a standalone node has all logs'), wiring), uid)
  const archiveOf: NodeQueues['archiveOf'] = ({ log, tenant }, { uid, settings }) =>
    server.ownerOf(tenant, settings.owner)?.archiveOf({ log, uid })
  return { server, gate: deps.gate, memory, leasedLogs, open, messagesOf, archiveOf }
}

/** Finds the leaders of the logs for which `exists` is true. */
export const locatorOf = (
  node: NodeId,
  cluster: EngineCluster | undefined,
  exists: (log: LogId) => boolean,
): Pick<SessionHost, 'leaderOf' | 'locate' | 'isShuttingDown'> => ({
  isShuttingDown: () => cluster?.isShuttingDown === true,
  leaderOf: (log) => {
    if (!exists(log)) return undefined
    if (cluster === undefined) return node
    return cluster.has(log) ? cluster.placeOf(log).leader : undefined
  },
  locate: async (log) => {
    if (exists(log)) cluster?.feed.refresh(log)
    else await cluster?.requireCaughtUp([])
    return exists(log)
  },
})

/** Finds the home of a memory log, which is gone once it is fenced or has left. A home that has restarted says so itself. */
function homeLocatorOf({ node, cluster, peers }: QueueWiring, home: BrokerIdentity): Pick<SessionHost, 'leaderOf' | 'locate'> {
  const isFenced = (): boolean => peers !== undefined && home.bootEpoch <= peers.incarnations.lastFenced(home.node)
  const isPeer = (): boolean => peers?.others().includes(home.node) === true && !peers.isMetaOnly(home.node)
  const isThere = (): boolean => home.node === node || (!isFenced() && isPeer())
  return {
    leaderOf: () => (isThere() ? home.node : undefined),
    locate: async () => {
      if (!isThere() && !isFenced()) await cluster?.requireCaughtUp([])
      return isThere()
    },
  }
}

export function queueLogOf(stripe: Stripe, { table, archived }: QueueWiring): QueueLog {
  const { machine } = stripe
  return {
    id: machine.log,
    tenant: table.tenantOf(machine.log),
    table: machine.tables.queues,
    get end() {
      return machine.end
    },
    get isLeading() {
      return stripe.leading
    },
    propose(entry, done) {
      // The microtask keeps the consumers' callbacks out of Raft's apply loop.
      if (entry instanceof RecordBatch) stripe.append(entry, ({ kind }) => queueMicrotask(() => done(kind === 'appended')))
      else
        void stripe.executeAsLeader(entry).then(
          () => done(true),
          () => done(false),
        )
    },
    async read(topic, from, bytesMax) {
      const { batches, next, isGap }: QueuedPage = await (archived === undefined
        ? machine.catchUp.read({ from, filters: [topic], bytesMax })
        : readQueued(archived, machine, topic, from, bytesMax))
      if (archived === undefined || isGap !== true) return { records: queueRecordsOf(batches), next }
      return { records: [], next, countRest: (to) => countQueued(archived, machine, topic, next, to) }
    },
  }
}
