// SPDX-License-Identifier: Apache-2.0
// Renders payloads, which may be binary or large, in admin API responses.
import * as z from 'zod'
import { isValidJson } from '#base/text/json-outline'
import { decodeUtf8Start } from '#base/text/utf8'
import { RawJson } from '#base/value/json'
import { JSON_VALUE } from '#contract/http/route'

/** Bytes of a payload that are shown. */
export const SHOWN_BYTES_MAX = 64 * 1024
/** Deeper JSON is shown as text: inside a request it would exceed the limit of 100 levels. */
const EMBEDDED_DEPTH_MAX = 99

export const PAYLOAD_FORM = z
  .enum(['auto', 'text', 'json', 'hex', 'base64'])
  .default('auto')
  .describe('How payloads are shown. "auto": as text when they are text, else in base64.')
export type PayloadForm = z.output<typeof PAYLOAD_FORM>

/** Members of a message that show its payload. */
export const PAYLOAD = {
  payload: JSON_VALUE.nonoptional().describe('As `payloadEncoding` says.'),
  payloadEncoding: z.enum(['text', 'json', 'hex', 'base64']),
  payloadBytes: z.number().int().describe(`Size of the payload. No more than the first ${SHOWN_BYTES_MAX} bytes are shown.`),
}

export interface ShownPayload {
  readonly payload: string | RawJson
  readonly payloadEncoding: Exclude<PayloadForm, 'auto'>
  readonly payloadBytes: number
}

/**
 * Falls back from JSON to text to base64 when the payload does not fit the requested form. `payloadBytes` is the full size of a
 * truncated `payload`.
 */
export function payloadIn(form: PayloadForm, payload: Buffer, payloadBytes = payload.length): ShownPayload {
  const shown = payload.subarray(0, SHOWN_BYTES_MAX)
  if (form === 'hex' || form === 'base64') return { payload: shown.toString(form), payloadEncoding: form, payloadBytes }
  const isWhole = payloadBytes === shown.length
  const text = isWhole && shown.includes(0) ? undefined : decodeUtf8Start(shown, payloadBytes)
  if (text === undefined) return { payload: shown.toString('base64'), payloadEncoding: 'base64', payloadBytes }
  // The beginning of a payload is not its value, and a byte order mark cannot be embedded.
  const mayEmbed = form === 'json' && isWhole && !text.startsWith('\ufeff')
  if (mayEmbed && isValidJson(shown, EMBEDDED_DEPTH_MAX)) return { payload: new RawJson(text), payloadEncoding: 'json', payloadBytes }
  return { payload: text, payloadEncoding: 'text', payloadBytes }
}
