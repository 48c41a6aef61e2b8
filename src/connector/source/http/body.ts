// SPDX-License-Identifier: Apache-2.0
// What a request brings, as payloads. The body decides before the content type does: many tools send JSON and call it a form.
import { messageOf, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { parseJson } from '#base/text/json'

export interface Part {
  readonly payload: Buffer
  /** Undefined when nobody has said. */
  readonly contentType: string | undefined
  readonly isText: boolean
}

const MEMBERS_MAX = 10_000
const JSON_TYPE = 'application/json'
const FORM_TYPE = 'application/x-www-form-urlencoded'

/** `isSplit`: the members of an array are messages of their own. Throws invalid, and tooLarge for too many members. */
export function partsOf(body: Buffer, contentType: string | undefined, isSplit: boolean): readonly Part[] {
  const type = contentType?.split(';', 1)[0]?.trim().toLowerCase()
  if (isForm(type, body)) return jsonParts(formJson(body), isSplit)
  if (type === undefined || type === FORM_TYPE || type.startsWith('text/') || type.endsWith('json')) {
    const parts = jsonParts(body, isSplit)
    if (parts.length > 0 || isArray(body)) return parts
    if (type === JSON_TYPE) throw new PlatformError(ERROR_CODES.invalid, 'the body is called JSON, and is none')
  }
  const isText = type === FORM_TYPE || type?.startsWith('text/') === true
  return [{ payload: body, contentType: type === FORM_TYPE ? 'text/plain' : type, isText }]
}

/** None when the bytes are no JSON. */
function jsonParts(body: Buffer, isSplit: boolean): readonly Part[] {
  const partOf = (payload: Buffer): Part => ({ payload, contentType: JSON_TYPE, isText: true })
  const value = parseJson(body)
  if (value === undefined) return []
  if (!Array.isArray(value) || !isSplit) return [partOf(body)]
  if (value.length > MEMBERS_MAX) throw new PlatformError(ERROR_CODES.tooLarge, `an array has at most ${MEMBERS_MAX} messages`)
  try {
    return value.map((member) => partOf(Buffer.from(JSON.stringify(member))))
  } catch (error) {
    // Members in members, too many to go into.
    throw new PlatformError(ERROR_CODES.invalid, `the array can't be taken apart: ${messageOf(error)}`)
  }
}

const isArray = (body: Buffer): boolean => /^\s*\[/.test(body.toString('latin1', 0, 100))

/** `curl -d` calls everything a form. */
function isForm(type: string | undefined, body: Buffer): boolean {
  return type === FORM_TYPE && /^[\w.%+[\]-]+=/.test(body.toString('latin1', 0, 1000))
}

/** The fields as an object. GitHub puts its JSON into the one field `payload`. */
function formJson(body: Buffer): Buffer {
  const fields = [...new URLSearchParams(body.toString())]
  const [first] = fields
  if (fields.length === 1 && first?.[0] === 'payload') return Buffer.from(first[1])
  return Buffer.from(JSON.stringify(Object.fromEntries(fields)))
}
