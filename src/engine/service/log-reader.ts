// SPDX-License-Identifier: Apache-2.0
// Routes reads to the local replica, an archive or another node. Corruption found by a read is reported to the scrubber.
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { KeyReadRequest, LogId, Position, ReadRequest, ReadResult } from '#contract/client/engine-client'
import type { RecordBatch } from '#contract/record/record-batch'
import type { Archiving } from '../archive/archiving.ts'
import type { LogReads } from '../cluster/distant-reads.ts'
import type { EngineCluster } from '../cluster/engine-cluster.ts'
import { FilterSet, FilterSets } from '../log/read/filter-set.ts'
import { positionAt } from '../log/read/time-index.ts'
import type { Stripe } from '../log/stripe.ts'
import type { StripeMachine } from '../log/stripe-machine.ts'
import type { Upkeep } from './care/upkeep.ts'
import type { LogTable } from './log-table.ts'

export class LogReader implements LogReads {
  readonly #table: LogTable
  readonly #upkeep: Upkeep
  readonly #clusterNow: () => EngineCluster | undefined
  readonly #archiving: Archiving | undefined
  readonly #asksOthers: boolean
  readonly #filterSets = new FilterSets()

  /** `readsRemotely` is false when serving peers: records that are not local are then refused with notReady. */
  constructor(
    table: LogTable,
    upkeep: Upkeep,
    archiving: Archiving | undefined,
    cluster: () => EngineCluster | undefined,
    asksOthers: boolean,
  ) {
    this.#archiving = archiving
    this.#table = table
    this.#upkeep = upkeep
    this.#clusterNow = cluster
    this.#asksOthers = asksOthers
  }

  get #cluster(): EngineCluster | undefined {
    return this.#clusterNow()
  }

  // Returns the promise directly, because an extra `await` could make `atEnd` stale.
  read(request: ReadRequest): Promise<ReadResult> {
    const stripe = this.#stripeOf(request.log)
    return stripe === undefined ? Promise.resolve(this.#nothingOf(request)) : this.readFrom(stripe.machine, request)
  }

  readFrom(machine: StripeMachine, asked: Omit<ReadRequest, 'log'>): Promise<ReadResult> {
    const request = asked.from < machine.tables.trim.position ? { ...asked, from: machine.tables.trim.position } : asked
    const { log } = machine
    const distant = this.#distant(machine, request.from)
    const reading = distant?.read({ ...request, log }) ?? this.#readHere(machine, request)
    this.#upkeep.watch({ ...request, log }, reading)
    return reading
  }

  #readHere(machine: StripeMachine, request: Omit<ReadRequest, 'log'>): Promise<ReadResult> {
    const filters = this.#filterSets.of(request.filters)
    return this.#archived(machine)?.reads.read(machine, request, filters) ?? machine.catchUp.read(request, filters)
  }

  async readAll(log: LogId, from: Position, bytesMax: number): Promise<ReadResult> {
    const machine = this.#stripeOf(log)?.machine
    if (machine === undefined) return { batches: [], next: from, atEnd: true, from }
    return await machine.catchUp.readMatching(new FilterSet('all'), from, bytesMax)
  }

  readKey(request: KeyReadRequest): Promise<ReadResult> {
    const stripe = this.#stripeOf(request.log)
    if (stripe === undefined) return Promise.resolve(this.#nothingOf(request))
    const { machine } = stripe
    const distant = this.#distant(machine, request.from)
    const isIndexed = this.#table.describe(machine.log)?.partition === undefined
    const reading =
      distant?.readKey({ ...request, log: machine.log }) ??
      this.#archived(machine)?.reads.readKey(machine, request, isIndexed) ??
      machine.keyReads.read(request, isIndexed)
    this.#upkeep.watch({ log: request.log, from: request.from }, reading)
    return reading
  }

  async fetch(log: LogId, asked: readonly Position[]): Promise<readonly RecordBatch[]> {
    const machine = this.#stripeOf(log)?.machine
    const positions = asked.filter((position) => position >= (machine?.tables.trim.position ?? 0))
    try {
      if (machine === undefined) return []
      await this.#cluster?.reach(machine.log, () => machine.end, positions.at(-1) ?? 0)
      const distant = this.#distant(machine, positions[0] ?? 0)
      if (distant !== undefined) return await distant.fetch(machine.log, positions)
      return await (this.#archived(machine)?.reads.fetch(machine, positions) ?? machine.catchUp.fetch(positions))
    } catch (error) {
      if (machine?.isAbandoned === true) return []
      if (isPlatformError(error, ERROR_CODES.dataDamaged)) this.#upkeep.scrubber.examine(log, positions[0] ?? 0)
      throw error
    }
  }

  async positionAt(log: LogId, timeMs: number): Promise<Position> {
    const stripe = this.#stripeOf(log)
    if (stripe === undefined || stripe.isHeld) return 0
    const { machine } = stripe
    if (this.#cluster?.has(machine.log) !== true) requireLed([stripe])
    try {
      const oldest = machine.tail.entry(0)
      const isNew = oldest !== undefined && oldest.batch.appendTimeMs < timeMs
      const distant = isNew ? undefined : this.#distant(machine, machine.oldest)
      const position = distant === undefined ? await this.#positionHere(machine, timeMs) : await distant.positionAt(machine.log, timeMs)
      // A peer uses the result as its start position, which must be a chunk boundary.
      return this.#asksOthers ? Math.max(position, machine.oldest) : position
    } catch (error) {
      if (machine.isAbandoned) return 0
      throw error
    }
  }

  async #positionHere(machine: StripeMachine, timeMs: number): Promise<Position> {
    const local = await positionAt(machine, timeMs)
    return (await this.#archived(machine)?.searches.positionAt(machine, timeMs, local)) ?? local
  }

  #archived(machine: StripeMachine): Archiving | undefined {
    return this.#archiving?.concerns(machine) === true ? this.#archiving : undefined
  }

  /** Undefined for a removed log. A peer gets notReady instead, because this node may just not know the log yet. */
  #stripeOf(log: LogId): Stripe | undefined {
    const stripe = this.#table.get(log)
    if (stripe === undefined && !this.#asksOthers) throw new PlatformError(ERROR_CODES.notReady, `this node does not know log ${log}`)
    return stripe
  }

  /** Returns the remote reader if the records at `from` are not local. */
  #distant(machine: StripeMachine, from: Position): LogReads | undefined {
    // The peer is ahead of this replica. The read would start at the local end and move its reader backwards.
    if (!this.#asksOthers && from > machine.end)
      throw new PlatformError(ERROR_CODES.notReady, `this node has log ${machine.log} only up to ${machine.end} yet`)
    return this.#asksOthers && machine.isPartial && from < machine.heldFrom ? this.#cluster?.reads : undefined
  }

  /** The result for a removed log, which reports unread records as lost. */
  #nothingOf({ log, from: asked }: Pick<ReadRequest, 'log' | 'from'>): ReadResult {
    const from = Math.max(asked, this.#table.extent(log).end)
    return { batches: [], next: from, atEnd: true, from }
  }
}

/** Throws notReady until this node leads the logs, because their ends and sequences may be stale before that. */
export function requireLed(stripes: readonly Stripe[]): void {
  const waiting = stripes.find((stripe) => !stripe.leading)
  if (waiting !== undefined) throw new PlatformError(ERROR_CODES.notReady, `log ${waiting.machine.log} has no leader yet; try again`)
}

/** Implements `EngineClient.retainedUpTo` for a locally led or removed log. */
export async function retainedHere(stripe: Stripe | undefined, position: Position): Promise<void> {
  if (stripe === undefined || stripe.isHeld) return
  requireLed([stripe])
  const { log, retained } = stripe.machine
  await new Promise<void>((resolve, reject) =>
    retained.whenSettled(position, (outcome) => {
      if (outcome !== 'abandoned') resolve()
      else reject(new PlatformError(ERROR_CODES.stopping, `log ${log} was closed before its retained values were written`))
    }),
  )
}

/** Serves `awaitRetained` for a peer. Rejects with notReady while the peer has applied more of the log than this leader. */
export async function retainedForOthers(stripe: Stripe | undefined, position: Position): Promise<void> {
  if (stripe !== undefined && position > stripe.machine.end)
    throw new PlatformError(ERROR_CODES.notReady, `the leader of log ${stripe.machine.log} has not applied all of it yet; try again`)
  await retainedHere(stripe, position)
}
