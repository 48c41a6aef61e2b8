// SPDX-License-Identifier: Apache-2.0
// Runs the moves of messages that operators start on this node, and finds those of the other nodes. A move is not stored: its mover
// leases the messages and settles each after its copy is stored, so a move that dies with its node can simply be started again (D-1942).
import { waitAtMost } from '#base/async/deadline'
import { errorOf, isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Ports } from '#base/port/ports'
import type { ClusterQueries, ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import type { Move, MovePlan, MoveReport } from '#contract/client/move'
import { TrackedMove } from './tracked-move.ts'

const RUNNING_MAX = 16
const FINISHED_MAX = 50
/** A small move or a cancellation is answered with its final state. */
const ANSWER_MS = 1_000
const STOP_MS_MAX = 5_000
const QUERY_MS = 5_000

type MoveRequests = {
  readonly list: () => Promise<readonly MoveReport[]>
  readonly find: (id: string, isCancelled: boolean) => Promise<MoveReport | undefined>
}

export class Moves {
  readonly #ports: Pick<Ports, 'clock' | 'random' | 'logger' | 'crash'>
  readonly #self: number
  readonly #nodes: ClusterQueryClient<MoveRequests>
  /** The oldest first. */
  readonly #moves = new Map<string, { readonly move: TrackedMove; readonly ended: Promise<void> }>()

  constructor(ports: Pick<Ports, 'clock' | 'random' | 'logger' | 'crash'>, nodes: ClusterQueries) {
    this.#ports = ports
    this.#self = nodes.self
    this.#nodes = nodes.share<MoveRequests>('moves', {
      list: async () => this.#local.map(({ report }) => report),
      find: (id, isCancelled) => this.#findLocal(id, isCancelled),
    })
  }

  /** Runs `mover` in the background. A PlatformError from it stops the move. Rejects with conflict or quotaExceeded. */
  async start(plan: MovePlan, mover: (move: Move) => Promise<void>): Promise<MoveReport> {
    const { clock, random } = this.#ports
    const running = this.#local.filter(({ isFinished }) => !isFinished)
    const rival = running.find(({ plan: { vhost, from } }) => vhost === plan.vhost && from === plan.from)
    if (rival !== undefined) throw new PlatformError(ERROR_CODES.conflict, `the move ${rival.id} is taking messages from '${plan.from}'`)
    if (running.length >= RUNNING_MAX) throw new PlatformError(ERROR_CODES.quotaExceeded, `this node runs ${RUNNING_MAX} moves already`)
    const finished = this.#local.filter(({ isFinished }) => isFinished)
    for (const { id } of finished.slice(0, -FINISHED_MAX)) this.#moves.delete(id)
    const move = new TrackedMove(clock, `${this.#self}-${random.bytes(4).toString('hex')}`, plan)
    const ended = this.#run(move, mover)
    this.#moves.set(move.id, { move, ended })
    await waitAtMost(clock, ANSWER_MS, ended)
    return move.report
  }

  /** The newest first. */
  async list(): Promise<{ readonly moves: readonly MoveReport[]; readonly missing: readonly number[] }> {
    const { answers, missing } = await this.#nodes.all('list', [])
    return { moves: answers.flatMap(({ value }) => value).sort((a, b) => b.startedMs - a.startedMs), missing }
  }

  /** Rejects with notFound, or with notReady if the node that runs the move does not answer. */
  async find(id: string, isCancelled = false): Promise<MoveReport> {
    const { answers, missing } = await this.#nodes.all('find', [id, isCancelled], { node: Number.parseInt(id, 10), withinMs: QUERY_MS })
    const report = answers[0]?.value
    if (report !== undefined) return report
    const advice = 'a move ends with its node and loses nothing; start it again'
    if (missing.length > 0) throw new PlatformError(ERROR_CODES.notReady, `the node of the move ${id} does not answer: ${advice}`)
    throw new PlatformError(ERROR_CODES.notFound, `there is no move ${id}: ${advice}`)
  }

  /** Lets each move settle its batch, so that a planned restart duplicates nothing. */
  async stop(): Promise<void> {
    for (const move of this.#local) move.stop('the node is stopping')
    await waitAtMost(this.#ports.clock, STOP_MS_MAX, Promise.all(Array.from(this.#moves.values(), ({ ended }) => ended)))
  }

  get #local(): readonly TrackedMove[] {
    return Array.from(this.#moves.values(), ({ move }) => move)
  }

  async #findLocal(id: string, isCancelled: boolean): Promise<MoveReport | undefined> {
    const found = this.#moves.get(id)
    if (found !== undefined && isCancelled) {
      found.move.cancel()
      await waitAtMost(this.#ports.clock, ANSWER_MS, found.ended)
    }
    return found?.move.report
  }

  async #run(move: TrackedMove, mover: (move: Move) => Promise<void>): Promise<void> {
    const { logger, crash } = this.#ports
    try {
      await mover(move)
    } catch (error) {
      if (isPlatformError(error)) move.stop(error.message)
      else crash(errorOf(error))
    }
    move.finish()
    const { startedMs: _, identity: _identity, notes: _notes, ...fields } = move.report
    logger.log(fields.problem === undefined ? 'info' : 'warn', 'a move of messages has ended', fields)
  }
}
