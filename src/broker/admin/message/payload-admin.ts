// SPDX-License-Identifier: Apache-2.0
// Payloads in answers of the admin API. They are any bytes, and may be large.
import { z } from 'zod'
import { parseJson } from '#base/text/json'
import { JSON_VALUE } from '#contract/http/route'

/** Bytes of a payload that are shown. */
export const SHOWN_BYTES_MAX = 64 * 1024

export const PAYLOAD_FORM = z
  .enum(['auto', 'text', 'json', 'hex', 'base64'])
  .default('auto')
  .describe('How payloads are shown. "auto": as text when they are text, else in base64.')
export type PayloadForm = z.output<typeof PAYLOAD_FORM>

/** Members of a message that show its payload. */
export const PAYLOAD = {
  payload: JSON_VALUE.describe('As `payloadEncoding` says.'),
  payloadEncoding: z.enum(['text', 'json', 'hex', 'base64']),
  payloadBytes: z.number().int().describe(`Size of the payload. No more than the first ${SHOWN_BYTES_MAX} bytes are shown.`),
}

export interface ShownPayload {
  readonly payload: z.infer<ReturnType<typeof z.json>>
  readonly payloadEncoding: Exclude<PayloadForm, 'auto'>
  readonly payloadBytes: number
}

/**
 * A payload that is not JSON is shown as text, and one that is no text in base64, whatever form is asked for. `payloadBytes`: its size, where `payload` is
 * its beginning only.
 */
export function payloadIn(form: PayloadForm, payload: Buffer, payloadBytes = payload.length): ShownPayload {
  const shown = payload.subarray(0, SHOWN_BYTES_MAX)
  if (form === 'hex' || form === 'base64') return { payload: shown.toString(form), payloadEncoding: form, payloadBytes }
  const text = textOf(shown, payloadBytes > shown.length)
  if (text === undefined) return { payload: shown.toString('base64'), payloadEncoding: 'base64', payloadBytes }
  const json = form === 'json' ? (parseJson(text) as ShownPayload['payload'] | undefined) : undefined
  if (json !== undefined) return { payload: json, payloadEncoding: 'json', payloadBytes }
  return { payload: text, payloadEncoding: 'text', payloadBytes }
}

/** Undefined when the bytes are not UTF-8. A character that is cut off at the end is left out. */
function textOf(bytes: Buffer, isCut: boolean): string | undefined {
  const text = bytes.toString('utf8')
  const whole = isCut ? text.replace(/\ufffd+$/, '') : text
  return Buffer.from(whole).equals(bytes.subarray(0, Buffer.byteLength(whole))) && (isCut || !whole.includes('\0')) ? whole : undefined
}
