// SPDX-License-Identifier: Apache-2.0
// The counts and rates of queues in RabbitMQ's fields, for one queue or summed over many.
import { roundRate } from '#contract/http/route'
import type { AdminServices } from '../admin/compose-admin.ts'
import type { Flow } from '../admin/queue-rates.ts'
import { type StatsOutcome, scanStats } from '../admin/queue-stats.ts'
import type { Queue } from '../topology/model.ts'
import type { Row } from './listing.ts'
import type { ManagementRequest } from './route.ts'

export interface Measured {
  readonly queue: Queue
  readonly stats: StatsOutcome
  readonly rates: Flow | undefined
}

export const DEPTH_FIELDS = ['messages', 'messages_ready', 'messages_unacknowledged']

export async function* measure(deps: AdminServices, queues: Iterable<Queue>, withRates: boolean): AsyncIterable<readonly Measured[]> {
  const readRates = deps.rates.openReader()
  for await (const slice of scanStats(deps, queues)) {
    const ratesOf = withRates ? await readRates(slice.map(({ queue }) => queue.id)) : undefined
    yield slice.map(({ queue, stats }) => ({ queue, stats, rates: ratesOf?.(queue.id) }))
  }
}

export const depthFields = (ready: number, leased: number): Row => ({
  messages: ready + leased,
  messages_ready: ready,
  messages_unacknowledged: leased,
})

/** An unknown rate is left out, so that nobody takes it for zero. */
export const messageStats = (totals: Flow, rates: Flow | undefined): Row => ({
  publish: totals.enqueued,
  publish_details: rates && { rate: roundRate(rates.enqueued) },
  deliver_get: totals.delivered,
  deliver_get_details: rates && { rate: roundRate(rates.delivered) },
  ack: totals.accepted,
  ack_details: rates && { rate: roundRate(rates.accepted) },
})

export function* queuesIn({ deps }: ManagementRequest, vhosts: readonly string[]): Iterable<Queue> {
  for (const vhost of vhosts) yield* deps.topology.catalog.queues(vhost).values()
}

const FLOW_FIELDS = ['enqueued', 'delivered', 'accepted'] as const

/** Sums over the queues that the caller sees. Those of an unavailable log count as empty. */
export async function sumQueues(request: ManagementRequest, vhosts: readonly string[]) {
  const { deps, caller } = request
  const queues: Queue[] = []
  await deps.share.each(queuesIn(request, vhosts), (queue) => caller.sees(queue) && queues.push(queue))
  const sums = { queues: queues.length, ready: 0, leased: 0, consumers: 0, enqueued: 0, delivered: 0, accepted: 0 }
  const rateSums = { enqueued: 0, delivered: 0, accepted: 0 }
  for await (const slice of measure(deps, queues, true))
    for (const { stats, rates } of slice) {
      if (typeof stats === 'string') continue
      sums.ready += stats.ready
      if ('leased' in stats) for (const field of ['leased', 'consumers', ...FLOW_FIELDS] as const) sums[field] += stats[field]
      for (const field of FLOW_FIELDS) rateSums[field] += rates?.[field] ?? 0
    }
  return { ...sums, depths: depthFields(sums.ready, sums.leased), messageStats: messageStats(sums, rateSums), rates: rateSums }
}
