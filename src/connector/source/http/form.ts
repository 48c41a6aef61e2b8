// SPDX-License-Identifier: Apache-2.0
// Forms (application/x-www-form-urlencoded). URLSearchParams would parse megabytes in one go and replace invalid UTF-8 silently.

import type { LoopShare } from '#base/async/loop-share'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { decodeUtf8 } from '#base/text/utf8'

const FIELDS_MAX = 10_000
const SPACE = 0x20
const PERCENT = 0x25
const PLUS = 0x2b
/** By byte; NaN for those that are no hexadecimal digit. */
const HEX_VALUES = Float64Array.from({ length: 256 }, (_, byte) => Number.parseInt(String.fromCharCode(byte), 16))

interface Field {
  readonly name: string
  readonly value: string
}

/** Rejects with invalid or tooLarge. */
export async function formFields(body: Buffer, share: LoopShare): Promise<readonly Field[]> {
  const pairs = body.toString('latin1').split('&', FIELDS_MAX + 1)
  if (pairs.length > FIELDS_MAX) throw new PlatformError(ERROR_CODES.tooLarge, `a form has at most ${FIELDS_MAX} fields`)
  const fields: Field[] = []
  for (const pair of pairs) {
    const [name = ''] = pair.split('=', 1)
    if (pair !== '') fields.push({ name: decode(name), value: decode(pair.slice(name.length + 1)) })
    await share.enter()
  }
  return fields
}

/** An object with a member for each name. A repeated name has the array of its values. */
export function formJson(fields: readonly Field[]): Buffer {
  const members = new Map<string, string | string[]>()
  for (const { name, value } of fields) {
    const before = members.get(name)
    if (Array.isArray(before)) before.push(value)
    else members.set(name, before === undefined ? value : [before, value])
  }
  return Buffer.from(JSON.stringify(Object.fromEntries(members)))
}

/** A '%' that begins no escape stands for itself. */
function decode(latin1: string): string {
  const bytes = Buffer.from(latin1, 'latin1')
  const digit = (at: number): number => HEX_VALUES[bytes[at] ?? 0] as number
  let length = 0
  for (let at = 0; at < bytes.length; at++) {
    const byte = bytes[at] as number
    if (byte < SPACE && !isWhitespace(byte))
      throw new PlatformError(ERROR_CODES.invalid, 'control characters in a form must be percent-encoded')
    const escaped = byte === PERCENT ? 16 * digit(at + 1) + digit(at + 2) : Number.NaN
    if (Number.isNaN(escaped)) bytes[length++] = byte === PLUS ? SPACE : byte
    else {
      bytes[length++] = escaped
      at += 2
    }
  }
  const text = decodeUtf8(bytes.subarray(0, length))
  if (text === undefined) throw new PlatformError(ERROR_CODES.invalid, 'expected a form in UTF-8')
  return text
}

const isWhitespace = (byte: number): boolean => byte >= 0x09 && byte <= 0x0d
