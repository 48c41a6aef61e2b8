// SPDX-License-Identifier: Apache-2.0
// Validates manual replica assignments as Kafka does. Only their counts are used, since the cluster places logs itself (D-824).
import { KAFKA_ERROR } from '../../codec/kafka-error.ts'
import { Refusal } from '../refusal.ts'

export const invalidAssignment = (message: string): Refusal => new Refusal(KAFKA_ERROR.invalidReplicaAssignment, message)

/** `assignments`: the brokers of each partition. */
export function checkAssignments(assignments: readonly (readonly number[])[]): Refusal | undefined {
  for (const brokers of assignments) {
    if (brokers.length === 0) return invalidAssignment('The manual partition assignment includes an empty replica list.')
    if (brokers.some((broker) => broker < 0)) return invalidAssignment('The manual partition assignment includes a negative broker id.')
    if (new Set(brokers).size < brokers.length)
      return invalidAssignment('The manual partition assignment includes a broker more than once.')
    if (brokers.length !== assignments[0]?.length) return invalidAssignment('All partitions must have the same number of replicas.')
  }
  return undefined
}
