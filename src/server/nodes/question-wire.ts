// SPDX-License-Identifier: Apache-2.0
// Wire format of queries between nodes. A null parameter stands for undefined.
//
//   query := JSON {"version": 1, "part", "question", "parameters": […]}
//   reply := JSON {"value"?}, or JSON {"isAbsent": true} from a node without the service named by "part"
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { parseJsonObject } from '#base/text/json'
import { NODE_PARTS, type NodePart } from '#contract/client/cluster/every-node'

export const NODES_SERVICE = 'Nodes'
export const ASK = 'ask'
export const FOLLOW = 'follow'
const VERSION = 1

export interface Question {
  readonly part: NodePart
  readonly question: string
  readonly parameters: readonly unknown[]
}

export interface Answer {
  readonly value?: unknown
  readonly isAbsent?: boolean
}

export const encodeQuestion = (question: Question): Buffer => Buffer.from(JSON.stringify({ version: VERSION, ...question }))

/** Throws notReady for a query that this version does not understand. */
export function decodeQuestion(bytes: Buffer): Question {
  const { version, part, question, parameters } = parseJsonObject(bytes) ?? {}
  const known = NODE_PARTS.find((name) => name === part)
  if (version !== VERSION || known === undefined || typeof question !== 'string' || !Array.isArray(parameters))
    throw new PlatformError(ERROR_CODES.notReady, 'the version of this node does not support the query')
  return { part: known, question, parameters: parameters.map((parameter: unknown) => parameter ?? undefined) }
}

export const encodeAnswer = (answer: Answer): Buffer => Buffer.from(JSON.stringify(answer))

/** Throws outcomeUnknown, so that the node counts as missing. */
export function decodeAnswer(bytes: Buffer): Answer {
  const answer = parseJsonObject(bytes)
  if (answer === undefined) throw new PlatformError(ERROR_CODES.outcomeUnknown, 'its reply is not a JSON object')
  return answer
}
