// SPDX-License-Identifier: Apache-2.0
// Error responses of the admin API, as problem documents (RFC 9457).
import { isPlatformError } from '#base/error'
import { ERROR_CODES, type ErrorCode } from '#base/error-code'
import { type FieldProblem, RequestProblem } from '#contract/http/route'

export const PROBLEM_TYPE = 'application/problem+json'

export interface Problem {
  /** The catalogued error code. Unlike `title` and `detail`, it is stable. */
  readonly code: string
  readonly title: string
  readonly status: number
  readonly detail: string
  /** Validation errors, by field. */
  readonly errors?: readonly FieldProblem[]
}

export function problemOf(code: ErrorCode, detail: string, errors?: readonly FieldProblem[]): Problem {
  return { code: code.name, title: code.text, status: code.http, detail, ...(errors !== undefined && { errors }) }
}

/** Only catalogued errors reach the caller; the message of any other exception could leak internal data. */
export function thrownProblem(thrown: unknown): Problem {
  if (thrown instanceof RequestProblem) return problemOf(thrown.code, 'the request failed validation', thrown.fields)
  if (isPlatformError(thrown)) return problemOf(thrown.code, thrown.message)
  return problemOf(ERROR_CODES.internal, 'internal error; see the server log')
}

export const problemResponse = (problem: Problem, headers: Readonly<Record<string, string>> = {}): Response =>
  new Response(JSON.stringify(problem), { status: problem.status, headers: { 'content-type': PROBLEM_TYPE, ...headers } })
