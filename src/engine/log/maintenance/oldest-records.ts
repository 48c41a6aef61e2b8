// SPDX-License-Identifier: Apache-2.0
// Enforces a size limit that several logs share, by dropping the records that are oldest among all of them.
import { must } from '#base/assert'
import type { Position } from '#contract/client/engine-client'
import type { Chunk } from '../store/key-layout.ts'
import type { StripeMachine, StripeStore } from '../stripe-machine.ts'
import type { StripeMetrics } from '../stripe-metrics.ts'
import { Retention } from './retention.ts'
import type { UnreadRuns } from './unread-runs.ts'

const CHUNKS_STEP = 256

/** A log that can lose its oldest records. */
export interface DroppableLog {
  /** The next chunks, or none at their end. Without `from`, the first ones. */
  chunks(from?: Position): Promise<readonly Chunk[]>
  /** Drops a chunk and all before it. */
  dropThrough(chunk: Chunk, stopped: () => boolean): Promise<void>
}

/** The whole log, the long-lived topics in its kept prefix, or the records after the prefix. Dropping from the 'rest' spares long-lived topics. */
export type LogPart = 'all' | 'prefix' | 'rest'

/** 0 for a partial replica. */
export function bytesOfPart({ stored, isPartial }: StripeMachine, part: LogPart): number {
  if (stored === undefined || isPartial) return 0
  const { writer, prefix } = stored
  return { all: writer.storedBytes, prefix: prefix.bytes - prefix.unreadBytes, rest: writer.storedBytes - prefix.bytes }[part]
}

export class OldestRecords implements DroppableLog {
  readonly #machine: StripeMachine
  readonly #store: StripeStore
  readonly #limits = { maxAgeMs: 0, maxBytes: 0, before: 0, dropsLongLived: true }
  readonly #part: LogPart
  readonly #retention: Retention

  /** Without `unread`, owed records are dropped too. */
  constructor(machine: StripeMachine, metrics: StripeMetrics, part: LogPart = 'all', unread?: UnreadRuns) {
    this.#part = part
    this.#limits.dropsLongLived = part !== 'rest'
    this.#machine = machine
    this.#store = must(machine.stored, 'only a stored log has retention')
    this.#retention = new Retention(machine, this.#limits, metrics, unread)
  }

  get bytes(): number {
    return bytesOfPart(this.#machine, this.#part)
  }

  async chunks(from = this.#machine.first): Promise<readonly Chunk[]> {
    const { isPartial, isAbandoned, tail } = this.#machine
    if (isPartial || isAbandoned) return []
    const { log, prefix } = this.#store
    const to = this.#part === 'prefix' ? prefix.end : tail.storedEnd
    return await log.chunks(Math.max(from, { all: 0, prefix: prefix.limitedTo, rest: prefix.end }[this.#part]), to, CHUNKS_STEP)
  }

  async dropThrough({ end }: Chunk, stopped: () => boolean): Promise<void> {
    this.#limits.before = end
    if (!this.#machine.isAbandoned) await this.#retention.run(0, () => stopped() || this.#machine.isAbandoned)
  }
}

/** Drops at least `bytes`. Records that cannot go yet count as dropped, so that newer ones do not go in their place. */
export async function dropOldest(logs: readonly DroppableLog[], bytes: number, stopped: () => boolean): Promise<void> {
  if (bytes <= 0) return
  const cursors: { readonly log: DroppableLog; chunks: readonly Chunk[]; at: number; last?: Chunk }[] = []
  for (const log of logs) cursors.push({ log, chunks: await log.chunks(), at: 0 })
  const timeOf = ({ chunks, at }: (typeof cursors)[number]): number => chunks[at]?.appendTimeMs ?? Number.POSITIVE_INFINITY
  for (let left = bytes; left > 0 && cursors.length > 0 && !stopped(); ) {
    const oldest = cursors.reduce((a, b) => (timeOf(b) < timeOf(a) ? b : a))
    const chunk = oldest.chunks[oldest.at++]
    if (chunk === undefined) break
    left -= chunk.bytes
    oldest.last = chunk
    if (oldest.at === oldest.chunks.length) Object.assign(oldest, { chunks: await oldest.log.chunks(chunk.end), at: 0 })
  }
  for (const { log, last } of cursors) if (last !== undefined && !stopped()) await log.dropThrough(last, stopped)
}
