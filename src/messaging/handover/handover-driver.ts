// SPDX-License-Identifier: Apache-2.0
// One attempt at a handover, and this node's answers to the attempts of others (D-2851):
//
//   1. Check that all brokers want the move, and that the nodes and logs respond. Nothing is paused yet.
//   2. Store the attempt. Every node pauses the topics, and reports when its earlier appends have outcomes.
//   3. Seal the logs against the nodes that are down, and read their ends.
//   4. Store the plan with the boundary. Every node resumes.
//
// An attempt that fails or loses its driver is abandoned, and the topics resume in their old logs.
import { must } from '#base/assert'
import { ignoreFailure, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Ports } from '#base/port/ports'
import type { ClusterQueries, ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import type { ClusterRoster } from '#contract/client/cluster/cluster-roster'
import type { EngineClient } from '#contract/client/engine-client'
import type { HandoverClient, WriterFence } from '#contract/client/handover-client'
import type { Placements } from '#contract/topic/placement'
import { locationsOf, type MoveDescription, TopicMove } from '#contract/topic/topic-move'
import { type HandoverState, type HandoverTable, withBoundary } from './handover-state.ts'
import type { LocalRoutes } from './local-routes.ts'

/** The limit of a pause doubles with each attempt that exceeds it, so that a slow cluster gets there too. */
const PAUSE_LIMIT_MS = { initial: 3_000, max: 48_000 } as const
/** Their names must fit one row. */
const BOUNDARIES_MAX = 4096

export interface DriverDeps {
  readonly ports: Pick<Ports, 'clock' | 'logger' | 'probe'>
  readonly engine: Pick<EngineClient, 'lineage'> & { readonly handover: HandoverClient }
  readonly nodes: ClusterQueries
  /** Undefined on a standalone node. */
  readonly roster: Pick<ClusterRoster, 'serving'> | undefined
  /** Only the settings of brokers decide, as only brokers have publishing clients. */
  readonly isBroker: boolean
}

/** Throws notReady before the start. */
type Local = () => { readonly routes: LocalRoutes; readonly wanted: Placements }

type Queries = {
  /** Why the node cannot take part now, if it cannot. Its settings must send the moved topics to the same destinations. */
  objection(move: MoveDescription, destinations: string): Promise<string | undefined>
  drain(attempt: number): Promise<readonly WriterFence[]>
}

export class HandoverDriver {
  readonly #deps: DriverDeps
  readonly #table: HandoverTable
  readonly #nodes: ClusterQueryClient<Queries>
  #limitMs: number = PAUSE_LIMIT_MS.initial

  constructor(deps: DriverDeps, table: HandoverTable, local: Local) {
    const { handover } = deps.engine
    this.#deps = deps
    this.#table = table
    this.#nodes = deps.nodes.share<Queries>('handovers', {
      objection: async (description, destinations) => {
        const { wanted } = local()
        const move = new TopicMove(description)
        return deps.isBroker && destinationsOf(move, wanted) !== destinations
          ? 'has other storage settings for them'
          : handover.obstacle(move)
      },
      drain: async (attempt) => {
        const { routes } = local()
        if ((table.state?.attempts ?? 0) < attempt) await table.upToDate()
        await routes.update()
        const { pause } = routes
        if (pause?.attempt !== attempt) throw notYet('the attempt was abandoned')
        await pause.drained
        const obstacle = handover.obstacle(pause.move)
        if (obstacle !== undefined) throw notYet(`node ${deps.nodes.self} ${obstacle}`)
        return handover.fences()
      },
    })
  }

  /** Returns without a change if `state` is outdated. Rejects with the obstacle. */
  async attempt(state: HandoverState, wanted: Placements, move: TopicMove): Promise<void> {
    const { clock, logger, probe } = this.#deps.ports
    if (state.boundaries.length >= BOUNDARIES_MAX) throw notYet(`the messages from before ${BOUNDARIES_MAX} handovers are still stored`)
    const responding = await this.#prepare(wanted, move)
    const [attempt, limitMs, startMs] = [state.attempts + 1, this.#limitMs, clock.monotonic()]
    if (!(await this.#table.replace(state, { ...state, attempts: attempt, pending: { plan: wanted.plan, limitMs } }))) return
    probe.reached('handover.begun')
    try {
      await this.#complete(attempt, move, new Set([...responding, ...this.#serving()]))
    } catch (error) {
      if (clock.monotonic() - startMs >= limitMs) this.#limitMs = Math.min(2 * limitMs, PAUSE_LIMIT_MS.max)
      await this.abandon(attempt).catch(ignoreFailure)
      throw error
    }
    this.#limitMs = PAUSE_LIMIT_MS.initial
    logger.log('info', `${move} have changed their logs`, { pausedMs: Math.round(clock.monotonic() - startMs) })
    probe.reached('handover.completed')
  }

  async abandon(attempt: number): Promise<void> {
    const state = this.#pending(attempt)
    if (state !== undefined && (await this.#table.replace(state, { ...state, pending: undefined })))
      this.#deps.ports.probe.reached('handover.abandoned')
  }

  /** Resolves with the nodes that have answered. */
  async #prepare(wanted: Placements, move: TopicMove): Promise<readonly number[]> {
    const { engine, nodes } = this.#deps
    if (!this.#serving().includes(nodes.self)) throw notYet('this node does not serve yet')
    const [{ answers, missing }] = await Promise.all([
      this.#nodes.all('objection', [move.description, destinationsOf(move, wanted)]),
      engine.handover.requireLeaders(move),
    ])
    const silent = this.#serving().find((node) => missing.includes(node))
    if (silent !== undefined) throw notYet(`node ${silent} is not ready`)
    const objecting = answers.find(({ value }) => value !== undefined)
    if (objecting !== undefined) throw notYet(`node ${objecting.node} ${objecting.value}`)
    return answers.map(({ node }) => node)
  }

  async #complete(attempt: number, move: TopicMove, writers: ReadonlySet<number>): Promise<void> {
    const { engine, ports } = this.#deps
    const fences = await Promise.all(
      [...writers].map(async (node) => (await this.#nodes.at(node, 'drain', [attempt], this.#limitMs)) ?? []),
    )
    ports.probe.reached('handover.drained')
    const sealed = { ...(await engine.handover.seal(move, fences.flat())), timeMs: ports.clock.realtime() }
    ports.probe.reached('handover.sealed')
    const returned = this.#serving().find((node) => !writers.has(node))
    if (returned !== undefined) throw notYet(`node ${returned} has just started`)
    const state = this.#pending(attempt)
    const next = state && {
      plan: must(state.pending, 'the attempt is pending').plan,
      attempts: attempt,
      boundaries: withBoundary(state, move, sealed, engine.lineage.boundaries),
    }
    if (next === undefined || !(await this.#table.replace(state, next))) throw notYet('the last attempt took too long')
  }

  #pending(attempt: number): HandoverState | undefined {
    const { state } = this.#table
    return state?.pending !== undefined && state.attempts === attempt ? state : undefined
  }

  /** Engines publish too, such as will messages. */
  #serving(): readonly number[] {
    const { roster, nodes } = this.#deps
    return roster === undefined ? [nodes.self] : [...roster.serving('broker'), ...roster.serving('engine')]
  }
}

const destinationsOf = (move: TopicMove, placements: Placements): string =>
  move.filters.map((filter) => locationsOf(placements, filter)).join(';')

const notYet = (reason: string): PlatformError => new PlatformError(ERROR_CODES.notReady, reason)
