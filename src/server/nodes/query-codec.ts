// SPDX-License-Identifier: Apache-2.0
// Wire format of queries between nodes. A null parameter stands for undefined.
//
//   query := JSON {"version": 1, "part", "question", "parameters": […]}
//   reply := JSON {"value"?}, or JSON {"isAbsent": true} from a node without the service named by "part"
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { parseJsonObject } from '#base/text/json'
import { QUERY_SERVICES, type QueryServiceName } from '#contract/client/cluster/cluster-queries'

export const NODES_SERVICE = 'Nodes'
export const QUERY_METHOD = 'ask'
export const WATCH_METHOD = 'follow'
const VERSION = 1

export interface NodeQuery {
  readonly part: QueryServiceName
  readonly question: string
  readonly parameters: readonly unknown[]
}

export interface NodeReply {
  readonly value?: unknown
  readonly isAbsent?: boolean
}

export const encodeQuery = (question: NodeQuery): Buffer => Buffer.from(JSON.stringify({ version: VERSION, ...question }))

/** Throws notReady for a query that this version does not understand. */
export function decodeQuery(bytes: Buffer): NodeQuery {
  const { version, part, question, parameters } = parseJsonObject(bytes) ?? {}
  const known = QUERY_SERVICES.find((name) => name === part)
  if (version !== VERSION || known === undefined || typeof question !== 'string' || !Array.isArray(parameters))
    throw new PlatformError(ERROR_CODES.notReady, 'the version of this node does not support the query')
  return { part: known, question, parameters: parameters.map((parameter: unknown) => parameter ?? undefined) }
}

export const encodeReply = (reply: NodeReply): Buffer => Buffer.from(JSON.stringify(reply))

/** Throws outcomeUnknown, so that the node counts as missing. */
export function decodeReply(bytes: Buffer): NodeReply {
  const reply = parseJsonObject(bytes)
  if (reply === undefined) throw new PlatformError(ERROR_CODES.outcomeUnknown, 'its reply is not a JSON object')
  return reply
}
