// SPDX-License-Identifier: Apache-2.0
// Serves queues.
import { groupOfLog } from '#contract/client/cluster/replica-directory'
import type { DeleteConditions, PackedMessages, QueueStats } from '#contract/client/queue-client'
import { bestEffort } from '#contract/http/preview'
import type { ApiRoute } from '#contract/http/route'
import type { ListReply } from '#contract/resource/binding'
import { QUEUES } from '#contract/resource/queues'
import type { FiltersOf, ItemOf, ShownOf } from '#contract/resource/resource'
import { AmqpError } from '../codec/amqp-error.ts'
import { stringField } from '../codec/field-table.ts'
import { PROTOCOL_NAME } from '../context.ts'
import { queueTypeOf, withDefaultType } from '../topology/arguments.ts'
import { type ConnectionId, QUEUE_TYPES, type Queue, type QueueDeclaration, type QueueType } from '../topology/model.ts'
import { archiveOf } from '../topology/queue-archive.ts'
import { isTemporary, storageOf } from '../topology/queue-storage.ts'
import { isKeptThoughTransient, TRANSIENT_ADVICE } from '../topology/transient-queues.ts'
import { checkNotReserved, RESERVED_PREFIX, validateQueue } from '../topology/validation.ts'
import { type AdminDeps, checkField } from './common-admin.ts'
import { declarationEffects, declarationJson, declarationOf, nameKey, policiesJson } from './declarations.ts'
import { queueDeletionEffects, unroutedEffects } from './deletion-effects.ts'
import { itemsOf, mergeNodePages, metaOf, type PageRequest, scanPage, sortKey } from './page.ts'
import { depthOf, readStats, STATS_MS_MAX } from './queue-stats.ts'
import { refuseChange, type TopologyPlan, topologyRoutes } from './topology-routes.ts'

type Item = ItemOf<typeof QUEUES>
type Shown = ShownOf<typeof QUEUES>
type ListQuery = FiltersOf<typeof QUEUES> & PageRequest

/** Whether the queue is part of the configuration, and not of one client's connection. */
export const isLongLived = (queue: Queue): boolean => !isTemporary(queue) && !queue.name.startsWith(RESERVED_PREFIX)

const toItem = (declaration: QueueDeclaration): Item => ({
  ...declarationJson(declaration),
  ...(declaration.isDeadLetterKeyDenied && { deadLetterKeyDenied: true }),
})

const fromItem = (item: Item): QueueDeclaration => ({
  ...declarationOf(item),
  isExclusive: false,
  isDeadLetterKeyDenied: item.deadLetterKeyDenied,
})

const withType = (declaration: QueueDeclaration, type: QueueType): QueueDeclaration => ({
  ...declaration,
  arguments: new Map(declaration.arguments).set('x-queue-type', stringField(type)),
})

/** A queue names its type if it would get another one today, because the default of its virtual host has changed. */
function itemOf({ topology }: AdminDeps, queue: Queue): Item {
  const { vhost, name, isDurable, isAutoDelete, isExclusive, arguments: table, type } = queue
  const isDeadLetterKeyDenied = queue.deadLetter?.isKeyDenied === true && table.has('x-dead-letter-routing-key')
  const declaration = { vhost, name, isDurable, isAutoDelete, isExclusive, arguments: table, isDeadLetterKeyDenied }
  return toItem(queueTypeOf(topology.withDefaultType(declaration).arguments) === type ? declaration : withType(declaration, type))
}

/** `current` is the queue that a resource file's item must equal. */
function checkQueue(deps: AdminDeps, item: Item, current: Queue | undefined): Item {
  const declaration = fromItem(item)
  const typed = deps.topology.withDefaultType(declaration)
  checkField('body.name', () => checkNotReserved('queue', item.name))
  // A resource file may yet give the virtual host another default type. The plan decides that.
  if (!QUEUE_TYPES.some((type) => isValid(withDefaultType(declaration, type)))) checkField('body.arguments', () => validateQueue(typed))
  if (current === undefined) return toItem(declaration)
  const stored = itemOf(deps, current)
  refuseChange(QUEUES, toItem(withType(declaration, queueTypeOf(typed.arguments))), toItem(withType(fromItem(stored), current.type)))
  return stored
}

function isValid(declaration: QueueDeclaration): boolean {
  try {
    validateQueue(declaration)
    return true
  } catch (error) {
    if (error instanceof AmqpError) return false
    throw error
  }
}

export const planQueue = (deps: AdminDeps, declaration: QueueDeclaration, connection?: ConnectionId): TopologyPlan => ({
  effects: () => declarationEffects(deps, 'queue', declaration),
  commit: async (precondition) => {
    const { queue } = await deps.topology.declareQueue(declaration, connection, false, precondition)
    const notices = isKeptThoughTransient(queue) ? [{ kind: 'notice', message: TRANSIENT_ADVICE }] : []
    return [...declarationEffects(deps, 'queue', declaration), ...notices]
  },
})

export const planQueueDeletion = (
  deps: AdminDeps,
  queue: Queue,
  conditions: DeleteConditions,
  connection?: ConnectionId,
  together?: readonly Queue[],
): TopologyPlan => ({
  effects: async ({ estimate }) => {
    const [described, effects] = await Promise.all([estimate(describe(deps, queue)), queueDeletionEffects(deps, [queue], estimate)])
    const { ready = 0, consumers = 0 } = described?.stats ?? {}
    if (conditions.ifUnused && consumers > 0) throw new AmqpError('PRECONDITION_FAILED', `queue '${queue.name}' is in use`)
    if (conditions.ifEmpty && ready > 0) throw new AmqpError('PRECONDITION_FAILED', `queue '${queue.name}' is not empty`)
    return [...effects, ...(await unroutedEffects(deps, queue, together))]
  },
  commit: (precondition) => deps.topology.deleteQueue(queue.vhost, queue.name, conditions, connection, precondition),
})

export function queueRoutes(deps: AdminDeps): () => readonly ApiRoute[] {
  const { topology } = deps
  const list = queueLister(deps)
  return () =>
    topologyRoutes<typeof QUEUES, Queue>(deps, QUEUES, {
      all: () => [...topology.catalog.allQueues()].filter(isLongLived),
      read: ({ vhost, name }) => topology.findQueue(vhost, name, undefined),
      itemOf: (queue) => itemOf(deps, queue),
      show: async (queue) => {
        const [described, archived] = await Promise.all([describe(deps, queue), archivedOf(deps, queue)])
        return { ...described, archived }
      },
      list,
      check: (item, { current, operation }) => checkQueue(deps, item, operation === undefined ? current : undefined),
      plan: (item) => {
        const declaration = fromItem(item)
        checkField('body.arguments', () => topology.validateQueue(topology.withDefaultType(declaration)))
        return planQueue(deps, declaration)
      },
      planDeletion: (queue, { options: { ifEmpty = false, ifUnused = false } }, pruned) =>
        planQueueDeletion(deps, queue, { ifEmpty, ifUnused }, undefined, pruned),
    })
}

function queueLister(deps: AdminDeps): (query: ListQuery) => Promise<ListReply<Shown>> {
  const { share, engine } = deps
  const { catalog } = deps.topology
  // Only a log's leader knows the depths, so each node ranks the queues that it leads.
  const leaders = deps.nodes.share('amqpQueues', {
    deepest: (query: ListQuery) =>
      scanPage(share, engine.queues.led(PROTOCOL_NAME), query, (stats) => {
        const queue = depthOf(stats) === 0 ? undefined : catalog.queueById(stats.uid)
        const key = queue && nameKey(queue, query)
        return key && sortKey(Number.MAX_SAFE_INTEGER - depthOf(stats), key)
      }),
  })
  return async (query) => {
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
  }
}

export async function describe(deps: AdminDeps, queue: Queue): Promise<Shown> {
  const stats = await readStats(deps, queue)
  return queueJson(deps, queue, typeof stats === 'string' ? undefined : 'leased' in stats ? statsJson(stats) : stats)
}

async function archivedOf({ engine, meta, ports }: AdminDeps, queue: Queue): Promise<PackedMessages | undefined> {
  if (queue.type === 'stream' || !meta.compatibility.allows('queueArchives')) return undefined
  const packed = await bestEffort(ports.clock, STATS_MS_MAX, engine.queues.packed(queue.id))
  return packed?.packs === 0 ? undefined : packed
}

const statsJson = ({ ready, readyBytes, leased, deadLetters, consumers, enqueued, delivered, accepted }: QueueStats): Shown['stats'] => ({
  ready,
  unacked: leased,
  readyBytes,
  deadLetters,
  consumers,
  totals: { published: enqueued, delivered, acked: accepted },
})

const queueJson = (deps: AdminDeps, queue: Queue, stats: Shown['stats']): Shown => ({
  ...itemOf(deps, queue),
  ...policiesJson(queue),
  type: queue.type,
  exclusive: queue.isExclusive,
  storage: storageOf(queue),
  home: queue.id.home?.node,
  log: queue.id.log,
  group: queue.id.home === undefined ? groupOfLog(queue.id.log) : 0,
  archive: archiveOf(deps, queue),
  stats,
})
