// SPDX-License-Identifier: Apache-2.0
// Scatter-gather queries and merged live feeds across the cluster. Each layer registers handlers under a name and can then call them
// on any node. Calls to the local node bypass the network.
import { assert } from '#base/assert'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type {
  Answers,
  AskOptions,
  EveryNode,
  Feed,
  FeedOfNodes,
  NodePart,
  PartOfNodes,
  Questions,
} from '#contract/client/cluster/every-node'
import type { RpcClient, RpcServer } from '#contract/client/cluster/rpc'
import { RequestProblem } from '#contract/http/route'
import { JoinedFeed, serveFeed } from './joined-feed.ts'
import {
  type Answer,
  ASK,
  decodeAnswer,
  decodeQuestion,
  encodeAnswer,
  encodeQuestion,
  FOLLOW,
  NODES_SERVICE,
  type Question,
} from './question-wire.ts'

/** RPC access to the rest of the cluster. A standalone node has none. */
export interface OtherNodes {
  readonly server: RpcServer
  readonly client: Pick<RpcClient, 'unary' | 'serverStream'>
  /** The current ids of all other nodes. */
  readonly others: () => readonly number[]
}

const ANSWER_MS = 1_000
/** Errors that mark a node as missing from the result instead of failing the whole query. */
const SILENCE = [ERROR_CODES.unreachable, ERROR_CODES.outcomeUnknown, ERROR_CODES.notReady, ERROR_CODES.stopping]

export class AllNodes implements EveryNode {
  readonly self: number
  readonly #clock: Clock
  readonly #cluster: OtherNodes | undefined
  readonly #parts = new Map<NodePart, Questions>()
  readonly #feeds = new Map<NodePart, Feed<never, unknown>>()

  constructor(self: number, clock: Clock, cluster?: OtherNodes) {
    this.self = self
    this.#clock = clock
    this.#cluster = cluster
    cluster?.server.register(NODES_SERVICE, {
      unary: new Map([[ASK, (request) => this.#answer(decodeQuestion(request))]]),
      serverStream: new Map([
        [
          FOLLOW,
          (request, sink) => {
            const { part, parameters } = decodeQuestion(request)
            return serveFeed(this.#feeds.get(part)?.open(parameters[0] as never), sink)
          },
        ],
      ]),
    })
  }

  share<Q extends Questions>(part: NodePart, questions: Q): PartOfNodes<Q> {
    assert(!this.#parts.has(part), 'a query service is registered only once')
    this.#parts.set(part, questions)
    const at: PartOfNodes<Q>['at'] = async (node, question, parameters, withinMs = ANSWER_MS) => {
      const value =
        node === this.self
          ? await questions[question]?.(...(parameters as never[]))
          : (await this.#ask(node, { part, question, parameters }, withinMs)).value
      return value as Awaited<ReturnType<Q[typeof question]>> | undefined
    }
    return {
      at,
      all: async (question, parameters, { node, withinMs = ANSWER_MS }: AskOptions = {}) => {
        const own = node === undefined || node === this.self ? [at(this.self, question, parameters)] : []
        const others = this.#othersOr(node).map((other) => this.#askOrMiss(other, { part, question, parameters }, withinMs))
        const [first, replies] = await Promise.all([Promise.all(own), Promise.all(others)])
        const answers = [
          ...first.map((value) => ({ node: this.self, value })),
          ...replies.flatMap(({ node: other, answer }) =>
            answer === undefined || answer.isAbsent === true ? [] : [{ node: other, value: answer.value }],
          ),
        ]
        const missing = replies.filter(({ answer }) => answer === undefined).map(({ node: other }) => other)
        return { answers: answers as Answers<Awaited<ReturnType<Q[typeof question]>>>['answers'], missing }
      },
    }
  }

  shareFeed<R, T>(part: NodePart, feed: Feed<R, T>): FeedOfNodes<R, T> {
    assert(!this.#feeds.has(part), 'a feed is registered only once')
    this.#feeds.set(part, feed as Feed<never, unknown>)
    return async (request, node) => {
      const others = this.#othersOr(node)
      const own = node === undefined || node === this.self ? await feed.open(request) : undefined
      if (own !== undefined && others.length === 0) return own
      const question = encodeQuestion({ part, question: '', parameters: [request] })
      const joined = new JoinedFeed(this.#clock, feed, own, others, (other, handler) =>
        this.#clientOf(other).serverStream(other, `${NODES_SERVICE}/${FOLLOW}`, question, handler),
      )
      await joined.begun()
      return joined
    }
  }

  /** The remote nodes to query for the selected `node`; undefined selects all. */
  #othersOr(node: number | undefined): readonly number[] {
    const others = this.#cluster?.others() ?? []
    if (node === undefined) return others
    if (node !== this.self && !others.includes(node))
      throw new RequestProblem([{ field: 'query.node', message: `the cluster has no node ${node}` }])
    return others.filter((other) => other === node)
  }

  async #askOrMiss(node: number, question: Question, withinMs: number) {
    try {
      return { node, answer: await this.#ask(node, question, withinMs) }
    } catch (error) {
      if (!isSilence(error)) throw error
      return { node, answer: undefined }
    }
  }

  async #ask(node: number, question: Question, withinMs: number): Promise<Answer> {
    const client = this.#clientOf(node)
    try {
      return decodeAnswer(await client.unary(node, `${NODES_SERVICE}/${ASK}`, encodeQuestion(question), withinMs))
    } catch (error) {
      if (!isSilence(error)) throw error
      throw new PlatformError(error.code, `node ${node} did not respond: ${error.message}`)
    }
  }

  #clientOf(node: number): OtherNodes['client'] {
    if (this.#cluster === undefined) throw new PlatformError(ERROR_CODES.notFound, `the cluster has no node ${node}`)
    return this.#cluster.client
  }

  async #answer({ part, question, parameters }: Question): Promise<Buffer> {
    const questions = this.#parts.get(part)
    if (questions === undefined) return encodeAnswer({ isAbsent: true })
    if (!Object.hasOwn(questions, question))
      throw new PlatformError(ERROR_CODES.notReady, `the version of this node does not support the query '${part}/${question}'`)
    return encodeAnswer({ value: await questions[question]?.(...(parameters as never[])) })
  }
}

const isSilence = (error: unknown): error is PlatformError => isPlatformError(error) && SILENCE.includes(error.code)
