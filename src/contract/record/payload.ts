// SPDX-License-Identifier: Apache-2.0
// Payloads as values, for templates and expressions.
import { decodeUtf8 } from '#base/text/utf8'
import { valueOrUndefined } from '#base/value/json'
import { isMisreadNumber } from '#base/value/number'
import type { Value } from '#base/value/value'

export const PAYLOAD_TYPES = ['json', 'text', 'bytes'] as const
export type PayloadType = (typeof PAYLOAD_TYPES)[number]

interface TypedPayload {
  readonly payload: Buffer
  /** Undefined lets each payload's content decide. */
  readonly payloadType?: PayloadType | undefined
}

/** Whether payloads of the type are never parsed as JSON. */
export const isUnparsed = (type: PayloadType | undefined): boolean => type === 'text' || type === 'bytes'

/** A string if the payload is valid UTF-8 and not declared as bytes, otherwise the bytes. */
export function payloadOf({ payload, payloadType }: TypedPayload): string | Buffer {
  return payloadType === 'bytes' ? payload : (decodeUtf8(payload) ?? payload)
}

/** Undefined if the payload is not JSON, or is declared as something else. Without a type, a bare number must print back unchanged. */
export function jsonOf({ payload, payloadType }: TypedPayload): Value | undefined {
  const value = isUnparsed(payloadType) ? undefined : valueOrUndefined(payload)
  return payloadType === undefined && isMisreadNumber(value) ? undefined : value
}
