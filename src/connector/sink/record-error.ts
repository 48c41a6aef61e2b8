// SPDX-License-Identifier: Apache-2.0
// Records that a sink cannot encode exactly. They become dead letters without being sent.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Refusal, SinkRecord } from './sink.ts'

/** The message is the dead letter's reason. */
export class RecordError extends PlatformError {
  constructor(message: string) {
    super(ERROR_CODES.invalid, message)
  }
}

export interface Encoded<T> {
  /** The record's index in its batch. */
  readonly index: number
  readonly record: SinkRecord
  readonly value: T
}

/** Turns the RecordErrors of `encode` into refusals. */
export function encodeEach<T>(
  records: readonly SinkRecord[],
  encode: (record: SinkRecord) => T,
): { encoded: Encoded<T>[]; refused: Refusal[] } {
  const encoded: Encoded<T>[] = []
  const refused: Refusal[] = []
  for (const [index, record] of records.entries()) {
    try {
      encoded.push({ index, record, value: encode(record) })
    } catch (error) {
      if (!(error instanceof RecordError)) throw error
      refused.push({ index, reason: error.message, isUnsent: true })
    }
  }
  return { encoded, refused }
}
