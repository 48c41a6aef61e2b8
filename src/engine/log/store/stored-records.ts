// SPDX-License-Identifier: Apache-2.0
// Fetches the records that a log's chunks list. A rocksdb log keeps them in the store (`RunRecords`), a segment log in the Raft log
// (entry-records.ts).
import type { Position } from '#contract/client/engine-client'
import type { RecordBatch } from '#contract/record/record-batch'
import { TopicRuns } from '../read/topic-runs.ts'
import type { Topic } from '../topic/topic.ts'
import { type Chunk, corruptLog } from './key-layout.ts'
import type { StoredLog } from './stored-log.ts'

/** Batches with a common base position, for the caller to merge. They may hold more records than were requested. */
export type RecordSet = readonly RecordBatch[]

export interface TopicReader {
  /** The next set in log order; empty at the end. `bytesLeft` sizes the read-ahead. */
  next(bytesLeft: number): Promise<RecordSet>
}

export interface StoredRecords {
  /** Records of these topics in chunks whose base is in [from, to). */
  ofTopics(topics: readonly Topic[], from: Position, to: Position): TopicReader
  /**
   * At least the records of these topics in the chunks, in order; no set spans two chunks. Rejects with dataDamaged when records are
   * missing that retention has not removed.
   */
  ofChunks(chunks: readonly Chunk[], topicIds: ReadonlySet<number>): Promise<readonly RecordSet[]>
}

export class RunRecords implements StoredRecords {
  readonly #log: StoredLog
  readonly #start: () => Position

  constructor(log: StoredLog, start: () => Position) {
    this.#log = log
    this.#start = start
  }

  ofTopics(topics: readonly Topic[], from: Position, to: Position): TopicReader {
    return new TopicRuns(this.#log, topics, from, to)
  }

  async ofChunks(chunks: readonly Chunk[], topicIds: ReadonlySet<number>): Promise<readonly RecordSet[]> {
    const locations = chunks.flatMap(({ base, topicIds: ids }) =>
      ids.filter((id) => topicIds.has(id)).map((topicId) => ({ topicId, base })),
    )
    const runs = await this.#log.runsAt(locations)
    const sets: RecordBatch[][] = []
    for (const [at, run] of runs.entries()) {
      const base = locations[at]?.base ?? 0
      const set = sets.at(-1)
      if (run === undefined) {
        if (base >= this.#start() && (await this.#log.lists(base, locations[at]?.topicId ?? 0)))
          throw corruptLog(`log ${this.#log.log}: a run of chunk ${base} is missing`)
      } else if (set?.[0]?.basePosition === base) set.push(run)
      else sets.push([run])
    }
    return sets
  }
}
