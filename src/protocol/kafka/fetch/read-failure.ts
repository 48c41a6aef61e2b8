// SPDX-License-Identifier: Apache-2.0
// Maps a read failure to a Kafka error that makes the consumer refresh metadata and retry.
import { isPlatformError, messageOf } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { KAFKA_ERROR, type KafkaError } from '../codec/kafka-error.ts'
import type { Caller } from '../service.ts'

/** Rethrows anything but a PlatformError. */
export function codeOfFailure(error: unknown, caller: Pick<Caller, 'refused'>): KafkaError {
  if (!isPlatformError(error)) throw error
  caller.refused(`a Kafka consumer could not be served: ${error.code.name}`, { problem: messageOf(error) })
  return error.code === ERROR_CODES.dataDamaged ? KAFKA_ERROR.storageError : KAFKA_ERROR.notLeaderOrFollower
}
