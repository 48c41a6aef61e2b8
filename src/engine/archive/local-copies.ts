// SPDX-License-Identifier: Apache-2.0
// Evicts local copies of archived records. A replica evicts only after it has found the packs in the archive itself, so an unshared
// directory or a lost object costs disk space instead of messages (D-904).

import { must } from '#base/assert'
import { ageCutoff } from '#base/clock-correction'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Position } from '#contract/client/engine-client'
import { RecordCursor } from '#contract/record/record-batch'
import { PackList } from '../log/archived/pack-list.ts'
import type { Series } from '../log/archived/series.ts'
import { DueChunks } from '../log/maintenance/due-chunks.ts'
import { RunRemoval } from '../log/maintenance/run-removal.ts'
import type { Chunk } from '../log/store/key-layout.ts'
import type { StripeMachine } from '../log/stripe-machine.ts'
import type { StripeMetrics } from '../log/stripe-metrics.ts'
import type { ArchiveContext } from './archive-context.ts'
import { type ArchivePlan, RELEASED } from './archive-plan.ts'

const CHUNKS_STEP = 64
const PACKS_AT_ONCE = 4

/** Eviction progress of a log. Valid until the plan or the series change, or the records are replaced. */
interface EvictionProgress {
  readonly plan: ArchivePlan
  readonly series: readonly Series[]
  readonly replacements: number
  /** By age. */
  readonly chunks: Map<number, DueChunks>
}

export class LocalCopies {
  readonly #context: ArchiveContext
  readonly #metricsOf: (machine: StripeMachine) => StripeMetrics
  readonly #evictions = new WeakMap<StripeMachine, EvictionProgress>()

  constructor(context: ArchiveContext, metricsOf: (machine: StripeMachine) => StripeMetrics) {
    this.#context = context
    this.#metricsOf = metricsOf
  }

  /** Verifies that the packs this replica has not yet confirmed are in the archive. Rejects with notReady or dataDamaged. */
  async confirm(machine: StripeMachine, series: Series): Promise<void> {
    const { kv, access, packs, isStopping } = this.#context
    const list = new PackList(kv, machine)
    const { count } = machine.replacement
    const isCurrent = (): boolean =>
      machine.replacement.count === count && machine.replacement.inProgress === undefined && !machine.isAbandoned
    while (series.confirmedTo < series.progress.packedTo && machine.archive.get(series.id) === series && isCurrent() && !isStopping()) {
      const { packedTo } = series.progress
      await list.upToDate()
      const found = await list.after(series.id, Math.max(series.confirmedTo, machine.start), PACKS_AT_ONCE)
      await Promise.all(found.map((pack) => access.read(machine.log, series, pack, (located) => packs.confirm(located))))
      if (!isCurrent()) return
      const saved = machine.archive.confirm(series, found.at(-1)?.to ?? packedTo)
      must(machine.stored, 'a log with archives is stored').writer.add([saved], 0)
    }
  }

  /** Removes copies past their topic's local retention. Part of a retention round. A compacted log keeps them: packs are not compacted. */
  async evict(machine: StripeMachine, nowMs: number, stopped: () => boolean): Promise<void> {
    const plan = this.#context.plan(machine.log)
    if (machine.isPartial) this.#evictions.delete(machine)
    if (machine.stored === undefined || machine.isPartial || machine.archive.series.length === 0) return
    const localAgesMs = this.#context.cleanupOf(machine.log) === 'delete' ? plan.localAgesMs : undefined
    const agesMs = machine.start < machine.tables.intake.releasedTo ? [RELEASED, ...(localAgesMs ?? [])] : localAgesMs
    if (agesMs === undefined) return
    await machine.replacement.runExclusive(async () => {
      const { series } = machine.archive
      const known = this.#evictions.get(machine)
      const replacements = machine.replacement.count
      const isValid = known?.plan === plan && known.series === series && known.replacements === replacements
      const eviction = isValid ? known : { plan, series, replacements, chunks: new Map() }
      this.#evictions.set(machine, eviction)
      const removal = new RunRemoval(machine, this.#metricsOf(machine))
      for (const ageMs of agesMs) while (!stopped() && (await this.#step(machine, eviction, removal, ageMs, nowMs)));
      await removal.raiseStart()
    })
  }

  /** False when there is no more to do. */
  #step(machine: StripeMachine, { plan, chunks }: EvictionProgress, removal: RunRemoval, ageMs: number, nowMs: number): Promise<boolean> {
    const { log, prefix } = must(machine.stored, 'a log with archives is stored')
    const due = chunks.get(ageMs) ?? new DueChunks(log)
    chunks.set(ageMs, due)
    const isDue = ({ base, appendTimeMs }: Chunk): boolean =>
      !machine.isPartial &&
      (ageMs === RELEASED ? base < machine.tables.intake.releasedTo : appendTimeMs < ageCutoff(machine.clock, nowMs, ageMs))
    const bound = Math.min(removal.bound, machine.unarchivedFrom)
    return due.step(prefix.end, bound, isDue, (old) => this.#remove(machine, plan, removal, ageMs, old))
  }

  async #remove(machine: StripeMachine, plan: ArchivePlan, removal: RunRemoval, ageMs: number, old: readonly Chunk[]): Promise<void> {
    const { dictionary } = must(machine.stored, 'a log with archives is stored')
    const { archive } = machine
    const policies = new Map<number, ReturnType<ArchivePlan['removedAt']>>()
    const isPartition = this.#context.policyOf(machine.log) !== undefined
    const firstPositions = await firstPositionsIn(machine, old)
    const names = await dictionary.namesOf(old.flatMap(({ topicIds }) => topicIds))
    const shouldRemove = (chunk: Chunk, id: number): boolean => {
      const name = names.get(id)
      if (name === undefined) return false
      if (!policies.has(id)) policies.set(id, plan.removedAt(name, ageMs, isPartition))
      // A series is removed when its last pack expires, but a lagging replica may still have copies of its records.
      if (policies.get(id) !== 'archived') return policies.get(id) === 'all'
      return archive.has(name, firstPositions.get(chunk)?.get(name) ?? chunk.base, chunk.end)
    }
    if ((await removal.removeCopies(old, shouldRemove)) > 0) this.#context.probe.reached('engine.archive.thinned')
  }
}

/**
 * Finds each topic's first position in the chunks that straddle the start of a series. A series starts at a chunk boundary of the
 * leader, and other replicas have different boundaries.
 */
async function firstPositionsIn(
  machine: StripeMachine,
  chunks: readonly Chunk[],
): Promise<ReadonlyMap<Chunk, ReadonlyMap<string, Position>>> {
  const { records } = must(machine.stored, 'a log with archives is stored')
  const firstPositions = new Map<Chunk, ReadonlyMap<string, Position>>()
  const cursor = new RecordCursor()
  for (const chunk of chunks) {
    if (!machine.archive.series.some(({ from }) => chunk.base < from && from < chunk.end)) continue
    const byTopic = new Map<string, Position>()
    const sets = await records.ofChunks([chunk], new Set(chunk.topicIds)).catch((error: unknown) => {
      // The scrubber reports the corruption; these copies stay.
      if (isPlatformError(error, ERROR_CODES.dataDamaged)) return []
      throw error
    })
    for (const batch of sets.flat()) {
      cursor.reset(batch)
      while (cursor.next()) {
        const topic = must(batch.topics[cursor.topic], 'a record has a topic of its batch')
        if (!byTopic.has(topic)) byTopic.set(topic, cursor.position)
      }
    }
    firstPositions.set(chunk, byTopic)
  }
  return firstPositions
}

/** Whether the logs hold at least `bytes` on disk for pending archiving. */
export async function holdsBytes(machines: readonly StripeMachine[], bytes: number): Promise<boolean> {
  let left = bytes
  for (const machine of machines) {
    let from = Math.max(machine.unarchivedFrom, machine.start)
    while (machine.stored !== undefined && !machine.isPartial && from < machine.end && left > 0) {
      const chunks = await machine.stored.log.chunks(from, machine.end, CHUNKS_STEP)
      for (const chunk of chunks) left -= chunk.bytes
      from = chunks[CHUNKS_STEP - 1]?.end ?? machine.end
    }
  }
  return left <= 0
}
