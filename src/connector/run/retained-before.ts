// SPDX-License-Identifier: Apache-2.0
// The retained messages that a reader will not find in the logs, because they precede its offsets.
import { type Clock, expiryTime } from '#base/port/clock'
import { matches } from '#base/topic-filter'
import type { LogId, Position } from '#contract/client/engine-client'
import type { RetainedReader, RetainedValue } from '#contract/client/meta-client'
import type { ShardStore } from '#messaging'
import { isDurable, mayHold } from './log-reader.ts'

const PAGE = 256

export interface RetainedStore {
  reader(filter: string): Promise<RetainedReader>
  /** Resolves once readers see the retained messages of a log's records before `position`. */
  upTo(log: LogId, position: Position): Promise<void>
}

interface RetainedDeps {
  readonly clock: Clock
  readonly store: Pick<ShardStore, 'describe'>
  readonly retained: RetainedStore
}

export async function retainedOf(retained: RetainedStore, topic: string, nowMs: number): Promise<RetainedValue | undefined> {
  const read = await retained.reader(topic)
  return (await read(undefined, 1, nowMs)).values[0]
}

/** Yields each topic once. A log without an offset is read from its start. */
export async function* retainedBefore(
  { clock, store, retained }: RetainedDeps,
  filters: readonly string[],
  offsets: ReadonlyMap<LogId, Position>,
): AsyncIterable<readonly RetainedValue[]> {
  const isAhead = ({ log, position }: RetainedValue): boolean => {
    const description = store.describe(log)
    return description !== undefined && isDurable(description) && mayHold(description, filters) && position >= (offsets.get(log) ?? 0)
  }
  for (const [log, position] of offsets) await retained.upTo(log, position)
  for (const [index, filter] of filters.entries()) {
    const earlier = filters.slice(0, index)
    const read = await retained.reader(filter)
    for (let after: string | undefined, isLast = false; !isLast; ) {
      const page = await read(after, PAGE, expiryTime(clock))
      yield page.values.filter((value) => !isAhead(value) && !earlier.some((other) => matches(other, value.topic)))
      after = page.values.at(-1)?.topic
      isLast = page.isLast
    }
  }
}
