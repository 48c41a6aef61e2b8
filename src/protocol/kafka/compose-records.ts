// SPDX-License-Identifier: Apache-2.0
// Wires up the fetch and offset lookup handlers.

import { LoopShare } from '#base/async/loop-share'
import { Slicer } from '#base/async/slicer'
import { ViewScanner } from '#messaging'
import { BrokerLossNotifier } from './fetch/broker-loss-notifier.ts'
import { DelayedFetches } from './fetch/delayed-fetches.ts'
import { FETCH, LIST_OFFSETS, OFFSET_FOR_LEADER_EPOCH } from './fetch/fetch-api.ts'
import { FetchService } from './fetch/fetch-service.ts'
import { FetchSessions } from './fetch/fetch-sessions.ts'
import { type GeneratedPartition, withGeneratedPartition } from './fetch/generated-partition.ts'
import { HomeQueries } from './fetch/home-queries.ts'
import { OffsetService } from './fetch/offset-service.ts'
import { PartitionEnds } from './fetch/partition-ends.ts'
import { PartitionLookup } from './fetch/partition-lookup.ts'
import { PartitionReader } from './fetch/partition-reader.ts'
import { TimeSearch } from './fetch/time-search.ts'
import { ViewBatches } from './record/view-batches.ts'
import { type Service, serve } from './service.ts'
import type { TopicDeps } from './topic/topic-deps.ts'

export interface RecordComponents {
  /** Takes the partition of __consumer_offsets, which is built on the other components. Undefined if the node serves no Kafka clients. */
  readonly servicesWith: (generated: GeneratedPartition | undefined) => readonly Service[]
  readonly ends: PartitionEnds
  readonly search: TimeSearch
  readonly homeQueries: HomeQueries
  readonly lookup: PartitionLookup
  readonly reader: PartitionReader
  readonly onSent: FetchService['onSent']
}

export function composeRecords({ context, topics, brokers, places }: TopicDeps): RecordComponents {
  const { ports, shared, partitions, liveness } = context
  const { clock, compression, memory, metrics } = ports
  const { store } = shared.messaging
  const { epochs } = topics
  const slicer = new Slicer(clock)
  const lookup = new PartitionLookup(topics, liveness, slicer, ({ id }, index) => {
    const topic = topics.byId(id)
    return topic !== undefined && places.of(topic, index).leader === brokers.self
  })
  const reader = new PartitionReader(clock, store, partitions.shared, new ViewBatches(clock), epochs)
  const share = new LoopShare(clock)
  const search = new TimeSearch({ compression, store, partitions, reader, share, slicer })
  const homeQueries = new HomeQueries(context, topics, brokers, search)
  const ends = new PartitionEnds(partitions, topics, new ViewScanner(clock, store), store, homeQueries)
  const waiters = new DelayedFetches(partitions, store)
  topics.watch((removed) => {
    if (removed.length > 0) waiters.wakeAll()
  })
  const losses = new BrokerLossNotifier(clock, brokers, waiters)
  const fetches = new FetchService({
    clock,
    memory,
    metrics,
    topics,
    epochs,
    ends,
    reader,
    share,
    lookup,
    waiters,
    losses,
    brokers,
    partitions,
  })
  const servicesWith = (generated: GeneratedPartition | undefined): readonly Service[] => {
    const sessions = new FetchSessions(clock, metrics, generated ? withGeneratedPartition({ topics, lookup, fetches, generated }) : fetches)
    if (generated === undefined) return []
    const offsets = new OffsetService({ shared: partitions.shared, topics, epochs, lookup, ends, search, share, generated })
    return [
      serve(FETCH, (request, call) => sessions.answer(request, call)),
      serve(LIST_OFFSETS, (request, call) => offsets.list(request, call)),
      serve(OFFSET_FOR_LEADER_EPOCH, (request, { caller }) => offsets.endOfEpoch(request, caller)),
    ]
  }
  return { servicesWith, ends, search, homeQueries, lookup, reader, onSent: fetches.onSent }
}
