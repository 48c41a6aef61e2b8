// SPDX-License-Identifier: Apache-2.0
// The half of a Kafka topic's rescue that reads the restored backup.
import { must } from '#base/assert'
import { LoopShare } from '#base/async/loop-share'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { LogId, Position } from '#contract/client/engine-client'
import type { RescueSource } from '#contract/client/rescue'
import type { KafkaContext } from '../context.ts'
import { piecesOf } from '../fetch/partition-fetch.ts'
import type { PartitionReader } from '../fetch/partition-reader.ts'
import type { CopiedOffsets } from '../group/group-directory.ts'
import { queueIn } from '../group/share-queue.ts'
import { contentsOf } from '../group/store/group-store.ts'
import { type GroupValues, StoredGroups } from '../group/store/stored-groups.ts'
import { withoutAborted } from '../share/leased-read.ts'
import { type KafkaTopic, offsetsOf } from '../topic/topic.ts'
import type { KnownTopic, Topics } from '../topic/topics.ts'
import { abortInLog } from '../transaction/participant-writer.ts'

export interface RestoredTopicDeps {
  readonly context: KafkaContext
  readonly topics: Topics
  readonly reader: PartitionReader
}

export interface RestoredGroup extends Omit<CopiedOffsets, 'topic'> {
  readonly name: string
}

export interface RestoredTopic {
  readonly topic: KnownTopic
  /** By index. */
  readonly partitions: readonly { readonly first: Position; readonly end: Position }[]
  readonly groups: readonly RestoredGroup[]
  readonly abortedTransactions: number
}

/** The committed records from an offset up to `next`. */
export interface PageSize {
  readonly next: Position
  readonly messages: number
  readonly bytes: number
}

export interface RestoredTopics extends RescueSource {
  /** Aborts the topic's open transactions, as a restore would, so that the records behind them can be read. */
  describe(name: string): Promise<RestoredTopic>
  measure(name: string, index: number, from: Position): Promise<PageSize>
  /** Committed batches only. */
  read(name: string, index: number, from: Position): Promise<{ readonly records: Buffer; readonly next: Position }>
}

const PAGE_BYTES = 1024 * 1024

export function restoredTopics({ context, topics, reader }: RestoredTopicDeps): RestoredTopics {
  const { partitions } = context
  const topicOf = (name: string): KnownTopic => must(topics.byName(name), 'logsOf has found the topic')
  const logsIn = (topic: KafkaTopic): readonly (LogId | undefined)[] =>
    Array.from({ length: topic.partitionCount }, (_, index) => topics.logOf(topic, index))
  const distinct = (logs: readonly (LogId | undefined)[]): LogId[] => [...new Set(logs)].filter((log) => log !== undefined)
  /** A repeated call must not take the markers of the aborts for a part of the backup. */
  let described: RestoredTopic | undefined
  const pageOf = async (name: string, index: number, from: Position) => {
    const topic = topicOf(name)
    const log = must(topics.logOf(topic, index), 'a partition with records has a log')
    const { batches, next } = withoutAborted(await reader.read({ topic, index }, log, from, PAGE_BYTES, { isReadCommitted: true }))
    return { batches: batches.filter(({ messages }) => messages > 0), next }
  }
  return {
    open: () => topics.start(),
    async logsOf({ name }) {
      const topic = topics.stored(name)
      return topic === undefined || topic.unfinished === 'hidden' ? undefined : distinct(logsIn(topic))
    },
    async describe(name) {
      if (described !== undefined) return described
      const topic = topicOf(name)
      if (topic.isInMemory)
        throw new PlatformError(
          ERROR_CODES.conflict,
          `the Kafka topic '${name}' was in memory, so no backup has its records; create it again`,
        )
      const logs = logsIn(topic)
      const own = new Set(distinct(logs))
      await partitions.catchUp([...own])
      if (topic.shared !== undefined) await Promise.all([...own].map((log) => partitions.shared.catchUp(log, topic.id)))
      const extents = logs.map((log, index) => offsetsOf(partitions, topic, index, log)).map(({ first, end }) => ({ first, end }))
      const open = partitions.openTransactions().filter(({ log, first }) => own.has(log) && first !== undefined)
      for (const transaction of open) await abortInLog(partitions, transaction)
      const stored = await (await StoredGroups.find(context.kv, context.kvShards, new LoopShare(context.ports.clock)))?.read()
      const groups: RestoredGroup[] = []
      for (const [group, values] of stored ?? []) {
        const found = await offsetsIn(context, group, values, { topic, logs, extents })
        if (found.offsets.length > 0) groups.push(found)
      }
      described = { topic, partitions: extents, groups, abortedTransactions: new Set(open.map(({ producer }) => producer)).size }
      return described
    },
    async measure(name, index, from) {
      const { batches, next } = await pageOf(name, index, from)
      // DeleteRecords can cut the first batch, which is dense unless it was compacted too.
      const messages = batches.reduce((sum, batch) => sum + Math.min(batch.messages, batch.end - from), 0)
      return { next, messages, bytes: batches.reduce((sum, { bytes }) => sum + bytes.length, 0) }
    },
    async read(name, index, from) {
      const { batches, next } = await pageOf(name, index, from)
      return { records: Buffer.concat(piecesOf(batches)), next }
    },
  }
}

interface Layout {
  readonly topic: KafkaTopic
  readonly logs: readonly (LogId | undefined)[]
  readonly extents: RestoredTopic['partitions']
}

/** Offsets that an open transaction has staged are left out, like its records. */
async function offsetsIn(
  { rangeQueues }: KafkaContext,
  name: string,
  values: GroupValues,
  { topic, logs, extents }: Layout,
): Promise<RestoredGroup> {
  const { blocks, members } = contentsOf(values)
  const snapshot = blocks.length === 0 ? members()?.snapshot : undefined
  if (snapshot?.type !== 'share') {
    const offsets = blocks
      .flatMap((block) => (block.topicId === topic.id ? block.offsets : []))
      .map(({ partition, offset, metadata, log }) => {
        // As in `OffsetRewinder.restartReplaced`.
        const isReplaced = log !== undefined && (logs[partition] ?? 0) > log
        return { partition, metadata, offset: isReplaced ? (extents[partition]?.first ?? 0) : offset }
      })
    return { name, isShare: false, offsets }
  }
  const offsets: RestoredGroup['offsets'][number][] = []
  for (const [partition, log] of snapshot.topics.some(({ id }) => id === topic.id) ? logs.entries() : []) {
    const progress = log === undefined ? undefined : await rangeQueues.progress(queueIn(log, topic.id, name))
    if (progress !== undefined) offsets.push({ partition, offset: progress.start, metadata: '' })
  }
  return { name, isShare: true, offsets }
}
