// SPDX-License-Identifier: Apache-2.0
// One read_committed Fetch from the leader of some partitions.
import { groupBy } from '#base/collection/group-by'
import { isPlatformError, type PlatformError } from '#base/error'
import type { BrokerAddress } from '#contract/client/kafka-gateway'
import { NO_UUID } from '../codec/field.ts'
import { FETCH, FETCH_BY_ID_FROM, READ_COMMITTED } from '../fetch/fetch-api.ts'
import { outage, throwIfError } from './client-error.ts'
import { type CommittedBatches, committedBatches } from './committed-batches.ts'
import type { KafkaClient } from './kafka-client.ts'

export interface FetchPosition {
  readonly topic: string
  readonly topicId: string
  readonly partition: number
  readonly offset: number
}

export interface FetchLimits {
  readonly waitMs: number
  /** The first batch of a response may exceed both byte limits. */
  readonly bytesMax: number
  readonly partitionBytesMax: number
  readonly channel?: string
}

export interface FetchedPartition<Position> extends CommittedBatches {
  readonly kind: 'fetched'
  readonly position: Position
  /** -1 if the broker does not tell. */
  readonly logStartOffset: number
  readonly highWatermark: number
  readonly lastStableOffset: number
}

export type PartitionFetch<Position> =
  | FetchedPartition<Position>
  | { readonly kind: 'failed'; readonly position: Position; readonly error: PlatformError }

type FetchResponse = ReturnType<typeof FETCH.response.read>
type PartitionResponse = FetchResponse['topics'][number]['partitions'][number]

const NO_RECORDS = Buffer.alloc(0)

/**
 * Returns one result for each position, in their order. Brokers fill a response in that order too, so callers rotate it. Every failure
 * invalidates the metadata of its topics.
 */
export async function fetchCommitted<Position extends FetchPosition>(
  client: KafkaClient,
  leader: BrokerAddress,
  positions: readonly Position[],
  limits: FetchLimits,
): Promise<readonly PartitionFetch<Position>[]> {
  const response = await sendFetch(client, leader, positions, limits).catch((error: unknown) => {
    for (const { topic } of positions) client.invalidate(topic)
    throw error
  })
  // Depending on its version, the response has either names or ids.
  const partitions = new Map<string, PartitionResponse>()
  for (const topic of response.topics) for (const each of topic.partitions) partitions.set(`${topic.name || topic.id} ${each.index}`, each)
  return positions.map((position) => {
    const { topic, topicId, partition } = position
    try {
      return resultOf(position, partitions.get(`${topicId} ${partition}`) ?? partitions.get(`${topic} ${partition}`))
    } catch (error) {
      if (!isPlatformError(error)) throw error
      client.invalidate(topic)
      return { kind: 'failed', position, error }
    }
  })
}

async function sendFetch(
  client: KafkaClient,
  leader: BrokerAddress,
  positions: readonly FetchPosition[],
  { waitMs, bytesMax, partitionBytesMax, channel = 'fetch' }: FetchLimits,
): Promise<FetchResponse> {
  const topics = [...groupBy(positions, ({ topic }) => topic)].map(([name, ofTopic]) => ({
    name,
    id: (ofTopic[0] as FetchPosition).topicId,
    partitions: ofTopic.map(({ partition, offset }) => ({ index: partition, offset, bytesMax: partitionBytesMax })),
  }))
  const versionMax = topics.some(({ id }) => id === NO_UUID) ? FETCH_BY_ID_FROM - 1 : FETCH.versions[1]
  const request = { waitMsMax: waitMs, bytesMin: 1, bytesMax, isolation: READ_COMMITTED, topics }
  const response = await client.request(leader, FETCH, request, { channel, waitMs, versionMax })
  throwIfError(response.error, `fetching from ${leader.host}:${leader.port}`)
  return response
}

function resultOf<Position extends FetchPosition>(position: Position, response: PartitionResponse | undefined): FetchedPartition<Position> {
  const subject = `reading ${position.topic}-${position.partition}`
  if (response === undefined) throw outage(`${subject}: the response omits the partition`)
  const { error, records, aborted, firstOffset, highWatermark, lastStableOffset } = response
  throwIfError(error, subject)
  return {
    kind: 'fetched',
    position,
    ...committedBatches(records ?? NO_RECORDS, aborted ?? [], position.offset, subject),
    logStartOffset: firstOffset,
    highWatermark,
    lastStableOffset: lastStableOffset < 0 ? highWatermark : lastStableOffset,
  }
}
