// SPDX-License-Identifier: Apache-2.0
// Estimates how much of a Kafka topic a change deletes, assuming messages of equal size.
import { ageCutoff } from '#base/clock-correction'
import type { Effect } from '#contract/change/effect'
import type { ConfigEffect } from '../topic/setting/config-effects.ts'
import type { KafkaTopic } from '../topic/topic.ts'
import type { TopicDeps } from '../topic/topic-deps.ts'
import type { PartitionStatsCollector } from './partition-stats.ts'

/** An age takes one search in each partition. */
const SEARCHES_MAX = 256

/** Ages are judged by the producers' timestamps, and only in independent partitions on disk. Undefined if unknown. */
export async function estimateLoss(
  { context: { ports, partitions }, topics }: TopicDeps,
  stats: PartitionStatsCollector,
  topic: KafkaTopic,
  { unit, amount }: NonNullable<ConfigEffect['keeps']>,
): Promise<Effect['estimate']> {
  if (unit === 'ms' && (topic.shared !== undefined || topic.isInMemory || topic.partitionCount > SEARCHES_MAX)) return undefined
  const found = await stats.of([topic])
  if (found.missing.length > 0) return undefined
  const total = { messages: 0, bytes: 0 }
  for (let partition = 0; partition < topic.partitionCount; partition++) {
    const { firstOffset, endOffset, bytes } = found.of(topic, partition)
    const [log, count] = [topics.logOf(topic, partition), endOffset - firstOffset]
    if (count === 0) continue
    let fraction = 1 - amount / Math.max(bytes, 1)
    if (unit === 'ms') {
      if (log === undefined) continue
      const cutoffMs = Math.max(0, Math.floor(ageCutoff(ports.clock, ports.clock.realtime(), amount)))
      fraction = (((await partitions.packedAt(log, cutoffMs, firstOffset)) ?? endOffset) - firstOffset) / count
    }
    total.messages += Math.round(Math.max(0, fraction) * count)
    total.bytes += Math.round(Math.max(0, fraction) * bytes)
  }
  return total
}
