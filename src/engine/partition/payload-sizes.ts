// SPDX-License-Identifier: Apache-2.0
// Converts a partition's size limit, which counts the producers' batches, into stored bytes, which include about 100 bytes of framing per
// batch. The log is divided into spans, and each span's share of payload is measured once, on a sample (D-1951).
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Position } from '#contract/client/engine-client'
import { RecordCursor } from '#contract/record/record-batch'
import type { Chunk } from '../log/store/key-layout.ts'
import type { StripeMachine, StripeStore } from '../log/stripe-machine.ts'

/** Stored bytes per byte of payload, for the smallest batch and the longest topic name. */
export const FRAMING_FACTOR_MAX = 8

const SPANS_PER_LIMIT = 64
const SAMPLE_BYTES = 256 * 1024
const CHUNKS_STEP = 1000

interface Span {
  end: Position
  bytes: number
  sampledBytes: number
  sampledPayload: number
}

export class PayloadSizes {
  readonly #machine: StripeMachine
  readonly #store: StripeStore
  /** Ascending and adjacent. */
  #spans: Span[] = []
  /** What the spans were measured for. */
  #basis = { replacements: -1, limit: 0 }

  constructor(machine: StripeMachine, store: StripeStore) {
    this.#machine = machine
    this.#store = store
  }

  /** The stored size of the newest records that have `limit` bytes of payload. */
  async storedBytesFor(limit: number): Promise<number> {
    await this.#machine.replacement.runExclusive(() => this.#measure(limit))
    let payload = 0
    let framing = 0
    for (const { bytes, sampledBytes, sampledPayload } of this.#spans.toReversed()) {
      if (payload >= limit) break
      const own = sampledBytes === 0 ? bytes : (bytes * sampledPayload) / sampledBytes
      payload += own
      framing += bytes - own
    }
    return limit + Math.ceil(framing)
  }

  /** The share of payload in the newest chunk. 1 if that is unknown. */
  async recentShare(): Promise<number> {
    const { start, tail } = this.#machine
    const chunk = start < tail.storedEnd ? await this.#store.log.chunkUpTo(tail.storedEnd) : undefined
    const span = { end: 0, bytes: 0, sampledBytes: 0, sampledPayload: 0 }
    if (chunk !== undefined) await this.#sample(span, [chunk])
    return span.sampledPayload === 0 ? 1 : span.sampledPayload / span.sampledBytes
  }

  async #measure(limit: number): Promise<void> {
    const { start, tail, replacement } = this.#machine
    const isCurrent = this.#basis.replacements === replacement.count && this.#basis.limit === limit
    this.#spans = isCurrent ? this.#spans.filter(({ end }) => end > start) : []
    this.#basis = { replacements: replacement.count, limit }
    const to = tail.storedEnd
    for (let chunks: readonly Chunk[] | undefined; chunks === undefined || chunks.length === CHUNKS_STEP; ) {
      chunks = await this.#store.log.chunks(this.#spans.at(-1)?.end ?? start, to, CHUNKS_STEP)
      const samples = new Map<Span, Chunk[]>()
      for (const chunk of chunks) {
        const span = this.#spanFor(limit)
        if (span.bytes < SAMPLE_BYTES)
          samples
            .set(span, samples.get(span) ?? [])
            .get(span)
            ?.push(chunk)
        span.end = chunk.end
        span.bytes += chunk.bytes
      }
      for (const [span, sample] of samples) await this.#sample(span, sample)
    }
  }

  #spanFor(limit: number): Span {
    const last = this.#spans.at(-1)
    if (last !== undefined && last.bytes < limit / SPANS_PER_LIMIT) return last
    const span = { end: 0, bytes: 0, sampledBytes: 0, sampledPayload: 0 }
    this.#spans.push(span)
    return span
  }

  /** Corrupt records must not stop retention, so they are left out of the sample. */
  async #sample(span: Span, chunks: readonly Chunk[]): Promise<void> {
    try {
      const sets = await this.#store.records.ofChunks(chunks, new Set(chunks.flatMap(({ topicIds }) => topicIds)))
      const cursor = new RecordCursor()
      for (const batch of sets.flat()) for (cursor.reset(batch); cursor.next(); ) span.sampledPayload += cursor.end - cursor.payloadStart
      for (const { bytes } of chunks) span.sampledBytes += bytes
    } catch (error) {
      if (!isPlatformError(error, ERROR_CODES.dataDamaged)) throw error
    }
  }
}
