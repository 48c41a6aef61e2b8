// SPDX-License-Identifier: Apache-2.0
// A record as a document. The first value of a field fixes its mapping, so each kind of payload has a field of its own.
import { numberText } from '#base/value/number'
import { ExactNumber, isValueObject } from '#base/value/value'
import { recordJson } from '../record-json.ts'
import { fitsFloat, numberIn } from '../scalar.ts'
import type { SinkRecord } from '../sink.ts'

export function documentOf(record: SinkRecord, splitsPayload: boolean): Readonly<Record<string, unknown>> {
  const { time, ...members } = recordJson(record)
  const { payload, ...others } = members
  if (!splitsPayload || payload === undefined || Object.hasOwn(record.fields, 'payload') || mapsAsObject(record.json))
    return { '@timestamp': time, ...members }
  const payloadText = record.payload.toString()
  const payloadNumber = floatIn(payloadText)
  return { '@timestamp': time, payloadText, ...(payloadNumber !== undefined && { payloadNumber }), ...others }
}

const mapsAsObject = (json: unknown): boolean => (Array.isArray(json) ? json.every(isValueObject) : isValueObject(json))

/** Always with a fraction: a field that began with 21 would be mapped as long, and index 21.5 as 21. */
function floatIn(payload: string): ExactNumber | undefined {
  const number = numberIn(payload)
  const text = number !== undefined && fitsFloat(number, 64) ? numberText(number) : undefined
  // Dynamic mapping chooses a 32-bit float, which rejects larger values.
  if (text === undefined || !Number.isFinite(Math.fround(Number(text)))) return undefined
  return new ExactNumber(/[.eE]/.test(text) ? text : `${text}.0`)
}
