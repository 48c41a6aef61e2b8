// SPDX-License-Identifier: Apache-2.0
// Resolves the pointers of the records that go into a pack. A payload that is lost stops its log's packing, and keeps its epoch pinned,
// until the object is back or an operator discards the records.
import { must } from '#base/assert'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { LogId, Position } from '#contract/client/engine-client'
import { archiveIdOf, type IntakeObject, intakeNameOf } from '#contract/record/external-record'
import { type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { intakeOwnerOf } from '../../external/intake-epochs.ts'
import type { Payloads } from '../../log/read/payloads.ts'
import type { Range } from '../../log/search/last-match.ts'
import { intakeObjectOf } from '../../log/state/intake-table.ts'
import type { StripeMachine } from '../../log/stripe-machine.ts'
import { type ArchiveContext, isExternal } from '../archive-context.ts'
import { InheritedPayloads } from './inherited-payloads.ts'

/** How long a loss is believed before the store is asked again. */
const RETRY_MS = 5_000
const LOSSES_SHOWN = 10

export interface PayloadSource extends Pick<Payloads, 'resolve'> {
  /** Rejects unless this node reaches the same store under the archive's name as the other nodes. */
  verify(archive: string): Promise<unknown>
}

interface Loss extends Range {
  /** The object of the first lost batch. */
  readonly object: IntakeObject
  readonly records: number
  readonly reason: string
  /** Monotonic. */
  readonly atMs: number
}

/** Resolves the pages of one pack. Rejects with notReady while an archive fails or a payload is lost. */
export type PageResolver = (batches: readonly RecordBatch[]) => Promise<readonly RecordBatch[]>

export class PackPayloads {
  readonly #context: ArchiveContext
  readonly #payloads: PayloadSource
  /** The first loss of each log that this node has tried to pack. */
  readonly #losses = new Map<LogId, Loss>()
  /** The ranges in which an operator has given up the lost payloads. */
  readonly #discarded = new WeakMap<StripeMachine, readonly Range[]>()

  constructor(context: ArchiveContext, payloads: PayloadSource) {
    this.#context = context
    this.#payloads = payloads
  }

  /** Rejects with notReady while the log's last loss is recent, or if the pack would be the only copy in a store that others lack. */
  async resolverFor(machine: StripeMachine, archive: string): Promise<PageResolver> {
    // Only a failure is recorded: a store that is verified may still refuse writes.
    await this.verifyStore(machine.log, archive).catch((error: unknown) =>
      this.#context.access.use(archive, 'writing', () => Promise.reject(error)),
    )
    const loss = this.#lossOf(machine.log)
    if (loss !== undefined && this.#context.clock.monotonic() - loss.atMs < RETRY_MS) throw blockedBy(loss)
    const inherited = new InheritedPayloads(this.#context, machine.log)
    return async (batches) => {
      if (!batches.some(({ hasPointers }) => hasPointers)) return batches
      const resolved = await this.#tryResolve(batches)
      return typeof resolved === 'string' ? await this.#resolveEach(machine, batches, inherited) : resolved
    }
  }

  /** Rejects if the log's packs are its only copy, and the archive's table does not lead to the cluster's store. */
  async verifyStore(log: LogId, archive: string): Promise<void> {
    if (isExternal(this.#context, log)) await this.#payloads.verify(archive)
  }

  /** Leaves the batches in [from, to) that have lost a payload out of the log's packs. Returns the number of records known to be lost. */
  discard(machine: StripeMachine, from: Position, to: Position): number {
    if (from >= machine.tables.intake.end) return 0
    const loss = this.#lossOf(machine.log)
    const earlier = this.#discarded.get(machine)?.filter((range) => range.to > machine.tables.intake.releasedTo) ?? []
    this.#discarded.set(machine, [...earlier, { from, to: Math.min(to, machine.end) }])
    if (loss === undefined || !overlaps(loss, { from, to })) return 0
    this.#losses.delete(machine.log)
    return loss.records
  }

  /** The names of an archive's intake objects that were found missing or corrupt, at most one for each log. */
  damagedIn(archive: string): readonly string[] {
    const objects = [...this.#losses.keys()].flatMap((log) => this.#lossOf(log)?.object ?? [])
    return objects.filter((object) => object.archive === archiveIdOf(archive)).map(intakeNameOf)
  }

  /** The name of the intake object that stops the packing of a log. */
  lostObjectOf(log: LogId): string | undefined {
    const loss = this.#lossOf(log)
    return loss && intakeNameOf(loss.object)
  }

  warnings(): readonly string[] {
    return [...this.#losses.keys()].slice(0, LOSSES_SHOWN).flatMap((log) => {
      const loss = this.#lossOf(log)
      if (loss === undefined) return []
      return `log ${log}: positions ${loss.from} to ${loss.to} have lost their external payloads (${loss.reason}), so the log is not packed; all nodes must reach the same place: put the object there, or remove the range`
    })
  }

  /** A deposed leader may find objects deleted that its successor has packed. */
  #lossOf(log: LogId): Loss | undefined {
    const loss = this.#losses.get(log)
    const stripe = this.#context.logs.get(log)
    if (loss !== undefined && stripe?.leading === true && loss.to > stripe.machine.tables.intake.releasedTo) return loss
    this.#losses.delete(log)
    return undefined
  }

  /** The reason, if an object is missing or corrupt. */
  async #tryResolve(batches: readonly RecordBatch[]): Promise<readonly RecordBatch[] | string> {
    try {
      return await this.#payloads.resolve(batches)
    } catch (error) {
      if (isPlatformError(error, ERROR_CODES.dataDamaged)) return error.message
      throw error
    }
  }

  async #resolveEach(machine: StripeMachine, batches: readonly RecordBatch[], inherited: InheritedPayloads): Promise<RecordBatch[]> {
    const { clock, logger, probe } = this.#context
    const resolved: RecordBatch[] = []
    let loss: Loss | undefined
    for (const batch of batches) {
      const result = await this.#resolveOne(batch, inherited)
      const range = rangeOf(batch)
      if (typeof result !== 'string') resolved.push(...result)
      else if (this.#discarded.get(machine)?.some((other) => overlaps(other, range))) probe.reached('engine.intake.discarded')
      else {
        const records = (loss?.records ?? 0) + batch.recordCount
        const object = must(intakeObjectOf(batch), 'only pointers fail to resolve')
        loss = { from: range.from, object, reason: result, ...loss, to: range.to, records, atMs: clock.monotonic() }
      }
    }
    if (loss === undefined) return resolved
    const { log } = machine
    if (!this.#losses.has(log)) logger.log('error', 'an intake object is missing or corrupt', { log, from: loss.from, reason: loss.reason })
    this.#losses.set(log, loss)
    probe.reached('engine.intake.lost')
    throw blockedBy(loss)
  }

  async #resolveOne(batch: RecordBatch, inherited: InheritedPayloads): Promise<readonly RecordBatch[] | string> {
    const result = await this.#tryResolve([batch])
    const owner = intakeObjectOf(batch)?.owner
    if (typeof result !== 'string' || owner === undefined || owner === intakeOwnerOf(await this.#context.owner())) return result
    const found = await inherited.resolve(batch)
    if (found === undefined) return result
    this.#context.probe.reached('engine.intake.inherited')
    return [found]
  }
}

const blockedBy = ({ reason }: Loss): PlatformError => new PlatformError(ERROR_CODES.notReady, reason)

const overlaps = (one: Range, other: Range): boolean => one.from < other.to && other.from < one.to

function rangeOf(batch: RecordBatch): Range {
  const record = new RecordCursor()
  let from: Position | undefined
  let to = batch.basePosition
  for (record.reset(batch); record.next(); to = record.position + record.count) from ??= record.position
  return { from: from ?? to, to }
}
