// SPDX-License-Identifier: Apache-2.0
// Lets the admin API use the changes that Kafka's requests make, which answer with a Refusal and never throw.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { invalidField } from '#contract/http/route'
import type { Precondition } from '#contract/resource/binding'
import { KAFKA_ERROR, type KafkaError } from '../codec/kafka-error.ts'
import { Refusal } from '../topic/refusal.ts'
import type { SettingChange } from '../topic/setting/topic-settings.ts'

/** The request field that each error refers to. */
const FIELDS: ReadonlyMap<KafkaError, string> = new Map([
  [KAFKA_ERROR.invalidTopic, 'body.name'],
  [KAFKA_ERROR.invalidPartitions, 'body.partitions'],
  [KAFKA_ERROR.invalidConfig, 'body.settings'],
  [KAFKA_ERROR.invalidRequest, 'body'],
])

export function throwIfRefused<Outcome>(outcome: Outcome | Refusal): Outcome {
  if (!(outcome instanceof Refusal)) return outcome
  const { error, message } = outcome
  const field = FIELDS.get(error)
  if (field !== undefined) throw invalidField(field, message)
  if (error === KAFKA_ERROR.requestTimedOut) throw new PlatformError(ERROR_CODES.outcomeUnknown, message)
  throw new PlatformError(error === KAFKA_ERROR.unknownTopicOrPartition ? ERROR_CODES.notFound : ERROR_CODES.conflict, message)
}

/** A plan's `commit`. The precondition's error is thrown afterwards, because inside the batch it would fail the other writers too. */
export const conditionalCommit =
  <Stored>(write: (refuse: (stored: Stored | undefined) => Refusal | undefined) => Promise<unknown>) =>
  async (precondition: Precondition<Stored>): Promise<void> => {
    let failure: unknown
    const outcome = await write((stored) => {
      try {
        failure = undefined
        precondition(stored)
        return undefined
      } catch (error) {
        failure = error
        return new Refusal(KAFKA_ERROR.policyViolation, 'Another writer was first.')
      }
    })
    if (failure !== undefined) throw failure
    throwIfRefused(outcome)
  }

/** Sets each config. */
export const changesOf = (settings: Readonly<Record<string, string | number | boolean>>): readonly SettingChange[] =>
  Object.entries(settings).map(([name, value]) => ({ name, operation: 'set', value: String(value) }))

export const sortedByName = <Value>(settings: Readonly<Record<string, Value>>): Record<string, Value> =>
  Object.fromEntries(Object.entries(settings).sort(([a], [b]) => (a < b ? -1 : 1)))
