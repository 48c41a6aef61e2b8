// SPDX-License-Identifier: Apache-2.0
// What a consumer is told of a partition that this node can't read now. Either code makes it ask for metadata and try again.
import { isPlatformError, messageOf } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { KAFKA_ERROR, type KafkaError } from '../codec/kafka-error.ts'
import type { Caller } from '../service.ts'

/** Throws `error` again unless it is a failure of the platform. */
export function codeOfFailure(error: unknown, caller: Pick<Caller, 'refused'>): KafkaError {
  if (!isPlatformError(error)) throw error
  caller.refused(`a Kafka consumer could not be served: ${error.code.name}`, { problem: messageOf(error) })
  return error.code === ERROR_CODES.dataDamaged ? KAFKA_ERROR.storageError : KAFKA_ERROR.notLeaderOrFollower
}
