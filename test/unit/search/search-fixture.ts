// SPDX-License-Identifier: Apache-2.0
// In-memory logs with the engine's read semantics, and worker threads simulated in-process.

import type { Threads } from '#base/port/threads'
import { matches } from '#base/topic-filter'
import type { LogDescription, ReadRequest, ReadResult } from '#contract/client/engine-client'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import type { RecordBatch } from '#contract/record/record-batch'
import { SearchEvaluator, type SearchJob } from '#search'
import { LocalLogs } from '../messaging/local-logs.ts'

export interface Stored {
  readonly log: number
  readonly offset: number
  readonly topic: string
  readonly timeMs: number
  readonly payload: string
}

/** Records that one read looks at. */
const SCANNED_MAX = 300

export class MemoryLogs extends LocalLogs {
  readonly records: Stored[][] = []
  reads = 0
  /** How `add` takes a payload. */
  encoding: BufferEncoding = 'utf8'
  /** By how much `positionAt` is early. */
  earlyMs = 100
  /** Awaited by each read. */
  beforeRead: (request: ReadRequest) => Promise<void> | void = () => {}

  add(log: number, topic: string, timeMs: number, payload: string): void {
    while (this.records.length <= log) this.records.push([])
    this.records[log]?.push({ log, offset: this.extent(log).end, topic, timeMs, payload })
  }

  logs(): readonly LogDescription[] {
    return this.records.map((_, id) => ({ id, storage: 'rocksdb', model: 'shared' }))
  }

  extent(log: number): { readonly first: number; readonly end: number } {
    return { first: 0, end: this.records[log]?.length ?? 0 }
  }

  async positionAt(log: number, timeMs: number): Promise<number> {
    return this.records[log]?.find((record) => record.timeMs >= timeMs - this.earlyMs)?.offset ?? this.extent(log).end
  }

  async read(request: ReadRequest): Promise<ReadResult> {
    this.reads++
    await this.beforeRead(request)
    const { log, from, filters, bytesMax } = request
    const batches: RecordBatch[] = []
    const builder = new RecordBatchBuilder()
    let [next, bytes] = [from, 0]
    for (const { topic, offset, timeMs, payload } of this.records[log]?.slice(from, from + SCANNED_MAX) ?? []) {
      if (bytes >= bytesMax) break
      next++
      if (!filters.some((filter) => matches(filter, topic))) continue
      const source = Buffer.from(payload, this.encoding)
      builder.append(builder.topic(topic), 1, 0, 0, -1, Buffer.alloc(0), source, 0, source.length)
      const batch = builder.build()
      batch.stamp(offset, timeMs, 1)
      batches.push(batch)
      bytes += batch.bytes.length
    }
    return { batches, next, from, atEnd: next >= this.extent(log).end }
  }
}

export class LocalThreads implements Threads {
  started = 0
  ended = 0
  /** Awaited before each job. */
  beforeJob: (job: SearchJob) => Promise<void> | void = () => {}

  start(): ReturnType<Threads['start']> {
    const scanner = new SearchEvaluator(async () => () => ({}))
    this.started++
    return {
      run: async (job) => {
        await this.beforeJob(job as SearchJob)
        return await scanner.run(job as SearchJob)
      },
      end: async () => void this.ended++,
    }
  }
}
