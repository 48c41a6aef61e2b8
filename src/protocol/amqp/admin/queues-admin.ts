// SPDX-License-Identifier: Apache-2.0
// Admin routes that list, declare and delete queues.

import * as z from 'zod'
import type { Effect } from '#contract/change/effect'
import { groupOfLog } from '#contract/client/cluster/replica-directory'
import type { PackedMessages, QueueStats } from '#contract/client/queue-client'
import { bestEffort, EFFECTS, type PreviewContext } from '#contract/http/preview'
import { type ApiRoute, FLAG_PARAM, pageOf, tenantRoute } from '#contract/http/route'
import { AmqpError } from '../codec/amqp-error.ts'
import { tableFromJson } from '../codec/field-json.ts'
import { PROTOCOL_NAME } from '../context.ts'
import { QUEUE_STORAGES, QUEUE_TYPES, type Queue } from '../topology/model.ts'
import { archiveOf } from '../topology/queue-archive.ts'
import { storageOf } from '../topology/queue-storage.ts'
import { checkNotReserved } from '../topology/validation.ts'
import {
  type AdminDeps,
  CHANGE,
  COUNT,
  checkField,
  DECLARATION,
  declarationEffects,
  declarationJson,
  NAME_PARAMS,
  NAME_QUERY,
  NEW_DECLARATION,
  nameKey,
  READ,
  VHOST_QUERY,
} from './common-admin.ts'
import { queueDeletionEffects, unroutedEffects } from './deletion-effects.ts'
import { itemsOf, mergeNodePages, metaOf, scanPage, sortKey } from './page.ts'
import { depthOf, readStats, STATS_MS_MAX } from './queue-stats.ts'

const STATS = z.object({
  ready: COUNT.describe('Messages waiting for delivery. For a stream, the retained messages.'),
  consumers: COUNT.optional(),
  unacked: COUNT.optional(),
  readyBytes: COUNT.optional(),
  deadLetters: COUNT.optional().describe('Messages waiting to be forwarded to the dead letter exchange.'),
  totals: z.object({ published: COUNT, delivered: COUNT, acked: COUNT }).optional().describe('Since the queue was declared.'),
})

const QUEUE = DECLARATION.extend({
  type: z.enum(QUEUE_TYPES),
  exclusive: z.boolean(),
  storage: z.enum(QUEUE_STORAGES).describe('A `memory` queue loses its messages when its home stops.'),
  home: COUNT.optional().describe('The node that holds a memory queue.'),
  log: COUNT.describe('The log that stores the messages.'),
  group: COUNT.describe('The Raft group of the log, or 0 for a memory queue.'),
  archive: z.string().optional().describe('The archive that takes the backlog when it is large.'),
  archived: z
    .object({ packs: COUNT, messages: COUNT, bytes: COUNT })
    .optional()
    .describe('What the queue has in archives, with the settled messages of partly consumed packs. Absent in a list, and without packs.'),
  stats: STATS.optional().describe('Absent while the log does not respond. A stream has only `ready`.'),
}).meta({ id: 'AmqpQueue' })

const DELETE_QUERY = VHOST_QUERY.extend({ ifEmpty: FLAG_PARAM.optional(), ifUnused: FLAG_PARAM.optional() })

type Stats = z.input<typeof STATS>

export function queueRoutes(deps: AdminDeps): () => readonly ApiRoute[] {
  const list = listRoute(deps)
  return () => [list(), ...singleQueueRoutes(deps)]
}

function singleQueueRoutes(deps: AdminDeps): readonly ApiRoute[] {
  const { topology } = deps
  const one = { path: '/amqp/queues/{name}', params: NAME_PARAMS }
  return [
    tenantRoute({ ...READ, ...one, summary: 'Show a queue', query: VHOST_QUERY, reply: QUEUE }, async ({ params, query }) => {
      const queue = topology.queueFor(query.vhost, params.name, undefined)
      const [described, archived] = await Promise.all([describe(deps, queue), archivedOf(deps, queue)])
      return { ...described, archived }
    }),
    tenantRoute(
      {
        ...CHANGE,
        method: 'post',
        path: '/amqp/queues',
        summary: 'Declare a queue; succeeds if an equivalent one exists',
        query: VHOST_QUERY,
        body: z.strictObject(NEW_DECLARATION).meta({ examples: [{ name: 'orders', arguments: { 'x-message-ttl': 60_000 } }] }),
        reply: QUEUE.extend({ effects: EFFECTS.optional() }),
        risk: 'none',
      },
      async ({ query: { vhost }, body }) => {
        const table = checkField('body.arguments', () => tableFromJson(body.arguments))
        const declaration = {
          vhost,
          name: body.name,
          isDurable: body.durable,
          isAutoDelete: body.autoDelete,
          isExclusive: false,
          arguments: table,
        }
        checkField('body.name', () => checkNotReserved('queue', body.name))
        checkField('body.arguments', () => topology.validateQueue(topology.withDefaultType(declaration)))
        const { queue } = await topology.declareQueue(declaration, undefined)
        return { ...(await describe(deps, queue)), ...declarationEffects(queue, table) }
      },
    ),
    tenantRoute(
      {
        ...CHANGE,
        ...one,
        method: 'delete',
        summary: 'Delete a queue with its messages and bindings',
        query: DELETE_QUERY,
        risk: 'data-loss',
        preview: ({ params, query, estimate }) => previewDeletion(deps, params.name, query, estimate),
      },
      async ({ params, query: { vhost, ifEmpty = false, ifUnused = false } }) => {
        const { name } = topology.queueFor(vhost, params.name, undefined)
        await topology.deleteQueue(vhost, name, { ifEmpty, ifUnused }, undefined)
      },
    ),
  ]
}

async function previewDeletion(
  deps: AdminDeps,
  name: string,
  { vhost, ifEmpty, ifUnused }: z.output<typeof DELETE_QUERY>,
  estimate: PreviewContext['estimate'],
): Promise<readonly Effect[]> {
  const queue = deps.topology.queueFor(vhost, name, undefined)
  const [described, effects] = await Promise.all([estimate(describe(deps, queue)), queueDeletionEffects(deps, [queue], estimate)])
  const { ready = 0, consumers = 0 } = described?.stats ?? {}
  if (ifUnused && consumers > 0) throw new AmqpError('PRECONDITION_FAILED', `queue '${name}' is in use`)
  if (ifEmpty && ready > 0) throw new AmqpError('PRECONDITION_FAILED', `queue '${name}' is not empty`)
  return [...effects, ...(await unroutedEffects(deps, vhost, queue))]
}

const SORT = z
  .enum(['name', 'depth'])
  .default('name')
  .describe('"depth" lists the queues that hold messages, deepest first, without streams. A busy queue can move between pages.')

function listRoute(deps: AdminDeps): () => ApiRoute {
  const { share, engine } = deps
  const { catalog } = deps.topology
  // Only a log's leader knows the depths, so each node ranks the queues that it leads.
  const leaders = deps.nodes.share('amqpQueues', {
    deepest: (query: z.output<typeof NAME_QUERY>) =>
      scanPage(share, engine.queues.led(PROTOCOL_NAME), query, (stats) => {
        const queue = depthOf(stats) === 0 ? undefined : catalog.queueById(stats.uid)
        const key = queue && nameKey(queue, query)
        return key && sortKey(Number.MAX_SAFE_INTEGER - depthOf(stats), key)
      }),
  })
  return () =>
    tenantRoute(
      {
        ...READ,
        path: '/amqp/queues',
        summary: 'List queues and their depth',
        query: NAME_QUERY.extend({ sort: SORT }),
        reply: pageOf(QUEUE),
      },
      async ({ query }) => {
        if (query.sort === 'name') {
          const page = await scanPage(share, catalog.allQueues(), query, (queue) => nameKey(queue, query))
          return { data: await Promise.all(itemsOf(page).map((queue) => describe(deps, queue))), meta: metaOf(page) }
        }
        const page = mergeNodePages(await leaders.all('deepest', [query], { withinMs: STATS_MS_MAX }), query.limit)
        const data = itemsOf(page).flatMap((stats) => {
          const queue = catalog.queueById(stats.uid)
          return queue === undefined ? [] : queueJson(deps, queue, statsJson(stats))
        })
        return { data, meta: metaOf(page) }
      },
    )
}

export async function describe(deps: AdminDeps, queue: Queue): Promise<z.input<typeof QUEUE>> {
  const stats = await readStats(deps, queue)
  return queueJson(deps, queue, typeof stats === 'string' ? undefined : 'leased' in stats ? statsJson(stats) : stats)
}

async function archivedOf({ engine, meta, ports }: AdminDeps, queue: Queue): Promise<PackedMessages | undefined> {
  if (queue.type === 'stream' || !meta.compatibility.allows('queueArchives')) return undefined
  const packed = await bestEffort(ports.clock, STATS_MS_MAX, engine.queues.packed(queue.id))
  return packed?.packs === 0 ? undefined : packed
}

const statsJson = ({ ready, readyBytes, leased, deadLetters, consumers, enqueued, delivered, accepted }: QueueStats): Stats => ({
  ready,
  unacked: leased,
  readyBytes,
  deadLetters,
  consumers,
  totals: { published: enqueued, delivered, acked: accepted },
})

const queueJson = (deps: AdminDeps, queue: Queue, stats: Stats | undefined): z.input<typeof QUEUE> => ({
  ...declarationJson(queue),
  type: queue.type,
  exclusive: queue.isExclusive,
  storage: storageOf(queue),
  home: queue.id.home?.node,
  log: queue.id.log,
  group: queue.id.home === undefined ? groupOfLog(queue.id.log) : 0,
  archive: archiveOf(deps, queue),
  stats,
})
