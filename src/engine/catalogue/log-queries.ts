// SPDX-License-Identifier: Apache-2.0
// Runs operations that need a log's replica: locally if this node hosts the log, otherwise on one of its hosts (D-1042).
// Parameters and results travel as JSON. A remote operation is retried after a timeout, so it must be idempotent.
import { assert, must } from '#base/assert'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { type Shape, tupleOf } from '#base/text/json-shape'
import type { RpcServer } from '#contract/client/cluster/rpc'
import type { LogId } from '#contract/client/engine-client'
import type { LogCalls } from '../cluster/log-calls.ts'
import { decodeBatches, decodeQueryRequest, encodeBatches, encodeReadRequest, type QueryRequest } from '../cluster/read-wire.ts'
import type { Stripe } from '../log/stripe.ts'
import type { LogTable } from './log-table.ts'

const SERVICE = 'LogQueries'
const METHOD = 'run'

type Parameter = string | number | boolean | readonly Parameter[]
/** Whether a query runs on any host of the log, or on its leader. */
type Route = 'toHost' | 'toLeader'

/** Resolves with undefined if the log was removed. Rejects with notReady if none of its hosts answers. */
export type LogQuery<Parameters extends readonly Parameter[], Result> = (
  log: LogId,
  ...parameters: Parameters
) => Promise<Result | undefined>

export class LogQueries {
  readonly #table: LogTable
  readonly #calls: Pick<LogCalls, Route> | undefined
  readonly #handlers = new Map<string, (stripe: Stripe, parameters: unknown) => Promise<unknown>>()

  /** A standalone node has neither `calls` nor `server`. */
  constructor(table: LogTable, calls: Pick<LogCalls, Route> | undefined, server: RpcServer | undefined) {
    this.#table = table
    this.#calls = calls
    server?.register(SERVICE, { unary: new Map([[METHOD, (request) => this.#serve(request)]]), serverStream: new Map() })
  }

  /** Rename a query whenever its parameters or result change. */
  define<Parameters extends readonly Parameter[], Result>(
    name: string,
    shapes: { readonly [At in keyof Parameters]: Shape },
    handler: (stripe: Stripe, ...parameters: Parameters) => Promise<Result>,
    route: Route = 'toHost',
  ): LogQuery<Parameters, Result> {
    assert(!this.#handlers.has(name), 'a query is defined once')
    const isValid = tupleOf(...shapes)
    this.#handlers.set(name, (stripe, parameters) => {
      if (!isValid(parameters)) throw new PlatformError(ERROR_CODES.invalid, `malformed parameters of the query '${name}'`)
      return handler(stripe, ...(parameters as Parameters))
    })
    return (log, ...parameters) =>
      this.#table.acrossSwitches(log, async (remote) => {
        const stripe = this.#table.get(log)
        const isLedElsewhere = route === 'toLeader' && this.#calls !== undefined && stripe?.leading === false
        try {
          if (remote !== undefined || isLedElsewhere) return (await this.#call(route, { log, name, parameters })) as Result
        } catch (error) {
          // The search for the leader also ends when this replica is elected.
          if (remote !== undefined || stripe?.leading !== true || !isPlatformError(error, ERROR_CODES.notReady)) throw error
        }
        return stripe && (await handler(stripe, ...parameters))
      })
  }

  async #call(route: Route, request: QueryRequest): Promise<unknown> {
    const calls = must(this.#calls, 'only a cluster has remote logs')
    return decodeBatches(await calls[route](request.log, `${SERVICE}/${METHOD}`, encodeReadRequest(request))).value
  }

  async #serve(request: Buffer): Promise<Buffer> {
    const { log, name, parameters } = decodeQueryRequest(request)
    const handler = this.#handlers.get(name)
    if (handler === undefined) throw new PlatformError(ERROR_CODES.notReady, `this node does not support the query '${name}'`)
    return await this.#table.acrossSwitches(log, async () => {
      const stripe = this.#table.serving(log)
      if (stripe?.machine.isPartial !== false) throw new PlatformError(ERROR_CODES.notReady, `this node has no full replica of log ${log}`)
      return encodeBatches([], await handler(stripe, parameters))
    })
  }
}
