// SPDX-License-Identifier: Apache-2.0
// Classifies the errors and warnings of MySQL and MariaDB, by number and by the class of their SQLSTATE.
import { connectionOutcome } from '../server.ts'
import type { WriteOutcome } from '../sink.ts'

interface MysqlError extends Error {
  readonly code?: string
  readonly errno?: number
  readonly sqlState?: string
}

export const CODES = Object.freeze({ duplicate: 1062, tableAccessDenied: 1142, noSuchTable: 1146, packetTooLarge: 1153, deadlock: 1213 })
const DEADLOCK_RETRY_MS = 50

/**
 * A value is null, out of range, truncated or malformed, or its row is too long or violates a constraint or trigger. With INSERT IGNORE or without strict mode
 * these are only warnings, and the server stores another value or skips the row.
 */
export const RECORD_ERRORS: readonly number[] = [1048, 1118, 1263, 1264, 1265, 1292, 1300, 1366, 1406, 1411, 1452, 1526, 1644, 3819, 4025]
/** Disk, memory, connection limits, shutdown, locks, a read-only server, an interrupted statement. */
const TRANSIENT: readonly number[] = [
  1021, 1037, 1040, 1041, 1053, 1114, 1129, 1203, 1205, 1226, 1290, 1317, 1461, 1792, 1836, 1927, 1969, 3024, 4031,
]
/** Privileges, a column without a default, an unsupported login method, TLS required. */
const CONFIG_ERRORS: readonly number[] = [1130, 1142, 1251, 1364, 1524, 1698, 3159]
/** A subquery or SELECT INTO returned several rows. Their SQLSTATE suggests a broken statement, but they depend on the values. */
const DATA_DEPENDENT: readonly number[] = [1172, 1242]

export const errorNumber = (error: unknown): number => (error as MysqlError).errno ?? 0

const isTransient = ({ errno = 0, sqlState = '' }: MysqlError): boolean => TRANSIENT.includes(errno) || /^(08|40)/.test(sqlState)
const isOfConfiguration = ({ errno = 0, sqlState = '' }: MysqlError): boolean =>
  CONFIG_ERRORS.includes(errno) || /^(21|28|3D|42)/.test(sqlState)

/** For an error from writing records. Undefined if the records cannot be the cause. */
export function recordFault(cause: unknown): 'refused' | 'suspect' | undefined {
  const error = cause as MysqlError
  if (error.sqlState === undefined || isTransient(error)) return undefined
  if (RECORD_ERRORS.includes(errorNumber(error)) || /^(22|23|44|45)/.test(error.sqlState)) return 'refused'
  return isOfConfiguration(error) && !DATA_DEPENDENT.includes(errorNumber(error)) ? undefined : 'suspect'
}

/** Whether the server rejects the record because it already has it: the duplicate key contains the record's id. */
export const hasRecord = (error: unknown, id: string): boolean =>
  errorNumber(error) === CODES.duplicate && (error as Error).message.includes(id)

/** For an error after which the connection was closed. */
export function outcomeOf(cause: unknown): WriteOutcome {
  const error = cause as MysqlError
  const { errno, code = '', message: reason } = error
  // A smaller batch may fit.
  if (errno === CODES.packetTooLarge) return { kind: 'refused', reason }
  if (errno === CODES.deadlock) return { kind: 'retry', reason, afterMs: DEADLOCK_RETRY_MS }
  if (/^(AUTH_SWITCH_PLUGIN|HANDSHAKE_NO_SSL_SUPPORT|PUBLIC_KEY_RETRIEVAL|ERR_INVALID_URL)/.test(code)) return { kind: 'blocked', reason }
  if (error.sqlState === undefined) return connectionOutcome(error)
  return { kind: isOfConfiguration(error) && !isTransient(error) ? 'blocked' : 'retry', reason }
}
