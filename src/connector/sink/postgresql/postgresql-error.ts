// SPDX-License-Identifier: Apache-2.0
// Classifies PostgreSQL's errors by SQLSTATE (appendix A of its manual).
import { messageOf } from '#base/error'
import { connectionOutcome } from '../server.ts'
import type { WriteOutcome } from '../sink.ts'

export interface ServerError extends Error {
  readonly severity?: string
  readonly code?: string
  readonly detail?: string
  /** The parameter or the stack of functions in which the error arose. */
  readonly where?: string
  readonly routine?: string
}

export const INSUFFICIENT_PRIVILEGE = '42501'
export const INVALID_TRANSACTION_TERMINATION = '2D000'
const PROTOCOL_VIOLATION = '08P01'

/** Cardinality, data, constraints, check options, size limits, and RAISE EXCEPTION or ASSERT in a trigger. */
const RECORD_ERRORS = /^(21|22|23|44|54|P0001|P0004)/
/** Connection, read-only server, deadlock, resources, locks, shutdown or cancellation, I/O. */
const TRANSIENT = /^(08|25|40|53|55P03|55006|57|58)/
/** Unsupported feature, login, database, schema, syntax and privileges. */
const CONFIG_ERRORS = /^(0A|28|3D|3F|42)/
/** PgBouncer reports everything as a protocol violation, including overload and outages. */
const POOLER_TRANSIENT = /timeout|no more connections|server (conn|login)|cannot connect|shutting down/i

/** Empty for an error that the server did not send. */
export function sqlState(error: unknown): string {
  const { severity, code = '' } = error as ServerError
  return severity === undefined ? '' : code
}

/** For an error from writing records. Undefined if the records cannot be the cause. */
export function recordFault(error: unknown): 'refused' | 'suspect' | undefined {
  const state = sqlState(error)
  if (state === '' || TRANSIENT.test(state)) return undefined
  if (RECORD_ERRORS.test(state)) return 'refused'
  // Triggers and row-level security can raise any code for some rows only.
  const { where, routine } = error as ServerError
  return CONFIG_ERRORS.test(state) && where === undefined && routine !== 'ExecWithCheckOptions' ? undefined : 'suspect'
}

/** For an error that no record has caused. */
export function outcomeOf(error: unknown): WriteOutcome {
  const [state, reason] = [sqlState(error), messageOf(error)]
  if (state === '')
    return /password must be|does not support SSL|Invalid URL/.test(reason) ? { kind: 'blocked', reason } : connectionOutcome(error)
  const isBlocked = state === PROTOCOL_VIOLATION ? !POOLER_TRANSIENT.test(reason) : CONFIG_ERRORS.test(state) || RECORD_ERRORS.test(state)
  return { kind: isBlocked ? 'blocked' : 'retry', reason }
}
