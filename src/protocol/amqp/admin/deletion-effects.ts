// SPDX-License-Identifier: Apache-2.0
// The messages that are lost with a queue or an exchange.
import { must } from '#base/assert'
import type { Effect } from '#contract/change/effect'
import { lossOf, type PreviewContext } from '#contract/http/preview'
import { describeResource } from '../codec/amqp-error.ts'
import { DELAYED_EXCHANGE_TYPE, type Exchange, type Queue } from '../topology/model.ts'
import type { AdminDeps } from './common-admin.ts'
import { depthOf, scanStats } from './queue-stats.ts'

/** Names the first queue, and counts the others. */
export function describeQueues(queues: readonly Queue[]): string {
  const { vhost, name } = must(queues[0], 'an effect concerns a queue')
  return `${describeResource('queue', vhost, name)}${queues.length > 1 ? ` and ${queues.length - 1} more` : ''}`
}

export async function queueDeletionEffects(
  deps: AdminDeps,
  queues: readonly Queue[],
  estimate: PreviewContext['estimate'],
): Promise<readonly Effect[]> {
  if (queues.length === 0) return []
  return lossOf('data-loss', `the messages of ${describeQueues(queues)} are deleted`, await estimate(countMessages(deps, queues)))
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

/** The effects of an exchange that stops routing, because it or its last binding is deleted. */
export async function unroutedEffects({ topology, share }: AdminDeps, exchange: Exchange): Promise<readonly Effect[]> {
  const sources: Queue[] = []
  await share.each(topology.catalog.queues(exchange.vhost).values(), (queue) => {
    if (queue.deadLetter?.exchange === exchange.name && !queue.deadLetter.isAtLeastOnce) sources.push(queue)
  })
  const letters =
    sources.length === 0 ? [] : lossOf('data-loss', `the dead letters of ${describeQueues(sources)} lose their route, and are discarded`)
  return [...delayedMessageEffects(exchange), ...letters]
}
