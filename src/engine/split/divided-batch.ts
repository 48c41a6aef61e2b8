// SPDX-License-Identifier: Apache-2.0
// Appends the records of one batch to several logs, and merges the outcomes.
import { must } from '#base/assert'
import type { AppendOutcome, EngineClient, LogId, Position } from '#contract/client/engine-client'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import type { AppendDone } from '../log/append/append.ts'

interface Part {
  readonly builder: RecordBatchBuilder
  /** The index of each record in the undivided batch. */
  readonly indexes: number[]
}

const UNKNOWN: AppendOutcome = { kind: 'unknown' }

/** The first failure is reported at once, so that the publisher sends nothing more. It is 'unknown' if another part may be stored. */
export function appendDivided(batch: RecordBatch, logOf: (topic: string) => LogId, append: EngineClient['append'], done: AppendDone): void {
  const parts = divide(batch, batch.topics.map(logOf))
  const positions = new Array<Position>(batch.recordCount).fill(0)
  let left = parts.size
  for (const [log, { builder, indexes }] of parts)
    append(log, builder.build(), (outcome) => {
      if (left === 0) return
      if (outcome.kind !== 'appended') {
        left = 0
        done(parts.size === 1 ? outcome : UNKNOWN)
        return
      }
      for (const [at, index] of indexes.entries()) positions[index] = outcome.basePosition + at
      if (--left === 0) done({ kind: 'appended', basePosition: positions[0] ?? 0, positions })
    })
}

/** `logs` has the log of each topic of the batch. */
function divide(batch: RecordBatch, logs: readonly LogId[]): ReadonlyMap<LogId, Part> {
  const parts = new Map<LogId, Part>()
  const cursor = new RecordCursor()
  cursor.reset(batch)
  for (let index = 0; cursor.next(); index++) {
    const log = must(logs[cursor.topic], 'a record has a topic of its batch')
    const part = parts.get(log) ?? { builder: new RecordBatchBuilder(), indexes: [] }
    const { builder, indexes } = part
    parts.set(log, part)
    builder.followsForwarded = batch.followsForwarded
    if (batch.qosMax > 0) builder.keep()
    builder.copy(batch, cursor, builder.topic(batch.topics[cursor.topic] as string), cursor.position - indexes.length)
    indexes.push(index)
  }
  return parts
}
