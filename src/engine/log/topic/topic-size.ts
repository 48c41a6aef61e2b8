// SPDX-License-Identifier: Apache-2.0
// Computes the size of a topic on demand, so that the append path needs no per-topic counters.
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { TopicSize } from '#contract/client/directory/topic-directory'
import type { Position } from '#contract/client/engine-client'
import type { StripeMachine, StripeStore } from '../stripe-machine.ts'
import type { Topic } from './topic.ts'
import { sharesOfTopic } from './topic-share.ts'

/** Scan limits per step and in total. A reference is small, whereas a run holds the records themselves. */
const REFERENCES = { step: 1000, all: 200_000 } as const
const RUNS = { step: 32, all: 1000 } as const

/** Counts stored records. The result is a lower bound (`isMore`) when the scan reaches its limit or hits corruption, at `scannedTo`. */
export async function sizeOfTopic(
  machine: StripeMachine,
  { log }: StripeStore,
  topic: Topic,
): Promise<TopicSize & { readonly scannedTo: Position }> {
  const { step, all } = machine.entries === undefined ? RUNS : REFERENCES
  const to = machine.tail.storedEnd
  const size = { messages: 0, bytes: 0 }
  let from = machine.start
  try {
    for (let scanned = 0; scanned < all; scanned += step) {
      const shares = await sharesOfTopic(log, topic.id, from, to, step)
      for (const { records, bytes } of shares) {
        size.messages += records
        size.bytes += bytes
      }
      const last = shares.at(-1)
      if (last === undefined || shares.length < step) return { ...size, isMore: false, scannedTo: to }
      from = last.base + 1
    }
  } catch (error) {
    if (!isPlatformError(error, ERROR_CODES.dataDamaged)) throw error
  }
  return { ...size, isMore: true, scannedTo: from }
}
