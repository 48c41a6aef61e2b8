// SPDX-License-Identifier: Apache-2.0
// The messages that are lost with a queue, an exchange or a binding.

import { must } from '#base/assert'
import { groupBy } from '#base/collection/group-by'
import type { Effect } from '#contract/change/effect'
import { lossOf, type PreviewContext } from '#contract/http/preview'
import { describeResource } from '../codec/amqp-error.ts'
import { DELAYED_EXCHANGE_TYPE, type Exchange, type Queue, type TopologyObject } from '../topology/model.ts'
import type { AdminDeps } from './common-admin.ts'
import { depthOf, scanStats } from './queue-stats.ts'
import { RoutePreview } from './route-preview.ts'

/** Names the first one, and counts the others. */
export function describeObjects(objects: readonly (Queue | Exchange)[]): string {
  const { kind, vhost, name } = must(objects[0], 'an effect concerns an object')
  return `${describeResource(kind, vhost, name)}${objects.length > 1 ? ` and ${objects.length - 1} more` : ''}`
}

export async function queueDeletionEffects(
  deps: AdminDeps,
  queues: readonly Queue[],
  estimate: PreviewContext['estimate'],
): Promise<readonly Effect[]> {
  if (queues.length === 0) return []
  return lossOf('data-loss', `the messages of ${describeObjects(queues)} are deleted`, await estimate(countMessages(deps, queues)))
}

async function countMessages(deps: AdminDeps, queues: readonly Queue[]): Promise<Effect['estimate']> {
  let messages = 0
  for await (const slice of scanStats(deps, queues))
    for (const { stats } of slice) {
      if (stats === 'unavailable') return undefined
      if (stats !== 'deleted') messages += 'leased' in stats ? depthOf(stats) : stats.ready
    }
  return { messages }
}

export const delayedMessageEffects = ({ type, vhost, name }: Exchange): readonly Effect[] =>
  type === DELAYED_EXCHANGE_TYPE
    ? lossOf('data-loss', `the messages that wait in ${describeResource('exchange', vhost, name)} are discarded when they are due`)
    : []

/**
 * The effects of deleting an object on the messages that are routed through it. Objects that are deleted `together` can remove a route that
 * none of them removes alone, so they have one preview, which the first of them reports.
 */
export async function unroutedEffects(
  deps: AdminDeps,
  deleted: TopologyObject,
  together: readonly TopologyObject[] = [deleted],
): Promise<readonly Effect[]> {
  if (deleted !== together[0]) return []
  const effects: Effect[] = []
  for (const [vhost, objects] of groupBy(together, (object) => (object.kind === 'binding' ? object.source : object).vhost))
    effects.push(...(await lostRouteEffects(deps, vhost, objects)))
  return effects
}

async function lostRouteEffects(deps: AdminDeps, vhost: string, deleted: readonly TopologyObject[]): Promise<readonly Effect[]> {
  const routes = new RoutePreview(deps, vhost, { deleted })
  const sources: Queue[] = []
  await deps.share.each(deps.topology.catalog.queues(vhost).values(), (queue) => {
    if (queue.deadLetter?.isAtLeastOnce === false && routes.losesDeadLetters(queue, queue.deadLetter)) sources.push(queue)
  })
  const letters =
    sources.length === 0 ? [] : lossOf('data-loss', `the dead letters of ${describeObjects(sources)} lose their route, and are discarded`)
  return [...routes.deletedExchanges.flatMap(delayedMessageEffects), ...letters, ...(await alternateEffects(deps, vhost, routes))]
}

export async function alternateEffects({ topology, share }: AdminDeps, vhost: string, routes: RoutePreview): Promise<readonly Effect[]> {
  const sources: Exchange[] = []
  await share.each(topology.catalog.exchanges(vhost).values(), (exchange) => {
    if (routes.losesUnroutable(exchange)) sources.push(exchange)
  })
  if (sources.length === 0) return []
  return lossOf(
    'data-loss',
    `messages without a binding in ${describeObjects(sources)} no longer reach an alternate exchange's queue, and are discarded`,
  )
}
