// SPDX-License-Identifier: Apache-2.0
// A node's search service: admits queries, assigns budgets and owns the worker thread.
import type { Component } from '#base/component'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Ports } from '#base/port/ports'
import type { MessageProperties } from '#contract/client/message-client'
import type {
  FoundMessages,
  MessageQuestion,
  Mistake,
  Question,
  SearchClient,
  Series,
  SeriesQuestion,
} from '#contract/client/search-client'
import { MessageSearch } from './message-search.ts'
import { type Budget, Scan, type ScanGround } from './scan.ts'
import { readToken } from './search-token.ts'
import { buildSeries } from './series.ts'
import { SieveThread } from './sieve-thread.ts'

export interface Budgets {
  /** For a paginated request. */
  readonly part: Budget
  /** For a series that must be complete. */
  readonly whole: Budget
}

/** A dashboard asks for all its panels at once. */
export const REQUESTS_MAX = 32
const MIB = 1024 * 1024
/** Grafana times out after 30 s, so an error that names the cause must arrive sooner. */
const BUDGETS: Budgets = {
  part: { timeMs: 3000, bytes: 256 * MIB, isOfPart: true },
  whole: { timeMs: 20_000, bytes: 2048 * MIB, isOfPart: false },
}
const NO_TOKEN: Mistake = { mistakeIn: 'after', message: 'expected the `next` of an earlier response to the same query' }

export class Searches implements SearchClient, Component {
  readonly name = 'searches'
  readonly #ground: ScanGround
  readonly #thread: SieveThread
  readonly #decode: (headers: Buffer) => MessageProperties
  readonly #budgets: Budgets
  #requests = 0
  #isStopped = false

  constructor(
    { clock, threads }: Pick<Ports, 'clock' | 'threads'>,
    store: ScanGround['store'],
    decode: (headers: Buffer) => MessageProperties,
    budgets = BUDGETS,
  ) {
    this.#thread = new SieveThread(clock, threads)
    this.#ground = { clock, store, thread: this.#thread }
    this.#decode = decode
    this.#budgets = budgets
  }

  async start(): Promise<void> {}

  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#thread.stop()
  }

  find(question: MessageQuestion): Promise<FoundMessages | Mistake> {
    return this.#answer(question, this.#budgets.part, (scan) => new MessageSearch(scan, question, this.#decode).run())
  }

  series(question: SeriesQuestion): Promise<Series | Mistake> {
    return this.#answer(question, question.takesParts ? this.#budgets.part : this.#budgets.whole, async (scan) =>
      // Only the token of a search for messages can lack an end.
      Number.isFinite(scan.range.toMs) ? await buildSeries(this.#ground.clock, scan, question) : NO_TOKEN,
    )
  }

  async #answer<T>(question: Question, budget: Budget, work: (scan: Scan) => Promise<T>): Promise<T | Mistake> {
    const bookmark = question.after === undefined ? undefined : readToken(question.after)
    if (question.after !== undefined && bookmark === undefined) return NO_TOKEN
    if (this.#requests === REQUESTS_MAX)
      throw new PlatformError(ERROR_CODES.quotaExceeded, `this node is busy with ${REQUESTS_MAX} searches: try again in a moment`)
    this.#requests++
    try {
      const isAbandoned = (): boolean => this.#isStopped || question.isAbandoned()
      const scan = new Scan(this.#ground, { ...question, isAbandoned }, bookmark, budget)
      return (await scan.check()) ?? (await work(scan))
    } finally {
      this.#requests--
    }
  }
}
