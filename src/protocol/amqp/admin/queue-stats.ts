// SPDX-License-Identifier: Apache-2.0
// Reads the exact counts of queues from the leaders of their logs, on any node.
import { withTimeout } from '#base/async/deadline'
import { slicesOf } from '#base/collection/slices'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { LogId } from '#contract/client/engine-client'
import type { QueueStats } from '#contract/client/queue-client'
import { AmqpError } from '../codec/amqp-error.ts'
import type { Queue } from '../topology/model.ts'
import type { AdminDeps } from './common-admin.ts'

/** A log without a leader must not hide the other queues. */
export const STATS_MS_MAX = 5_000
/** The requests of a slice share one round trip per log. */
const SLICE_QUEUES = 512

/** A stream has only `ready`, the number of its retained messages. */
export type QueueCounts = QueueStats | Pick<QueueStats, 'ready'>

/** 'unavailable': the queue's log has not responded in time. */
export type StatsOutcome = QueueCounts | 'deleted' | 'unavailable'

export const depthOf = ({ ready, leased, deadLetters }: QueueStats): number => ready + leased + deadLetters

/** Unlike a passive declaration, reading the counts does not restart a queue's x-expires period. Streams do not expire. */
export async function readStats({ topology, engine, ports }: AdminDeps, queue: Queue): Promise<StatsOutcome> {
  const counts: Promise<QueueCounts> =
    queue.type === 'stream'
      ? topology.inspectQueue(queue.vhost, queue.name, undefined).then(({ messages }) => ({ ready: messages }))
      : topology.withQueue(queue, (id) => engine.queues.stats(id))
  const timeout = (): Error => new PlatformError(ERROR_CODES.notReady, 'the log does not respond')
  try {
    return await withTimeout(ports.clock, STATS_MS_MAX, counts, timeout)
  } catch (error) {
    if (isPlatformError(error)) return 'unavailable'
    if (error instanceof AmqpError) return 'deleted'
    throw error
  }
}

/** Reads any number of queues in order, a slice at a time. A log that has timed out is not asked again. */
export async function* scanStats(
  deps: AdminDeps,
  queues: Iterable<Queue>,
): AsyncIterable<readonly { readonly queue: Queue; readonly stats: StatsOutcome }[]> {
  const unavailable = new Set<LogId>()
  const read = async (queue: Queue) => {
    const stats = unavailable.has(queue.id.log) ? 'unavailable' : await readStats(deps, queue)
    if (stats === 'unavailable') unavailable.add(queue.id.log)
    return { queue, stats }
  }
  for (const slice of slicesOf(queues, SLICE_QUEUES)) {
    await deps.share.enter()
    yield await Promise.all(slice.map(read))
  }
}
