// SPDX-License-Identifier: Apache-2.0
// Routes that list, show, declare, purge and delete queues.

import * as z from 'zod'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { sortKey } from '../admin/page.ts'
import { planQueue, planQueueDeletion } from '../admin/queues-admin.ts'
import { exactTable } from '../codec/field-json.ts'
import { queueSettingsOf } from '../topology/arguments.ts'
import type { Queue } from '../topology/model.ts'
import { effectiveDefinition } from '../topology/policy-keys.ts'
import { consumerRow } from './channels.ts'
import { Columns, eachRow, type Listing, list, type Row, show } from './listing.ts'
import { noContent, notFound, stored } from './reply.ts'
import { FIELD_TABLE, FLAG, type ManagementRequest, READ, type Route } from './route.ts'
import { DEPTH_FIELDS, depthFields, type Measured, measure, messageStats, queuesIn } from './statistics.ts'

const MEASURED_FIELDS = [...DEPTH_FIELDS, 'message_bytes_ready', 'consumers', 'message_stats', 'state']
const NEW_QUEUE = z.object({ durable: FLAG.default(false), auto_delete: FLAG.default(false), arguments: FIELD_TABLE })

const ONE = { path: '/queues/:vhost/:name', role: 'operator' } as const

export const queueRoutes: readonly Route[] = [
  { ...READ, path: '/queues', handle: listQueues },
  { ...READ, path: '/queues/:vhost', handle: listQueues },
  { ...ONE, ...READ, handle: showQueue },
  { ...ONE, method: 'PUT', handle: declareQueue },
  {
    ...ONE,
    method: 'DELETE',
    handle: async (request) => {
      const { deps, caller } = request
      const queue = request.queue()
      caller.authorizer(queue.vhost)?.require('configure', 'queue', queue.name)
      const conditions = { ifEmpty: request.condition('empty'), ifUnused: request.condition('unused') }
      await planQueueDeletion(deps, queue, conditions, caller.connection).commit()
      return noContent()
    },
  },
  {
    ...ONE,
    method: 'DELETE',
    path: `${ONE.path}/contents`,
    handle: async (request) => {
      const { deps, caller } = request
      const { vhost, name } = request.queue()
      caller.authorizer(vhost)?.require('read', 'queue', name)
      await deps.topology.purgeQueue(vhost, name, caller.connection)
      return noContent()
    },
  },
]

const rowsFor =
  (request: ManagementRequest): Listing<Queue>['rowsOf'] =>
  (queues, isWanted) => {
    const { deps, query } = request
    const isDisabled = query['disable_stats'] === 'true'
    if ((isDisabled && query['enable_queue_totals'] !== 'true') || !MEASURED_FIELDS.some(isWanted))
      return eachRow(declaredRow)(queues, isWanted)
    return (async function* () {
      for await (const slice of measure(deps, queues, !isDisabled && isWanted('message_stats'))) yield slice.map(measuredRow)
    })()
  }

function listQueues(request: ManagementRequest): Promise<Response> {
  // RabbitMQ's /queues/detailed is the whole list, but it must not hide a virtual host of that name.
  const isDetailed = request.param('vhost') === 'detailed' && !request.deps.topology.vhosts.has('detailed')
  return list(request, {
    items: queuesIn(request, isDetailed ? request.visibleVhosts() : request.vhosts()),
    isVisible: (queue) => request.caller.sees(queue),
    keyOf: ({ vhost, name }) => sortKey(vhost, name),
    nameOf: ({ name }) => name,
    rowsOf: rowsFor(request),
  })
}

async function showQueue(request: ManagementRequest): Promise<Response> {
  const queue = request.queue()
  const { isWanted } = new Columns(request.query['columns'])
  for await (const [row] of rowsFor(request)([queue], isWanted)) {
    // An autoscaler would read missing counts as an empty queue.
    if (row?.['state'] === 'down') throw new PlatformError(ERROR_CODES.notReady, `the log of queue '${queue.name}' does not respond`)
    if (row === undefined) continue
    if (!isWanted('consumer_details') || request.caller.connections === undefined || request.query['disable_stats'] === 'true')
      return show(request, row)
    const consumers = row['consumers'] === 0 ? [] : await request.deps.brokers.consumers({ vhost: queue.vhost, queue: queue.name })
    return show(request, { ...row, consumer_details: consumers.map(consumerRow) })
  }
  throw notFound(`queue '${queue.name}' was deleted`)
}

async function declareQueue(request: ManagementRequest): Promise<Response> {
  const { deps, caller } = request
  const [vhost, name] = [request.vhost(), request.declaredName()]
  const { durable: isDurable, auto_delete: isAutoDelete, arguments: table } = await request.body(NEW_QUEUE)
  const authorizer = caller.authorizer(vhost)
  authorizer?.requireDeclaration('queue', name, table)
  const isNew = deps.topology.catalog.queue(vhost, name) === undefined
  const isDeadLetterKeyDenied = authorizer?.isDeadLetterKeyDenied(table, isNew)
  const declaration = { vhost, name, isDurable, isAutoDelete, isExclusive: false, isDeadLetterKeyDenied, arguments: table }
  await planQueue(deps, declaration, caller.connection).commit()
  return stored(isNew)
}

function declaredRow(queue: Queue): Row {
  const { vhost, name, type, isDurable, isAutoDelete, isExclusive, applied } = queue
  return {
    name,
    vhost,
    type,
    durable: isDurable && !isExclusive,
    auto_delete: isAutoDelete,
    exclusive: isExclusive,
    arguments: { ...exactTable(queue.arguments), 'x-queue-type': type },
    policy: applied?.policy?.name ?? null,
    operator_policy: applied?.operatorPolicy?.name ?? null,
    effective_policy_definition: effectiveDefinition(applied),
    delivery_limit: type === 'quorum' ? (queueSettingsOf(queue).failuresMax ?? 'unlimited') : undefined,
  }
}

function measuredRow({ queue, stats, rates }: Measured): Row | undefined {
  if (stats === 'deleted') return undefined
  if (stats === 'unavailable') return { ...declaredRow(queue), state: 'down' }
  if (!('leased' in stats)) return { ...declaredRow(queue), state: 'running', ...depthFields(stats.ready, 0) }
  return {
    ...declaredRow(queue),
    state: 'running',
    ...depthFields(stats.ready, stats.leased),
    message_bytes_ready: stats.readyBytes,
    consumers: stats.consumers,
    message_stats: messageStats(stats, rates),
  }
}
