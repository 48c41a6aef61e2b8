// SPDX-License-Identifier: Apache-2.0
// Describes a Kafka request and its result for the audit log.
import { type AuditInput, OUTCOME } from '#contract/client/audit'
import { nameOfCode } from './codec/acl-codes.ts'
import { KAFKA_ERROR } from './codec/kafka-error.ts'
import type { Caller } from './service.ts'

export const kafkaEntry = ({ userName, address }: Caller, action: string, target: string): AuditInput => ({
  api: 'kafka',
  actor: userName ?? '',
  login: userName === undefined ? 'none' : 'client',
  address,
  action,
  target,
})

/** 'topicAuthorizationFailed' becomes 'topic-authorization-failed'. A request that timed out may still take effect. */
export function kafkaOutcome(code: number): string {
  if (code === KAFKA_ERROR.none) return OUTCOME.done
  if (code === KAFKA_ERROR.requestTimedOut) return OUTCOME.unknown
  return (nameOfCode(KAFKA_ERROR, code) ?? String(code)).replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)
}
