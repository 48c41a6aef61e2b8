// SPDX-License-Identifier: Apache-2.0
// The client's failures. An outage passes by itself, so the caller retries. A blocking failure needs an operator.
import { isPlatformError, messageOf, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Obstacle } from '#contract/client/amqp-gateway'
import { KAFKA_ERROR } from '../codec/kafka-error.ts'

/** Includes the codes that only other brokers return. */
export const REMOTE_ERROR = Object.freeze({
  ...KAFKA_ERROR,
  replicaNotAvailable: 9,
  networkException: 13,
  recordListTooLarge: 18,
  notEnoughReplicasAfterAppend: 20,
  unsupportedForMessageFormat: 43,
  offsetNotAvailable: 78,
} as const)

const NAMES: ReadonlyMap<number, string> = new Map(
  Object.entries(REMOTE_ERROR).map(([name, code]) => [code, name.replace(/[A-Z]/g, '_$&').toUpperCase()]),
)

const BLOCKING: ReadonlySet<number> = new Set([
  REMOTE_ERROR.topicAuthorizationFailed,
  REMOTE_ERROR.groupAuthorizationFailed,
  REMOTE_ERROR.clusterAuthorizationFailed,
  REMOTE_ERROR.saslAuthenticationFailed,
  REMOTE_ERROR.unsupportedSaslMechanism,
  REMOTE_ERROR.illegalSaslState,
  REMOTE_ERROR.unsupportedVersion,
  REMOTE_ERROR.unsupportedCompressionType,
  REMOTE_ERROR.unsupportedForMessageFormat,
  REMOTE_ERROR.invalidTopic,
  REMOTE_ERROR.invalidGroupId,
  REMOTE_ERROR.invalidSessionTimeout,
  REMOTE_ERROR.invalidRequiredAcks,
  REMOTE_ERROR.inconsistentGroupProtocol,
  REMOTE_ERROR.policyViolation,
])

export const outage = (message: string): PlatformError => new PlatformError(ERROR_CODES.unreachable, message)

export const blocked = (message: string): PlatformError => new PlatformError(ERROR_CODES.configInvalid, message)

export const isBlocking = (error: unknown): boolean => isPlatformError(error, ERROR_CODES.configInvalid)

export const obstacleOf = (error: unknown): Obstacle => ({ kind: isBlocking(error) ? 'blocked' : 'retry', reason: messageOf(error) })

/** The failure for an error code in a response. `subject` names the operation, and `message` is the broker's explanation. */
export function responseError(code: number, subject: string, message?: string | null): PlatformError {
  const text = `${subject}: ${NAMES.get(code) ?? `error ${code}`}${message ? ` (${message})` : ''}`
  return new PlatformError(BLOCKING.has(code) ? ERROR_CODES.configInvalid : ERROR_CODES.unreachable, text, { detail: { kafkaError: code } })
}

export function throwIfError(code: number, subject: string, message?: string | null): void {
  if (code !== KAFKA_ERROR.none) throw responseError(code, subject, message)
}

/** The error code of a `responseError`. */
export function kafkaErrorOf(error: unknown): number | undefined {
  const code = isPlatformError(error) ? error.detail['kafkaError'] : undefined
  return typeof code === 'number' ? code : undefined
}
