// SPDX-License-Identifier: Apache-2.0
// Records that a sink cannot encode exactly. They become dead letters without being sent.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { type Clock, lifetimeBase } from '#base/port/clock'
import { parseValue, trimJson } from '#base/value/json'
import { DEPTH_MAX, JsonScan } from '#base/value/json-scan'
import { isMisreadNumber } from '#base/value/number'
import type { Value } from '#base/value/value'
import { isUnparsed, payloadOf } from '#contract/record/payload'
import type { Refusal, SinkRecord } from './sink.ts'

/** The message is the dead letter's reason. */
export class RecordError extends PlatformError {
  constructor(message: string) {
    super(ERROR_CODES.invalid, message)
  }
}

/** The payload as JSON. Throws a RecordError that says why it is not. */
export function requireJson({ json, payload, payloadType }: SinkRecord): Value {
  if (json !== undefined) return json
  if (isUnparsed(payloadType)) throw new RecordError(`a payload of the type ${payloadType} has no members`)
  const parsed = parseValue(payload)
  if ('error' in parsed) throw new RecordError(`the payload cannot be read as JSON: ${parsed.error}`)
  if (payloadType === undefined && isMisreadNumber(parsed.value)) throw new RecordError('the payload is text, and has no members')
  return parsed.value
}

/** Throws a RecordError when only a limit kept the payload from being parsed, so that JSON is never silently treated as text. */
export function requireWithinLimits({ json, payload, payloadType }: SinkRecord): void {
  if (json !== undefined || isUnparsed(payloadType) || payload.length <= DEPTH_MAX) return
  const { exceeded } = new JsonScan(trimJson(payload.toString()))
  if (exceeded !== undefined && typeof payloadOf({ payload }) === 'string')
    throw new RecordError(`the payload cannot be read as JSON: ${exceeded}`)
}

/** Makes `encodeEach` skip a record. */
export const SKIP = Symbol('skip')

/** The time that a record has left: undefined if it does not expire, and SKIP once it has. */
export function lifetimeOf(
  { expiryMs = 0 }: Pick<SinkRecord, 'expiryMs'>,
  clock: Pick<Clock, 'realtime' | 'expiry'>,
): number | undefined | typeof SKIP {
  if (expiryMs === 0) return undefined
  const leftMs = expiryMs - lifetimeBase(clock, expiryMs)
  return leftMs > 0 ? leftMs : SKIP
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
  encode: (record: SinkRecord) => T | typeof SKIP,
): { encoded: Encoded<T>[]; refused: Refusal[] } {
  const encoded: Encoded<T>[] = []
  const refused: Refusal[] = []
  for (const [index, record] of records.entries()) {
    try {
      const value = encode(record)
      if (value === SKIP) refused.push({ index, reason: 'skipped', isUnsent: true, isSkipped: true })
      else encoded.push({ index, record, value })
    } catch (error) {
      if (!(error instanceof RecordError)) throw error
      refused.push({ index, reason: error.message, isUnsent: true })
    }
  }
  return { encoded, refused }
}
