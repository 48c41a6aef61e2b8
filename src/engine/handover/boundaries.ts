// SPDX-License-Identifier: Apache-2.0
// What one tenant's handovers demand of its readers on this node. Each boundary is a cut through the logs, and later cuts lie behind
// earlier ones in every log, so readers never wait in a cycle, however often a topic returns to a log (D-2852).
import { BoundedMap } from '#base/collection/bounded-map'
import type {
  Barrier,
  EngineClient,
  HandoverBoundaries,
  LogDescription,
  LogId,
  Position,
  ReaderPositions,
} from '#contract/client/engine-client'
import type { Boundary } from '#contract/client/handover-client'
import { UNKNOWN_ANCESTOR } from '#contract/client/stripe-lineage'
import { TopicMove } from '#contract/topic/topic-move'

const CACHED_MAX = 10_000
const UNSEALED: Barrier = Object.freeze({ ancestor: UNKNOWN_ANCESTOR, from: 0 })

type Ends = ReadonlyMap<LogId, Position>
type Logs = Pick<EngineClient, 'logs' | 'describe' | 'extent' | 'lineage'>

interface Cut {
  readonly boundary: Boundary
  readonly move: TopicMove
  /** Memory logs belong to one process, so their part of the cut is not stored. After a restart they have only later messages. */
  readonly memoryEnds: Ends
  readonly ends: Ends
  readonly sourceEnds: Ends
}

/** From this position on, offsets are at least `shift` above positions. */
interface OffsetStep {
  readonly from: Position
  readonly shift: number
}

export class Boundaries implements HandoverBoundaries {
  version = 0
  readonly #logs: Logs
  #cuts: readonly Cut[] = []
  /** The highest end of each source. Most readers have passed them all. */
  #lastEnds: Ends = new Map()
  readonly #cutsByTopic = new BoundedMap<string, readonly Cut[]>(CACHED_MAX)
  readonly #steps = new BoundedMap<LogId, readonly OffsetStep[]>(CACHED_MAX)
  #paused: readonly TopicMove[] = []
  #memoryEndsAtPause: Ends | undefined

  constructor(logs: Logs) {
    this.#logs = logs
  }

  get isPaused(): boolean {
    return this.#paused.length > 0
  }

  get hasSources(): boolean {
    return this.#cuts.some(({ boundary }) => boundary.sources.length > 0)
  }

  /** Other nodes may resume first, so any record of a target may be a later one until this node has the boundary. */
  pause(move: TopicMove): void {
    this.#paused = [...this.#paused, move]
    this.version++
  }

  onDrained(): void {
    if (this.#paused.length > 0) this.#memoryEndsAtPause ??= new Map(this.#memoryLogs().map(({ id }) => [id, this.#logs.extent(id).end]))
  }

  resume(): void {
    if (this.#paused.length > 0) this.version++
    this.#paused = []
    this.#memoryEndsAtPause = undefined
  }

  set(boundaries: readonly Boundary[]): void {
    const known = new Map(this.#cuts.map((cut) => [cut.boundary.id, cut]))
    this.#cuts = boundaries.map((boundary) => this.#cutOf(boundary, known.get(boundary.id)))
    this.#lastEnds = new Map(this.#cuts.flatMap(({ sourceEnds }) => [...sourceEnds]))
    this.#cutsByTopic.clear()
    this.#steps.clear()
    this.version++
  }

  /** Whether no log has a barrier for the reader, whatever its filters. */
  arePassedBy(reader: ReaderPositions): boolean {
    return this.#paused.length === 0 && (this.#lastEnds.size === 0 || this.#firstUnread(this.#lastEnds, reader) === undefined)
  }

  barrierIn(log: LogId, reader: ReaderPositions): Barrier | undefined {
    const description = this.arePassedBy(reader) ? undefined : this.#logs.describe(log)
    if (description === undefined) return undefined
    const filters = description.topic === undefined ? reader.filters() : [description.topic]
    const isRead = (move: TopicMove): boolean => filters.some((filter) => move.concerns(filter))
    if (this.#paused.some((move) => move.isTarget(description) && (reader.showsOffsets || isRead(move)))) return UNSEALED
    // An unread source also bars the targets of later handovers, because the logs in between may have no record to wait at.
    let ancestor: LogId | undefined
    for (const { boundary, move, ends, sourceEnds } of this.#cuts) {
      if (boundary.isForced || !isRead(move)) continue
      ancestor ??= this.#firstUnread(sourceEnds, reader, description)
      if (ancestor !== undefined && move.isTarget(description)) return { ancestor, from: ends.get(log) ?? 0 }
    }
    return undefined
  }

  offsetOf(log: LogId, position: Position): number {
    let offset = position
    for (const { from, shift } of this.#stepsOf(log)) if (position >= from) offset = Math.max(offset, position + shift)
    return offset
  }

  positionOf(log: LogId, offset: number): Position {
    return Math.min(offset, ...this.#stepsOf(log).map(({ from, shift }) => Math.max(from, offset - shift)))
  }

  /** The durable logs that a topic has left, and that still have its messages. */
  sourcesOf(topic: string): ReadonlySet<LogId> {
    return new Set(this.#cutsOf(topic).flatMap(({ boundary }) => boundary.sources))
  }

  #stepsOf(log: LogId): readonly OffsetStep[] {
    const origin = this.#logs.lineage.originOf(log)
    const steps = this.#cuts.length === 0 ? [] : this.#handoverStepsOf(log)
    if (origin === undefined || !Number.isFinite(origin.position)) return steps
    // The base of a split lacks what handovers had added to the parent's offsets by then.
    return [{ from: 0, shift: Math.max(origin.offsetBase, this.offsetOf(origin.parent, origin.position - 1) + 1) }, ...steps]
  }

  #handoverStepsOf(log: LogId): readonly OffsetStep[] {
    const [cached, description] = [this.#steps.get(log), this.#logs.describe(log)]
    if (cached !== undefined || description === undefined) return cached ?? []
    const steps = this.#cuts
      .filter(({ move }) => move.isTarget(description))
      .map(({ boundary, ends }) => ({ from: ends.get(log) ?? 0, shift: boundary.firstOffset - (ends.get(log) ?? 0) }))
    this.#steps.set(log, steps)
    return steps
  }

  #cutsOf(filter: string): readonly Cut[] {
    const cached = this.#cutsByTopic.get(filter)
    if (cached !== undefined) return cached
    const cuts = this.#cuts.filter(({ move }) => move.concerns(filter))
    this.#cutsByTopic.set(filter, cuts)
    return cuts
  }

  #firstUnread(ends: Ends, reader: ReaderPositions, target?: LogDescription): LogId | undefined {
    for (const [log, end] of ends) {
      const source = log === target?.id || reader.position(log) >= end ? undefined : this.#logs.describe(log)
      if (source !== undefined && (source.topic === undefined || (target?.topic ?? source.topic) === source.topic)) return log
    }
    return undefined
  }

  #cutOf(boundary: Boundary, known: Cut | undefined): Cut {
    if (known?.boundary === boundary) return known
    const move = known?.move ?? new TopicMove(boundary.move)
    const memoryLogs = this.#memoryLogs()
    // Messages from other nodes keep arriving in a source after this node's pause, and may reach a target before it resumes.
    const endOf = (log: LogDescription): Position =>
      (move.isTarget(log) ? this.#memoryEndsAtPause?.get(log.id) : undefined) ?? this.#logs.extent(log.id).end
    const memoryEnds = known?.memoryEnds ?? new Map(memoryLogs.map((log) => [log.id, endOf(log)]))
    const ends = new Map([...boundary.ends, ...memoryEnds])
    const sources = boundary.isForced ? [] : [...boundary.sources, ...memoryLogs.filter((log) => move.isSource(log)).map(({ id }) => id)]
    return { boundary, move, memoryEnds, ends, sourceEnds: new Map(sources.map((log) => [log, ends.get(log) ?? 0])) }
  }

  #memoryLogs(): readonly LogDescription[] {
    return this.#logs.logs().filter(({ storage }) => storage === 'memory')
  }
}
