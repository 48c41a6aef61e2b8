// SPDX-License-Identifier: Apache-2.0
// Computes the size of a topic on demand, so that the append path needs no per-topic counters.
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { TopicSize } from '#contract/client/directory/topic-directory'
import { RecordCursor } from '#contract/record/record-batch'
import type { StripeMachine, StripeStore } from '../stripe-machine.ts'
import type { Topic } from './topic.ts'

/** Scan limits per step and in total. A reference is small, whereas a run holds the records themselves. */
const REFERENCES = { step: 1000, all: 200_000 } as const
const RUNS = { step: 32, all: 1000 } as const

/** The result is a lower bound (`isMore`) when the scan reaches its limit or hits corruption. */
export async function sizeOfTopic(machine: StripeMachine, { log }: StripeStore, topic: Topic): Promise<TopicSize> {
  const { step, all } = machine.entries === undefined ? RUNS : REFERENCES
  const to = machine.tail.storedEnd
  const size = unstoredSize(machine, topic.name)
  let from = machine.start
  try {
    for (let scanned = 0; scanned < all; scanned += step) {
      const shares =
        machine.entries === undefined
          ? (await log.runs(topic.id, from, to, step)).map((run) => ({
              base: run.basePosition,
              recordCount: run.recordCount,
              recordBytes: run.bytes.length,
            }))
          : await log.references(topic.id, from, to, step)
      for (const { recordCount, recordBytes } of shares) {
        size.messages += recordCount
        size.bytes += recordBytes
      }
      const last = shares.at(-1)
      if (last === undefined || shares.length < step) return { ...size, isMore: false }
      from = last.base + 1
    }
  } catch (error) {
    if (!isPlatformError(error, ERROR_CODES.dataDamaged)) throw error
  }
  return { ...size, isMore: true }
}

/** Counts the topic's records that are only in the tail. */
function unstoredSize({ tail }: StripeMachine, name: string): { messages: number; bytes: number } {
  const size = { messages: 0, bytes: 0 }
  const cursor = new RecordCursor()
  for (let at = tail.locate(tail.storedEnd); at < tail.count; at++) {
    const batch = tail.entry(at)?.batch
    const topic = batch?.topics.indexOf(name) ?? -1
    if (batch === undefined || topic === -1) continue
    cursor.reset(batch)
    while (cursor.next()) {
      if (cursor.topic !== topic) continue
      size.messages += cursor.count
      size.bytes += cursor.end - cursor.start
    }
  }
  return size
}
