// SPDX-License-Identifier: Apache-2.0
// Routes reads to the local replica, an archive or another node. Corruption found by a read is reported to the scrubber.
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { KeyReadRequest, LogId, Position, ReadRequest, ReadResult } from '#contract/client/engine-client'
import type { RecordBatch } from '#contract/record/record-batch'
import type { Archiving } from '../archive/archiving.ts'
import type { LogTable } from '../catalogue/log-table.ts'
import type { EngineCluster } from '../cluster/engine-cluster.ts'
import type { LogReads } from '../cluster/remote-reads.ts'
import { packedPointersIn } from '../log/archived/packed-pointers.ts'
import { FilterSetCache } from '../log/read/filter-set.ts'
import { positionAt } from '../log/read/time-index.ts'
import { readForCopy } from '../log/replica/backfill.ts'
import type { Stripe } from '../log/stripe.ts'
import type { StripeMachine } from '../log/stripe-machine.ts'
import type { Maintenance } from '../maintenance/maintenance.ts'
import type { RepeatedRemovals } from '../maintenance/repeated-removals.ts'

export class LogReader implements LogReads {
  readonly #table: LogTable
  readonly #maintenance: Maintenance
  readonly #removals: RepeatedRemovals
  readonly #clusterNow: () => EngineCluster | undefined
  readonly #archiving: Archiving | undefined
  readonly #readsRemotely: boolean
  readonly #filterSets = new FilterSetCache()

  /** `readsRemotely` is false when serving peers: records that are not local are then refused with notReady. */
  constructor(
    table: LogTable,
    maintenance: Maintenance,
    removals: RepeatedRemovals,
    archiving: Archiving | undefined,
    cluster: () => EngineCluster | undefined,
    readsRemotely: boolean,
  ) {
    this.#archiving = archiving
    this.#table = table
    this.#maintenance = maintenance
    this.#removals = removals
    this.#clusterNow = cluster
    this.#readsRemotely = readsRemotely
  }

  get #cluster(): EngineCluster | undefined {
    return this.#clusterNow()
  }

  // Returns the promise directly, because an extra `await` could make `atEnd` stale.
  read(request: ReadRequest): Promise<ReadResult> {
    const pending = this.#removals.pendingFor(request.log)
    if (pending !== undefined) return pending.then(() => this.read(request))
    const stripe = this.#stripeOf(request.log)
    return stripe === undefined ? Promise.resolve(this.#emptyResult(request)) : this.#readFrom(stripe.machine, request)
  }

  #readFrom(machine: StripeMachine, requested: Omit<ReadRequest, 'log'>): Promise<ReadResult> {
    const { position } = machine.tables.trim
    const request = requested.from < position && this.#skipsToTrim(machine) ? { ...requested, from: position } : requested
    const { log } = machine
    const remote = this.#remote(machine, request.from)
    const reading = remote?.read({ ...request, log }) ?? this.#readLocal(machine, request)
    this.#maintenance.watch({ ...request, log }, reading)
    return reading
  }

  /** A reader that skips reports every position as a possible loss. A log of many topics knows better which of them have lost records. */
  #skipsToTrim(machine: StripeMachine): boolean {
    const { topic, partition } = this.#table.describe(machine.log) ?? {}
    return topic !== undefined || partition !== undefined || machine.hasTrimmedRecords
  }

  #readLocal(machine: StripeMachine, request: Omit<ReadRequest, 'log'>): Promise<ReadResult> {
    const filters = this.#filterSets.of(request.filters)
    return (
      this.#archived(machine)?.reads.read(machine, request, filters) ??
      this.#unlessPacked(machine, machine.catchUp.read(request, filters), (reads) => reads.read({ ...request, log: machine.log }))
    )
  }

  /** A replica that cannot read packs leaves the pointers that they cover to a host that can. */
  #unlessPacked<Result extends ReadResult | readonly RecordBatch[]>(
    { tables, log }: StripeMachine,
    reading: Promise<Result>,
    readRemotely: (reads: LogReads) => Promise<Result>,
  ): Promise<Result> {
    if (tables.intake.end === 0) return reading
    return reading.then((result) => {
      if (packedPointersIn(tables, 'batches' in result ? result.batches : result) === undefined) return result
      const reads = this.#readsRemotely ? this.#cluster?.reads : undefined
      if (reads === undefined) throw new PlatformError(ERROR_CODES.notReady, `this node does not read the packs of log ${log}`)
      return readRemotely(reads)
    })
  }

  async readAll(log: LogId, from: Position, bytesMax: number): Promise<ReadResult> {
    const machine = this.#stripeOf(log)?.machine
    if (machine === undefined) return { batches: [], next: from, atEnd: true, from }
    this.#removals.requireCopyable(log)
    return await readForCopy(machine, from, bytesMax, async () => await this.#cluster?.requireCaughtUp([log]))
  }

  readKey(request: KeyReadRequest): Promise<ReadResult> {
    const pending = this.#removals.pendingFor(request.log)
    if (pending !== undefined) return pending.then(() => this.readKey(request))
    const stripe = this.#stripeOf(request.log)
    if (stripe === undefined) return Promise.resolve(this.#emptyResult(request))
    const { machine } = stripe
    const remote = this.#remote(machine, request.from)
    const isIndexed = this.#table.describe(machine.log)?.partition === undefined
    const reading =
      remote?.readKey({ ...request, log: machine.log }) ??
      this.#archived(machine)?.reads.readKey(machine, request, isIndexed) ??
      this.#unlessPacked(machine, machine.keyReads.read(request, isIndexed), (reads) => reads.readKey({ ...request, log: machine.log }))
    this.#maintenance.watch({ log: request.log, from: request.from }, reading)
    return reading
  }

  async fetch(log: LogId, requested: readonly Position[]): Promise<readonly RecordBatch[]> {
    const pending = this.#removals.pendingFor(log)
    if (pending !== undefined) await pending
    const machine = this.#stripeOf(log)?.machine
    const positions = requested.filter((position) => position >= (machine?.tables.trim.position ?? 0))
    try {
      if (machine === undefined) return []
      await this.#cluster?.reach(machine.log, () => machine.stableEnd, positions.at(-1) ?? 0)
      const remote = this.#remote(machine, positions[0] ?? 0)
      if (remote !== undefined) return await remote.fetch(machine.log, positions)
      return await (this.#archived(machine)?.reads.fetch(machine, positions) ??
        this.#unlessPacked<readonly RecordBatch[]>(machine, machine.catchUp.fetch(positions), (reads) =>
          reads.fetch(machine.log, positions),
        ))
    } catch (error) {
      if (machine?.isAbandoned === true) return []
      if (isPlatformError(error, ERROR_CODES.dataDamaged) && error.detail['archive'] === undefined)
        this.#maintenance.scrubber.examine(log, positions[0] ?? 0)
      throw error
    }
  }

  async positionAt(log: LogId, timeMs: number, filter?: string): Promise<Position> {
    const stripe = this.#stripeOf(log)
    if (stripe === undefined || stripe.isHeld) return 0
    const { machine } = stripe
    if (this.#cluster?.has(machine.log) !== true) requireLeader([stripe])
    try {
      const oldest = machine.tail.entry(0)
      const isNew = oldest !== undefined && oldest.batch.appendTimeMs < timeMs
      const remote = isNew ? undefined : this.#remote(machine, machine.oldest)
      const position = await (remote?.positionAt(machine.log, timeMs, filter) ?? this.#localPosition(machine, timeMs, filter))
      // A peer uses the result as its start position, which must be a chunk boundary.
      return this.#readsRemotely ? Math.min(Math.max(position, machine.oldest), machine.stableEnd) : position
    } catch (error) {
      if (machine.isAbandoned) return 0
      throw error
    }
  }

  async #localPosition(machine: StripeMachine, timeMs: number, filter: string | undefined): Promise<Position> {
    const local = await positionAt(machine, timeMs)
    return (await this.#archived(machine)?.searches.positionAt(machine, timeMs, filter, local)) ?? local
  }

  #archived(machine: StripeMachine): Archiving | undefined {
    // Released pointers can outlive the series that packed them.
    const hasReleased = machine.stored !== undefined && machine.tables.intake.releasedTo > 0
    return hasReleased || this.#archiving?.isArchived(machine) === true ? this.#archiving : undefined
  }

  /** Undefined for a removed log. A peer gets notReady instead, because this node may just not know the log yet. */
  #stripeOf(log: LogId): Stripe | undefined {
    const stripe = this.#table.get(log)
    if (stripe === undefined && !this.#readsRemotely) throw new PlatformError(ERROR_CODES.notReady, `this node does not know log ${log}`)
    return stripe
  }

  /** Returns the remote reader if the records at `from` are not local. */
  #remote(machine: StripeMachine, from: Position): LogReads | undefined {
    // The peer is ahead of this replica. The read would start at the local end and move its reader backwards.
    if (!this.#readsRemotely && from > machine.end)
      throw new PlatformError(ERROR_CODES.notReady, `this node has log ${machine.log} only up to ${machine.end} yet`)
    return this.#readsRemotely && machine.isPartial && from < machine.localFrom ? this.#cluster?.reads : undefined
  }

  /** The result for a removed log, which reports unread records as lost. */
  #emptyResult({ log, from: requested }: Pick<ReadRequest, 'log' | 'from'>): ReadResult {
    const from = Math.max(requested, this.#table.extent(log).end)
    return { batches: [], next: from, atEnd: true, from }
  }
}

/** Throws notReady until this node leads the logs, because their ends and sequences may be stale before that. */
export function requireLeader(stripes: readonly Stripe[]): void {
  const waiting = stripes.find((stripe) => !stripe.leading)
  if (waiting !== undefined) throw new PlatformError(ERROR_CODES.notReady, `log ${waiting.machine.log} has no leader yet; try again`)
}

/** Implements `EngineClient.retainedUpTo` for a locally led or removed log. */
export async function awaitRetained(stripe: Stripe | undefined, position: Position): Promise<void> {
  if (stripe === undefined || stripe.isHeld) return
  requireLeader([stripe])
  const { log, retained } = stripe.machine
  await new Promise<void>((resolve, reject) =>
    retained.whenSettled(position, (outcome) => {
      if (outcome !== 'abandoned') resolve()
      else reject(new PlatformError(ERROR_CODES.stopping, `log ${log} was closed before its retained values were written`))
    }),
  )
}

/** Serves `awaitRetained` for a peer. Rejects with notReady while the peer has applied more of the log than this leader. */
export async function awaitRetainedForPeer(stripe: Stripe | undefined, position: Position): Promise<void> {
  if (stripe === undefined) throw new PlatformError(ERROR_CODES.notLeader, 'this node has no replica of the log')
  if (position > stripe.machine.end)
    throw new PlatformError(ERROR_CODES.notReady, `the leader of log ${stripe.machine.log} has not applied all of it yet; try again`)
  await awaitRetained(stripe, position)
}
