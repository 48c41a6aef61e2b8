// SPDX-License-Identifier: Apache-2.0
// Reads the logs of this node. What a replica does not keep comes from other nodes, unless one of these asks; damage that a reader meets is examined, and it is known whom that holds up.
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

  /** `asksOthers`: without it, what is not here is refused with notReady. */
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

  // The promise is passed on as it is: another `await` in between could make `atEnd` untrue.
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
      // Another replica that asks takes the answer for its own start, which lies between chunks.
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

  /** Undefined for a log that is gone. Another node that asks knows that there is one: a node that has just started may not have heard of it yet. */
  #stripeOf(log: LogId): Stripe | undefined {
    const stripe = this.#table.get(log)
    if (stripe === undefined && !this.#asksOthers) throw new PlatformError(ERROR_CODES.notReady, `this node does not know log ${log}`)
    return stripe
  }

  /** Who has the records from a position on, when this node does not keep them. */
  #distant(machine: StripeMachine, from: Position): LogReads | undefined {
    // The node that asks has seen the log reach that far. A read from beyond the end begins at the end, and would send its reader back.
    if (!this.#asksOthers && from > machine.end)
      throw new PlatformError(ERROR_CODES.notReady, `this node has log ${machine.log} only up to ${machine.end} yet`)
    return this.#asksOthers && machine.isPartial && from < machine.heldFrom ? this.#cluster?.reads : undefined
  }

  /** Of a log that is gone: readers that had not read all of it are told. */
  #nothingOf({ log, from: asked }: Pick<ReadRequest, 'log' | 'from'>): ReadResult {
    const from = Math.max(asked, this.#table.extent(log).end)
    return { batches: [], next: from, atEnd: true, from }
  }
}

/** Before a log is led here, its end and its sequences may be out of date (L12). */
export function requireLed(stripes: readonly Stripe[]): void {
  const waiting = stripes.find((stripe) => !stripe.leading)
  if (waiting !== undefined) throw new PlatformError(ERROR_CODES.notReady, `log ${waiting.machine.log} has no leader yet; try again`)
}

/** As `EngineClient.retainedUpTo`, of a log that is led here, or is gone. */
export async function retainedHere(stripe: Stripe | undefined, position: Position): Promise<void> {
  if (stripe === undefined || stripe.isHeld) return
  requireLed([stripe])
  const { log, retained } = stripe.machine
  await new Promise<void>((resolve, reject) =>
    retained.whenSettled(position, (outcome) => {
      if (outcome !== 'abandoned') resolve()
      else reject(new PlatformError(ERROR_CODES.stopping, `log ${log} is given up before its retained values were written`))
    }),
  )
}

/** Answers another replica as `retainedHere` does. Rejects with notReady while that replica has applied more of the log than this leader. */
export async function retainedForOthers(stripe: Stripe | undefined, position: Position): Promise<void> {
  if (stripe !== undefined && position > stripe.machine.end)
    throw new PlatformError(ERROR_CODES.notReady, `the leader of log ${stripe.machine.log} has not applied all of it yet; try again`)
  await retainedHere(stripe, position)
}
