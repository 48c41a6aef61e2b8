// SPDX-License-Identifier: Apache-2.0
// The message rates of queues. A log's leader derives them from the queues' totals in its last two rounds of measurement, so they include
// the clients of every broker and cost nothing per message. Any node can ask for them.
import { ignoreFailure } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { ClusterQueries, ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import type { LogId } from '#contract/client/engine-client'
import type { QueueId, QueueStats } from '#contract/client/queue-client'

/** Totals, or messages per second. */
export type Flow = Pick<QueueStats, 'enqueued' | 'delivered' | 'accepted'>

/** Resolves with a lookup for the given queues, whose result is undefined while a log's leader has no rates yet or does not respond. */
export type RateReader = (queues: readonly QueueId[]) => Promise<(queue: QueueId) => Flow | undefined>

interface NodeRates {
  /** Queues of these logs that have no entry in `rates` are idle. */
  readonly logs: readonly LogId[]
  readonly rates: readonly (readonly [uid: number, rate: Flow])[]
}

interface Round {
  readonly startMs: number
  readonly logs: Set<LogId>
  /** By uid, without the queues that never had a message. */
  readonly totals: Map<number, Flow>
}

const IDLE: Flow = Object.freeze({ enqueued: 0, delivered: 0, accepted: 0 })

export class QueueRates {
  readonly #clock: Clock
  readonly #leaders: ClusterQueryClient<{ read(uids: readonly number[]): Promise<NodeRates> }>
  #previous: Round | undefined
  /** The logs that this node led in both rounds, and their active queues. */
  #logs: readonly LogId[] = []
  #rates = new Map<number, Flow>()

  constructor(clock: Clock, nodes: ClusterQueries) {
    this.#clock = clock
    this.#leaders = nodes.share('amqpRates', {
      read: async (uids: readonly number[]): Promise<NodeRates> => ({
        logs: this.#logs,
        rates: uids.flatMap((uid) => {
          const rate = this.#rates.get(uid)
          return rate === undefined ? [] : [[uid, rate] as const]
        }),
      }),
    })
  }

  /** Starts a round, to which the caller adds every queue that this node leads. `add` returns its rates, if they are known. */
  startRound(): { add(sample: QueueId & Flow): Flow | undefined; end(): void } {
    const previous = this.#previous
    const round: Round = { startMs: this.#clock.monotonic(), logs: new Set(), totals: new Map() }
    const seconds = (round.startMs - (previous?.startMs ?? 0)) / 1000
    const rates = new Map<number, Flow>()
    return {
      add: ({ log, uid, enqueued, delivered, accepted }) => {
        round.logs.add(log)
        if (enqueued === 0) return IDLE
        const before = previous?.totals.get(uid) ?? IDLE
        const isIdle = enqueued === before.enqueued && delivered === before.delivered && accepted === before.accepted
        round.totals.set(uid, isIdle ? before : { enqueued, delivered, accepted })
        if (previous?.logs.has(log) !== true) return undefined
        if (isIdle) return IDLE
        // A deposed leader may have counted what was never committed.
        const rateOf = (now: number, then: number): number => Math.max(0, now - then) / seconds
        rates.set(uid, {
          enqueued: rateOf(enqueued, before.enqueued),
          delivered: rateOf(delivered, before.delivered),
          accepted: rateOf(accepted, before.accepted),
        })
        return rates.get(uid)
      },
      end: () => {
        this.#previous = round
        this.#logs = [...round.logs].filter((log) => previous?.logs.has(log))
        this.#rates = rates
      },
    }
  }

  /** For one scan. Only its first call asks all nodes, so that a node that hangs delays the scan once. */
  openReader(): RateReader {
    let leaders: readonly number[] | undefined
    const ask = async (uids: readonly number[]) =>
      leaders === undefined
        ? (await this.#leaders.all('read', [uids])).answers
        : await Promise.all(
            leaders.map(async (node) => ({ node, value: await this.#leaders.at(node, 'read', [uids]).catch(ignoreFailure) })),
          )
    return async (queues) => {
      const answers = await ask(queues.map(({ uid }) => uid))
      leaders = answers.flatMap(({ node, value }) => (value === undefined || value.logs.length === 0 ? [] : node))
      const logs = new Set(answers.flatMap(({ value }) => value?.logs ?? []))
      const rates = new Map(answers.flatMap(({ value }) => value?.rates ?? []))
      return ({ log, uid }) => rates.get(uid) ?? (logs.has(log) ? IDLE : undefined)
    }
  }
}
