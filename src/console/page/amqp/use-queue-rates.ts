// SPDX-License-Identifier: Apache-2.0
// Message rates of queues, computed from the totals in successive responses.
import { useMemo, useRef } from 'preact/hooks'
import type { AmqpQueue } from '../../api/types.ts'
import { resourceKey } from './vhost.tsx'

/** Messages per second. */
export interface QueueRates {
  readonly published: number
  readonly delivered: number
  readonly acked: number
}

interface Sample {
  readonly atMs: number
  readonly totals: NonNullable<AmqpQueue['stats']>['totals']
  readonly rates?: QueueRates
}

/** Takes a sample whenever `response` changes. Returns a lookup of each queue's rates. */
export function useQueueRates(response: AmqpQueue | readonly AmqpQueue[] | undefined): (queue: AmqpQueue) => QueueRates | undefined {
  const samples = useRef<ReadonlyMap<string, Sample>>(new Map())
  samples.current = useMemo(() => {
    const queues = [response ?? []].flat()
    return new Map(queues.map((queue) => [resourceKey(queue), nextSample(samples.current.get(resourceKey(queue)), queue)]))
  }, [response])
  return (queue) => samples.current.get(resourceKey(queue))?.rates
}

function nextSample(previous: Sample | undefined, { stats }: AmqpQueue): Sample {
  const atMs = performance.now()
  const totals = stats?.totals
  if (previous?.totals === undefined || totals === undefined) return { atMs, totals }
  const before = previous.totals
  // Totals restart when a queue is deleted and declared again.
  const rateOf = (total: keyof QueueRates): number => (1000 * Math.max(0, totals[total] - before[total])) / (atMs - previous.atMs)
  const rates = { published: rateOf('published'), delivered: rateOf('delivered'), acked: rateOf('acked') }
  return { atMs, totals, rates }
}
