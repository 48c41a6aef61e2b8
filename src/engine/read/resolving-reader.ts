// SPDX-License-Identifier: Apache-2.0
// The last stage of a client's read, local or remote: resolves pointers, and unpacks the packed records that had one. The stages
// before it never read an intake object (D-2010).

import { must } from '#base/assert'
import { BoundedMap } from '#base/collection/bounded-map'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { NodeId } from '#base/port/peer-transport'
import type { Ports } from '#base/port/ports'
import { isCount, isString } from '#base/text/json-shape'
import type { KeyReadRequest, LogId, Position, ReadRequest, ReadResult } from '#contract/client/engine-client'
import { pointerAt } from '#contract/record/external-record'
import { type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { readErrorFor } from '../archive/tenant-errors.ts'
import type { LogQueries, LogQuery } from '../catalogue/log-queries.ts'
import type { LogTable } from '../catalogue/log-table.ts'
import type { ExternalTopics } from '../external/external-topics.ts'
import type { IntakeEpochs } from '../external/intake-epochs.ts'
import type { PayloadResolver } from '../external/payload-resolver.ts'
import { ReadDeadlines } from '../external/read-deadlines.ts'
import { isPackedPointer } from '../log/archived/packed-pointers.ts'
import { FilterSet } from '../log/read/filter-set.ts'
import { hasPointers, positionAfter } from '../log/read/payloads.ts'
import { RecordSelection } from '../log/read/record-selection.ts'
import type { Unpacker } from '../log/read/unpacker.ts'
import type { Stripe } from '../log/stripe.ts'
import { tenantOf } from '../log/tenant-name.ts'
import { withoutAborted } from '../log/transaction/aborted-index.ts'
import type { ClientReads } from './cluster-log-reader.ts'
import type { TrialPayloads } from './trial-payloads.ts'

const ALL = Number.POSITIVE_INFINITY
const CORRUPT_LOGS_MAX = 10
/** A report expires once no reader is blocked. */
const CORRUPTION_TTL_MS = 90_000

export interface ResolvingDeps {
  /** Returns pointers. */
  readonly reads: ClientReads
  readonly payloads: PayloadResolver
  /** Undefined unless the cluster is a trial copy. */
  readonly trialPayloads: () => TrialPayloads | undefined
  readonly unpacker: Unpacker
  readonly epochs: Pick<IntakeEpochs, 'owner'> | undefined
  readonly topics: Pick<ExternalTopics, 'archiveOfLog'>
  readonly table: Pick<LogTable, 'describe' | 'extent' | 'offsetsOf'>
  readonly queries: Pick<LogQueries, 'define'>
  /** Undefined on a standalone node, and during an election. */
  readonly leaderOf: (log: LogId) => NodeId | undefined
  /** Resolves when the local replica has everything committed before the call. Rejects with notReady. */
  readonly catchUp: (log: LogId) => Promise<void>
}

interface LocatedPointer {
  readonly topic: string
  readonly position: Position
  readonly owner: string
}

type PageRequest = Omit<ReadRequest, 'filters'>
type ReaderPorts = Pick<Ports, 'clock' | 'logger' | 'probe'>

export class ResolvingReader implements ClientReads {
  readonly #ports: ReaderPorts
  readonly #deps: ResolvingDeps
  readonly #deadlines: ReadDeadlines
  readonly #isSuperseded: LogQuery<[topic: string, position: Position], boolean>
  readonly #corrupt = new BoundedMap<LogId, { readonly message: string; readonly atMs: number }>(CORRUPT_LOGS_MAX)

  constructor(ports: ReaderPorts, deps: ResolvingDeps) {
    this.#ports = ports
    this.#deps = deps
    this.#deadlines = new ReadDeadlines(ports.clock)
    this.#isSuperseded = deps.queries.define('isPointerSuperseded', [isString, isCount], async (stripe, topic: string, at: Position) => {
      await deps.catchUp(stripe.machine.log)
      return isSuperseded(stripe, topic, at)
    })
  }

  async read(request: ReadRequest): Promise<ReadResult> {
    const page = await this.#load(request.log, async () => this.#cutToCached(request, await this.#deps.reads.read(request)))
    return this.#withCurrentEnd(request, needsUnpacking(request, page) ? await this.#unpack(request, page) : page)
  }

  async readKey(request: KeyReadRequest): Promise<ReadResult> {
    const page = await this.#load(request.log, () => this.#deps.reads.readKey(request))
    if (!needsUnpacking(request, page)) return this.#withCurrentEnd(request, page)
    const all = await this.#unpack(request, page)
    const selection = new RecordSelection()
    const wanted = { filters: new FilterSet([request.topic]), key: request.key, from: request.from, to: ALL }
    return this.#withCurrentEnd(request, { ...all, batches: all.batches.flatMap((batch) => selection.select([batch], wanted, ALL) ?? []) })
  }

  async fetch(log: LogId, positions: readonly Position[]): Promise<readonly RecordBatch[]> {
    const { reads, unpacker, table } = this.#deps
    const { batches } = await this.#load(log, async () => ({ batches: await reads.fetch(log, positions) }))
    if (!batches.some(hasPacked)) return batches
    const { first } = table.offsetsOf(log)
    const wanted = new Set(positions.filter((position) => position >= first))
    const messages: RecordBatch[] = []
    for (const batch of batches) messages.push(...(batch.hasPacked ? await unpacker.pick(log, batch, wanted) : [batch]))
    return messages
  }

  positionAt(log: LogId, timeMs: number, filter?: string): Promise<Position> {
    return this.#deps.reads.positionAt(log, timeMs, filter)
  }

  warnings(): readonly string[] {
    const nowMs = this.#ports.clock.monotonic()
    return [...this.#corrupt.values()].flatMap(({ message, atMs }) => (nowMs - atMs < CORRUPTION_TTL_MS ? [message] : []))
  }

  /**
   * A page of pointers exceeds a small request, and resolving all of it serves as read-ahead. While that lasts, the reader gets only what
   * it asked for, or each of its reads would fetch a few more records.
   */
  #cutToCached({ bytesMax, recordsMax }: ReadRequest, page: ReadResult): ReadResult {
    // `removed` describes the whole page.
    if (page.removed !== undefined || !page.batches.some(hasPointers)) return page
    const next = positionAfter(page.batches, Math.max(bytesMax, 1), Math.max(recordsMax ?? ALL, 1))
    if (next === undefined) return page
    const batches = withoutAborted(page.batches, [], next).map((batch) => this.#deps.payloads.cached(batch))
    return batches.every((batch) => batch !== undefined) ? { ...page, batches, next } : page
  }

  /** A replica that lags returns pointers whose objects were deleted after packing. The read is then repeated, and finds the pack. */
  async #load<Stored extends Pick<ReadResult, 'batches'>>(log: LogId, read: () => Promise<Stored>): Promise<Stored> {
    const { table, topics, payloads } = this.#deps
    const description = table.describe(log)
    const archive = description && topics.archiveOfLog(description)
    for (let isRetry = false; ; isRetry = true) {
      // Most records of an external topic come from packs.
      const stored = await (archive === undefined ? read() : this.#deadlines.run(archive, read))
      if (!stored.batches.some(hasPointers)) return stored
      try {
        return { ...stored, batches: await this.#deadlines.run(archive ?? '', (signal) => payloads.resolve(stored.batches, signal)) }
      } catch (error) {
        if (!isPlatformError(error, ERROR_CODES.dataDamaged)) throw this.#errorFor(log, error)
        this.#ports.probe.reached('engine.external.missing')
        const inherited = await this.#deps.trialPayloads()?.resolve(log, stored.batches)
        if (inherited !== undefined) return { ...stored, batches: inherited }
        await this.#requireSuperseded(log, stored.batches, error)
        if (isRetry) throw new PlatformError(ERROR_CODES.notReady, `the records of log ${log} have just been packed; try again`)
      }
    }
  }

  async #requireSuperseded(log: LogId, batches: readonly RecordBatch[], failure: PlatformError): Promise<void> {
    const { topic, position, owner } = must(firstPointerOf(batches), 'only pointers fail to resolve')
    if ((await this.#isSuperseded(log, topic, position)) !== false) return
    if (owner === (await this.#deps.epochs?.owner())) throw this.#errorFor(log, this.#report(log, position, endOf(batches), failure))
    // The cluster that this one was restored from has packed the payloads since. The packer takes them from there.
    throw new PlatformError(ERROR_CODES.notReady, `log ${log} has not recovered the external payloads of its backup yet; try again`)
  }

  #errorFor(log: LogId, error: unknown): unknown {
    return readErrorFor(tenantOf(this.#deps.table.describe(log) ?? {}), error)
  }

  async #unpack({ log, from, bytesMax, recordsMax = ALL, withHistory }: PageRequest, page: ReadResult): Promise<ReadResult> {
    const limits = { bytesMax: Math.max(bytesMax, 1), recordsMax: Math.max(recordsMax, 1), withHistory }
    const { batches, next = page.next } = await this.#deps.unpacker.page(log, page.batches, Math.max(from, page.from), limits)
    return { ...page, batches, next }
  }

  /** The log may have grown since the page was read. */
  #withCurrentEnd({ log, asStored }: PageRequest, page: ReadResult): ReadResult {
    const { table } = this.#deps
    return page.atEnd && page.next < (asStored === true ? table.offsetsOf(log) : table.extent(log)).end ? { ...page, atEnd: false } : page
  }

  /** The range is that of the whole page. The command discards only the batches in it that have lost a payload. */
  #report(log: LogId, position: Position, end: Position, failure: PlatformError): PlatformError {
    const { clock, logger } = this.#ports
    const leader = this.#deps.leaderOf(log)
    const command = `robustmq ctl message-logs remove-damaged ${log} ${position} ${end}${leader === undefined ? '' : ` --node ${leader}`}`
    const message = `log ${log}: a payload at or after position ${position} can't be read (${failure.message}), so its readers get no later message of this log; all nodes must reach the same place: put the object there, or discard its messages with: ${command}`
    if (clock.monotonic() - (this.#corrupt.get(log)?.atMs ?? -ALL) >= CORRUPTION_TTL_MS)
      logger.log('error', 'an intake object is missing or corrupt', { log, position, reason: failure.message, discard: command })
    this.#corrupt.set(log, { message, atMs: clock.monotonic() })
    return new PlatformError(ERROR_CODES.dataDamaged, message, { cause: failure })
  }
}

const hasPacked = (batch: RecordBatch): boolean => batch.hasPacked

const needsUnpacking = ({ asStored }: PageRequest, { batches }: ReadResult): boolean => !asStored && batches.some(hasPacked)

/** Whether reads no longer return the pointer, because its record was packed or deleted. */
function isSuperseded({ machine }: Stripe, topic: string, position: Position): boolean {
  const deletedTo = Math.max(machine.first, machine.tables.topicDeletions.pending.get(topic) ?? 0)
  return position < deletedTo || isPackedPointer(machine.tables, topic, position)
}

/** Packs are written in log order, so no pointer is superseded unless the first one is. */
function firstPointerOf(batches: readonly RecordBatch[]): LocatedPointer | undefined {
  const record = new RecordCursor()
  for (const batch of batches)
    for (record.reset(batch); record.next(); ) {
      const owner = pointerAt(batch, record)?.object.owner
      if (owner !== undefined) return { topic: batch.topics[record.topic] as string, position: record.position, owner }
    }
  return undefined
}

function endOf(batches: readonly RecordBatch[]): Position {
  const record = new RecordCursor()
  let end = 0
  for (const batch of batches) for (record.reset(batch); record.next(); ) end = Math.max(end, record.position + record.count)
  return end
}
