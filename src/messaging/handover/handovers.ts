// SPDX-License-Identifier: Apache-2.0
// Brings a tenant's stored placement plan in line with its settings, one handover at a time, and maintains the boundaries. It has no timer
// while the plans are equal and no boundary has sources.

import { Backoff } from '#base/async/backoff'
import { waitAtMost } from '#base/async/deadline'
import { Sleeper, sleep } from '#base/async/sleep'
import { isSameList } from '#base/collection/same-list'
import type { Component } from '#base/component'
import { ignoreFailure, isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Timer } from '#base/port/clock'
import type { Ports } from '#base/port/ports'
import type { Boundary } from '#contract/client/handover-client'
import type { TenantMeta } from '#contract/client/tenant-meta'
import { type PlacementPlan, Placements } from '#contract/topic/placement'
import { TopicMove } from '#contract/topic/topic-move'
import { PagedState } from '../settings/paged-state.ts'
import { type DriverDeps, HandoverDriver } from './handover-driver.ts'
import {
  droppedSources,
  HANDOVER_FORMAT,
  type HandoverState,
  type HandoverTable,
  hasSources,
  isAbout,
  withoutExpired,
} from './handover-state.ts'
import { LocalRoutes, type LocalRoutesDeps } from './local-routes.ts'

const RETRY = { initialMs: 50, maxMs: 3_000 }
/** The checks begin at once, because a recovery may have shortened a source. */
const EXPIRY_CHECKS = { initialMs: 500, maxMs: 60_000 }
/** The other brokers leave a handover to the first for this long. */
const DEFER_MS = 500
/** How long a request or a start waits for a handover. One that takes longer causes a warning. */
const WAIT_MS = 5_000
const POLL_MS = 10
/** How long a start waits for a metadata leader, as it does for the tables. */
const FIRST_PLAN_MS_MAX = 60_000

export type HandoversDeps = DriverDeps &
  LocalRoutesDeps & {
    readonly ports: Pick<Ports, 'hashing' | 'crash'>
    readonly meta: Pick<TenantMeta, 'tables'>
    /** The plan that this node's settings ask for. */
    readonly plan: () => PlacementPlan
    /** The plan that applies until one is stored. */
    readonly firstPlan: () => PlacementPlan
  }

export class Handovers implements Component {
  readonly name = 'handovers'
  readonly #deps: HandoversDeps
  readonly #table: HandoverTable
  readonly #driver: HandoverDriver
  readonly #sleeper: Sleeper
  readonly #retries = new Backoff(RETRY)
  readonly #expiryChecks = new Backoff(EXPIRY_CHECKS)
  /** Set while running. */
  #local: { readonly routes: LocalRoutes; wanted: Placements } | undefined
  /** The move that the settings ask for, and what it waits for. */
  #due: { readonly move: TopicMove; readonly sinceMs: number; obstacle: string } | undefined
  #isWoken = false
  #loop: Promise<void> | undefined
  #deadline: Timer | undefined

  constructor(deps: HandoversDeps) {
    this.#deps = deps
    this.#table = new PagedState(deps.meta.tables, deps.ports.hashing, HANDOVER_FORMAT)
    this.#driver = new HandoverDriver(deps, this.#table, () => this.#requireRunning())
    this.#sleeper = new Sleeper(deps.ports.clock)
  }

  /** The topics that do not follow their settings yet, and why. */
  get waiting(): { readonly move: TopicMove; readonly obstacle: string } | undefined {
    return this.#due
  }

  /** Must run after the engine has started, and before anything is published. */
  async start(): Promise<void> {
    const table = this.#table
    const isStandalone = this.#deps.roster === undefined
    await table.watch(() => this.#onStateChanged())
    if (isStandalone) await this.#driver.abandon(table.state?.attempts ?? 0).catch(ignoreFailure)
    const wanted = new Placements(this.#deps.plan())
    const first = new Placements(this.#deps.firstPlan())
    this.#local = { routes: new LocalRoutes(this.#deps, () => this.#followed(first)), wanted }
    if (this.#deps.isBroker) await this.#storeFirstPlan(first, FIRST_PLAN_MS_MAX)
    this.#onStateChanged()
    // The old plan may name an archive that the file no longer has.
    await (isStandalone ? this.settled() : this.#local.routes.update())
  }

  async stop(): Promise<void> {
    const wasPaused = this.#local?.routes.pause !== undefined
    this.#local = undefined
    this.#deadline?.cancel()
    this.#sleeper.wake()
    if (wasPaused && this.#loop !== undefined) await waitAtMost(this.#deps.ports.clock, DEFER_MS, this.#loop)
  }

  /** The nodes of a cluster reload one at a time, so there the handover follows the last. */
  async reload(): Promise<void> {
    if (this.#deps.roster === undefined) await this.settled()
  }

  warnings(): readonly string[] {
    const due = this.#due
    if (due === undefined || this.#deps.ports.clock.monotonic() - due.sinceMs < WAIT_MS) return []
    return [`${due.move} still use their previous storage: ${due.obstacle}; see robustmq ctl topics handovers`]
  }

  /** Call when the result of `plan` may have changed. */
  replan(): void {
    if (this.#local === undefined) return
    const plan = this.#deps.plan()
    if (this.#table.nameOf(plan) === this.#table.nameOf(this.#local.wanted.plan)) return
    this.#local.wanted = new Placements(plan)
    this.#retries.reset()
    this.#wake()
  }

  /** Waits a few seconds at most until this node routes as its settings say. */
  async settled(): Promise<void> {
    const { clock } = this.#deps.ports
    const deadlineMs = clock.monotonic() + WAIT_MS
    while (this.#local !== undefined && this.#due !== undefined && clock.monotonic() < deadlineMs) await sleep(clock, POLL_MS)
    if (this.#local !== undefined) await waitAtMost(clock, WAIT_MS, this.#local.routes.update())
  }

  /** Call before a stored setting changes on a node that may be no broker, and so may have started before any plan was stored. */
  storeFirstPlan(): Promise<void> {
    return this.#storeFirstPlan(this.#requireRunning().wanted, 0)
  }

  /** Precedes a broker's first message. Otherwise its next start could take edited settings for the plan in use, and skip the handover. */
  async #storeFirstPlan(first: Placements, waitMs: number): Promise<void> {
    const { clock } = this.#deps.ports
    const deadlineMs = clock.monotonic() + waitMs
    while (this.#table.state === undefined) {
      try {
        if (!(await this.#table.replace(undefined, this.#followed(first)))) await this.#table.upToDate()
      } catch (error) {
        if (!isPlatformError(error) || error.code === ERROR_CODES.stopping || clock.monotonic() >= deadlineMs) throw error
        await sleep(clock, DEFER_MS)
      }
    }
  }

  /** The boundaries before which messages are still stored. */
  async boundaries(): Promise<readonly Boundary[]> {
    await this.#table.upToDate()
    return this.#table.state?.boundaries.filter(hasSources) ?? []
  }

  /**
   * Gives up the order of the topics under `filters`: a handover that waits takes effect without a boundary, and readers no longer wait at
   * earlier ones. Resolves with the moves concerned.
   */
  async force(filters: readonly string[], isDryRun = false): Promise<readonly TopicMove[]> {
    for (;;) {
      await this.#table.upToDate()
      const { routes, wanted } = this.#requireRunning()
      const { state } = this.#table
      if (state === undefined) return []
      const waiting = filters.some((filter) => this.#due?.move.concerns(filter)) ? this.#due?.move : undefined
      const forced = state.boundaries.filter((boundary) => hasSources(boundary) && !boundary.isForced && isAbout(boundary, filters))
      const moves = [...forced.map(({ move }) => new TopicMove(move)), ...(waiting === undefined ? [] : [waiting])]
      if (isDryRun || moves.length === 0) return moves
      const boundaries = state.boundaries.map(
        (boundary): Boundary => (forced.includes(boundary) ? { ...boundary, isForced: true } : boundary),
      )
      if (!(await this.#table.replace(state, { ...state, boundaries, ...(waiting && { plan: wanted.plan, pending: undefined }) }))) continue
      for (const move of moves) this.#deps.ports.logger.log('warn', `an operator has given up the order of ${move} across a handover`)
      await waitAtMost(this.#deps.ports.clock, WAIT_MS, routes.update())
      return moves
    }
  }

  #requireRunning(): { readonly routes: LocalRoutes; readonly wanted: Placements } {
    if (this.#local === undefined) throw new PlatformError(ERROR_CODES.notReady, 'the topics of this node are not served now')
    return this.#local
  }

  /** Until the first state is stored, a node keeps the plan that it has. */
  #followed(initial: Placements): HandoverState {
    return this.#table.state ?? { plan: (this.#local?.routes.placements ?? initial).plan, attempts: 0, boundaries: [] }
  }

  #onStateChanged(): void {
    const { pending, attempts = 0 } = this.#table.state ?? {}
    this.#deadline?.cancel()
    if (pending !== undefined) this.#abandonAfter(pending.limitMs, attempts)
    this.#wake()
  }

  #abandonAfter(delayMs: number, attempt: number): void {
    if (this.#local === undefined) return
    this.#deadline = this.#deps.ports.clock.after(delayMs, () => {
      this.#abandonAfter(RETRY.maxMs, attempt)
      void this.#driver.abandon(attempt).catch(ignoreFailure)
    })
  }

  #wake(): void {
    if (this.#local === undefined) return
    const { clock, crash } = this.#deps.ports
    const { routes, wanted } = this.#local
    const move = TopicMove.between(new Placements(this.#followed(wanted).plan), wanted)
    const obstacle = this.#deps.isBroker ? 'their handover is under way' : 'the brokers have not handed them over, or have other settings'
    this.#due = move && { sinceMs: clock.monotonic(), obstacle, ...this.#due, move }
    routes.update().catch(ignoreFailure).catch(crash)
    if (!this.#deps.isBroker) return
    this.#isWoken = true
    this.#sleeper.wake()
    this.#loop ??= this.#run().catch(crash)
  }

  async #run(): Promise<void> {
    const { clock } = this.#deps.ports
    for (let delayMs: number | undefined; this.#local !== undefined && (this.#isWoken || delayMs !== undefined); ) {
      this.#isWoken = false
      try {
        delayMs = await this.#step()
        if (delayMs !== undefined && !this.#isWoken && this.#local !== undefined) await this.#sleeper.sleep(delayMs)
      } catch (error) {
        if (!isPlatformError(error)) throw error
        // A change of state does not cut this short, or the brokers would pause the topics in turns.
        delayMs = this.#retries.next()
        if (this.#local !== undefined) await sleep(clock, delayMs)
      }
    }
    this.#loop = undefined
  }

  /** Resolves with the delay before the next step, if one is needed without a change. */
  async #step(): Promise<number | undefined> {
    const { ports, roster, nodes } = this.#deps
    const { wanted } = this.#requireRunning()
    const { state } = this.#table
    if (state === undefined || state.pending !== undefined) return undefined
    if (this.#due === undefined) return await this.#expire(state)
    const isFirst = (roster?.serving('broker')[0] ?? nodes.self) === nodes.self
    if (!isFirst) await sleep(ports.clock, DEFER_MS)
    if (this.#isWoken || this.#local === undefined) return undefined
    await this.#driver.attempt(state, wanted, this.#due.move).catch(async (error: unknown) => {
      if (isPlatformError(error) && this.#due !== undefined) this.#due.obstacle = error.message
      await this.#expire(state).catch(ignoreFailure)
      throw error
    })
    return POLL_MS
  }

  async #expire(state: HandoverState): Promise<number | undefined> {
    const { engine, ports } = this.#deps
    const logs = new Set(state.boundaries.filter(hasSources).flatMap(({ ends }) => ends.map(([log]) => log)))
    const extents = logs.size === 0 ? new Map() : await engine.confirm([...logs])
    const boundaries = withoutExpired(state.boundaries, extents, ports.clock.realtime())
    // A recovery point would otherwise bring back the earlier records without the boundary that orders them.
    for (const [log, end] of droppedSources(state.boundaries, boundaries, extents))
      if (!(await engine.handover.trimExpired(log, end))) return this.#expiryChecks.next()
    if (!isSameList(boundaries, state.boundaries)) await this.#table.replace(state, { ...state, boundaries })
    return logs.size === 0 ? undefined : this.#expiryChecks.next()
  }
}
