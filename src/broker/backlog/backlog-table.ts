// SPDX-License-Identifier: Apache-2.0
// The latest depths and the history of one tenant's queues, or of its groups of one kind, as this process has measured them.
import { BoundedMap } from '#base/collection/bounded-map'
import { Highest } from '#base/collection/highest'
import { PeakRing, type Peaks, type Resolution, UNKNOWN } from './peak-ring.ts'

export const RANGES = ['5m', '1h', '24h'] as const
export type Range = (typeof RANGES)[number]
export const RESOLUTIONS: Readonly<Record<Range, Resolution>> = {
  '5m': { stepMs: 5000, length: 60 },
  '1h': { stepMs: 30_000, length: 120 },
  '24h': { stepMs: 600_000, length: 144 },
}

export const LARGEST_MAX = 100
const KEPT_MS = RESOLUTIONS['24h'].stepMs * RESOLUTIONS['24h'].length
/** Rounds are rarer with very many queues or groups. A longer pause is an outage, and leaves a gap. */
const BRIDGED_MS_MAX = 120_000
/** Halves a weight in about 70 rounds, so a queue that has just drained keeps its history. */
const DECAY = 0.99
const VIEWED_MAX = 8

export interface BacklogName {
  readonly name: string
  /** Only queues have one. */
  readonly vhost?: string | undefined
}

export interface BacklogSample extends BacklogName {
  /** Includes the messages that are delivered and not yet acknowledged. */
  readonly messages: number
  readonly isEstimate?: boolean | undefined
  /** A queue's messages per second. */
  readonly rates?: { readonly enqueued: number; readonly delivered: number } | undefined
}

interface Series {
  /** In the order of `RANGES`. A step holds the depth, and for a queue its two rates. */
  readonly rings: readonly PeakRing[]
  sampledMs: number
  /** A decaying peak of `weightOf`. */
  weight: number
}

const keyOf = ({ name, vhost }: BacklogName): string => (vhost === undefined ? name : `${vhost.length} ${vhost}${name}`)

/** At least 1, so that an empty queue outweighs a deleted one. */
const weightOf = ({ messages, rates }: BacklogSample): number => 1 + messages + (rates?.enqueued ?? 0)

/** Takes every queue or group that the process measures. A round that is never ended leaves the previous largest backlogs in place. */
export interface BacklogRound {
  add(sample: BacklogSample): void
  end(): void
}

export class BacklogTable {
  readonly #series = new Map<string, Series>()
  /** Recently requested histories, which are recorded whatever their weight. */
  readonly #viewed = new BoundedMap<string, true>(VIEWED_MAX)
  /** The last complete round. */
  latest: { readonly atMs: number; readonly largest: readonly BacklogSample[] } = { atMs: 0, largest: [] }

  get size(): number {
    return this.#series.size
  }

  startRound(nowMs: number, seriesMax: number): BacklogRound {
    const largest = new Highest<BacklogSample>(LARGEST_MAX, ({ messages }) => messages)
    const unrecorded = new Highest<BacklogSample>(seriesMax, (sample) => this.#rank(keyOf(sample), weightOf(sample)))
    return {
      add: (sample) => {
        largest.add(sample)
        const series = this.#series.get(keyOf(sample))
        if (series === undefined) unrecorded.add(sample)
        else this.#record(series, sample, nowMs)
      },
      end: () => {
        this.#select(unrecorded.sorted(), nowMs, seriesMax)
        this.latest = { atMs: nowMs, largest: largest.sorted() }
      },
    }
  }

  history(name: BacklogName, range: Range, nowMs: number): readonly Peaks[] {
    this.#viewed.set(keyOf(name), true)
    return [...(this.#series.get(keyOf(name))?.rings[RANGES.indexOf(range)]?.read(nowMs) ?? [])]
  }

  /** Drops the lightest series. */
  shrinkTo(seriesMax: number): void {
    if (this.size > seriesMax) for (const { key } of this.#ranked().slice(seriesMax)) this.#series.delete(key)
  }

  /** `candidates` are sorted, heaviest first. Each takes a free place, or that of a lighter series. */
  #select(candidates: readonly BacklogSample[], nowMs: number, seriesMax: number): void {
    for (const [key, series] of this.#series) {
      if (series.sampledMs !== nowMs) series.weight *= DECAY
      if (nowMs - series.sampledMs > KEPT_MS) this.#series.delete(key)
    }
    const ranked = this.size + candidates.length > seriesMax ? this.#ranked() : []
    for (const sample of candidates) {
      if (this.size >= seriesMax) {
        const lightest = ranked.pop()
        if (lightest === undefined || lightest.rank >= this.#rank(keyOf(sample), weightOf(sample))) return
        this.#series.delete(lightest.key)
      }
      const rings = RANGES.map((range) => new PeakRing(RESOLUTIONS[range], sample.vhost === undefined ? 1 : 3))
      const series = { rings, sampledMs: nowMs, weight: 0 }
      this.#series.set(keyOf(sample), series)
      this.#record(series, sample, nowMs)
    }
  }

  #record(series: Series, sample: BacklogSample, nowMs: number): void {
    const isContinued = series.sampledMs >= this.latest.atMs && nowMs - series.sampledMs <= BRIDGED_MS_MAX
    const values = [sample.messages, sample.rates?.enqueued ?? UNKNOWN, sample.rates?.delivered ?? UNKNOWN]
    for (const ring of series.rings) ring.add(isContinued ? series.sampledMs : nowMs, nowMs, values)
    series.sampledMs = nowMs
    series.weight = Math.max(series.weight * DECAY, weightOf(sample))
  }

  /** Heaviest first. */
  #ranked(): { readonly key: string; readonly rank: number }[] {
    return Array.from(this.#series, ([key, { weight }]) => ({ key, rank: this.#rank(key, weight) })).sort((a, b) => b.rank - a.rank)
  }

  #rank(key: string, weight: number): number {
    return this.#viewed.get(key) === undefined ? weight : Number.MAX_VALUE
  }
}
